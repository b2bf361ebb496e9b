/**
 * A server that makes no progress (signals.ts) may only be overloaded, and a failover would pass that load on to its successor. So these pure rules
 * look for a second, independent sign: a test write that hangs, a stopped postmaster, or other members that cannot connect either. They say when such
 * a probe is needed, and name the cause of each stall. A stall with a second sign is `confirmed`.
 *
 * A `Sample` is what one cycle has measured, and `Signals` say since when each kind of work has stood still. In the state of a probe, `openSince` is
 * when its current series of failed or unanswered attempts began, and `settledAt` is when an attempt last passed or could not run.
 */

import type { StallCause } from '../../cluster/reports/progress.ts'
import { type Stall } from '../../cluster/reports/progress.ts'
import { namesText } from '../../cluster/text/quantities.ts'
import { elapsedMs, type Instant, LONG_AGO, later } from '../../cluster/time.ts'
import type { ProbeState } from '../../ports/postgres-probes.ts'
import { lastedMs, observationIn, type Sample, type Signals, type Standstill } from './signals.ts'

/** A stall as one cycle's readings show it. */
export interface StallSign extends Pick<Stall, 'isProcessHalted' | 'blocker'> {
  readonly cause: StallCause
  readonly since: Instant
  readonly confirmed: boolean
  readonly detail: string
  /** A fault of this host's disk explains the crash loop, so the loop would not follow a failover to another host. */
  readonly isLocal?: boolean
  /** The members whose own PostgreSQL port nobody reaches. A failover to one of them would not help. */
  readonly cutOff?: readonly string[]
  /** Only this agent has seen that answers come late. That may be its own delay, if it is starved: its host does not let it run. */
  readonly isOnlyLate?: boolean
  /** For how long the agent could not run since `since`. It is measured only for a stall that `isOnlyLate`. */
  readonly starvedMs?: number
}

/** What is known about the connections between the hosts, after other members have failed to connect to the primary, and none has succeeded. */
export interface Links {
  readonly primary: string
  /** The members that have just failed to connect. */
  readonly witnesses: readonly string[]
  /** See `findCutOff`. */
  readonly cutOff: readonly string[]
  /**
   * In strict mode the primary cannot commit, however well its clients reach it. A successor could, if it gets a standby: a second witness, or this
   * server after a rewind.
   */
  readonly gainsStandby: boolean
}

/** Shorter waits are normal under load. */
const STALL_MS = 3000
const LONG_STALL_MS = 5000
const PROBE_LATE_MS = 1500
/** An idle standby replies every 10 s (`wal_receiver_status_interval`). */
const REPLY_LATE_MS = 12_000
/** The pause between test writes during a standstill that the disk does not explain. */
const DISK_PAUSE_MS = { primary: 5000, standby: 30_000 }
/**
 * For this long after the last evidence of overload (an `excuse`), unanswered connections count as slow and not as a hang. It is shorter than every
 * stall timeout that applies, and those count from the same evidence.
 */
const OVERLOAD_EVIDENCE_MS = 14_000
/** The kinds of evidence that a server which is late with new connections is only overloaded, in words for `status`. */
const OVERLOAD_TEXTS = {
  commits: 'open sessions still commit',
  'late answer': 'PostgreSQL answers it in the end',
  shared: 'the members that could take over are slow too',
} as const

/** Whether a probe has failed or gone unanswered for `PROBE_LATE_MS`. */
export function isOverdue({ openSince }: ProbeState, now: Instant): boolean {
  return openSince !== null && elapsedMs(openSince, now) >= PROBE_LATE_MS
}

/**
 * Notes how long the agent could not run (`starvedMs`) in each stall whose only evidence is late answers, which extends that stall's deadline. Such a
 * stall is dropped unless the answer is overdue without that time too.
 */
