import type { Member } from '../../../cluster/keys/member.ts'
import { lockOwner, memberNamed } from '../../../cluster/keys/view.ts'
import { couldCheckupExcuse, takeoverDefectsText } from '../../../cluster/reports/fitness.ts'
import { namesText } from '../../../cluster/text/quantities.ts'
import { winnersAmong } from '../../../ha/leadership/succession/caught-up.ts'
import { localFault, lockObstacle } from '../../../ha/leadership/succession/hindrances.ts'
import { obstacleText, outcomeOfHostLoss } from '../../../ha/leadership/succession/outcome.ts'
import type { ElectionProspect } from '../../../ports/insight.ts'
import { candidateVerdictText } from '../../incidents/step-words.ts'
import {
  answeringMembers,
  brokenSlotsPhrase,
  type ClusterFacts,
  followsHistory,
  hasDiverged,
  hasRecentDcsContact,
  leaderOf,
  reportOf,
  successors,
} from '../facts.ts'
import { type Takeover } from '../reading/read-state.ts'
import { layoutOf, whyVerdictMayChange } from './leader-loss.ts'
import { whyNoCommits } from './rehearsal.ts'

/*
 * Decides the column "Could take over" of `status`. It starts from the election's verdict on a candidate (`ElectionProspect`), and gives the
 * judge the facts that the election does not see, such as refused logins, a lost DCS or a full disk.
 */

/** Whether this member could become the leader. Scripts read `can` before a switchover. */
export function takeoverOf(facts: ClusterFacts, candidate: ElectionProspect): Takeover {
  const { member } = candidate
  const layout = layoutOf(facts)
  // The member must be one that the election would accept, and must have no defect that is certain.
  const can = successors(facts).includes(member) && !defectsOf(facts, member)?.isSure
  // In strict mode even a winner is of no use if none of its standbys can log in to it.
  const noCommitsReason = can ? whyNoCommits(facts, member) : null
  if (noCommitsReason !== null) return { can: false, words: noCommitsReason }
  // The loss of the leader's host may take more with it, such as the majority of the DCS. Then only a switchover to this member works.
  const obstacle = can && layout ? outcomeOfHostLoss({ ...layout, successors: [member] }, layout.leader).obstacle : null
  if (layout && obstacle !== null) {
    const reservation = obstacleText(layout, obstacle)
    const words = `could take over, but only by a switchover; otherwise ${reservation}`
    return { can, words, onlyBySwitchover: true, reservation }
  }
  const report = reportOf(facts, member)
  const unknown =
    whyUnknown(facts, candidate) ?? (can ? (whyDcsBlocksTakeover(facts, member) ?? localFault(report)) : null)
  const reservation = can ? (divergenceWords(facts, member) ?? brokenSlotsPhrase(facts, member)) : null
  const words = candidateWords(facts, candidate)
  return { can, words, ...(reservation && { reservation }), ...(unknown === null ? {} : { unknown }) }
}

/** Says what the takeover of a diverged member loses. Such a member can win the election if it lacks no more than `maximum_lag_on_failover`. */
function divergenceWords(facts: ClusterFacts, member: string): string | null {
  const report = reportOf(facts, member)
  if (report && hasDiverged(facts, report)) return 'has diverged, and lacks all commits since then'
  // A standby outside the leader's history only *may* have diverged, because a new leader adds its timeline to the history key after its promotion.
  const leader = leaderOf(facts)?.report
  const mayHaveDiverged = report?.timeline && leader?.inRecovery === false && !followsHistory(facts, report, leader)
  return mayHaveDiverged ? 'does not stream, and may have diverged' : null
}

/**
 * Returns why it is uncertain whether the member could take over, or `null`. For example, a silent member whose key has not expired may still be
 * running, and may reach the other members.
 */
function whyUnknown(facts: ClusterFacts, { member, verdict }: ElectionProspect): string | null {
  const { members, view } = facts
  const isSilent = members.some(({ name, report }) => name === member && report === null)
  const mayRun = memberNamed(view, member)?.data.state !== 'stopped'
  if (verdict === 'unreachable' && isSilent && mayRun) return 'its agent does not answer'
  const defects = verdict === 'fit' ? defectsOf(facts, member) : null
  if (defects?.isSure === false) return `${defects.words}, and the leader has not checked yet whether it does too`
  // The stall is confirmed once the fault is shown to be at the leader's end.
  const stall = leaderOf(facts)?.report.progress.stalls.find(({ cause }) => cause === 'unreachable')
  if (verdict === 'fit' && stall?.confirmed === false) return 'it cannot connect to the leader, and may be cut off'
  return whyVerdictMayChange(facts, member)
}

/**
 * Says whether a takeover would fail because a member cannot reach the DCS. The winner needs the DCS for the lock. In quorum mode the
 * voters need it to follow the winner, so the judge is asked again without those that are cut off.
 */
function whyDcsBlocksTakeover(facts: ClusterFacts, member: string): string | null {
  if (!hasRecentDcsContact(facts, member)) return 'it does not reach the DCS'
  if (!hasRecentDcsContact(facts)) return null
  const { view, settings } = facts
  const name = leaderOf(facts)?.name ?? lockOwner(view) ?? ''
  const answering = view.members.filter(
    (one) => one.name !== name && answeringMembers(facts).some((seen) => seen.name === one.name),
  )
  const cutOff = answering.filter((one) => !hasRecentDcsContact(facts, one.name))
  const winsAmong = (members: readonly Member[]): boolean =>
    winnersAmong({ view, settings, name, request: null, becomes: 'lost' }, members).includes(member)
  if (cutOff.length === 0 || winsAmong(answering.filter((one) => !cutOff.includes(one))) || !winsAmong(answering))
    return null
  const names = cutOff.map((one) => one.name)
  return `its election needs ${namesText(names, 'or')} to reach the DCS`
}

/**
 * Describes what makes a member unfit, such as a missing library. That is certain only once the leader has checked that it does not have the same
 * defect.
 */
function defectsOf(facts: ClusterFacts, member: string): { readonly words: string; readonly isSure: boolean } | null {
  const leader = leaderOf(facts)?.report
  const words = takeoverDefectsText(facts.view, member, leader?.problems)
  return words === null
    ? null
    : { words, isSure: !leader?.isCheckupPending || !couldCheckupExcuse(facts.view, [member]) }
}

/**
 * Says why a member could or could not take over. The election's verdict `unreachable` also covers a member whose agent answers but whose
 * PostgreSQL does not.
 */
export function candidateWords(facts: ClusterFacts, { member, verdict, detail, because }: ElectionProspect): string {
  const { members } = facts
  // Some rules of the election have no `verdict` value of their own. If such a rule excludes the member, `because` has its reason.
  if (because !== undefined) return `stands back: ${because}`
  const slots = brokenSlotsPhrase(facts, member)
  const unfit = defectsOf(facts, member)
  const words = unfit?.isSure
    ? `${unfit.words}, and is a last resort`
    : `${candidateVerdictText({ verdict })}${slots ? `, but ${slots}` : ''}`
  if (verdict === 'fit') return lockObstacle(members, member) ?? words
  const report = reportOf(facts, member)
  if (verdict !== 'unreachable' || !report) return candidateVerdictText({ verdict, ...detail })
  return report.state === 'unknown' ? 'cannot query its PostgreSQL' : 'has no running PostgreSQL'
}
