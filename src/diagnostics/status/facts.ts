import { clusterTimeline, isSkippedTimeline } from '../../cluster/keys/history.ts'
import { lastLeaderOf, sharedEnd } from '../../cluster/keys/last-leader.ts'
import { requiredSlots, slotShortfall, slotShortfallText } from '../../cluster/keys/logical-slots.ts'
import { mayBePromoted } from '../../cluster/keys/member.ts'
import { type ClusterView, lockOwner, memberNamed } from '../../cluster/keys/view.ts'
import { isOwnSource } from '../../cluster/own-source.ts'
import { whyFromWrongMember } from '../../cluster/reports/answerer.ts'
import type { MemberProblem, ProblemCode } from '../../cluster/reports/member-problem.ts'
import type { ClusterSettings } from '../../cluster/settings/settings.ts'
import type { AskedServer } from '../../cluster/store-servers.ts'
import type { Json } from '../../cluster/text/json.ts'
import { lockObstacle } from '../../ha/leadership/succession/hindrances.ts'
import type { ElectionProspect, Insight, RaftGroup, StrayPrimary } from '../../ports/insight.ts'
import type { ServerRole } from '../../ports/postgres-recovery.ts'
import { type MemberReport, readReport } from './reading/report.ts'

/*
 * The facts from which `matriarchctl status` and the dashboard are derived. One member collects them from the DCS and by asking every
 * member. A member is "silent" if its agent has not answered.
 */

/** A member with its answer, or with the reason why it gave none. */
export interface SeenMember {
  readonly name: string
  readonly apiUrl: string | null
  /** `null`: it did not answer. */
  readonly report: MemberReport | null
  readonly silentBecause: string | null
  /** Another member answers at its REST address. */
  readonly wrongAddress?: true
  /** The time since the last sign of its agent, or `null` if that is unknown. */
  readonly silentForMs: number | null
  /** `silentForMs` is only a lower bound. It counts from the first unanswered request, because nothing shows when the silence began. */
  readonly maySilenceBeLonger?: boolean
  /** The problems in its last member key, which has expired. */
  readonly lastProblems?: readonly MemberProblem[]
  /** Its address in the built-in Raft, if its member key has one. */
  readonly raftAddress?: string | undefined
}

/** Reads what was answered at a member's address. An answer under another member's name is no answer. */
export function readMemberAnswer(
  name: string,
  document: Json | undefined,
): Pick<SeenMember, 'report' | 'silentBecause' | 'wrongAddress'> {
  const silentBecause = whyFromWrongMember(name, document)
  return silentBecause === null
    ? { report: readReport(document), silentBecause }
    : { report: null, silentBecause, wrongAddress: true }
}

/** Everything that the member which reports the status knows about the cluster at one moment. */
export interface ClusterFacts {
  /** Milliseconds since 1970, by the clock of the reporting member. */
  readonly at: number
  readonly reporter: string
  readonly scope: string
  /** The last view that the reporting member read from the DCS. */
  readonly view: ClusterView
  readonly settings: ClusterSettings
  /** The age of `view`. */
  readonly storeHeardMsAgo: number
  /** The members, sorted by name. */
  readonly members: readonly SeenMember[]
  /** The election rules' verdict on each possible successor, as if the lock were free now. One that `yields` is fit, but would lose to another. */
  readonly candidates: readonly ElectionProspect[]
  /** The members that could be synchronous standbys of a given primary after a given member is lost. */
  readonly standbysOf: Insight['standbysOf']
  /** The role of the lock holder's PostgreSQL, which is asked if its agent does not answer. `unknown`: it is silent too. `null`: it was not asked. */
  readonly silentLeaderRole: ServerRole | null
  /** Former primaries that still take writes beside the leader. */
  readonly strayPrimaries?: readonly StrayPrimary[]
  readonly raftGroup?: RaftGroup | null
  /** The voters of an external DCS. It is `null` if the DCS does not list them. */
  readonly storeServers?: readonly AskedServer[] | null
  /** The reporting member runs in a pod, so advice names kubectl and not systemd. */
  readonly isOnKubernetes?: boolean
}

export type AnsweringMember = SeenMember & { readonly report: MemberReport }

export function answeringMembers({ members }: ClusterFacts): readonly AnsweringMember[] {
  return members.filter((member): member is AnsweringMember => member.report !== null)
}

/** Returns `null` if there is no such member, or its agent has not answered. */
export function reportOf({ members }: ClusterFacts, member: string | null): MemberReport | null {
  return members.find(({ name }) => name === member)?.report ?? null
}

export function hasProblem(report: MemberReport | null, wanted: ProblemCode): boolean {
  return report?.problems.some(({ code }) => code === wanted) ?? false
}

/** Whether the member reports that it holds the lock. Patroni does not report that, so for its members the leader key decides. */
export function leads(facts: ClusterFacts, { name, report }: AnsweringMember): boolean {
  if (report.holdsLock !== null) return report.holdsLock
  return lockOwner(facts.view) === name && (report.role === 'primary' || report.role === 'standby_leader')
}

