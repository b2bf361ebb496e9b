/**
 * A server can hang while its postmaster runs and its agent renews the lock. One sample cannot tell that from an idle or busy server. So these pure
 * rules compare each cycle's sample with the last, and track since when work has waited without progress. Such a signal is only a suspicion, which
 * findings.ts has to confirm.
 */
import { elapsedMs, type Instant, LONG_AGO } from '../../cluster/time.ts'
import type { Lsn } from '../../cluster/wal/lsn.ts'
import type { ProbeReadings } from '../../ports/postgres-probes.ts'
import { confirmedLsn, isSynchronous, type Observation, type ObservationOutcome } from '../../ports/postgres-sql.ts'

/**
 * What one cycle has learned about the local server. The inherited `disk` and `connection` are the agent's test write and test connection. Their
 * `openSince` says since when such a test has gone without success, and is `null` if none is outstanding.
 */
export interface Sample extends ProbeReadings {
  readonly isPrimary: boolean
  /** When the cycle began. A query without a reply has been waiting since about then. */
  readonly askedAt: Instant
  /** `null`: the server is stopping, and was not asked. */
  readonly answer: ObservationOutcome | null
  /** The leader's WAL position, as the leader has published it. */
  readonly leaderLsn: Lsn
  /** For how long the agent itself got no CPU during the pending test write. That time does not count against the disk. */
  readonly starvedMs?: number
}

/**
 * Work is waiting, and the position that should advance has stayed at `mark` since the wait began. Throughout this file, a mark is a text that is
 * only compared with its earlier value, to see whether something has changed.
 */
export interface Standstill {
  readonly mark: string
  readonly since: Instant
}

/** The replies of a primary's standbys. If they stop while WAL is outstanding, this primary may be cut off from the network. */
export interface Replies {
  /** For each standby, a string that changes with every reply from it. */
  readonly marks: readonly string[]
  /** The time of the last sign that other hosts reach this server. */
  readonly since: Instant
  /** No standby has all the WAL, so the standbys owe a reply: a healthy one would send it at once. */
  readonly isReplyOwed: boolean
  /** Whether the other members could connect to this primary; `null`: not asked since the last reply. */
  readonly peers: 'reach' | 'fail' | null
  /** The number of ended transactions, and a fingerprint of the client sessions' activity. Clients have committed if both have changed. */
  readonly clients: { readonly endedXids: string; readonly mark: string } | null
  /** In how many cycles since the last reply of a standby a transaction had ended. */
  readonly commitSamples: number
  /** Clients may have committed since the last reply of a standby, and a failover would lose those commits. */
  readonly mayHaveCommitted: boolean
  /** The time of the last sample, by the server's clock. */
  readonly serverTime: number
  /** Since the other members failed to connect, a client on another host has sent a commit that waits for a standby. So it reaches this server. */
  readonly hasRemoteWriter: boolean
}

/** What the server has done since the agent's test connection began to wait for an answer. */
export interface ConnectionWait {
  readonly since: Instant
  readonly sampledAt: Instant
  readonly clients: Replies['clients']
  /**
   * The latest evidence that a failover would not help, and when a cycle saw it. This file finds the first two kinds. `late answer`: a test
   * connection was answered, only slowly. `commits`: clients still commit. `shared`: the possible successors are slow too.
   */
  readonly excuse: { readonly kind: 'late answer' | 'commits' | 'shared'; readonly since: Instant } | null
}

/**
 * First signs of a stall. Any progress clears them. With `flush` commits wait for the disk, and with `syncStandby` for a standby. With `replay`
 * received WAL is not replayed. `slotsFull`: no connection slot is free. `loginLock`: logins wait for a lock on a system catalog.
 */
export interface Signals {
  /** A standstill of any kind that a hung disk would explain. */
  readonly io: Standstill | null
  readonly flush: Standstill | null
  readonly syncStandby: Standstill | null
  readonly replay: Standstill | null
  /** The agent's query gets no reply, not even an error, and no lock explains that. */
  readonly silence: Standstill | null
  readonly slotsFull: Standstill | null
  readonly loginLock: Standstill | null
  readonly replies: Replies | null
  readonly connectionWait: ConnectionWait | null
}

export const NO_SIGNALS: Signals = {
  io: null,
  flush: null,
  syncStandby: null,
  replay: null,
  silence: null,
  slotsFull: null,
  loginLock: null,
  replies: null,
  connectionWait: null,
}

