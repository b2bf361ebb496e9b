/**
 * Every reason for which an agent stops its primary without an operator's request, and how it does so. Some of these failovers are rate-limited,
 * because a fault that all members share would otherwise move the lock round for ever.
 */
import type { LongActionKind } from '../../cluster/reports/long-action.ts'
import type { Cycle } from '../world.ts'
import { demote, endLongAction } from './demotion.ts'
import type { DemotionMode } from './demotion-plan.ts'

/**
 * How often a stall may move the lock. If the next member stalls as well, the cause is probably shared (the load, a slow `restore_command`),
 * and passing the lock on only prolongs the outage. For stalled primaries the interval applies to the whole cluster and is recorded in the
 * DCS, because each such failover may lose commits. For stuck promotions it applies to each member: that handover loses no commits, so each
 * member gets a try.
 */
export const STALL_STEP_DOWN_INTERVAL_MS = 600_000

/**
 * Returns for how long the rate limit still forbids another failover. `lastAt` comes from the wall clock of another
 * host, so a time in the far future must not bar failovers for ever.
 * @param lastAt the last failover of its kind as the DCS has it, in seconds since 1970
 */
export function failoverBarredForMs(lastAt: number | undefined, wallMs: number): number {
  if (lastAt === undefined) return 0
  const ageMs = wallMs - lastAt * 1000
  return Math.abs(ageMs) < STALL_STEP_DOWN_INTERVAL_MS ? STALL_STEP_DOWN_INTERVAL_MS - ageMs : 0
}

interface StepDown {
  /** `immediate` releases the lock. In the other modes the lock is already lost, or the DCS cannot be reached. */
  readonly mode: Exclude<DemotionMode, 'graceful'>
  /**
   * The running long action is ended first if its kind is listed, or with `any`. `any start` is like `any`, but also cancels a start of PostgreSQL
   * that goes on while no long action runs.
   */
  readonly ends?: 'any' | 'any start' | readonly LongActionKind[]
  /** The server probably cannot exit by itself, so it gets little time before it is killed. */
  readonly seemsHung?: true
  /** The log line. It is absent where the caller has logged the details, or where the cycle's result says enough. */
  readonly says?: readonly [level: 'info' | 'warning', text: string]
}

/** The modes are explained in demotion-plan.ts. */
const REASONS = {
  crashed: { mode: 'immediate', says: ['info', 'Primary crashed. Failing over.'] },
  'failover is faster than crash recovery': { mode: 'immediate', ends: 'any' },
  'crash recovery too slow': {
    mode: 'immediate',
    ends: 'any',
    says: [
      'info',
      'Crash recovery has not finished in time (primary_start_timeout), so this member gives up the leader lock.',
    ],
  },
  'start too slow': {
    mode: 'immediate',
    says: [
      'info',
      'PostgreSQL has not started in time (primary_start_timeout), so this member gives up the leader lock.',
    ],
  },
  'promotion stuck': {
    mode: 'immediate',
    says: ['warning', 'Promotion is stuck and another member has the same WAL. Demoting self.'],
  },
  'serves no clients': {
    mode: 'immediate',
    says: ['warning', 'PostgreSQL holds the lock and serves no clients, another member can. Demoting self.'],
  },
  stalled: { mode: 'immediate', ends: 'any' },
  'disk hangs': { mode: 'immediate', ends: 'any', seemsHung: true },
  'stalled without the DCS': { mode: 'immediate-nolock', ends: 'any', seemsHung: true },
  'fence cannot be activated': { mode: 'immediate' },
  'lock not held': { mode: 'immediate-nolock' },
  'lock lost while starting': {
    mode: 'immediate-nolock',
    says: ['info', 'The leader lock was lost while PostgreSQL was starting, so it must not open as a primary.'],
  },
  'lock lost during a long action': {
    mode: 'immediate-nolock',
    ends: ['restart', 'restart-to-follow', 'start-primary', 'wait-for-disk'],
  },
  'DCS unreachable': {
    mode: 'offline',
    ends: 'any start',
    says: ['info', 'demoting self because DCS is not accessible and I was a leader'],
  },
} as const satisfies Record<string, StepDown>

/** Stops this member's primary within the cycle, and starts it again as a standby. */
export async function stepDown(c: Cycle, reason: keyof typeof REASONS): Promise<void> {
  const { mode, ends, says, seemsHung }: StepDown = REASONS[reason]
  if (says) c.log[says[0]](says[1])
  if (ends !== undefined && mustEndAction(c, ends)) await endLongAction(c)
  await demote(c, mode, c.signal, seemsHung ? { limits: { seemsHung } } : {})
}

function mustEndAction({ actions }: Pick<Cycle, 'actions'>, ends: NonNullable<StepDown['ends']>): boolean {
  // A start of PostgreSQL may go on although no long action runs any more.
  if (ends === 'any start') return true
  const { running } = actions
  return running !== null && (ends === 'any' || ends.includes(running.kind))
}
