/**
 * The rules that keep a standby from taking the free leader lock, for which the standbys "race": an old primary may still take writes, or the standby
 * lacks commits or could not lead safely. contests.ts puts them in order for each kind of election.
 *
 * Each rule says what it `prevents`. Its `judge` returns `null` to let the member go on, `standBack` to leave the lock to others, or a wait. The
 * first argument of a wait is its row in cluster/reports/waits.ts. `waitAtMost` has that row's time limit, counted from its second argument, and
 * `waitWithoutEnd` has no limit. `withPolling` asks for the next cycle sooner than `loop_wait`.
 */
import { clusterTimeline } from '../../../cluster/keys/history.ts'
import { isSyncMember } from '../../../cluster/keys/sync-state.ts'
import { failsafeMembers, memberNamed } from '../../../cluster/keys/view.ts'
import { waitLimitMs } from '../../../cluster/reports/waits.ts'
import { HOW_TO_END_WAIT, isLeftOutOfFailsafe } from '../../../cluster/second-primary.ts'
import { type Instant, later } from '../../../cluster/time.ts'
import type { SignOfPrimary } from '../../state/free-lock.ts'
import { walOf } from '../facts/dcs-trust.ts'
import {
  isQuorumActive,
  isSyncActive,
  type OwnFacts,
  type RaceFacts,
  stoppedAmong,
  type UnattendedServer,
} from '../facts/facts.ts'
import { possibleFailsafePrimary } from '../facts/failsafe-members.ts'
import { wasWinnerPromoted } from '../facts/last-leader.ts'
import { oldTimeline, tooFarBehind } from './member-rules.ts'
import {
  info,
  type LogLine,
  type Rule,
  type Ruling,
  standBack,
  waitAtMost,
  waitWithoutEnd,
  warning,
  withPolling,
} from './rule.ts'
import { timelineOfPitr } from './shutdown-wal.ts'

export type RaceRule = Rule<RaceFacts>

/**
 * The wait of a member that a silent primary may not count on. The candidate of a manual failover skips it if the caller has stated that the old
 * primary is down. The statement stands in only for a missing answer: the other rules still stop the candidate at any sign of a primary. A request
 * that this agent found at its start, after a gap or in a restored DCS may be old, so its statement does not count.
 */
function awaitUnawarePrimary(facts: SuspensionFacts, since: Instant, because: string, note: LogLine): Ruling | null {
  const { request, name, trust, now } = facts
  const isOrder = request?.leader === null
  const isStatedDown = isOrder && request.oldPrimaryIsDown && request.version !== trust.staleRequestVersion
  if (isStatedDown && request.candidate === name) return null
  const reason = isOrder && !isStatedDown ? `${because}. ${HOW_TO_END_WAIT}` : because
  return withPolling(now, waitAtMost('unknown to primary', since, facts, reason, note))
}

export const awaitFailsafeConsentEnd: RaceRule = {
  name: 'an agent that was just started waits for a primary that it may have consented to',
  // Example: leader A has lost the DCS and goes on with the consent of B. B's agent is restarted, forgets its consent, reaches the DCS,
  // and finds the lock free.
  prevents: 'It takes the lock beside a primary that goes on without the DCS, on the consent of this very member.',
  judge(facts) {
    const { name, settings, view, agentStartedAt, answers } = facts
    if (!settings.failsafeMode || failsafeMembers(view) === null) return null
    const possiblePrimary = possibleFailsafePrimary(facts, name, answers)
    if (possiblePrimary === null) return null
    const text = `Was started less than ttl ago: ${possiblePrimary} may be a primary without a DCS, on what this member promised`
    const because = `${possiblePrimary} may run as a primary in failsafe mode, on its consent from before it was started`
    return awaitUnawarePrimary(facts, agentStartedAt, because, info(text))
  },
}