const TOO_MANY_CONNECTIONS = '53300'
const WAL_PAGE_BYTES = 8192
const WAL_PAGE_HEADER_BYTES = 40
/** Wait events of a startup process that has no complete record to replay, or is told to wait. */
const IDLE_REPLAY_WAITS = /^Recovery(ApplyDelay|Pause|WalAll|WalStream|RetrieveRetryInterval)$/i
/**
 * Autovacuum also ends a transaction now and then. If this many cycles have each found a commit, there must be clients whose sessions are too
 * short to be seen.
 */
const COMMIT_SAMPLES = 3

export function observationIn({ answer }: Pick<Sample, 'answer'>): Observation | null {
  return answer?.kind === 'observed' ? answer.observation : null
}

export function lastedMs(signal: { readonly since: Instant } | null, now: Instant): number {
  return signal ? elapsedMs(signal.since, now) : 0
}

/**
 * Updates the signals with one sample. A sample without an observation ends the standstills that only an observation can show. The local function
 * `track` keeps a standstill while work waits at the same position, and restarts it when the position moves.
 */
export function nextSignals(before: Signals, sample: Sample): Signals {
  const { at, answer } = sample
  // A query that got no reply at all (`silent`) has been waiting since the cycle began, so a new standstill counts from then.
  const since = answer?.kind === 'unreachable' && answer.silent ? sample.askedAt : at
  const track = (last: Standstill | null, waits: boolean, position: string | number = ''): Standstill | null => {
    if (!waits) return null
    return last?.mark === String(position) ? last : { mark: String(position), since }
  }
  const connectionWait = nextConnectionWait(before.connectionWait, sample)
  const loginLock = track(before.loginLock, sample.loginLock !== undefined)
  if (answer?.kind !== 'observed') {
    return {
      ...NO_SIGNALS,
      // A hung disk could explain any failed query, so this standstill goes on, or begins now.
      io: before.io ?? track(null, true),
      silence: track(before.silence, answer?.silent === true && loginLock === null),
      loginLock,
      slotsFull: track(before.slotsFull, answer?.sqlState === TOO_MANY_CONNECTIONS),
      // These are kept for the next reading, and nothing is concluded from them until then.
      replies: before.replies,
      connectionWait,
    }
  }
  const seen = answer.observation
  const slotsFull = track(before.slotsFull, seen.activity !== undefined && seen.activity.freeConnections <= 0)
  const inAnyRole = { ...NO_SIGNALS, slotsFull, loginLock, connectionWait }
  const isTestWritePending = sample.disk.openSince !== null
  if (seen.inRecovery) {
    const { receivedLsn, replayedLsn } = seen
    const isReplayIdle = seen.replayPaused || IDLE_REPLAY_WAITS.test(seen.activity?.startupWait ?? '')
    return {
      ...inAnyRole,
      io: track(before.io, isTestWritePending || sample.leaderLsn > replayedLsn, `${receivedLsn} ${replayedLsn}`),
      replay: track(before.replay, receivedLsn > replayedLsn && !isReplayIdle, replayedLsn),
    }
  }
  const replies = nextReplies(before.replies, seen, at)
  return {
    ...inAnyRole,
    io: track(before.io, isTestWritePending || needsDisk(seen), seen.primaryLsn),
    flush: track(before.flush, seen.commitsWaitFor === 'disk', seen.primaryLsn),
    syncStandby: track(before.syncStandby, seen.commitsWaitFor === 'standby', confirmedPosition(seen)),
    // While logins wait for a lock, no standby and no other member can connect. That says nothing about the network.
    replies: loginLock ? { ...replies, since: at, peers: null } : replies,
  }
}

/**
 * Whether commits wait for a synchronous standby. This goes by the server's default, although any single session may still set
 * `synchronous_commit` to `local`.
 */
export function hasSynchronousCommits({
  inRecovery,
  synchronousStandbyNames,
  synchronousCommit,
}: Observation): boolean {
  return !inRecovery && synchronousStandbyNames !== '' && !['off', 'local'].includes(synchronousCommit)
}

/** Whether a primary has work that waits for its disk. */
export function needsDisk(seen: Observation): boolean {
  return hasUnflushedWal(seen) || seen.commitsWaitFor === 'disk' || seen.activity?.waitsForIo === true
}

