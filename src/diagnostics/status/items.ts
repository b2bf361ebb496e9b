/** Turns the problems into the items that a person reads: one for each problem, however many members have it. */
import { type Problem, rootCauses, type Severity, shownWays } from '../../cluster/reports/problem.ts'
import type { ClusterState } from './state.ts'

export interface Item {
  /** Stays the same while the durations and sizes in the text change. */
  readonly key: string
  readonly severity: Severity
  /** The list is empty if the item concerns the whole cluster. */
  readonly members: readonly string[]
  readonly headline: string
  /** What the headline leaves out, such as another program's error. Each detail names its member, unless all members say the same. */
  readonly details: readonly string[]
  readonly ways: readonly { readonly text: string; readonly commands: readonly string[] }[]
  readonly consequences: readonly Item[]
}

const HEADLINE_MAX = 100
const END_OF_STATEMENT = /[:;.] | (?=\((?![^()]*\) [a-z]))/
const QUANTITY = /\b\d[\d.]* (?:s|min|h|days|[kMGTP]?B)\b/g

/**
 * The problems that a screen lists beneath its first line, the verdict. A problem that would only repeat the verdict gets another text, which says
 * that no member reports a cause.
 */
export function listedProblems({ problems, verdict }: Pick<ClusterState, 'problems' | 'verdict'>): readonly Problem[] {
  return rootCauses(problems).map((one) =>
    one.text === verdict.sentence ? { ...one, text: 'no member reports a problem that explains this' } : one,
  )
}

export function itemsOf(problems: readonly Problem[]): readonly Item[] {
  const groups = new Map<string, readonly Problem[]>()
  for (const problem of problems) {
    const { code, severity, member, text } = problem
    const advice = shownWays(problem).map((one) => one.text)
    const kind = JSON.stringify([code, severity, member === null, vague(split(text).headline), advice])
    // If one member has two problems of the same kind, as for two slots, they become separate items.
    let nth = 0
    while (groups.get(`${nth} ${kind}`)?.some((one) => one.member === member)) nth += 1
    groups.set(`${nth} ${kind}`, [...(groups.get(`${nth} ${kind}`) ?? []), problem])
  }
  return [...groups].flatMap(([key, [first, ...others]]) => (first ? [itemOf(key, first, others)] : []))
}

function itemOf(key: string, first: Problem, others: readonly Problem[]): Item {
  const all = [first, ...others]
  const { headline, detail } = split(first.text)
  const hasOneHeadline = others.every(({ text }) => split(text).headline === headline)
  const details = others.every(({ text }) => text === first.text)
    ? [detail]
    : all.map(({ member, text }) => ownDetail(member, text, hasOneHeadline))
  return {
    key,
    severity: first.severity,
    members: all.flatMap(({ member }) => member ?? []),
    headline: hasOneHeadline ? headline : vague(headline),
    details: details.filter((one) => one !== ''),
    ways: shownWays(first).map(({ text }, at) => ({
      text,
      commands: [...new Set(all.flatMap((one) => shownWays(one)[at]?.command ?? []))],
    })),
    consequences: itemsOf(all.flatMap(({ consequences = [] }) => consequences)),
  }
}

/** What one member adds to a shared headline: the quantities that the headline leaves out, and the rest of its text. */
function ownDetail(member: string | null, text: string, hasOneHeadline: boolean): string {
  const { headline, detail } = split(text)
  const parts = [...(hasOneHeadline ? [] : (headline.match(QUANTITY) ?? [])), detail].filter((one) => one !== '')
  return parts.length === 0 ? '' : `${member}: ${parts.join(', ')}`
}

function vague(text: string): string {
  return text.replaceAll(QUANTITY, '…')
}

/**
 * Splits a problem's text after its first statement into headline and detail. A statement that is too long is cut, and the detail goes on from the
 * cut.
 */
function split(text: string): { readonly headline: string; readonly detail: string } {
  const end = END_OF_STATEMENT.exec(text)
  if (end && end.index > 0 && end.index <= HEADLINE_MAX)
    return { headline: text.slice(0, end.index), detail: text.slice(end.index + end[0].length) }
  if (text.length <= HEADLINE_MAX) return { headline: text, detail: '' }
  const space = text.lastIndexOf(' ', HEADLINE_MAX)
  const cut = space > 0 ? space : HEADLINE_MAX
  return { headline: `${text.slice(0, cut)} …`, detail: `… ${text.slice(cut).trimStart()}` }
}
