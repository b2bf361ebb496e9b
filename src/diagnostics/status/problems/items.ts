/**
 * Turns the cluster's problems into the items that `status` and the dashboard show: one for each problem, however many members have it. A problem's
 * `ways` are its remedies, and its `consequences` are the problems that it has caused.
 */
import type { ConcludedCode } from '../../../cluster/problems/table.ts'
import type { Wording } from '../../../cluster/problems/wording.ts'
import { type Problem, rootCauses, type Severity, shownRemedies } from '../../../cluster/reports/problem.ts'
import type { ClusterState } from '../state.ts'
import { servesClients } from '../verdict-codes.ts'

export interface Item {
  /** Stays the same while the durations and sizes in the text change. */
  readonly key: string
  readonly severity: Severity
  /** The list is empty if the item concerns the whole cluster. */
  readonly members: readonly string[]
  readonly headline: string
  /** What the headline leaves out, such as another program's error. Each detail names its member, unless all members say the same. */
  readonly details: readonly string[]
  readonly ways: readonly { readonly text: string; readonly commands: readonly PlacedCommand[] }[]
  readonly consequences: readonly Item[]
}

export interface PlacedCommand {
  readonly command: string
  /** Where to run it, as in `on db2`. It is `null` for `kubectl`. */
  readonly place: string | null
}

/** A problem with the code on the left says nothing new beside one of these on the same member. */
const REDUNDANT_BESIDE: Readonly<Record<string, readonly string[]>> = {
  no_stream: ['cannot_reach_leader'],
  not_running: ['cannot_start'],
  commits_wait: ['no_standby', 'clients_not_admitted'],
  disk_full: ['unarchived_wal', 'retained_wal', 'checkpoint_wal'],
}

/** Problems of the severity `note` with these reasons stay urgent during an outage, because they can be why commits wait. */
const URGENT_NOTES: readonly string[] = ['not_ready', 'replay_delayed'] satisfies ConcludedCode[]

const HEADLINE_MAX = 100

/**
 * The problems that a screen lists beneath its first line, the verdict. A problem that would only repeat the verdict gets another text, which says
 * that no member reports a cause.
 */
export function listedProblems({ problems }: Pick<ClusterState, 'problems'>): readonly Problem[] {
  const headline = 'no member reports a problem that explains this'
  return rootCauses(problems).map((one) =>
    one.reason === 'bad_verdict' ? { ...one, text: headline, wording: { headline } } : withoutRepetitions(one),
  )
}

/** Leaves out the consequences that only repeat their cause, and the advice to repair a standby where the cause says how. */
function withoutRepetitions(cause: Problem): Problem {
  if (!cause.consequences) return cause
  const all = [cause, ...cause.consequences]
  const addsSomething = ({ code, member }: Problem): boolean =>
    !all.some(
      (other) =>
        other.member === member &&
        Object.hasOwn(REDUNDANT_BESIDE, code) &&
        REDUNDANT_BESIDE[code]?.includes(other.code),
    )
  const consequences = cause.consequences.filter(addsSomething).map((one) => {
    const ways = one.ways.filter(({ action }) => action !== 'repair_standby' || cause.ways.length === 0)
    return { ...one, ways }
  })
  return { ...cause, consequences }
}

/** Whether clients cannot write, or something is broken. A screen then leaves out minor notes, to make room for the remedies. */
export function isOutage({ problems, verdict }: Pick<ClusterState, 'problems' | 'verdict'>): boolean {
  return !servesClients(verdict) || problems.some(({ severity }) => severity === 'error')
}

/** Separates the notes that can wait during an outage from the problems that need an answer now. */
export function byUrgency(state: Pick<ClusterState, 'problems' | 'verdict'>): {
  readonly urgent: readonly Problem[]
  readonly later: readonly Problem[]
} {
  const listed = listedProblems(state)
  const canWait = ({ severity, reason }: Problem): boolean =>
    isOutage(state) && severity === 'note' && !URGENT_NOTES.includes(reason)
  return { urgent: listed.filter((one) => !canWait(one)), later: listed.filter(canWait) }
}

/** Says on which host a command of this problem runs. */
export function whereToRun({ ways }: Pick<Problem, 'ways'>, command: string): string | null {
  const own = ways.filter((one) => one.command === command)
  if (own.length === 0 || command.startsWith('kubectl ')) return null
  if (own.some(({ action }) => action === 'rejoin_site')) return 'in that site'
  if (command.startsWith('matriarchctl ') && !command.startsWith('matriarchctl recover')) return 'on any member'
  const members = [...new Set(own.flatMap(({ member }) => member ?? []))]
  return members.length === 0 ? 'on those hosts' : `on ${members.join(', ')}`
}

/** Groups the problems that differ only in their member and their figures. */
export function itemsOf(problems: readonly Problem[]): readonly Item[] {
  const groups = new Map<string, readonly Problem[]>()
  for (const problem of problems) {
    const { reason, severity, member } = problem
    const { headline, summary = headline } = partsOf(problem)
    const kind = JSON.stringify([
      reason,
      severity,
      member === null,
      summary,
      shownRemedies(problem).map((one) => one.text),
    ])
    // If one member has two problems of the same kind, as for two slots, they become separate items.
    let nth = 0
    while (groups.get(`${nth} ${kind}`)?.some((one) => one.member === member)) nth += 1
    groups.set(`${nth} ${kind}`, [...(groups.get(`${nth} ${kind}`) ?? []), problem])
  }
  return [...groups].flatMap(([key, [first, ...others]]) => (first ? [itemOf(key, first, others)] : []))
}

/** Merges a group of problems into one item. If their headlines differ, each moves into its member's detail. */
function itemOf(key: string, first: Problem, others: readonly Problem[]): Item {
  const all = [first, ...others]
  const { headline, summary = headline, detail } = partsOf(first)
  const hasOneHeadline = others.every((one) => partsOf(one).headline === headline)
  const ownDetail = (one: Problem): string => {
    const own = hasOneHeadline ? partsOf(one).detail : one.text
    return own && `${one.member}: ${own}`
  }
  const details = others.every(({ text }) => text === first.text) ? [detail] : all.map(ownDetail)
  return {
    key,
    severity: first.severity,
    members: all.flatMap(({ member }) => member ?? []),
    headline: hasOneHeadline ? headline : summary,
    details: details.filter((one) => one !== ''),
    ways: shownRemedies(first).map(({ text }, at) => ({
      text,
      commands: [...new Set(all.flatMap((one) => shownRemedies(one)[at]?.command ?? []))].map((command) => ({
        command,
        place: whereToRun({ ways: all.flatMap(({ ways }) => ways) }, command),
      })),
    })),
    consequences: itemsOf(all.flatMap(({ consequences = [] }) => consequences)),
  }
}

/** A headline that is too long is cut, and the detail goes on from the cut. */
function partsOf({ text, wording }: Problem): Pick<Wording, 'headline' | 'summary'> & { readonly detail: string } {
  const { headline, summary, detail, advice } = wording ?? { headline: text }
  const rest = { ...(summary && { summary }), detail: [detail, advice].filter(Boolean).join('. ') }
  if (headline.length <= HEADLINE_MAX) return { ...rest, headline }
  const space = headline.lastIndexOf(' ', HEADLINE_MAX)
  const cut = space > 0 ? space : HEADLINE_MAX
  return { ...rest, headline: `${headline.slice(0, cut)} …`, detail: `… ${text.slice(cut).trimStart()}` }
}
