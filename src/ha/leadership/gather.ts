/**
 * The rules of an election are pure, and must all judge the same state. This file gathers it: first what the member knows by itself, then the other
 * members' answers. The cluster has no primary meanwhile, so a member whose answer cannot change the result gets little time or none.
 */
import { isStarting } from '../../cluster/instance.ts'
import { isVoter } from '../../cluster/keys/sync-state.ts'
import { failsafeMembers, isLocked } from '../../cluster/keys/view.ts'
import { elapsedMs } from '../../cluster/time.ts'
import type { PeerAddress, PeerStatus } from '../../ports/peers.ts'
import { incompleteWalText } from '../data/incomplete-wal.ts'
import { isPrimary, observeServer, type ServerScope } from '../local-server.ts'
import { recordMemberTimelines } from '../view-loading.ts'
import type { Cycle } from '../world.ts'
import {
  formerLeader,
  isQuorumActive,
  type OwnFacts,
  type OwnServer,
  type RaceFacts,
  stoppedAmong,
} from './facts/facts.ts'
import { mustAskFailsafeMembers } from './facts/failsafe-members.ts'
import { livingPrimary, recordElectionWaits, recordLockFreeSince } from './facts/free-lock.ts'
import { otherAddresses, otherMembers, withEveryCommit } from './facts/known-members.ts'
import { withLastLeader } from './facts/last-leader.ts'
import { type Asker, askMembers, askMembersUntil, FORMER_LEADER_MS, journalAnswers } from './gathering/ask-members.ts'
import { requestInForce } from './gathering/operator-request.ts'
import { ownPosition } from './gathering/own-position.ts'
import { probeSuspectedPrimary } from './gathering/unattended-server.ts'
import { standbyToCatchUpFrom } from './rules/best-copy.ts'
import { areAnswersEnough, haveEnoughVotersAnswered, maySkipSilentVoters } from './rules/enough-answers.ts'
import { whyDcsIsOutdated } from './rules/outdated-dcs.ts'
import { isKnownStandbySilent } from './rules/returning-members.ts'
import { judgeSuccession } from './succession/succession.ts'
import type { SuccessorSearch } from './succession/successors.ts'

/** What the facts of an election are gathered from. */
export type ElectionSources = SuccessorSearch &
  ServerScope &
  Pick<Cycle, 'identity' | 'fence' | 'dataDirectory' | 'recovery' | 'probes' | 'fastFailover'>

/** Gathers what this member knows without asking the others. */
export async function gatherOwnFacts(c: ElectionSources): Promise<OwnFacts> {
  const { view, settings, memory, name, identity, clock, fence } = c
  return {
    view,
    settings,
    name,
    tags: identity().tags,
    now: clock.now(),
    server: await ownServer(c),
    request: requestInForce(c),
    lastLeaderView: withLastLeader(memory.store.lastLeaderView, view),
    // If this agent has never seen a leader, all members may have been down.
    mayFollowFullOutage: !isLocked(memory.store.lastLeaderView ?? view),
    trust: memory.store.trust,
    freeSince: recordLockFreeSince(memory, clock.now()),
    agentStartedAt: memory.consent.agentStartedAt,
    promotionFailedAt: memory.freeLock.promotionFailedAt,
    fenceFailedAt: memory.freeLock.fenceFailedAt,
    watchdogWorks: fence.isHealthy,
  }
}

/** The role of the local server. A primary's system identifier is read only in a pause. */
async function ownServer(c: ServerScope & Pick<Cycle, 'settings' | 'dataDirectory' | 'log'>): Promise<OwnServer> {
  const { postgres, dataDirectory } = c
  if (isStarting(postgres.state)) return { kind: 'starting' }
  if (!(await isPrimary(c))) return { kind: 'standby' }
  const seen = await observeServer(c)
  const systemIdentifier = c.settings.paused ? await dataDirectory.systemIdentifier(c.signal) : null
  return { kind: 'primary', timeline: seen?.timeline ?? null, systemIdentifier }
}

/**
 * Gathers the facts for the race, the election for the free lock. The other members are asked in parallel, and all rules see the same answers. The
 * facts are gathered a second time if an old primary that was still running has ended meanwhile, because until then the members may have received and
 * confirmed more WAL than they reported.
 */
export async function gatherRaceFacts(c: ElectionSources, own: OwnFacts): Promise<RaceFacts> {
  const wasPrimaryRunning = livingPrimary(c)?.isPrimary
  const facts = await askAll(c, own)
  if (!wasPrimaryRunning || livingPrimary(c) !== null) return facts
  c.sql.forgetObservation()
  return askAll(c, own)
}

/**
 * Asks the other members, and meanwhile probes the old primary's server directly, in case it runs on without its agent (`unattended`). It then
 * records in memory when each of the election's waits began, so that their time limits hold across cycles.
 */