export const primaryWithoutAgent: Rule<Pick<RaceFacts, 'unattended' | 'settings' | 'now' | 'request' | 'answers'>> = {
  name: 'a primary that runs on without its agent is left alone',
  // Example: the agent of leader A was stopped in a pause, and the cluster was resumed. A's key expires, and A goes on taking writes.
  prevents: 'Two servers take writes: no guard stops the old one, and only the server itself can say that it is there.',
  judge({ unattended, settings, now, request, answers }) {
    if (!unattended || isWithinLease(unattended, settings) || isAgentInCharge(unattended, answers)) return null
    const { name, sign, role, isSlow, silentMs } = unattended
    if (role === 'primary') {
      const text = `Primary (${name}) is still alive without an agent: ${SIGN_TEXTS[sign]}. Start its agent, or stop it`
      const because = `${name} still is a primary without an agent, ${SIGN_TEXTS[sign]}; start its agent, or stop it`
      return withPolling(now, waitWithoutEnd('living primary', because, warning(text)))
    }
    // The DBA has resumed the cluster while a restore by hand still runs on the last leader. If that member's agent runs, it makes the server a
    // standby of the winner.
    const hasAgent = answers.some(
      (peer) => peer.name === name && (peer.kind === 'reachable' || peer.stopped || peer.unproven),
    )
    const restore = `${name} is in a recovery by hand without an agent, and will open for writes. Start its agent, or stop it`
    if (role === 'restoring' && !hasAgent && !request)
      return waitWithoutEnd('living primary', restore, warning(restore))
    // A busy server may be late with its answer. A refused connection counts as an answer.
    if (role !== 'unknown') return null
    const heardAt = later(now, -silentMs)
    if (isSlow) {
      const text = `Primary (${name}) has no agent and does not answer, but was alive less than ttl ago. Start its agent, or stop it`
      const because = `${name} was a primary without an agent less than ttl ago, and no lease guard stops it`
      return withPolling(now, waitAtMost('old lease', heardAt, { now, settings }, because, warning(text)))
    }
    // If the server has shown no sign of life at all, its host is probably lost. In a pause this rule is only reached for a manual failover.
    if (sign !== 'left-in-pause' || settings.paused) return null
    const text = `Primary (${name}) was left in pause without an agent and does not answer now: waiting for it, at most ttl`
    const because = `${name} was left in pause as a primary, and has not answered for less than ttl`
    return waitAtMost('old lease', heardAt, { now, settings }, because, warning(text))
  },
}

/**
 * Whether the server is suspected only because its lease may still run, and that time is not over. Until then a lease guard may still stop it. A
 * server that outlives that time has shown that it has no guard.
 */
function isWithinLease({ sign, suspectedMs }: UnattendedServer, settings: RaceFacts['settings']): boolean {
  return sign === 'lease-may-run' && suspectedMs < waitLimitMs('old lease', settings)
}

/**
 * Whether the server's own agent accounts for it, which counts only for the weakest sign, `lease-may-run`. An agent that answers reports the role of
 * its server itself. A server that is stopped or about to start (`aboutToStartFrom`) is expected to be silent.
 */
function isAgentInCharge({ name, sign, role }: UnattendedServer, answers: RaceFacts['answers']): boolean {
  const agent = answers.find((peer) => peer.name === name)
  if (sign !== 'lease-may-run' || !agent) return false
  return (
    agent.kind === 'reachable' ||
    (role !== 'primary' && (agent.stopped === true || agent.aboutToStartFrom !== undefined))
  )
}

const SIGN_TEXTS: Readonly<Record<SignOfPrimary, string>> = {
  'lease-may-run': 'no lease guard has stopped it',
  'left-in-pause': 'it was left in pause',
  'no-lease-guard': 'its agent has no lease guard that would have stopped it',
  'sends-wal': 'it still sends its WAL to this member',
}

export const primaryWithLease: typeof primaryWithoutAgent = {
  name: 'a primary whose agent is silent is left alone until its lease has ended',
  // Consul ends the session of leader A, whose agent hangs. The lock is free at once, and A takes writes until its guard stops it.
  prevents: 'Two servers take writes, because the DCS has ended a lock before its time.',
  judge({ unattended, answers, settings, now }) {
    if (!unattended || !isWithinLease(unattended, settings) || isAgentInCharge(unattended, answers)) return null
    const { name, role, isSlow, silentMs, hasLeaseLeft = false } = unattended
    if (role === 'primary') {
      const text = `Primary (${name}) still runs without an answer of its agent, and its lease may run too: waiting until it stops`
      const because = `${name} still is a primary without an agent; if its lease guard does not stop it, start its agent, or stop it`
      return withPolling(now, waitWithoutEnd('living primary', because, info(text)))
    }
    // A leader that is cut off has not heard that the DCS has ended its session, so even a silent server is waited for.
    if (!isSlow && !(role === 'unknown' && hasLeaseLeft)) return null
    const text = `Primary (${name}) was there a moment ago without an answer of its agent, and its lease may run too: waiting, at most ttl`
    const because = `${name} was a primary a moment ago, and its lease may not have ended`
    return withPolling(now, waitAtMost('old lease', later(now, -silentMs), { now, settings }, because, info(text)))
  },
}

/**
 * A standby's answer names the primary that it has recently seen running (`seesPrimary`). It passes on only what it has seen itself, so two standbys
 * cannot keep each other waiting.
 */