export function discountStarvation(
  findings: readonly StallSign[],
  starvedSince: (since: Instant) => number,
  now: Instant,
): readonly StallSign[] {
  return findings.flatMap((finding) => {
    if (!finding.isOnlyLate) return [finding]
    const starvedMs = starvedSince(finding.since)
    return lastedMs(finding, now) - starvedMs >= PROBE_LATE_MS ? [{ ...finding, starvedMs }] : []
  })
}

/**
 * Whether to test the disk with a write. `io` is a standstill of any kind that a hung disk would explain. Without one, a test write is made only to
 * repeat one that has failed or could not run.
 */
export function needsDiskProbe({ io }: Signals, { at, disk, isPrimary }: Sample): boolean {
  const pausedMs = elapsedMs(disk.settledAt, at)
  if (disk.openSince !== null) return true
  // A probe that could not run is repeated. Otherwise its failure would still be reported after the cause is gone.
  if (disk.last?.kind === 'unavailable' && pausedMs >= DISK_PAUSE_MS.standby) return true
  if (io === null || lastedMs(io, at) < PROBE_LATE_MS) return false
  return disk.settledAt < io.since || pausedMs >= DISK_PAUSE_MS[isPrimary ? 'primary' : 'standby']
}

/**
 * Whether the other members should try to connect to this primary. They do if its postmaster is idle (state S) while the agent's test connection is
 * overdue, or if it answers its agent while its standbys have stopped replying (`replies`).
 */
export function needsPeerProbe({ replies }: Signals, sample: Sample): boolean {
  const { at, connection, process, disk } = sample
  if (isOverdue(connection, at)) return process === 'sleeping'
  if (replies === null || observationIn(sample) === null || isOverdue(disk, at)) return false
  if (replies.peers === 'fail') return true
  // If no standby has all WAL, a healthy one would reply at once.
  return lastedMs(replies, at) >= (replies.isReplyOwed && replies.peers === null ? STALL_MS : REPLY_LATE_MS)
}

/**
 * Adds the result of the other members' attempts to connect to this primary. An earlier failure stands if none answered. Otherwise, unless all have
 * failed, the primary counts as reachable (`reach`), and the time without replies begins anew.
 * @param peersFail every member that answered has just failed to connect; `null`: none answered
 */
export function withPeerProbeResult(signals: Signals, peersFail: boolean | null, at: Instant): Signals {
  const { replies } = signals
  if (replies === null || (peersFail === null && replies.peers === 'fail')) return signals
  return { ...signals, replies: peersFail ? { ...replies, peers: 'fail' } : { ...replies, peers: 'reach', since: at } }
}

/**
 * Whether the postmaster is stopped (state T), blocked in the kernel (state D), or waits elsewhere than in its poll for connections
 * (`isBlockedOutsidePoll`). Its sessions may go on committing, but it accepts no new one.
 */
function isFrozen({ process, isBlockedOutsidePoll }: Sample): boolean {
  return process === 'stopped' || process === 'blocked' || isBlockedOutsidePoll === true
}

/**
 * Whether this primary should test connections to its possible successors. If they are slow too, the cause is overload, and a failover would not
 * help. The test is needed only if there is no recent evidence of overload.
 */
export function needsSuccessorProbe({ connectionWait }: Signals, sample: Sample): boolean {
  if (connectionWait === null || !isOverdue(sample.connection, sample.at) || isFrozen(sample)) return false
  return connectionWait.excuse === null || lastedMs(connectionWait.excuse, sample.at) >= LONG_STALL_MS
}

/** Records that the possible successors are slow too, as evidence of overload. */
export function withSlowSuccessors(signals: Signals, since: Instant): Signals {
  const { connectionWait } = signals
  return { ...signals, connectionWait: connectionWait && { ...connectionWait, excuse: { kind: 'shared', since } } }
}

/**
 * Lists the server's stalls, from the signals and from the probes that confirm them. `answer` is the outcome of the agent's own status query, and
 * `links` is `null` unless the other members have just failed to connect. `slotsFull` is about connection slots.
 */
