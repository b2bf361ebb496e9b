/*
 * One fault often causes several problems: a full disk stops a standby, and then commits wait. So `status` links each problem to its cause, and shows
 * the DBA what to repair first.
 *
 * Invariant: every problem is an item of the list exactly once, because scripts filter that list. A cause is as severe as its worst consequence, so a
 * screen that lists only causes agrees with the exit code.
 */
import type { Action } from '../../../cluster/problems/actions.ts'
import { STANDBY_FAULTS } from '../../../cluster/problems/causes.ts'
import { isDrastic } from '../../../cluster/problems/remedies.ts'
import { causesOf } from '../../../cluster/problems/table.ts'
import { statementOf } from '../../../cluster/problems/wording.ts'
import { type Problem, SEVERITIES } from '../../../cluster/reports/problem.ts'
import { treesOf } from '../views/trees.ts'

/** Attaches each problem to its root cause, and sorts the list by severity, but with the safe repairs of standbys ahead of drastic advice. */
export function groupByCause(all: readonly Problem[], leader: string | null): readonly Problem[] {
  // Each problem is its own key, and its parent is its direct cause. A tree is a flat list that begins with the root cause.
  const trees = treesOf(
    all,
    (one) => one,
    (one) => causeOf(one, all, leader),
  )
  return repairsFirst(worstFirst(trees.flatMap((tree) => grouped(tree.map(({ item }) => item)))))
}

const DO_WITHOUT_STANDBY: readonly Action[] = ['disable_strict_mode', 'replace_member', 'remove_member']

/**
 * Moves the safe repairs of standbys ahead of any advice to turn strict mode off, or to replace or remove a member. A repair may make that advice
 * needless.
 */
function repairsFirst(listed: readonly Problem[]): readonly Problem[] {
  // A root cause with its consequences. A consequence's own item (`causedBy`) is empty, because it is counted with its cause.
  const treeOf = (one: Problem): readonly Problem[] => (one.causedBy ? [] : [one, ...(one.consequences ?? [])])
  const waysOf = (one: Problem): Problem['ways'] => treeOf(one).flatMap(({ ways }) => ways)
  const firstDrasticAt = listed.findIndex((one) =>
    waysOf(one).some(({ action }) => DO_WITHOUT_STANDBY.includes(action)),
  )
  if (firstDrasticAt < 0) return listed
  const isRepair = (one: Problem): boolean =>
    treeOf(one).some(({ code }) => STANDBY_FAULTS.includes(code)) && !waysOf(one).some(isDrastic)
  const rest = listed.slice(firstDrasticAt)
  return [...listed.slice(0, firstDrasticAt), ...rest.filter(isRepair), ...rest.filter((one) => !isRepair(one))]
}

/** The direct cause of a problem: the likeliest one on the same member, or else on a replica, or else anywhere; `null`: there is none. */
function causeOf({ code, member }: Problem, all: readonly Problem[], leader: string | null): Problem | null {
  const { own = [], replica = [], any = [] } = causesOf(code)
  const among = (codes: readonly string[], counts: (other: Problem) => boolean): Problem | undefined =>
    codes.flatMap((cause) => all.filter((other) => other.code === cause && counts(other)))[0]
  return (
    among(own, (other) => other.member === member) ??
    among(replica, (other) => other.member !== leader) ??
    among(any, () => true) ??
    null
  )
}

/** Returns the root cause of one tree, with its consequences attached, followed by those consequences as items of their own. */
function grouped([cause, ...rest]: readonly Problem[]): readonly Problem[] {
  if (!cause || rest.length === 0) return cause ? [cause] : []
  const severity = SEVERITIES.find((worst) => [cause, ...rest].some((one) => one.severity === worst)) ?? cause.severity
  const consequences = rest.map((one) => (causesOf(one.code).keepsRemedies ? one : withoutAdvice(one)))
  const causedBy = { code: cause.code, member: cause.member }
  return [{ ...cause, severity, consequences }, ...rest.map((one) => ({ ...one, causedBy }))]
}

function withoutAdvice(problem: Problem): Problem {
  const { advice: _, ...wording } = problem.wording ?? { headline: problem.text }
  return { ...problem, text: statementOf(wording), wording, todo: '', command: null, ways: [] }
}

/** Within one severity, causes come first and consequences last. */
function worstFirst(problems: readonly Problem[]): readonly Problem[] {
  const rank = ({ severity, consequences, causedBy }: Problem): number =>
    3 * SEVERITIES.indexOf(severity) + (consequences ? 0 : causedBy ? 2 : 1)
  return problems.toSorted((a, b) => rank(a) - rank(b))
}