const primarySeenByOthers: RaceRule = {
  name: 'a primary that another standby still reaches is left alone',
  // Example: primary A runs on without its agent. B streams from it and waits. C is cut off from A, but not from B.
  prevents: 'Two servers take writes, because the one standby that cannot reach the old primary takes it for lost.',
  judge({ answers, unattended, revokedLeader, now }) {
    const isStopped = unattended?.role === 'not-running' || unattended?.role === 'standby'
    const explainedByOwnProbe =
      unattended && (isStopped || isAgentInCharge(unattended, answers)) ? [unattended.name] : []
    // Another standby's sighting is ignored if this member knows better what became of that server. That never holds for `revokedLeader`, the former
    // leader whose key fast failover has just revoked, because its server was only assumed to be stopped, and not probed.
    const accountedFor = [...explainedByOwnProbe, ...stoppedAmong(answers)].filter((name) => name !== revokedLeader)
    const witness = answers
      .filter((peer) => peer.kind === 'reachable')
      .find(({ seesPrimary }) => seesPrimary && !accountedFor.includes(seesPrimary))
    if (!witness) return null
    const because = `${witness.name} has seen ${witness.seesPrimary} run as a primary less than ttl ago; start its agent, or stop it`
    return withPolling(now, waitWithoutEnd('living primary', because, warning(`Not taking the lock: ${because}`)))
  },
}

export type SuspensionFacts = OwnFacts & Pick<RaceFacts, 'position' | 'answers' | 'unattended' | 'revokedLeader'>

/**
 * Invariant: before a primary that fast failover has suspended resumes, it asks every member that may have replaced it (fast-failover/successor.ts).
 * That primary knows its voters. It also knows each member whose key has existed for `ttl`, because it reads the DCS before each renewal, and is
 * killed before its own key expires. It may not know a newer member, so such a member must wait. There is no wait after a clean shutdown, if the
 * primary's agent reports a standby or a stopped server, or if the primary's host refuses the connection.
 */
export const unknownToSuspendedPrimary: Rule<SuspensionFacts> = {
  name: 'a member that has just appeared does not replace a primary that fast failover may have suspended',
  // The voters revoke the key of A. Member C returns and is promoted. The DCS is restored from a snapshot without C, and A resumes.
  prevents: 'Two servers take writes after a restore of the DCS, because the old primary does not know its successor.',
  judge(facts) {
    const { name, view, trust, now, answers, unattended, revokedLeader } = facts
    if (revokedLeader || view.status.shutdownLsn !== undefined) return null
    const hasEnded = (member: string): boolean =>
      (unattended?.name === member && unattended.role === 'not-running') ||
      answers.some((peer) => peer.name === member && (peer.kind === 'reachable' || peer.stopped))
    const primary = possiblePeerLeaseHolders(facts).find((member) => member !== name && !hasEnded(member))
    if (!primary) return null
    const because = `${primary} may be suspended by fast failover and not know this member; waiting, at most ttl`
    const note = info(`Not taking the lock yet: ${because}`)
    return awaitUnawarePrimary(facts, trust.listedSince ?? now, because, note)
  },
}

/** Every contest asks these rules, because a promotion beside an old primary that still takes writes is split-brain. */
export const OLD_PRIMARY_RULES: readonly RaceRule[] = [
  primaryWithoutAgent,
  primaryWithLease,
  primarySeenByOthers,
  unknownToSuspendedPrimary,
]

/**
 * The members that may run a primary under a peer lease, the short lease of fast failover. A member that has just appeared cannot tell whether the
 * leader key has expired or was revoked by the voters.
 */
function possiblePeerLeaseHolders({ view, settings, position, answers }: SuspensionFacts): readonly string[] {
  // First come the primaries of the current timeline whose member key shows fast failover. The last leader is added below if its key has expired.
  const listed = view.members
    .filter(({ data }) => data.role === 'primary' && data.raw['fast_failover'] !== undefined)
    .filter(({ data }) => data.timeline === null || data.timeline >= clusterTimeline(view.history))
    .map(({ name }) => name)
  const { name: last, hasPeerLease = false } = view.status.leader ?? {}

  if (last === undefined || (!hasPeerLease && settings.peerLeaseMs === null) || settings.standbyCluster) return listed
  // An election winner replaces the record of the last leader before its promotion. If it was never promoted, the primary to worry about is its
  // predecessor, whose name the record no longer has.
  const isPromoted = wasWinnerPromoted(view, [position, ...answers.map(walOf)])
  const unnamedPredecessor = isPromoted || listed.length > 0 ? [] : [`the leader before ${last}`]
  return [...listed, ...(memberNamed(view, last) ? [] : [last]), ...unnamedPredecessor]
}