export function findStalls(signals: Signals, sample: Sample, links: Links | null): readonly StallSign[] {
  const { at, answer } = sample
  const stallIfLasting = (
    cause: StallCause,
    signal: Standstill | null,
    leastMs: number,
    detail: string,
  ): StallSign | null =>
    signal && lastedMs(signal, at) >= leastMs ? { cause, since: signal.since, confirmed: true, detail } : null
  const disk = diskStall(signals, sample)
  const unresponsive = noResponseStall(signals, sample, links !== null)
  const wait = observationIn(sample)?.activity?.startupWait
  const replay = `received WAL is not replayed${wait ? ` (the startup process waits for ${wait})` : ''}`
  const loginsWait = stallIfLasting('logins_wait', signals.loginLock, STALL_MS, '')
  const full = answer?.kind === 'unreachable' ? answer.reason : 'too many clients for max_connections'
  return [
    disk,
    // A hung disk explains a silent server.
    (disk && !unresponsive?.confirmed ? null : unresponsive) ?? unreachableStall(signals, sample, links),
    loginStall(sample),
    disk ? null : walStall(signals, sample),
    stallIfLasting('commits_wait', signals.syncStandby, STALL_MS, 'the confirmed WAL position does not advance'),
    disk ? null : stallIfLasting('replay_stuck', signals.replay, LONG_STALL_MS, replay),
    loginsWait && { ...loginsWait, ...sample.loginLock },
    stallIfLasting('connections_full', signals.slotsFull, answer?.kind === 'unreachable' ? 0 : PROBE_LATE_MS, full),
    unavailableProbe('disk', sample.disk) ?? (answer && unavailableProbe('connection', sample.connection)),
  ].filter((finding) => finding !== null)
}

/** A standstill together with an overdue test write. The time in which the agent could not run (`starvedMs`) does not make that write overdue. */
function diskStall({ io }: Signals, { at, disk, starvedMs = 0 }: Sample): StallSign | null {
  if (io === null || lastedMs(io, at) < STALL_MS || disk.openSince === null || !isOverdue(disk, later(at, -starvedMs)))
    return null
  const test = disk.last?.kind === 'failed' ? `fails: ${disk.last.reason}` : 'hangs'
  // A test write that has passed counts as progress, so the stall then begins with the test write that is overdue.
  const since = disk.settledAt > io.since ? disk.openSince : io.since
  return {
    cause: 'disk_stalled',
    since,
    confirmed: true,
    detail: `WAL does not advance, and a test write to the disk ${test}`,
  }
}

/** The stall is confirmed by a later login that fails in the same way. */
function loginStall({ login }: Sample): StallSign | null {
  if (!login || login.fault === 'other' || elapsedMs(login.since, login.at) < STALL_MS) return null
  return { cause: 'login_fails', since: login.since, confirmed: true, detail: `a new session ends with ${login.error}` }
}

/** Commits wait for a WAL flush, but the test write does not show a disk fault. So this stall is never confirmed. */
function walStall({ flush }: Signals, { at, disk }: Sample): StallSign | null {
  if (flush === null || lastedMs(flush, at) < STALL_MS || disk.settledAt < flush.since) return null
  const detail = `commits wait for a WAL flush; a test write to the disk ${disk.last?.kind === 'passed' ? 'succeeds' : 'cannot run'}`
  return { cause: 'wal_stalled', since: flush.since, confirmed: false, detail }
}

/**
 * An unanswered connection is confirmed as a stall by a postmaster in state T or D, or by other members that get no answer either. Unanswered queries
 * alone (`silence`) are never confirmed.
 */
