/**
 * Queries the local PostgreSQL. Each answer also updates `memory.position`, which elections and the member key use.
 *
 * After a restart a standby reports only what it has replayed, which can be less than the WAL on its disk. So an
 * election needs a proof of where that WAL ends: the standby has replayed all of it and has asked for more, or the
 * agent has read the files. A proof holds for one run of the server, which ends with a stop or a backend crash.
 */
import { slotName } from '../cluster/connections/slot-name.ts'
import { isStarting } from '../cluster/instance.ts'
import type { Member } from '../cluster/keys/member.ts'
import { memberAddress } from '../cluster/reports/member-rows.ts'
import { type Lsn, maxLsn } from '../cluster/wal/lsn.ts'
import type { Timeline } from '../cluster/wal/timeline.ts'
import { observedWalEnd, runOf, type WalEnd } from '../cluster/wal/wal-end.ts'
import type { Observation } from '../ports/postgres-sql.ts'
import type { Memory, OwnPosition } from './memory.ts'
import type { Cycle, Ha } from './world.ts'

export const NO_POSITION: OwnPosition = {
  lsn: null,
  previousLsn: null,
  timeline: null,
  proof: null,
  measuringRun: null,
}

type PositionMemory = Pick<Memory, 'position'>

/** What a query of the local server needs. */
export type ServerScope = Pick<Cycle, 'postgres' | 'sql' | 'memory' | 'signal'>

/** Queries the running server once per cycle, and remembers its WAL position. `null`: it cannot be queried now. */
export async function observeServer(c: ServerScope): Promise<Observation | null> {
  if (!c.postgres.isAlive()) return null
  const outcome = await c.sql.observe(c.signal)
  return outcome.kind === 'observed' ? rememberPosition(c.memory, outcome.observation) : null
}

/**
 * Whether the local server is a primary now. A server that does not answer keeps its last known role, because a failed query must not
 * demote a primary.
 */
export async function isPrimary(c: ServerScope & Pick<Cycle, 'log'>): Promise<boolean> {
  const { postgres, sql, log } = c
  if (!postgres.isAlive() || isStarting(postgres.state)) return false
  const outcome = await sql.observe(c.signal)
  if (outcome.kind === 'observed') return !rememberPosition(c.memory, outcome.observation).inRecovery
  // An aborted query needs no warning: the agent is exiting, or the action was cancelled.
  if (!c.signal.aborted)
    log.warning('PostgreSQL did not answer whether it is in recovery, so the agent assumes its last known role')
  return postgres.isAlive() && postgres.role === 'primary'
}

/**
 * Whether the server is a primary, or has been told to promote (the role `promoted`). A requested promotion cannot be taken back, however long it
 * takes. So a member that must no longer become a primary has to stop this server as if it were one already.
 */
export async function isPrimaryOrPromoting(c: ServerScope & Pick<Cycle, 'log'>): Promise<boolean> {
  return (c.postgres.isAlive() && c.postgres.role === 'promoted') || isPrimary(c)
}

// What is remembered between the queries.

function updatePosition(memory: PositionMemory, changes: Partial<OwnPosition>): void {
  memory.position = { ...memory.position, ...changes }
}

/** An election sees from the position of the previous cycle whether WAL still arrives. */
export function rememberPreviousLsn(memory: PositionMemory): void {
  updatePosition(memory, { previousLsn: memory.position.lsn })
}

function rememberPosition(memory: PositionMemory, seen: Observation): Observation {
  updatePosition(memory, { lsn: walPosition(seen) })
  rememberTimeline(memory, seen)
  return seen
}

/**
 * A replica reports a remembered timeline to the other members, but a promotion of the replica or of its leader changes the real timeline. So
 * each observation corrects the remembered one, even during a DCS outage. A member that reported too old a timeline would give its vote to
 * one that lacks its commits.
 */
export function rememberTimeline(memory: PositionMemory, seen: Observation): void {
  updatePosition(memory, { timeline: seen.inRecovery ? (streamedTimeline(seen) ?? memory.position.timeline) : null })
  // A standby that streams has replayed all of its `pg_wal`, so its reported position is the end of its WAL.
  if (streamedTimeline(seen) !== null) recordProvenWalEnd(memory, seen, observedWalEnd(seen))
}