export function leaderOf(facts: ClusterFacts): AnsweringMember | null {
  return answeringMembers(facts).find((member) => leads(facts, member)) ?? null
}

/** Whether the member's server runs and is no standby. */
export function isPrimary({ report }: AnsweringMember): boolean {
  return report.state === 'running' && report.inRecovery === false
}

/**
 * Whether another member answers at the REST address that this member publishes. It is false once the member's key has expired, because the address
 * may simply have been reused.
 */
export function isMisaddressed({ view }: ClusterFacts, { name, wrongAddress }: SeenMember): boolean {
  return wrongAddress === true && memberNamed(view, name) !== null
}

/** Whether the member's agent has found no data, and is not fetching any. */
export function hasNoData({ report }: Pick<SeenMember, 'report'>): boolean {
  return report?.role === 'uninitialized' && report.state === 'stopped' && report.action === null
}

/** Whether the member has WAL that is not in the leader's history. A streaming standby never counts, even if it still reports an old timeline. */
export function hasDiverged({ view }: ClusterFacts, report: MemberReport): boolean {
  if (report.isStreaming || report.inRecovery === null) return false
  // The member is on a timeline that the cluster's history does not contain.
  if (isSkippedTimeline(view.history, report.timeline)) return true
  const hasWalBeyondSwitchpoint = sharedEnd(view, report) !== report.lsn
  return hasWalBeyondSwitchpoint || hasProblem(report, 'cannot_rewind')
}

/** Whether a member's WAL position lies in the leader's history. Only then can its lag be computed by subtracting the two LSNs. */
export function followsHistory(facts: ClusterFacts, report: MemberReport, leader: MemberReport): boolean {
  if (report.isStreaming) return true
  if (hasDiverged(facts, report) || report.inRecovery !== true || report.timeline === null) return false
  // A standby on another timeline counts only if the `history` key is up to date, because `hasDiverged` has judged by that key.
  return report.timeline === leader.timeline || clusterTimeline(facts.view.history) === leader.timeline
}

/**
 * Names the servers that were found to be primaries although no agent answered for them: a silent member's, or that of a second agent with a
 * member's name.
 */
export function primariesWithoutAgent(facts: ClusterFacts): readonly string[] {
  const answering = new Set(answeringMembers(facts).map(({ name }) => name))
  const strays = (facts.strayPrimaries ?? []).filter(({ name, isNamesake }) => isNamesake || !answering.has(name))
  return strays.map(({ name, address, isNamesake }) => `${isNamesake ? 'a second ' : ''}${name} at ${address}`)
}

/**
 * Whether a member has heard from the DCS within about one cycle. If the member does not say when it last did, the reporting member's time is used.
 * @param name the member, by default the one that reports the status
 */
export function hasRecentDcsContact(facts: ClusterFacts, name = facts.reporter): boolean {
  const report = reportOf(facts, name)
  const heardMsAgo = (name === facts.reporter ? null : report?.storeHeardMsAgo) ?? facts.storeHeardMsAgo
  return !report?.isStoreSilent && heardMsAgo <= facts.settings.loopWaitMs + 3_000
}

/** Says which logical slots a takeover by this member would break, as a phrase to follow its name. Returns `null` if none. */
export function brokenSlotsPhrase({ view, settings }: ClusterFacts, name: string): string | null {
  const member = memberNamed(view, name)
  if (!member || !mayBePromoted(member) || name === lockOwner(view) || settings.standbyCluster) return null
  return slotShortfallText(slotShortfall(requiredSlots(view.status.logicalSlots), member.data.logicalSlots))
}

/** Members that could take over now. Those that would win with the present WAL positions come first. */
export function successors({ candidates, members }: ClusterFacts): readonly string[] {
  return candidates
    .filter(({ member, verdict }) => verdict === 'fit' && lockObstacle(members, member) === null)
    .sort((a, b) => Number(a.yields ?? false) - Number(b.yields ?? false))
    .map(({ member }) => member)
}

export function followsItself(facts: ClusterFacts): boolean {
  const { standbyCluster: source } = facts.settings
  const leader = leaderOf(facts)?.report
  if (!source || !leader?.inRecovery) return false
  return isOwnSource({ host: source.host, port: source.port }, facts.view.members, leader.upstream)
}

/** The member that has the last leader's address and all of its WAL, but another name. */
export function renamedLastLeader(facts: ClusterFacts): string | null {
  const { view } = facts
  const last = view.status.leader
  const answering = answeringMembers(facts)
  if (!last || last.name !== lastLeaderOf(view) || answering.some(({ name }) => name === last.name)) return null
  const isSame = ({ name, report }: AnsweringMember): boolean =>
    memberNamed(view, name)?.data.connUrl === last.connUrl && (sharedEnd(view, report) ?? -1) >= view.status.lastLsn
  return answering.find(isSame)?.name ?? null
}
