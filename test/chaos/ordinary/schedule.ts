// Plans the state from which a round starts, and the maintenance that is mixed with its faults. This module is pure.
import type { Rng } from '../../simulation/engine/random.ts'
import type { Row } from '../../simulation/ordinary/table.ts'
import type { PlannedFault } from '../plan.ts'

/**
 * The simulator's ordinary states, without three: the faults cause rewinds anyway, `nostream` needs an archive, and with the built-in Raft a server
 * of the DCS is an agent.
 */
export const STATE_NAMES = [
  'whole',
  'a member is off',
  'an agent is off',
  'a member takes a new copy',
  'a delayed replica',
  'a cascade',
  'nofailover',
  'nosync',
  'nosync on the leader',
  'noloadbalance and clonefrom',
  'failover_priority',
  'sync_priority',
  'two sites',
  'a required watchdog is missing',
  'failsafe_mode',
  'primary_start_timeout 0',
  "the timeouts of Patroni's examples",
] as const satisfies readonly Row['state'][]
export type StateName = (typeof STATE_NAMES)[number]

export const JOB_NAMES = [
  'rolling-restart',
  'new-parameter',
  'pause',
  'restart-agent',
  'replace-agent',
  'scheduled-switchover',
] as const
export type JobName = (typeof JOB_NAMES)[number]

/** A piece of maintenance. */
export interface PlannedJob {
  readonly kind: JobName
  /** The time from when the state is in force. */
  readonly atMs: number
  /** Whose agent is restarted or replaced. */
  readonly on: PlannedFault['on']
  /** The number of the round, from 1 on. */
  readonly round: number
}

export interface OrdinaryRound {
  readonly state: StateName
  /** Chooses the standby that the state is about: 0 to 3. */
  readonly index: number
  readonly job: PlannedJob | null
  readonly faults: readonly PlannedFault[]
}

/** Two rounds of eight have no maintenance. */
const JOBS = [...JOB_NAMES, null, null]
/** Maintenance begins up to this long before or after the first fault. */
export const SPREAD_MS = 15_000

/** @returns a function that plans the next round around its faults */
export function ordinaryRounds(rng: Rng): (faults: readonly PlannedFault[]) => OrdinaryRound {
  const [nextState, nextJob] = [dealer(rng.fork('states'), STATE_NAMES), dealer(rng.fork('jobs'), JOBS)]
  let round = 0
  return (faults) => {
    round += 1
    const [first] = faults
    // An operator founds a new Raft group after this fault, by steps that are written for a whole cluster.
    if (!first || first.kind === 'rebuild-majority') return { state: 'whole', index: 0, job: null, faults }
    const [state, index, kind] = [nextState(), rng.int(0, 3), nextJob()]
    if (kind === null) return { state, index, job: null, faults }
    const atMs = first.atMs + Math.round(rng.between(-SPREAD_MS, SPREAD_MS))
    const delayMs = Math.max(0, -atMs)
    return {
      state,
      index,
      job: { kind, atMs: atMs + delayMs, on: rng.chance(0.6) ? 'primary' : 'replica', round },
      faults: faults.map((fault) => (fault.isAfterPrevious ? fault : { ...fault, atMs: fault.atMs + delayMs })),
    }
  }
}

/** Deals from a shuffled deck. An hour has few rounds, so independent draws would leave some values out. */
function dealer<T>(rng: Rng, values: readonly T[]): () => T {
  const deck: T[] = []
  return () => {
    if (deck.length === 0) deck.push(...rng.shuffle(values))
    return deck.pop() as T
  }
}