/**
 * Whether the insert position is ahead of the flush position (`primaryLsn`). At a page boundary the insert position lies after the next page header,
 * although there is nothing to write.
 */
function hasUnflushedWal({ primaryLsn, insertLsn = primaryLsn }: Observation): boolean {
  return insertLsn - primaryLsn > (primaryLsn % WAL_PAGE_BYTES === 0 ? WAL_PAGE_HEADER_BYTES : 0)
}

/** The position up to which enough synchronous standbys have confirmed. */
function confirmedPosition(seen: Observation): number {
  const needed = Number(/^\s*(?:ANY|FIRST)?\s*(\d+)\s*\(/i.exec(seen.synchronousStandbyNames)?.[1] ?? 1)
  const positions = seen.walSenders.filter(isSynchronous).map((sender) => confirmedLsn(seen, sender) ?? 0)
  return positions.toSorted((a, b) => b - a)[needed - 1] ?? 0
}

function clientsOf({ activity }: Observation): Replies['clients'] {
  return activity ? { endedXids: activity.endedXids, mark: activity.clientMark } : null
}

/** Follows an unanswered test connection from cycle to cycle, and keeps the latest excuse for it. `null`: no test connection is waiting. */
function nextConnectionWait(before: ConnectionWait | null, sample: Sample): ConnectionWait | null {
  const { at, connection, lateAnswerAt = LONG_AGO } = sample
  const since = connection.openSince
  if (since === null) return null
  const last = before?.since === since ? before : { sampledAt: since, clients: null, excuse: null }
  const seen = observationIn(sample)
  const clients = seen && !seen.inRecovery ? clientsOf(seen) : last.clients
  // Autovacuum changes only the number of transactions, and a client that reads changes only the sessions' fingerprint.
  const hasCommitted =
    clients && last.clients && clients.endedXids !== last.clients.endedXids && clients.mark !== last.clients.mark
  // Sessions also commit under a postmaster that hangs, so commits count only while it is seen to wait for connections.
  const kind =
    hasCommitted && sample.isBlockedOutsidePoll === false
      ? 'commits'
      : lateAnswerAt > last.sampledAt
        ? 'late answer'
        : null
  return { since, sampledAt: at, clients, excuse: kind ? { kind, since: at } : last.excuse }
}

/** Any new reply of a standby starts the record anew. Without one, the record keeps its `since` and adds what clients may have committed. */
function nextReplies(before: Replies | null, seen: Observation, at: Instant): Replies {
  // A WAL sender without a client address uses the Unix socket, and so says nothing about the network.
  const remote = seen.walSenders.filter(({ clientAddr }) => clientAddr !== null)
  const marks = remote.map(({ pid, writeLsn, repliedAt }) => `${pid} ${writeLsn} ${repliedAt}`)
  const isReplyOwed = remote.every(({ writeLsn }) => (writeLsn ?? 0) < seen.primaryLsn)
  const clients = clientsOf(seen)
  const now = { marks, isReplyOwed, clients, serverTime: seen.activity?.serverTime ?? 0 }
  // In the first sample the agent cannot know what clients have committed. It assumes that they have, unless a standby has all the WAL.
  if (before === null || marks.some((mark) => !before.marks.includes(mark)))
    return {
      ...now,
      since: at,
      peers: null,
      commitSamples: 0,
      mayHaveCommitted: before === null && isReplyOwed,
      hasRemoteWriter: false,
    }
  // A transaction may be autovacuum's. It counts as a client's if the sessions have changed too, or if it keeps happening (`COMMIT_SAMPLES`).
  const hasCommitted = clients?.endedXids !== before.clients?.endedXids
  const commitSamples = before.commitSamples + Number(hasCommitted)
  const hasClientCommitted = hasCommitted && (clients?.mark !== before.clients?.mark || commitSamples >= COMMIT_SAMPLES)
  const mayHaveCommitted = before.mayHaveCommitted || hasClientCommitted
  // A statement that began before the other members failed to connect may have arrived just before the port was closed.
  const hasRemoteWriter =
    before.hasRemoteWriter || (before.peers === 'fail' && (seen.activity?.newestRemoteCommit ?? 0) > before.serverTime)
  return { ...before, ...now, commitSamples, mayHaveCommitted, hasRemoteWriter }
}
