/**
 * Formats the problems under TO DO in `status`. Each has its ways, which are the alternative remedies, and its consequences, which are the problems
 * that it causes. Repeated advice is shortened, so that the list fits one screen.
 */

import { type Problem, type Remedy, shownRemedies } from '../../cluster/reports/problem.ts'
import { itemsOf, whereToRun } from '../../diagnostics/status/problems/items.ts'
import { wrap } from '../../terminal/width.ts'

const BULLETS = { error: ' ! ', warning: ' ! ', note: ' - ' } as const

/** What is left out of the items under TO DO when the output of `status` would not fit the screen. */
export interface TodoOmissions {
  /** Leaves out the advice of notes, and advice that repeats that of the item above. */
  readonly lesserAdvice: boolean
  /** Shows only the headline of a problem that follows from another one and has no remedy of its own. */
  readonly consequences: boolean
  /** Leaves out how to replace or remove a lost host, unless that host is the first item. */
  readonly newHosts: boolean
}

/** The items under TO DO. */
export function todoLines(problems: readonly Problem[], width: number, cuts: TodoOmissions): readonly string[] {
  const listed = withNotesMerged(problems).map((one, at) => (cuts.newHosts && at > 0 ? withoutNewHosts(one) : one))
  return listed.flatMap((problem, at) => {
    const { severity, text, consequences = [] } = problem
    const isRepeated = at > 0 && shownRemedies(problem).length > 0 && adviceOf(problem) === adviceOf(listed[at - 1])
    const shortened = !cuts.lesserAdvice
      ? problem
      : severity === 'note'
        ? withWays(problem, [])
        : isRepeated
          ? withWays({ ...problem, text: `${text} (same remedy)` }, [])
          : problem
    return [
      ...itemLines(BULLETS[severity], withoutRepeatedStartHost(shortened, listed.slice(0, at)), width),
      ...consequenceLines(consequences, width, cuts),
    ]
  })
}

/** The notes that can wait, as one item. */
export function canWaitLines(notes: readonly Problem[], width: number): readonly string[] {
  if (notes.length === 0) return []
  const [first = '', ...rest] = wrap(`Can wait: ${headlinesOf(notes)}`, width - 3, '   ')
  return [BULLETS.note + first.trimStart(), ...rest]
}

/** Sums problems up in one line: each headline once, after the members that have it. */
function headlinesOf(problems: readonly Problem[]): string {
  const membersOf = new Map<string, readonly string[]>()
  for (const { members, headline } of itemsOf(problems))
    membersOf.set(headline, [...(membersOf.get(headline) ?? []), ...members])
  return [...membersOf]
    .map(([headline, members]) => (members.length === 0 ? headline : `${members.join(', ')}: ${headline}`))
    .join('; ')
}

/** The displayed remedies of a problem as one string, which serves only for comparisons. */
function adviceOf(problem: Problem | undefined): string {
  return JSON.stringify(problem && shownRemedies(problem))
}

function withWays(problem: Problem, ways: readonly Remedy[]): Problem {
  return { ...problem, ways }
}

/** Leaves out the advice to replace or remove a member, unless the problem has no other remedy. */
function withoutNewHosts(problem: Problem): Problem {
  const ways = problem.ways.filter(({ action }) => action !== 'replace_member' && action !== 'remove_member')
  return ways.length === 0 || ways.length === problem.ways.length ? problem : withWays(problem, ways)
}

/** Removes the advice to start a host if an earlier item already gives it for the same host. */
function withoutRepeatedStartHost(problem: Problem, earlier: readonly Problem[]): Problem {
  const started = earlier.flatMap(({ ways }) => ways.filter(({ action }) => action === 'start_host'))
  const isAlreadyAdvised = ({ action, member }: Remedy): boolean =>
    action === 'start_host' && member !== null && started.some((one) => one.member === member)
  if (!problem.ways.some(isAlreadyAdvised)) return problem
  return withWays(
    problem,
    problem.ways.filter((one) => !isAlreadyAdvised(one)),
  )
}

/** Merges equal notes into one, because a changed parameter or a minor update leaves the same note on every member. */
function withNotesMerged(problems: readonly Problem[]): readonly Problem[] {
  const isPlainNote = ({ severity, member, consequences }: Problem): boolean =>
    severity === 'note' && member !== null && !consequences
  return problems.flatMap((one) => {
    if (!isPlainNote(one)) return [one]
    const same = problems.filter(
      (other) => isPlainNote(other) && other.text === one.text && adviceOf(other) === adviceOf(one),
    )
    return same[0] === one ? [{ ...one, member: same.map(({ member }) => member).join(', ') }] : []
  })
}

/** One item: `sign` and the problem's text, and below them each remedy with its command and the host on which to run it. */
function itemLines(sign: string, problem: Problem, width: number): readonly string[] {
  const { member, text } = problem
  const [indent, deeper] = [' '.repeat(sign.length), ' '.repeat(sign.length + 2)]
  const [first = '', ...rest] = wrap(member === null ? text : `${member}: ${text}`, width - indent.length, indent)
  return [
    sign + first.slice(sign.length),
    ...rest,
    ...shownRemedies(problem).flatMap(({ text: advice, command }) => [
      ...(advice === '' ? [] : wrap(advice, width - deeper.length, deeper)),
      ...(command === null
        ? []
        : [`${deeper}${[whereToRun(problem, command), '$', command].filter(Boolean).join(' ')}`]),
    ]),
  ]
}

function consequenceLines(consequences: readonly Problem[], width: number, cuts: TodoOmissions): readonly string[] {
  if (consequences.length === 0) return []
  const isCut = (one: Problem): boolean => cuts.consequences && shownRemedies(one).length === 0
  return [
    ...wrap(`Consequences: ${headlinesOf(consequences.filter(isCut))}`.trimEnd(), width - 5, '     '),
    ...consequences.filter((one) => !isCut(one)).flatMap((one) => itemLines('     > ', one, width)),
  ]
}
