/**
 * The one judge of whether a failover would help. A leader that gives up its lock for nothing turns a slow or unwanted primary into no primary, and
 * one that keeps it for lack of a successor that exists prolongs an outage.
 *
 * Invariant: no rule of the election is written down a second time here. preview.ts runs the election's own rules for each member, and outcome.ts
 * adds the standby of strict mode. hindrances.ts judges what members report of themselves, for the callers that have such reports.
 * Callers differ only in their facts, and in what they do with the answer:
 *
 * | Caller | Acts if | If an answer is missing |
 * |---|---|---|
 * | a primary that is down, stalled or cannot be promoted | there are `winners`, even if commits must then wait | it keeps the lock, and asks again |
 * | a crashed primary that could also recover in place | there is no `obstacle` | it recovers in place |
 * | a switchover | there are `writers` | it is refused before the primary stops |
 * | a voter of fast failover | there are `writers` | it consents if there is a `doubt` |
 */
import { actionName, type FailoverRequest } from '../../../cluster/keys/failover-request.ts'
import { clusterTimeline } from '../../../cluster/keys/history.ts'
import type { Member } from '../../../cluster/keys/member.ts'
import type { Tags } from '../../../cluster/keys/tags.ts'
import type { ClusterView } from '../../../cluster/keys/view.ts'
import type { Lsn } from '../../../cluster/wal/lsn.ts'
import type { Timeline } from '../../../cluster/wal/timeline.ts'
import { walEnd } from '../../../cluster/wal/wal-end.ts'
import type { ElectionProspect } from '../../../ports/insight.ts'
import type { PeerStatus } from '../../../ports/peers.ts'
import { bytesShortOf, type ClusterFacts, type Reachable } from '../facts/facts.ts'
import { successorCandidates } from '../facts/known-members.ts'
import {
  consideredAs,
  dataObjection,
  INABILITY_WORDS,
  type MemberObjection,
  positionOf,
  whyCannotTakeOver,
} from '../rules/member-rules.ts'
import { type Considered, info, type LogLine, warning } from '../rules/rule.ts'
import { OBSTACLES, type Obstacle, outcomeOfHostLoss } from './outcome.ts'
import { previewStandbys, previewSuccession, standbyAt } from './preview.ts'

/** What a leader asks before it gives up, or lets others decide that: what would follow without it? */
export interface SuccessionQuestion extends ClusterFacts {
  /** The member that asks. */
  readonly name: string
  /** The request that the election would follow. Only its candidate, or a member in its site, counts as a winner. */
  readonly request: FailoverRequest | null
  /** What the asking member is during the election. As a standby it can vote for its successor, and confirm that one's commits. */
  readonly becomes: 'lost' | 'stopped' | 'standby'
  /** What a successor must have received; without it `maximum_lag_on_failover` is the limit. */
  readonly requiredLsn?: Lsn
  /** The timeline of `requiredLsn`. The `history` key cannot tell it if the leader crashed before it had published its promotion. */
  readonly requiredTimeline?: Timeline | null
  /** The member that asks could not be promoted. The lock must not go back to a member that has failed in the same way. */
  readonly isUnpromoted?: boolean
  /** The members that are known to be away. The silence of any other member makes the outcome uncertain. */
  readonly absent?: readonly string[]
}

export interface Succession {
  /** The members that can win the election. Which of them does depends on which gets the last WAL. */
  readonly winners: readonly string[]
  /** The winners under which commits would resume. */
  readonly writers: readonly string[]
  /** `null`: commits resume under each of the winners. */
  readonly obstacle: Obstacle | null
  /** The obstacle in words, with the reason why each candidate cannot win. */
  readonly because: string | null
  /** Why it is unknown whether commits would resume. The other fields go only by the answers that have arrived. */
  readonly doubt: string | null
  readonly notes: readonly LogLine[]
  readonly considered: readonly Considered[]
}

