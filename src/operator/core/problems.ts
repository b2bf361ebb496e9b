/**
 * Chooses and words the problems in a cluster's Kubernetes condition `ProblemFree`. That condition repeats the list of
 * `matriarchctl status`, with its advice, except for what other conditions report.
 */

import { type MemberProblem, needsAction, PROBLEM_CODES } from '../../cluster/reports/member-problem.ts'
import type { OverloadSign } from '../../cluster/reports/overload.ts'
import { PROBLEM, type Remedy, shownRemedies } from '../../cluster/reports/problem.ts'
import type { Json } from '../../cluster/text/json.ts'
import { goodItems, object, read } from '../../cluster/text/schema.ts'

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

const LISTING = object({ problems: goodItems(PROBLEM) })

/**
 * @param state an agent's answer to `GET /dashboard/state`
 * @returns `null` if it has no list, as with Patroni
 */
export function listedProblems(state: Json): readonly ListedProblem[] | null {
  const problems = read(LISTING, state)?.problems.filter(({ severity }) => severity !== 'note')
  return (
    problems?.map(({ code, reason, member, text, ways, causedBy }) => {
      const cause = keyOf(causedBy?.code ?? '', causedBy?.member ?? '')
      return { code, reason, member: member ?? '', text, advice: adviceOf(ways), cause }
    }) ?? null
  )
}

/** A remedy that loses data is never shown without what it loses. */
function adviceOf(ways: readonly Remedy[]): string {
  const shown = shownRemedies({ ways: ways.map((way) => ({ ...way, text: way.inManifest ?? way.text })) })
  return [...new Set(shown.flatMap(({ text, command }) => [text, command && `\`${command}\``]))]
    .filter(Boolean)
    .join(' ')
}

/** The names that a problem is about. A member of 5.6 publishes none, so each word of its text may be one. */
export function namesIn({ subjects, text }: MemberProblem): readonly string[] {
  return subjects ?? text.split(/[\s,;:]+/)
}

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

const OVERLOAD_TEXTS: Readonly<Record<OverloadSign, Pick<ListedProblem, 'text' | 'advice'>>> = {
  starved: {
    text: 'its agent is starved of CPU or memory, so timeouts do not show a fault of the network, the disk or the DCS',
    advice: 'Lower the load, or raise the requests and limits in spec.resources.',
  },
  connections_slow: {
    text: 'new connections are slow',
    advice: 'Check DNS if log_hostname is on, the load of its node, and the rate of new connections.',
  },
}

/** @param listed the problems that are already known; they are not repeated */
export function overloadProblems(
  pods: readonly { readonly name: string; readonly overload?: readonly OverloadSign[] }[],
  listed: readonly ListedProblem[],
): readonly ListedProblem[] {
  return pods.flatMap(({ name: member, overload = [] }) =>
    overload
      .filter((code) => !listed.some((one) => one.code === code && one.member === member))
      .map((code) => ({ code, reason: code, member, cause: '', ...OVERLOAD_TEXTS[code] })),
  )
}