async function askAll(c: ElectionSources, own: OwnFacts): Promise<RaceFacts> {
  const position = await ownPosition(c)
  const { primarySeen, startSeenAt, gaveWayAt, returnedAt } = c.memory.freeLock
  const waits = { primarySeen, startSeenAt, gaveWayAt }
  // A leader whose key fast failover has just revoked is suspended. It is not asked, and counts as stopped.
  const revokedLeader = c.fastFailover?.revokedLeader() ?? null
  const unanswered: RaceFacts = { ...own, ...waits, position, revokedLeader, unattended: null, answers: [] }
  const asking = askOthers(c, unanswered)
  const stoppedMembers = asking.then(stoppedAmong, () => [])
  const [unattended, answers] = await Promise.all([
    probeSuspectedPrimary(c, stoppedMembers, own.request?.leader),
    asking,
  ])
  const now = c.clock.now()
  recordMemberTimelines(c.memory, answers)
  const { incomplete } = c.memory.wal
  const facts = {
    ...unanswered,
    trust: c.memory.store.trust,
    now,
    unattended,
    answers,
    incompleteWalReason: incomplete && incompleteWalText(incomplete),
  }
  const causesToWait = {
    isStandbyAhead: standbyToCatchUpFrom(facts) !== null,
    isDcsOutdated: whyDcsIsOutdated(facts) !== null,
  }
  // If this member finds the lock free just after it has regained the DCS, and a standby is silent, all members may have been down. The election then
  // waits for the others to return. "Just after" means within `retry_timeout`, because the first read may come from a cache with the old lock.
  const hasJustRegainedDcs = elapsedMs(returnedAt, own.freeSince) < own.settings.retryTimeoutMs
  const mayFollowFullOutage = own.mayFollowFullOutage || (hasJustRegainedDcs && isKnownStandbySilent(facts))
  return {
    ...facts,
    mayFollowFullOutage,
    ...recordElectionWaits(c.memory, answers, causesToWait, now),
    ...successionAfterSwitchover(facts),
  }
}

/**
 * If the candidate of a switchover fails, its old leader needs to know whether any other member can take the lock. So the request is judged without
 * its candidate, and as if this server stayed stopped. For any other member the result is empty.
 */
export function successionAfterSwitchover(facts: RaceFacts): Pick<RaceFacts, 'succession'> {
  const { view, settings, name, answers } = facts
  if (facts.request?.leader !== name) return {}
  const request = { version: facts.request.version, leader: name, candidate: null, scheduledAt: null }
  return { succession: judgeSuccession({ view, settings, name, request, becomes: 'stopped' }, answers) }
}

/** After a fast failover has revoked the leader key, a silent voter holds up the race for this long, if the other voters are a quorum. */
const AFTER_REVOCATION_MS = 300

/**
 * Collects the other members' answers. A leader whose key fast failover has revoked is not asked, and is listed as stopped. The wait depends on the
 * kind of election:
 * - After such a revocation in quorum mode, a short first round suffices if enough voters answer in it.
 * - In any other race, only the members that can decide it get the full time limit.
 * - For a switchover or a manual failover (`request`), the wait ends as soon as the answers decide.
 * @param own the facts of the race, still without answers
 */
async function askOthers(c: Asker, own: RaceFacts): Promise<readonly PeerStatus[]> {
  const all = membersToAsk(own)
  const members = all.filter(({ name }) => name !== own.revokedLeader)
  const revoked = all
    .filter(({ name }) => name === own.revokedLeader)
    .map(({ name }): PeerStatus => ({ kind: 'unreachable', name, stopped: true }))
  journalAnswers(c, revoked)
  if (!own.request) {
    if (maySkipSilentVoters(own, members.length)) {
      const early = await askMembers(c, members, AFTER_REVOCATION_MS)
      if (haveEnoughVotersAnswered(own, early)) return [...early, ...revoked]
    }
    // `others` normally includes the former leader. It is usually lost, and waiting for its answer would prolong the outage, so they all get little
    // time.
    const deciding = awaitedMembers(own)
    const awaited = members.filter(({ name }) => deciding.includes(name))
    const others = members.filter((member) => !awaited.includes(member))
    const answers = await Promise.all([askMembers(c, awaited), askMembers(c, others, FORMER_LEADER_MS)])
    return [...answers.flat(), ...revoked]
  }
  const isEnough = (answersSoFar: readonly PeerStatus[]): boolean =>
    areAnswersEnough({ ...own, answers: [...revoked, ...answersSoFar] })
  if (revoked.length > 0 && isEnough([])) return revoked
  return [...revoked, ...(await askMembersUntil(c, members, isEnough))]
}

/**
 * The members to ask, with their addresses. In failsafe mode, a member that the `failsafe` key leaves out, or whose agent has just started, must also
 * ask all members in that key (`mustAskFailsafeMembers`).
 */
function membersToAsk(own: RaceFacts): readonly PeerAddress[] {
  const others = otherAddresses(own)
  if (own.request || !mustAskFailsafeMembers(own)) return others
  // A primary that runs without the DCS would be at its address in the failsafe record, even if a new member of the same name has published
  // another. After a clean shutdown of the primary the members may all have moved, so their current addresses are used. Each of them still has
  // to answer.
  if (own.view.status.shutdownLsn !== undefined) return others
  const recorded = Object.entries(failsafeMembers(own.view) ?? {})
    .filter(([name]) => name !== own.name)
    .map(([name, apiUrl]): PeerAddress => ({ name, apiUrl }))
  const known = new Set(recorded.map(({ name }) => name))
  return [...recorded, ...others.filter(({ name }) => !known.has(name))]
}

/**
 * The members whose answers can decide the race. The others are asked only for WAL to catch up with. In a synchronous mode, only members in the
 * `sync` key decide. One with `nofailover` decides only as a voter in quorum mode. The former leader is left out, unless failsafe mode makes every
 * answer necessary.
 */
function awaitedMembers(own: RaceFacts): readonly string[] {
  const others = otherMembers(own)
  if (mustAskFailsafeMembers(own)) return others.map(({ name }) => name)
  const eligible = withEveryCommit(own, others).filter(
    ({ name, isNofailover }) => !isNofailover || (isQuorumActive(own) && isVoter(own.view.sync, name)),
  )
  // If the DCS may have been restored from a snapshot, the `sync` key does not say which members have the commits.
  return (own.trust.isConfirmed ? eligible : others)
    .map(({ name }) => name)
    .filter((name) => name !== formerLeader(own))
}