/**
 * Judges by the answers that have arrived. If no member could take writes by those, but one could with silent members assumed to be up to date, the
 * result has a `doubt`.
 * @param answers the answers of the other members
 */
export function judgeSuccession(question: SuccessionQuestion, answers: readonly PeerStatus[]): Succession {
  const found = judgeAnswers(question, answers)
  const silent = found.writers.length > 0 ? [] : silentMembers(question, answers)
  if (silent.length === 0) return found
  const { view } = question
  const reached = answers.filter(isReachable)
  const lsn = walEnd(Math.max(1, view.status.lastLsn, question.requiredLsn ?? 0, ...reached.map((one) => one.lsn)))
  const optimistic = [...silent.map((member) => standbyAt(member, lsn, clusterTimeline(view.history))), ...reached]
  if (judgeAnswers(question, optimistic).writers.length === 0) return found
  return { ...found, doubt: `the WAL position of ${silent.map(({ name }) => name).join(', ')} is not known` }
}

const isReachable = (peer: PeerStatus): peer is Reachable => peer.kind === 'reachable'

/** The members that report no position, although their servers may run or be about to. */
function silentMembers(
  { view, name, absent = [] }: SuccessionQuestion,
  answers: readonly PeerStatus[],
): readonly Member[] {
  const hasClearAnswer = (peer: PeerStatus): boolean => isReachable(peer) || (peer.stopped === true && !peer.unproven)
  return view.members
    .filter((member) => member.name !== name && !absent.includes(member.name))
    .filter(({ data: { state } }) => state === 'running' || state === 'starting' || state === 'restarting')
    .filter((member) => !answers.some((peer) => peer.name === member.name && hasClearAnswer(peer)))
}

/**
 * Narrows the members down in three stages:
 * 1. `prospects` is the election's own verdict on each member. A fit member `yields` if another would win with the present WAL positions.
 * 2. `successors` are the fit candidates that also have the WAL which the asking member demands.
 * 3. These are the result's `winners`. Under `writers` commits would resume too.
 */
function judgeAnswers(question: SuccessionQuestion, answers: readonly PeerStatus[]): Succession {
  const { view, settings, name, request, becomes } = question
  const prospects = previewSuccession({ view, settings, request }, name, answers, ownAnswer(question, answers))
  const candidates = successorCandidates(question)
  const judged = answers
    .filter((answer) => candidates.some((member) => member.name === answer.name))
    .map((answer) => verdictOn(question, answer, prospects))
  const hasFailed = (member: string): boolean =>
    question.isUnpromoted === true &&
    answers.some((peer) => peer.name === member && isReachable(peer) && peer.promotionFailed)
  // With a request the stop is planned, and sends the last WAL to every standby. Otherwise some member has to win with the positions as they are.
  const hasWinner = request !== null || prospects.some(({ verdict, yields }) => verdict === 'fit' && !yields)
  const successors = judged
    .filter(({ member, verdict }) => hasWinner && verdict === 'fit' && !hasFailed(member))
    .map(({ member }) => member)
  // A standby whose replay is delayed or paused (`replayWaits`) does not connect to a new leader, and so confirms none of its commits.
  const followers = answers.filter((peer) => isReachable(peer) && !peer.replayWaits).map((peer) => peer.name)
  const lost = becomes === 'standby' ? null : name
  const standbysOf = (primary: string): readonly string[] =>
    previewStandbys({ settings, view: withoutNosyncOn(view, name) }, primary, lost).filter(
      (one) => one === name || followers.includes(one),
    )
  const { leaders, writers, obstacle } = outcomeOfHostLoss(
    { settings, leader: name, servers: [name], voters: null, successors, standbysOf },
    name,
  )
  const notes = judged.flatMap(logLineFor)
  if (judged.length === 0) notes.push(warning(`${actionName(request)}: candidates list is empty`))
  if (leaders.length === 0 && request?.site !== undefined)
    notes.push(info(`No member in site ${request.site} can take over`))
  const unfit = obstacle === 'no successor' ? judged.flatMap(logLineFor).map(({ text }) => text) : []
  const because = obstacle && `${OBSTACLES[obstacle]}${unfit.length > 0 ? ` (${unfit.join('; ')})` : ''}`
  const uncertain = prospects.find(({ unknown }) => unknown !== undefined)
  const doubt = uncertain ? `${uncertain.member} ${uncertain.unknown}` : null
  return { winners: leaders, writers, obstacle, because, doubt, notes, considered: judged }
}

