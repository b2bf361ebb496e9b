/** The problems that a member reports about itself. The member key and `GET /patroni` publish them as `problems`. */

import * as v from 'valibot'
import type { Reported, Sentence } from '../problems/kind.ts'
import { REPORTED } from '../problems/reported/index.ts'
import { shortTextOf, textOf, type Wording, wordingOf } from '../problems/wording.ts'
import type { JsonObject } from '../text/json.ts'
import { json, line, listOf, nonEmptyText, object, or, orAbsent, read, text } from '../text/schema.ts'
import { type Severity } from './problem.ts'

type Table = typeof REPORTED
export type ProblemCode = keyof Table
export const PROBLEM_CODES = Object.keys(REPORTED) as readonly ProblemCode[]

type ReasonOf<Code extends ProblemCode> = NonNullable<Table[Code]['reasons']>[number]

/** What the code that observes a problem has to say about it. */
export type Observed<Code extends ProblemCode> = Code extends unknown
  ? Parameters<Table[Code]['say']>[0] & { readonly reasons?: readonly ReasonOf<Code>[] }
  : never

export interface MemberProblem {
  readonly code: ProblemCode
  readonly text: string
  /** It is absent if the code has no reasons. An empty list is published, because 5.6 would otherwise infer them from the text. */
  readonly reasons?: readonly ReasonOf<ProblemCode>[]
  /** The names that it is about. It is absent if there are too many to publish. */
  readonly subjects?: readonly string[]
  /** A member key has none, nor has a member of 5.6. The text is then shown as it came. */
  readonly facts?: JsonObject
}

/** All members read each member key in every cycle, so it stays small. */
const TEXT_MAX = 300
const SUBJECTS = v.pipe(v.array(line(100)), v.maxLength(12))

export function reportedKind(code: ProblemCode): Reported<JsonObject, string> & Sentence<JsonObject> {
  return REPORTED[code]
}

export function severityOf({ code, reasons = [] }: Pick<MemberProblem, 'code' | 'reasons'>): Severity {
  const { severity = 'error' } = REPORTED[code]
  return typeof severity === 'function' ? severity(reasons) : severity
}

/** Whether an operator has to act on this problem. Checks and alerts ignore the others. */
export function needsAction(problem: Pick<MemberProblem, 'code' | 'reasons'>): boolean {
  return severityOf(problem) !== 'note'
}

/** Whether this problem says that the member starts no PostgreSQL, because its partner site was promoted or may have been. */
export function closesSite({ code }: Pick<MemberProblem, 'code'>): boolean {
  return code === 'site_replaced' || code === 'site_held'
}

export function reportedWording({ code, text, facts }: Pick<MemberProblem, 'code' | 'text' | 'facts'>): Wording {
  return wordingOf(facts ? reportedKind(code).say(facts) : text)
}

export function problemWording<Code extends ProblemCode>(code: Code, observed: Observed<Code>): Wording {
  return wordingOf(reportedKind(code).say(observed))
}

/** The text for the log, which is not cut. */
export function problemText<Code extends ProblemCode>(code: Code, observed: Observed<Code>): string {
  return textOf(problemWording(code, observed))
}

export function memberProblem<Code extends ProblemCode>(code: Code, observed: Observed<Code>): MemberProblem {
  const { reasons = [], ...facts } = observed as JsonObject & Pick<MemberProblem, 'reasons'>
  const text = shortTextOf(problemWording(code, observed), TEXT_MAX)
  return checked({ code, text, reasons, facts, subjects: reportedKind(code).subjects?.(facts) })
}

/** Keeps the reasons that the code has, and subjects and facts of the right form and size. */
function checked(given: {
  readonly code: ProblemCode
  readonly text: string
  readonly reasons?: readonly string[]
  readonly subjects?: unknown
  readonly facts?: unknown
}): MemberProblem {
  const { code, text } = given
  const reasons = given.reasons && REPORTED[code].reasons?.filter((one) => given.reasons?.includes(one))
  const subjects = given.subjects === undefined ? null : read(SUBJECTS, given.subjects)
  const facts = given.facts === undefined ? null : read(reportedKind(code).facts, given.facts)
  return { code, text, ...(reasons && { reasons }), ...(subjects && { subjects }), ...(facts && { facts }) }
}

/** The current problems of this member. For each code, one part of the agent reports and clears it. */
export class MemberProblems {
  #list: readonly MemberProblem[] = []
  /** The text of the problem `setting_ignored`. `GET /patroni` has it in a field of its own, so that `problems` is empty on a sound member. */
  ignoredSettings: string | null = null

  /** In the order of the table. The list is replaced and never changed, so a caller may keep it and compare it later. */
  get list(): readonly MemberProblem[] {
    return this.#list
  }

  factsOf<Code extends ProblemCode>(code: Code): Observed<Code> | null {
    return (this.#list.find((one) => one.code === code)?.facts as Observed<Code> | undefined) ?? null
  }

  /**
   * @param observed `null` clears the problem
   * @param onNews gets the whole text, if the problem is new or has changed
   * @returns whether that is so
   */
  report<Code extends ProblemCode>(
    code: Code,
    observed: Observed<Code> | null,
    onNews?: (text: string) => void,
  ): boolean {
    const known = this.#list.find((one) => one.code === code)
    const others = (): readonly MemberProblem[] => this.#list.filter((one) => one !== known)
    if (observed === null) {
      if (known) this.#list = others()
      return false
    }
    const problem = memberProblem(code, observed)
    if (known?.text === problem.text && known.reasons?.join() === problem.reasons?.join()) return false
    this.#list = [...others(), problem].sort((a, b) => PROBLEM_CODES.indexOf(a.code) - PROBLEM_CODES.indexOf(b.code))
    onNews?.(problemText(code, observed))
    return true
  }
}

/** The `problems` field of a document about a member. It is left out if there are none. Only the member's own answer has the facts. */
export function problemsJson(problems: readonly MemberProblem[], { withFacts = false } = {}): JsonObject {
  if (problems.length === 0) return {}
  return { problems: problems.map(({ facts, ...rest }) => ({ ...rest, ...(withFacts && facts && { facts }) })) }
}

const PUBLISHED = listOf(
  object({
    code: or(v.picklist(PROBLEM_CODES), 'other'),
    text: line(TEXT_MAX, nonEmptyText),
    reasons: orAbsent(v.array(or(text, ''))),
    subjects: orAbsent(json),
    facts: orAbsent(json),
  }),
)

/** Malformed entries are left out, and long texts are cut. */
export function parseProblems(value: unknown): readonly MemberProblem[] {
  return Array.isArray(value) ? (read(PUBLISHED, value.slice(0, PROBLEM_CODES.length)) ?? []).map(checked) : []
}