export const workingWatchdog: RaceRule = {
  name: 'a member whose watchdog does not work does not race',
  prevents: 'Two members whose watchdogs fail hand the lock to and fro as fast as the DCS can.',
  judge({ watchdogWorks, fenceFailedAt, now, settings }) {
    const because = 'it cannot arm its watchdog'
    const note = warning('This member cannot take over while its watchdog does not work')
    if (!watchdogWorks) return standBack(because, note)
    return fenceFailedAt === null
      ? null
      : waitAtMost('failed watchdog', fenceFailedAt, { now, settings }, because, note)
  },
}

export const synchronousStandby: Rule<Pick<RaceFacts, 'view' | 'settings' | 'name'>> = {
  name: 'with synchronous replication only members that the sync key names lead',
  prevents: 'Synchronously acknowledged commits are lost: they are on the synchronous standbys alone.',
  judge: ({ view, settings, name }) =>
    isSyncActive({ view, settings }) && !isSyncMember(view.sync, name)
      ? standBack(
          name.includes(',')
            ? 'the sync key cannot list it, because its name has a comma'
            : 'it is no synchronous standby',
        )
      : null,
}

/** If the election counts votes, as in quorum mode, even a member that the `sync` key does not name may win by collecting enough. */
export const synchronousStandbyOrVotes: RaceRule = {
  ...synchronousStandby,
  judge: (facts) => (isQuorumActive(facts) ? null : synchronousStandby.judge(facts)),
}

export const failsafeRecord: RaceRule = {
  name: 'a member that the failsafe record leaves out waits for the members in it',
  // Example: leader A has lost the DCS and asks B, which the failsafe record names. B consents. Member C joined a moment ago, so it is not in
  // the record and is not asked.
  prevents: 'It takes the lock beside a primary that goes on without the DCS and did not have to ask it.',
  judge(facts) {
    const { name, answers } = facts
    if (!isLeftOutOfFailsafe(facts, name)) return null
    // A member that is left out may still lead if the members in the record rule out such a primary. The record may come from a leader that was lost
    // before its promotion, and then only this member may have the data.
    const possiblePrimary = possibleFailsafePrimary(facts, name, answers)
    if (possiblePrimary === null) return null
    const because = `the failsafe record of the last leader does not name it, and ${possiblePrimary} may be a primary without a DCS`
    return waitWithoutEnd('failsafe primary', because)
  },
}

export const knownPosition: Rule<Pick<RaceFacts, 'position' | 'incompleteWalReason' | 'now'>> = {
  name: 'a member that does not know how far it is does not race',
  prevents: 'A server that hangs, or that lacks WAL which it has confirmed, is promoted with whatever it has.',
  judge({ position, incompleteWalReason, now }) {
    if (position !== null) return null
    return incompleteWalReason
      ? standBack(incompleteWalReason)
      : withPolling(now, waitWithoutEnd('own position', 'PostgreSQL does not say how far it is'))
  },
}

export const enoughWal: RaceRule = {
  name: 'a member that is more than maximum_lag_on_failover behind does not race',
  prevents: 'More acknowledged commits are lost than the operator allows.',
  judge({ name, position, view, settings }) {
    const objection = position && tooFarBehind.objection({ view, settings, position })
    if (!objection) return null
    // After a clean shutdown of the primary, any missing byte is normally an objection. After a PITR by hand the DBA has given that WAL up, so
    // only `maximum_lag_on_failover` applies.
    if (timelineOfPitr({ name, position, view }) && objection.lostBytes <= settings.maximumLagOnFailover) return null
    const text = 'My wal position exceeds maximum replication lag'
    const because = `it is ${objection.lostBytes} bytes behind: more than maximum_lag_on_failover`
    return standBack(because, info(text))
  },
}

export const currentTimeline: RaceRule = {
  name: 'with check_timeline a member on an older timeline than the cluster does not race',
  prevents: 'A member that never followed the last promotion takes the cluster back before it.',
  judge({ position, view, settings }) {
    const objection = position && oldTimeline.objection({ view, settings, position })
    if (!objection) return null
    const { timeline, clusterTimeline } = objection
    if (timeline === null)
      return standBack(
        'its own timeline is not known',
        info('This member cannot take over: check_timeline is on, and its timeline is unknown'),
      )
    return behindTimeline(timeline, clusterTimeline, info)
  },
}

/** A member on an older timeline lacks what the primaries after it have acknowledged. Users' tools match the log line, so its wording must stay. */
export function behindTimeline(own: number, known: number, note: (text: string) => LogLine): Ruling {
  const text = `My timeline ${own} is behind last known cluster timeline ${known}`
  return standBack(`its timeline ${own} is behind timeline ${known} of the cluster`, note(text))
}
