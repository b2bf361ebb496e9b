/**
 * Every reason for which an agent stops its primary without an operator's request, and how it does so. Some of these failovers are rate-limited,
 * because a fault that all members share would otherwise move the lock round for ever.
 */

import { isNofailover } from '../../cluster/keys/tags.ts'
import { leaderMember } from '../../cluster/keys/view.ts'
import { type LongAction, type LongActionKind, longAction } from '../../cluster/reports/long-action.ts'
import { beginOrBusy } from '../long-action.ts'
import { type CycleResult, result } from '../messages.ts'
import type { Facts } from '../situation/situation.ts'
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

/*
 * A server that takes writes without the leader lock is a second primary, or soon will be. These duties stop it, turn it into the leader of a standby
 * cluster, or in a pause leave it to the DBA.
 */

/** Stops a server that takes writes, or is about to, although this member does not have the lock. */
export async function stopDeposedPrimary(
  c: Cycle,
  { server, lock, action }: Facts & { readonly action?: LongAction },
): Promise<CycleResult> {
  // Only the `pre_promote` script runs so far, and the server can stay up as a standby.
  if (c.memory.promotion.prePromote === 'running') {
    c.actions.abort()
    return result('promotion-cancelled-lock-lost')
  }
  if (action) {
    c.log.info(`The leader lock was lost during '${action.text}', so the primary is demoted`)
    await stepDown(c, 'lock lost during a long action')
    return result('lock-lost-during-action', action.text)
  }
  // The server is still starting, and would take writes once it is up.
  if (server === 'opening') {
    await stepDown(c, 'lock lost while starting')
    return result('lock-lost-while-starting')
  }
  const outcome = whyDeposed(c, lock)
  // The cluster has been turned into a standby cluster, so the primary is demoted as part of that change, unless its renewal was refused.
  if (c.settings.standbyCluster && lock !== 'lost') return beginClusterDemotion(c, outcome)
  await stepDown(c, 'lock not held')
  return outcome
}

function whyDeposed(c: Pick<Cycle, 'identity' | 'settings'>, lock: Facts['lock']): CycleResult {
  if (lock === 'lost') return result('demoted-renewal-refused')
  if (lock === 'beaten') return result('demoted-race-lost')
  if (lock === 'stood back')
    return result(isNofailover(c.identity().tags) ? 'demote-not-allowed' : 'demote-not-healthiest')
  return result(c.settings.standbyCluster ? 'not-primary-in-standby-cluster' : 'demote-no-lock')
}

/** The cluster is configured as a standby cluster, so the primary that has the lock must begin to follow the remote primary. */
export function demoteToStandbyLeader(c: Cycle, facts: Facts): CycleResult {
  return facts.isPaused ? toleratePrimary(c, facts) : beginClusterDemotion(c, result('not-primary-following-remote'))
}

function beginClusterDemotion(c: Cycle, outcome: CycleResult): CycleResult {
  return beginOrBusy(c, longAction('demote-cluster'), outcome, (signal) => demote(c, 'demote-cluster', signal))
}

/** Leaves the primary running. In a pause the DBA decides which of two primaries stays, and has to know that there are two. */
export function toleratePrimary(c: Pick<Cycle, 'name' | 'view' | 'log' | 'postgres'>, { role }: Facts): CycleResult {
  const leader = leaderMember(c.view)
  if (leader?.data.role === 'primary' && leader.name !== c.name)
    c.log.warning(`${leader.name} has the lock and is a primary too: what is written here, it does not have`)
  if (role === 'primary') c.postgres.setRole('primary')
  return result('paused-primary-without-lock')
}
