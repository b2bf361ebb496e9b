import { slotName } from '../cluster/connections/slot-name.ts'
import { isStarting } from '../cluster/instance.ts'
import { type Lsn, maxLsn } from '../cluster/wal/lsn.ts'
import type { Timeline } from '../cluster/wal/timeline.ts'
import { observedWalEnd, runOf, type WalEnd } from '../cluster/wal/wal-end.ts'
import type { Observation } from '../ports/postgres-sql.ts'
import type { Memory } from './memory.ts'
import type { OwnPosition } from './state/own-position.ts'
import type { Cycle, Ha } from './world.ts'

export const NO_POSITION: OwnPosition = { lsn: null, previousLsn: null, timeline: null, proof: null, measuring: null }

type Known = Pick<Memory, 'position'>

/** What a query of the local server needs. */
export type ServerScope = Pick<Cycle, 'postgres' | 'sql' | 'memory' | 'signal'>

function change(memory: Known, changes: Partial<OwnPosition>): void {
  memory.position = { ...memory.position, ...changes }
}

/** A race looks whether WAL still comes in: each cycle knows where the one before began. */
export function beginCycle(memory: Known): void {
  change(memory, { previousLsn: memory.position.lsn })
}

/** Looks into the running server, once per cycle, and remembers how far it is. `null`: it cannot be asked now. */
export async function observation(c: ServerScope): Promise<Observation | null> {
  if (!c.postgres.isAlive()) return null
  const outcome = await c.sql.observe(c.signal)
  return outcome.kind === 'observed' ? remembered(c.memory, outcome.observation) : null
}

function remembered(memory: Known, seen: Observation): Observation {
  change(memory, { lsn: walPosition(seen) })
  correctTimeline(memory, seen)
  return seen
}

/**
 * Whether the local server is a primary now. A server that does not answer counts as what it was last: asking is not
 * allowed to end a primary.
 */
export async function isPrimary(c: ServerScope & Pick<Cycle, 'log'>): Promise<boolean> {
  const { postgres, sql, log } = c
  if (!postgres.isAlive() || isStarting(postgres.state)) return false
  const outcome = await sql.observe(c.signal)
  if (outcome.kind === 'observed') return !remembered(c.memory, outcome.observation).inRecovery
  // Nobody waits for the answer any more: the agent ends, or the action is cancelled.
  if (!c.signal.aborted)
    log.warning('PostgreSQL did not answer whether it is in recovery, so the agent assumes its last known role')
  return postgres.isAlive() && postgres.role === 'primary'
}

/**
 * A promotion that was asked for cannot be taken back, however long it takes: a member that must not become a primary any
 * more has to stop this server, as if it were one already.
 */
export async function isPrimaryOrPromoting(c: ServerScope & Pick<Cycle, 'log'>): Promise<boolean> {
  return (c.postgres.isAlive() && c.postgres.role === 'promoted') || isPrimary(c)
}

/** How far the server has come, for lag and progress. An election needs `WalEnd`. */
export function walPosition(seen: Observation): Lsn {
  return seen.inRecovery ? maxLsn(seen.receivedLsn, seen.replayedLsn) : seen.primaryLsn
}

/** WAL has come in since the cycle before. */
export function isReceiving({ position }: Pick<Memory, 'position'>, seen: Observation | null): boolean {
  return seen?.walReceiver?.status === 'streaming' && walPosition(seen) > (position.previousLsn ?? walPosition(seen))
}

/** A promotion begins: from now on the next commit may be on another timeline. */
export function forgetTimeline(memory: Known): void {
  change(memory, { timeline: null })
}

/**
 * The timeline that others are told while this is a replica is remembered, and a promotion, its own or its leader's,
 * changes it: each look corrects it, also while the store is away. A member that tells an older one than it is on gives its
 * vote to another that lacks its commits.
 */
export function correctTimeline(memory: Known, seen: Observation): void {
  change(memory, { timeline: seen.inRecovery ? (streamedTimeline(seen) ?? memory.position.timeline) : null })
  if (streamedTimeline(seen) !== null) noteWalEnd(memory, seen, observedWalEnd(seen))
}

/** One proof lasts for a run of the server: from then on its received and replayed positions tell the rest. */
export function noteWalEnd(memory: Known, seen: Observation, end: WalEnd | null): void {
  const run = runOf(seen)
  // A measurement that ends after this must not replace the proof of a later run.
  if (end !== null && memory.position.proof?.run !== run) change(memory, { proof: { run, end }, measuring: null })
}

export function noteMeasuring(memory: Known, run: string | null): void {
  change(memory, { measuring: run })
}

/** A WAL receiver that does not stream may name the timeline that it was started for, and cannot have. */
export function streamedTimeline({ walReceiver }: Observation): Timeline | null {
  return walReceiver?.status === 'streaming' ? walReceiver.timeline : null
}

/**
 * The timeline of this standby: free where WAL streams in, else its server is asked. The remembered one comes last, because it may
 * predate a failed promotion. The result is remembered, unless the next commit may be on another timeline.
 */
export async function learnTimeline(
  c: Pick<Ha, 'memory' | 'sql' | 'postgres'>,
  seen: Observation,
  signal: AbortSignal,
): Promise<Timeline | null> {
  const isPromoting = c.postgres.role === 'promoted'
  if (isPromoting) forgetTimeline(c.memory)
  const streamed = streamedTimeline(seen)
  const asked = streamed === null ? await c.sql.identifyTimeline(signal) : null
  const timeline = streamed ?? asked ?? c.memory.position.timeline
  change(c.memory, { timeline: isPromoting ? null : timeline })
  noteWalEnd(c.memory, seen, observedWalEnd(seen))
  const { proof } = c.memory.position
  if (asked !== null && proof?.run === runOf(seen))
    change(c.memory, { proof: { ...proof, replayed: { lsn: seen.replayedLsn, timeline: asked } } })
  return timeline
}

/** Slot positions as published and as asked for in failsafe mode: every slot, and this member's own as its own position. */
export function slotPositions(ha: Pick<Ha, 'name'>, seen: Observation): Record<string, Lsn> {
  const positions: Record<string, Lsn> = {}
  for (const slot of seen.slots) {
    const position = slot.type === 'logical' ? slot.confirmedFlushLsn : slot.restartLsn
    if (position !== null) positions[slot.name] = position
  }
  positions[slotName(ha.name)] = walPosition(seen)
  return positions
}
