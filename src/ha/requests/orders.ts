/**
 * An order is a DBA's request for a restart, a switchover or a manual failover, and one function decides when any of them runs. An order runs only
 * within a short window from its scheduled time, because the DBA has announced the outage for that time. It gets one chance: if a condition is unmet
 * then, the order is dropped, so that it cannot interrupt clients later.
 */
import { actionName, bareAction, type FailoverRequest, titleCase } from '../../cluster/keys/failover-request.ts'
import type { ClusterSettings } from '../../cluster/settings/settings.ts'
import { parseEpochMs } from '../../cluster/text/timestamp.ts'
import { parseVersionLimit } from '../../cluster/text/version-limit.ts'
import type { RestartConditions } from '../memory.ts'

export interface Order {
  /** The kind of order as messages name it: `restart`, `switchover` or `failover`. */
  readonly what: string
  /** The scheduled time, at which the order's window opens; `null`: it may run at any time. */
  readonly at: string | null
  /** The conditions that do not hold now. Before the window opens they may still change. */
  readonly unmet: readonly string[]
  /** What the order asks for has happened in another way since the order was given. */
  readonly isFulfilled?: boolean
}

/** `hold`: a scheduled order does nothing in a pause. `drop`: a condition is unmet, or the order is fulfilled. `expire`: its window has passed. */
export type OrderVerdict =
  | { readonly kind: 'run' | 'hold' }
  | { readonly kind: 'wait'; readonly because: string; readonly ms: number }
  | { readonly kind: 'drop' | 'expire'; readonly because: string }

/**
 * How long after its scheduled time an order may still run, in units of `loop_wait`. It is more than one, so that a cycle falls into every
 * window.
 */
const WINDOW_LOOP_WAITS = 1.5

/** Decides what becomes of an order at the wall-clock time `wallMs`. A scheduled time that cannot be parsed counts as passed. */
export function judgeOrder(
  { what, at, unmet, isFulfilled }: Order,
  wallMs: number,
  settings: Pick<ClusterSettings, 'paused' | 'loopWaitMs'>,
): OrderVerdict {
  if (at !== null && settings.paused) return { kind: 'hold' }
  if (isFulfilled) return { kind: 'drop', because: `another ${what} has taken place meanwhile` }
  const opens = at === null ? wallMs : parseEpochMs(at)
  if (opens === null || wallMs > opens + WINDOW_LOOP_WAITS * settings.loopWaitMs)
    return {
      kind: 'expire',
      because: `The ${what} scheduled for ${at} is dropped: that time has passed, or is not valid`,
    }
  const ms = opens - wallMs
  if (ms > 0) return { kind: 'wait', ms, because: `A ${what} is scheduled for ${at}, in ${Math.round(ms / 1000)} s` }
  return unmet[0] === undefined ? { kind: 'run' } : { kind: 'drop', because: unmet[0] }
}

/**
 * Turns the `failover` key into an order for the lock holder. It is unmet if it names another leader, if it names the holder as the candidate, or if
 * it names no candidate in a pause. REST answers quote these reasons.
 */
export function handoverOrder(request: FailoverRequest, holder: string, isPaused: boolean): Order {
  const { leader, candidate, scheduledAt } = request
  const action = actionName(request)
  const unmet = [
    (leader ?? holder) !== holder && `${action}: leader name does not match: ${leader} != ${holder}`,
    candidate === holder && `${action}: I am already the leader, no need to ${bareAction(action)}`,
    candidate === null && isPaused && `${titleCase(action)} is possible only to a specific candidate in a paused state`,
  ]
  return { what: bareAction(action), at: scheduledAt, unmet: unmet.filter((one) => one !== false) }
}

/**
 * The conditions of a restart request that this server does not meet. A request may be limited to a role, to versions below a given one, and to
 * servers with a pending restart.
 */
export function unmetConditions(
  { role, postgresVersion: below, restartPending }: RestartConditions,
  server: { readonly role: string; readonly version: number; readonly needsRestart: boolean },
): readonly string[] {
  return [
    role !== null && role !== server.role && `its role is not ${role}`,
    below !== null && !isBelow(server.version, below) && `its version is not below ${below}`,
    restartPending && !server.needsRestart && 'no setting waits for a restart',
  ].filter((one) => one !== false)
}

function isBelow(version: number, text: string): boolean {
  const limit = parseVersionLimit(text)
  return limit.kind === 'version' && version < limit.number
}
