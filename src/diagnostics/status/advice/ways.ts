/*
 * Builds a problem of `status` from its `ways`, which are its remedies in the order in which to try them. Invariant: `todo`, `command` and every
 * screen are derived from `ways`, so a script and a person get the same advice. No drastic remedy comes before a safe one.
 */
import type { Action, StatusReason } from '../../../cluster/reports/advice-codes.ts'
import {
  commandForScripts,
  type Loss,
  type Problem,
  type Remedy,
  shownRemedies,
} from '../../../cluster/reports/problem.ts'
import { bytesText } from '../../../cluster/text/quantities.ts'
import type { StatusCode } from '../status-code.ts'

/** One remedy of a problem. Without a `member`, it concerns the member that has the problem. */
export type FoundWay = Omit<Remedy, 'member'> & Partial<Pick<Remedy, 'member'>>

export interface Advice {
  readonly ways: readonly FoundWay[]
  /** The value of the problem's field `command`, which scripts may run, if it is not to be the command of the first remedy. */
  readonly command?: string | null
}

/** A problem as a check returns it. The caller adds the member. `code` defaults to `status`, and `reason` defaults to the code. */
export type FoundProblem = Pick<Problem, 'severity' | 'text'> &
  Advice &
  (
    | { readonly code: Exclude<StatusCode, 'status'>; readonly reason?: StatusReason }
    | { readonly code?: 'status'; readonly reason: StatusReason }
  )

export function proposeRemedy(
  action: Action,
  text: string,
  more: Partial<Omit<Remedy, 'action' | 'text'>> = {},
): FoundWay {
  return { action, text, command: null, loses: null, ...more }
}

/** A loss of commits whose size is unknown. */
export function unknownLoss(what: string): Loss {
  return { what, bytes: null, bound: null }
}

/** @param whose says whose commits they are, as in "that n2 lacks" */
export function commitLoss(whose: string, bytes: number, bound: NonNullable<Loss['bound']>): Loss {
  if (bytes <= 0) return unknownLoss(`the commits ${whose}`)
  return {
    what: `the commits in ${bound === 'at_least' ? 'at least' : 'up to'} ${bytesText(bytes)} of WAL`,
    bytes,
    bound,
  }
}

/** Whether a remedy loses something, or gives a host up. */
export function isDrastic({ action, loses }: Pick<Remedy, 'action' | 'loses'>): boolean {
  return loses !== null || action === 'replace_member' || action === 'remove_member'
}

export function problemOf(member: string | null, found: FoundProblem): Problem<StatusCode> {
  const { code = 'status', reason = code, severity, text } = found
  const ways = found.ways
    .toSorted((a, b) => Number(isDrastic(a)) - Number(isDrastic(b)))
    .map(({ action, member: whose = member, ...rest }): Remedy => ({ action, member: whose, ...rest }))
  const command = commandForScripts(found.command === undefined ? (ways[0]?.command ?? null) : found.command, ways)
  // `todo` is the remedies as one text. It quotes each remedy's command, except the one that is already in the field `command`.
  const sentences = shownRemedies({ text, ways, todo: '', command: null }).map((one) =>
    one.command === null || one.command === command ? one.text : `${one.text.replace(/\.$/, ':')} ${one.command}.`,
  )
  const todo = sentences.join(' ').trim()
  const endsWithCommand = ways.some((one) => one.command !== null && todo.endsWith(`${one.command}.`))
  return { code, reason, severity, member, text, todo: endsWithCommand ? todo.slice(0, -1) : todo, command, ways }
}
