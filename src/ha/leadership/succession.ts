/**
 * Invariant: a leader gives its lock up only if the election that follows can have a winner. Otherwise a cluster with a slow or
 * unwanted primary would become a cluster without one.
 *
 * So the leader works out the terms of that election, and counts the members whose answers meet them.
 */
import { actionName, pending } from '../../cluster/keys/failover-request.ts'
import { type Member, mayBePromoted } from '../../cluster/keys/member.ts'
import { isSyncMember, isVoter, missingElectors } from '../../cluster/keys/sync-state.ts'
import { memberNamed } from '../../cluster/keys/view.ts'
import type { Lsn } from '../../cluster/wal/lsn.ts'
import type { Timeline } from '../../cluster/wal/timeline.ts'
import type { PeerAddress, PeerStatus } from '../../ports/peers.ts'
import { isQuorumActive, isSyncActive } from '../sync/active.ts'
import type { ClusterFacts, Reachable } from './facts.ts'
import { addressesOf } from './known-members.ts'
import { bytesShortOf } from './lost-bytes.ts'
import { dataObjection, INABILITY_WORDS, inability, type MemberObjection, positionOf } from './member-rules.ts'
import { type Considered, info, type Note, warning } from './rule.ts'

/** What a leader asks before it gives up: could another member take over now? */
export interface SuccessionQuestion extends ClusterFacts {
  /** The member that asks. */
  readonly name: string
  /** What a successor must have received; without it `maximum_lag_on_failover` is the limit. */
  readonly requiredLsn?: Lsn
  /** The timeline of `requiredLsn`. The `history` key cannot tell it if the leader crashed before it had published its promotion. */
  readonly requiredTimeline?: Timeline | null
  /** The question is about every member except the candidate of the request. */
  readonly excludeCandidate?: boolean
  /** A successor has to be in this site. Members elsewhere still count for a quorum. */
  readonly site?: string
  /** The member that asks could not be promoted. The lock must not go back to a member that has failed in the same way. */
  readonly isUnpromoted?: boolean
  /** The member that asks goes on running as a standby, so it can vote for its successor. */
  readonly votes?: boolean
}

export interface Succession {
  readonly possible: boolean
  readonly notes: readonly Note[]
  readonly considered: readonly Considered[]
}

interface Terms {
  /** The members that may be candidates, by their keys in the DCS. */
  readonly field: readonly Member[]
  /** How many of these members must be able to take over: the winner, and the members that confirm that it has every acknowledged commit. */
  readonly needed: number
}

function termsOf(question: SuccessionQuestion): Terms {
  const { view, name, excludeCandidate = false } = question
  const request = pending(view.failover)
  const named = memberNamed(view, request?.candidate ?? null)
  const isChosen = Boolean(request?.candidate) && !excludeCandidate
  // A DBA who orders a failover accepts the loss of commits, so an asynchronous member may be a candidate.
  const needsEveryCommit = isSyncActive(question) && request?.leader !== null
  // Until a winner has written the `sync` key, that key names the old primary, which may be back as a standby.
  const hasEveryCommit = question.isUnpromoted && !isQuorumActive(question) ? isSyncMember : isVoter
  const mayStand = (member: Member): boolean =>
    member.name !== name && mayBePromoted(member) && (!needsEveryCommit || hasEveryCommit(view.sync, member.name))
  return {
    field: view.members.filter((member) => (member === named) === isChosen && mayStand(member)),
    needed:
      isQuorumActive(question) && !isChosen ? Math.max(1, missingElectors(view.sync, question.votes ? [name] : [])) : 1,
  }
}

export function successorsToAsk(question: SuccessionQuestion): readonly PeerAddress[] {
  return addressesOf(termsOf(question).field)
}

/** @param heard may include the answers of members that are no candidates */
export function judgeSuccession(question: SuccessionQuestion, heard: readonly PeerStatus[]): Succession {
  const { view, site } = question
  const { field, needed } = termsOf(question)
  const judged = heard
    .filter((answer) => field.some(({ name }) => name === answer.name))
    .map((answer) =>
      consideredAs(answer, answer.kind === 'reachable' ? objectionTo(question, answer) : inability(answer)),
    )
  const hasElectors = judged.filter(isFit).length >= needed
  const isElsewhere = ({ member }: Considered): boolean =>
    site !== undefined && memberNamed(view, member)?.data.site !== site
  const hasFailed = ({ member }: Considered): boolean =>
    question.isUnpromoted === true &&
    heard.some((peer) => peer.name === member && peer.kind === 'reachable' && peer.promotionFailed)
  const possible = hasElectors && judged.some((one) => isFit(one) && !isElsewhere(one) && !hasFailed(one))
  const notes = judged.flatMap(noteOn)
  if (judged.length === 0) notes.push(warning(`${actionName(view.failover)}: candidates list is empty`))
  else if (!hasElectors && needed > 1) notes.push(info(`An election needs ${needed} fit standbys, and has fewer`))
  else if (!possible && site !== undefined) notes.push(info(`No member in site ${site} can take over`))
  // Members in other sites are left out of the report, because listing them as fit would make the refusal look unfounded.
  return { possible, notes, considered: hasElectors && !possible ? judged.filter((one) => !isElsewhere(one)) : judged }
}

const isFit = ({ verdict }: Considered): boolean => verdict === 'fit'

/** Why a member cannot be the successor; `null`: it can. If `requiredLsn` is given, it replaces the limit `maximum_lag_on_failover`. */
function objectionTo(question: SuccessionQuestion, answer: Reachable): MemberObjection | null {
  const { view, settings, requiredLsn, requiredTimeline } = question
  const facts = { view, settings, position: positionOf(answer), isRequested: pending(view.failover) !== null }
  if (requiredLsn === undefined) return inability(answer) ?? dataObjection(facts)
  const { timeline } = answer
  if (requiredTimeline && timeline !== null && timeline < requiredTimeline)
    return inability(answer) ?? { rule: 'old-timeline', timeline, clusterTimeline: requiredTimeline }
  const lostBytes = bytesShortOf(view, facts.position, requiredLsn)
  if (lostBytes > 0) return inability(answer) ?? { rule: 'too-far-behind', lostBytes, neededLsn: requiredLsn }
  return inability(answer) ?? dataObjection({ ...facts, settings: { ...settings, maximumLagOnFailover: Infinity } })
}

/** Tools match these lines, except the one about the timeline. */
const UNFIT: Partial<Record<Considered['verdict'], string>> = {
  ...Object.fromEntries(Object.entries(INABILITY_WORDS).map(([rule, words]) => [rule, `is ${words}`])),
  'too-far-behind': 'exceeds maximum replication lag',
  'old-timeline': 'has not reached the timeline of the cluster',
}

function noteOn({ member, verdict }: Considered): readonly Note[] {
  return verdict in UNFIT ? [info(`Member ${member} ${UNFIT[verdict]}`)] : []
}

/** A member and what speaks against it, for the journal. */
export function consideredAs(member: PeerStatus, objection: MemberObjection | null): Considered {
  const named: Considered = { member: member.name, verdict: objection?.rule ?? 'fit' }
  if (member.kind === 'unreachable') return named
  const { lsn, timeline } = member
  if (objection === null) return { ...named, detail: { lsn, timeline } }
  if (objection.rule === 'too-far-behind') return { ...named, detail: { lsn, ownLsn: objection.neededLsn } }
  return objection.rule === 'old-timeline' ? { ...named, detail: { timeline } } : named
}