/** Call this when a promotion begins, because from then on the next commit may be on another timeline. */
export function forgetTimeline(memory: PositionMemory): void {
  updatePosition(memory, { timeline: null })
}

/**
 * Remembers the proven end of the WAL. One proof is enough until the server is restarted, because after the proof the received and replayed
 * positions show where the WAL ends.
 */
export function recordProvenWalEnd(memory: PositionMemory, seen: Observation, end: WalEnd | null): void {
  const run = runOf(seen)
  // A slow measurement from before a restart must not replace the proof for the server that runs now.
  if (end !== null && memory.position.proof?.run !== run)
    updatePosition(memory, { proof: { run, end }, measuringRun: null })
}

export function setMeasuringRun(memory: PositionMemory, run: string | null): void {
  updatePosition(memory, { measuringRun: run })
}

/**
 * Finds the timeline of this standby. A streaming WAL receiver shows it, and otherwise the server is asked. The cached timeline is the last
 * resort, because it may predate a failed promotion. The result is cached, except during a promotion, which is about to change the timeline.
 */
export async function learnTimeline(
  c: Pick<Ha, 'memory' | 'sql' | 'postgres'>,
  seen: Observation,
  signal: AbortSignal,
): Promise<Timeline | null> {
  const isPromoting = c.postgres.role === 'promoted'
  if (isPromoting) forgetTimeline(c.memory)
  const streamed = streamedTimeline(seen)
  const queriedTimeline = streamed === null ? await c.sql.identifyTimeline(signal) : null
  const timeline = streamed ?? queriedTimeline ?? c.memory.position.timeline
  updatePosition(c.memory, { timeline: isPromoting ? null : timeline })
  recordProvenWalEnd(c.memory, seen, observedWalEnd(seen))
  const { proof } = c.memory.position
  // The queried timeline is that of the replay. It is kept with the replayed position, and this member's vote reports the two together.
  if (queriedTimeline !== null && proof?.run === runOf(seen))
    updatePosition(c.memory, { proof: { ...proof, replayed: { lsn: seen.replayedLsn, timeline: queriedTimeline } } })
  return timeline
}

// What one observation shows.

/** The server's WAL position, for lag and progress. An election needs the proven `WalEnd` instead. */
export function walPosition(seen: Observation): Lsn {
  return seen.inRecovery ? maxLsn(seen.receivedLsn, seen.replayedLsn) : seen.primaryLsn
}

/**
 * The timeline that the WAL receiver streams; `null` if it does not stream, because it may then name a timeline that it has asked for but cannot
 * get.
 */
export function streamedTimeline({ walReceiver }: Observation): Timeline | null {
  return walReceiver?.status === 'streaming' ? walReceiver.timeline : null
}

/**
 * Whether this standby streams from `member`. The sender's address is compared, because a WAL receiver still reports `streaming` while it waits
 * for a lost primary.
 */
export function streamsFrom({ walReceiver }: Observation, member: Member): boolean {
  const { host, port } = memberAddress(member)
  const sender = walReceiver?.status === 'streaming' ? walReceiver.sender : null
  return sender?.host.toLowerCase() === host && Number(sender?.port) === port
}

/** Whether WAL has arrived since the previous cycle. */
export function isReceiving({ position }: Pick<Memory, 'position'>, seen: Observation | null): boolean {
  return seen?.walReceiver?.status === 'streaming' && walPosition(seen) > (position.previousLsn ?? walPosition(seen))
}

/** The position of every slot, for the `status` key and for failsafe requests. This member's own slot gets the server's WAL position. */
export function slotPositions(ha: Pick<Ha, 'name'>, seen: Observation): Record<string, Lsn> {
  const positions: Record<string, Lsn> = {}
  for (const slot of seen.slots) {
    const position = slot.type === 'logical' ? slot.confirmedFlushLsn : slot.restartLsn
    if (position !== null) positions[slot.name] = position
  }
  positions[slotName(ha.name)] = walPosition(seen)
  return positions
}
