// A member is unfit to lead if it has a defect that the leader does not have. A defect is a problem that only shows
// once clients query that member as their primary.

import { agentKind } from '../agent-kind.ts'
import { type ClusterView, leaderMember, memberNamed } from '../keys/view.ts'
import { REPORTED } from '../problems/reported/index.ts'
import { avoidObjections, type SuccessorCheck } from '../switchover-check.ts'
import type { MemberProblem } from './member-problem.ts'

export function isDefect({ code }: Pick<MemberProblem, 'code'>): boolean {
  return REPORTED[code].defect !== undefined
}

/**
 * Returns the defects, such as a missing library, that clients would newly meet if this member took over. A defect that the leader has too is
 * left out.
 * @param leaderProblems the leader's problems from its own REST answer, which is newer than its member key
 */
export function defectsAsLeader(
  view: ClusterView,
  name: string,
  leaderProblems: readonly MemberProblem[] = [],
): readonly MemberProblem[] {
  const leader = leaderMember(view)?.data
  // Patroni makes no such checks, so it may have the same defects without reporting them.
  if (leader && agentKind(leader) !== 'matriarch') return []
  return defectsBeyond(memberNamed(view, name)?.data.problems ?? [], [...(leader?.problems ?? []), ...leaderProblems])
}

/** The defects among a member's problems that the leader's problems do not cover. */
export function defectsBeyond(
  own: readonly MemberProblem[],
  leaders: readonly MemberProblem[],
): readonly MemberProblem[] {
  return own.filter((problem) => isDefect(problem) && !leaders.some((other) => covers(other, problem)))
}

/** Whether the leader's own checkup could yet excuse the defects of these members. It finds libraries and collations, but no missing standby. */
export function couldCheckupExcuse(view: ClusterView, names: readonly string[]): boolean {
  return names.every((name) => defectsAsLeader(view, name).every(({ code }) => code !== 'named_standby_missing'))
}

/** Keeps a switchover away from an unfit member. @param targets the members on which it may end, the best first */
export function checkFitness(view: ClusterView, targets: readonly string[]): SuccessorCheck {
  const objections = targets.map(
    (name) =>
      defectsAsLeader(view, name)
        .map(({ text }) => `${name} is unfit: ${text}`)
        .join('; ') || null,
  )
  const check = avoidObjections(targets, objections)
  const remedy =
    'Repair that and run matriarchctl doctor, which checks again, or use matriarchctl switchover --allow-unfit'
  return check.kind === 'refused'
    ? { ...check, because: `${check.because}. ${remedy} (REST: "allow_unfit": true)` }
    : check
}

/**
 * `checkFitness` for a new request. Just after its agent's start, the leader has not checked its own libraries and
 * collations, so its member key shows no defect whether or not it has one. The result is then `unchecked`, and the
 * switchover may go ahead.
 * @param readLeader fetches the leader's own report. It is called only if that could overturn a refusal.
 */
export async function checkFitnessAskingLeader(
  view: ClusterView,
  targets: readonly string[],
  readLeader: (apiUrl: string) => Promise<{ readonly isCheckupPending?: boolean } | null>,
): Promise<SuccessorCheck | { readonly kind: 'unchecked'; readonly because: string }> {
  const check = checkFitness(view, targets)
  const apiUrl = leaderMember(view)?.data.apiUrl
  if (check.kind !== 'refused' || !apiUrl || !couldCheckupExcuse(view, targets)) return check
  return (await readLeader(apiUrl))?.isCheckupPending === true ? { ...check, kind: 'unchecked' } : check
}

/**
 * Whether the leader's problem has every cause of this member's problem: each missing library, or each pair of collation versions. Texts are compared
 * only for lack of those, because members check at different times, and a database may have been created or dropped in between.
 */
function covers(leader: MemberProblem, own: MemberProblem): boolean {
  if (leader.code !== own.code) return false
  const [theirs, ours] = [leader.subjects, own.subjects]
  return theirs && ours ? ours.every((cause) => theirs.includes(cause)) : leader.text === own.text
}

/** @returns words that follow the member's name in a message, or `null` if no defect is known */
export function takeoverDefectsText(
  view: ClusterView,
  name: string,
  leaderProblems?: readonly MemberProblem[],
): string | null {
  const words = defectsAsLeader(view, name, leaderProblems).map(({ code }) => REPORTED[code].defect)
  return words.length === 0 ? null : words.join(' and ')
}