/**
 * The view in which the old leader may be a synchronous standby. Its tag `nosync` does not stop commits in strict mode, because a successor
 * that has no other standby keeps the old leader in `synchronous_standby_names`.
 */
function withoutNosyncOn(view: ClusterView, oldLeader: string): ClusterView {
  const untagged = (tags: Tags): Tags => ({ ...tags, nosync: false })
  const members = view.members.map((member) =>
    member.name === oldLeader ? { ...member, data: { ...member.data, tags: untagged(member.data.tags) } } : member,
  )
  return { ...view, members }
}

/** What the asking member will answer in the election. As a standby it has no WAL that its successor lacks, and does not compete. */
function ownAnswer({ name, becomes }: SuccessionQuestion, answers: readonly PeerStatus[]): PeerStatus {
  const [least] = answers.filter(isReachable).sort((a, b) => a.lsn - b.lsn)
  if (becomes === 'standby' && least)
    return standbyAt({ name, data: { tags: { nofailover: true } } }, least.lsn, least.timeline)
  return { kind: 'unreachable', name, ...(becomes === 'lost' ? {} : { stopped: true }) }
}

/** The verdict on one candidate. Its own defect or missing WAL is the most specific reason, so it comes before the preview's verdict. */
function verdictOn(
  question: SuccessionQuestion,
  answer: PeerStatus,
  prospects: readonly ElectionProspect[],
): Considered {
  const objection = whyCannotTakeOver(answer) ?? (isReachable(answer) ? missingWal(question, answer) : null)
  const prospect = prospects.find(({ member }) => member === answer.name)
  if (objection || !prospect || prospect.verdict === 'fit') return consideredAs(answer, objection)
  const lag = isReachable(answer) && dataObjection({ ...question, position: positionOf(answer) })
  return lag ? consideredAs(answer, lag) : { member: prospect.member, verdict: prospect.verdict }
}

/** What a leader demands of its successor beyond the rules of the election, which accept any lag in a manual failover or a pause. */
function missingWal(question: SuccessionQuestion, answer: Reachable): MemberObjection | null {
  const { view, settings, request, requiredLsn, requiredTimeline } = question
  const position = positionOf(answer)
  if (requiredLsn === undefined) return request && dataObjection({ view, settings, position, isRequested: true })
  const { timeline } = answer
  if (requiredTimeline && timeline !== null && timeline < requiredTimeline)
    return { rule: 'old-timeline', timeline, clusterTimeline: requiredTimeline }
  const lostBytes = bytesShortOf(view, position, requiredLsn)
  return lostBytes > 0 ? { rule: 'too-far-behind', lostBytes, neededLsn: requiredLsn } : null
}

/** The log lines for a member that cannot take over. Outside tools match them, except those about the timeline and the votes. */
const REJECTION_TEXTS: Partial<Record<Considered['verdict'], string>> = {
  ...Object.fromEntries(Object.entries(INABILITY_WORDS).map(([rule, words]) => [rule, `is ${words}`])),
  'too-far-behind': 'exceeds maximum replication lag',
  'old-timeline': 'has not reached the timeline of the cluster',
  'too-few-votes': 'would get too few votes',
}

function logLineFor({ member, verdict }: Considered): readonly LogLine[] {
  return verdict in REJECTION_TEXTS ? [info(`Member ${member} ${REJECTION_TEXTS[verdict]}`)] : []
}
