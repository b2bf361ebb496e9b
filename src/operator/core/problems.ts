/**
 * Chooses and words the problems in a cluster's Kubernetes condition `ProblemFree`. That condition repeats the list of
 * `matriarchctl status`, with its advice, except for what other conditions report.
 */
import { type MemberProblem, needsAction, PROBLEM_CODES } from '../../cluster/reports/member-problem.ts'
import type { Json } from '../../cluster/text/json.ts'
import { listAt, textAt, valueAt } from './fields.ts'

/** A problem that `matriarchctl status` lists with a higher severity than a note. */
export interface ListedProblem {
  readonly code: string
  /** A more specific code where the agent gives one, and otherwise `code` again. */
  readonly reason: string
  /** It is empty if the problem concerns the whole cluster. */
  readonly member: string
  readonly text: string
  readonly advice: string
  /** The code and the member of the problem that causes this one. */
  readonly cause: string
}

const DIVERGED = 'diverged_commits'
/** These problems are left to the condition `FailoverReady`, which causes no Event. */
const FAILOVER_REASONS = ['no_successor', 'no_redundancy']

const keyOf = (code: string, member: string): string => `${code} ${member}`

/**
 * @param state an agent's answer to `GET /dashboard/state`
 * @returns `null` if it has no list with codes, as with Patroni
 */
export function listedProblems(state: Json): readonly ListedProblem[] | null {
  const items = listAt(state, 'problems')
  if (!Array.isArray(valueAt(state, 'problems')) || items.some((one) => textAt(one, 'code') === '')) return null
  return items
    .filter((one) => textAt(one, 'severity') !== 'note')
    .map((one) => ({
      code: textAt(one, 'code'),
      reason: textAt(one, 'reason') || textAt(one, 'code'),
      member: textAt(one, 'member'),
      text: textAt(one, 'text'),
      advice: adviceOf(one),
      cause: keyOf(textAt(one, 'causedBy', 'code'), textAt(one, 'causedBy', 'member')),
    }))
}

/**
 * Words the remedies (`ways`) of a problem. A remedy that loses data is never shown without what it loses.
 */
function adviceOf(problem: Json): string {
  const ways = listAt(problem, 'ways').map((way) => {
    const loss = textAt(way, 'loses', 'what')
    // A remedy's text is left out if the problem's own text already contains it.
    const text = textAt(problem, 'text').includes(textAt(way, 'text').replace(/\.$/, '')) ? '' : textAt(way, 'text')
    return [text, loss && `That gives up ${loss}.`, quoted(textAt(way, 'command'))]
  })
  return [...new Set(ways.flat())].filter(Boolean).join(' ')
}

const quoted = (command: string): string => command && `\`${command}\``

/** Takes the problems from the member keys, for the case that no agent returns the list of `matriarchctl status`. */
export function publishedProblems(
  pods: readonly { readonly name: string; readonly problems: readonly MemberProblem[] }[],
): readonly ListedProblem[] {
  return pods.flatMap(({ name: member, problems }) =>
    problems.filter(needsAction).map(({ code, text }) => ({ code, reason: code, member, text, advice: '', cause: '' })),
  )
}

/**
 * Picks the problems to show, and leaves out any whose cause is shown too. Commits that were lost on a diverged timeline come first, because no other
 * condition reports them.
 * @param isChanging the operator is stopping and starting members, which `matriarchctl status` would report as faults
 */
export function shownProblems(problems: readonly ListedProblem[], isChanging: boolean): readonly ListedProblem[] {
  // The problems that members report themselves (`PROBLEM_CODES`) and lost commits are shown even while the operator changes members.
  const isLasting = ({ code, reason }: ListedProblem): boolean =>
    reason === DIVERGED || PROBLEM_CODES.some((known) => known === code)
  const kept = problems.filter((one) => !FAILOVER_REASONS.includes(one.reason) && (!isChanging || isLasting(one)))
  return kept
    .filter(({ cause }) => !kept.some(({ code, member }) => keyOf(code, member) === cause))
    .toSorted((a, b) => Number(hasLostCommits(b)) - Number(hasLostCommits(a)))
}

export const hasLostCommits = ({ reason }: ListedProblem): boolean => reason === DIVERGED

/**
 * Prints all problems, and adds the advice of each as long as the whole stays within `maxLength` characters. Advice is left out rather than cut, so
 * that no command appears without its caveats.
 */
export function problemsText(problems: readonly ListedProblem[], maxLength: number): string {
  const lines = problems.map(({ member, text }) => (member === '' ? text : `${member}: ${text}`))
  let room = maxLength - lines.join('; ').length
  const advised = lines.map((line, i) => {
    const { advice = '' } = problems[i] ?? {}
    if (advice === '' || advice.length + 2 > room) return line
    room -= advice.length + 2
    return `${line.replace(/\.$/, '')}. ${advice}`
  })
  return advised.join('; ')
}