function noResponseStall({ silence, connectionWait }: Signals, sample: Sample, peersFail: boolean): StallSign | null {
  const { at, connection, process, lateAnswerAt = LONG_AGO } = sample
  const cause = 'not_responding'
  const isOnlyLate = !isFrozen(sample)
  if (connection.openSince !== null && elapsedMs(connection.openSince, at) >= STALL_MS) {
    const excuse = isFrozen(sample) ? null : connectionWait?.excuse
    if (excuse && lastedMs(excuse, at) < OVERLOAD_EVIDENCE_MS) {
      const detail = `a new connection waits for more than ${STALL_MS / 1000} s; ${OVERLOAD_TEXTS[excuse.kind]}`
      return { cause: 'connections_slow', since: connection.openSince, confirmed: true, detail }
    }
    const secondSign = {
      stopped: 'its process is stopped (state T)',
      blocked: 'its process is blocked in the kernel (state D)',
      sleeping: peersFail ? 'the other members get no answer either' : null,
      // A postmaster that is using the CPU is working through a flood of connections. That confirms no stall, because after a failover the same
      // flood would hit the next primary.
      running: null,
    }[process]
    const detail = `the postmaster does not answer new connections${secondSign ? `, and ${secondSign}` : ''}`
    // The stall counts from the server's last sign of life, which may be a late answer to a test connection, or evidence of overload.
    const since = Math.max(connection.openSince, lateAnswerAt, excuse?.since ?? LONG_AGO) as Instant
    const halted = (process === 'stopped' || process === 'blocked') && { isProcessHalted: true }
    return { cause, since, confirmed: secondSign !== null, detail, isOnlyLate: isOnlyLate && !secondSign, ...halted }
  }
  if (silence === null || lastedMs(silence, at) < LONG_STALL_MS) return null
  return {
    cause,
    since: silence.since,
    confirmed: false,
    detail: "PostgreSQL does not answer the agent's queries",
    isOnlyLate,
  }
}

/**
 * The primary answers its own agent, but the other members cannot reach it. A link has two ends, so the stall is confirmed only if the other end is
 * sound: the port of a witness can be reached, and no client on another host reaches the primary. Nor is it confirmed while clients commit, because a
 * failover would lose the commits that cannot reach a standby.
 */
function unreachableStall({ replies }: Signals, sample: Sample, links: Links | null): StallSign | null {
  if (replies?.peers !== 'fail' || observationIn(sample) === null || lastedMs(replies, sample.at) < STALL_MS)
    return null
  // A server that is late for its own agent is late for the other members too, whatever the network does.
  if (isOverdue(sample.connection, sample.at)) return null
  const { since, mayHaveCommitted, hasRemoteWriter } = replies
  const clients = mayHaveCommitted ? 'clients may have commits that no standby has' : 'no client commits'
  const stall = { cause: 'unreachable', since, confirmed: false } as const
  if (links === null) return { ...stall, detail: `the other members could not connect to its port; ${clients}` }
  const { primary, witnesses, cutOff, gainsStandby } = links
  const names = namesText(witnesses)
  const link = `the link between ${primary} and ${names} fails`
  const failure = `${names} cannot connect to the PostgreSQL port of ${primary}`
  if (witnesses.every((name) => cutOff.includes(name)))
    return {
      ...stall,
      detail: `${link} both ways: neither side can connect to the other's PostgreSQL port; ${clients}`,
    }
  if (hasRemoteWriter && !gainsStandby)
    return { ...stall, detail: `${link}: ${failure}, although clients on other hosts have reached it` }
  return { ...stall, confirmed: !mayHaveCommitted, cutOff, detail: `${failure}; ${clients}` }
}

/** A probe can lack `dd`, a permission, disk space or the server's socket. That is only reported, because it says nothing about PostgreSQL. */
function unavailableProbe(probe: string, { last, settledAt }: ProbeState): StallSign | null {
  if (last?.kind !== 'unavailable') return null
  return {
    cause: 'probe_unavailable',
    since: settledAt,
    confirmed: true,
    detail: `the ${probe} probe cannot run: ${last.reason}`,
  }
}
