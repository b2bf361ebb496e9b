/** A problem in the form in which `status` sends and prints it. `describe` (problems/table.ts) makes it from a code and its facts. */
import * as v from 'valibot'
import { type Action, HARMLESS_ACTIONS } from '../problems/actions.ts'
import { WORDING } from '../problems/wording.ts'
import {
  atMost,
  goodItems,
  line,
  listOf,
  mark,
  nonEmptyText,
  number,
  type Output,
  object,
  or,
  orAbsent,
  orNull,
  type Schema,
} from '../text/schema.ts'

/** The worst comes first. `note`: nothing is wrong now, but the DBA should know it. */
export const SEVERITIES = ['error', 'warning', 'note'] as const
export type Severity = (typeof SEVERITIES)[number]

const text = line(1000, nonEmptyText)

const UNKNOWN_LOSS = { what: 'an unknown amount of data', bytes: null, bound: null }

const LOSS = v.pipe(
  object({
    /** Words that complete the sentence "That gives up …". */
    what: or(text, UNKNOWN_LOSS.what),
    /** How much WAL of existing commits is lost; `null`: unknown. */
    bytes: orNull(number),
    bound: orNull(v.picklist(['at_least', 'at_most'])),
  }),
  v.transform((loss) => (loss.bytes === null || loss.bound === null ? { ...loss, bytes: null, bound: null } : loss)),
)
export type Loss = Output<typeof LOSS>

const REMEDY = object({
  /** One that only a later release knows is passed on, because a script may know it. */
  action: or(text as Schema<Action>, 'other'),
  /** The member to act on. It is `null` if the remedy concerns the whole cluster, or if `text` says which member is meant. */
  member: orNull(text),
  /** The remedy in whole sentences, including the condition under which it is the right one. */
  text,
  command: orNull(text),
  /** `null`: it loses nothing. A missing or damaged loss is one of unknown size. */
  loses: or(v.nullable(LOSS), UNKNOWN_LOSS),
  /** Replaces `text` in a cluster of the operator, which would undo a change of the dynamic configuration. */
  inManifest: orAbsent(text),
  /** The problem's own text says it already. */
  isInText: mark,
})
export type Remedy = Output<typeof REMEDY>

const FIELDS = {
  code: or(text, 'status'),
  /** The name of its entry in the table. Several share one `code`. */
  reason: or(text, ''),
  severity: or(v.picklist(SEVERITIES), 'error'),
  /** `null` if the problem concerns the whole cluster. */
  member: orNull(text),
  /** One line that says what is wrong. It never contains a secret. */
  text,
  /** All of `ways` as one text. */
  todo: or(text, ''),
  /** A command that a script may run, because it loses no data. */
  command: orNull(text),
  /** The remedies in order, those without loss first. */
  ways: atMost(1000, listOf(REMEDY)),
  /** The parts of `text`. An agent of 5.6 sends none. */
  wording: orAbsent(WORDING),
  /** Identifies what it is about. */
  subjects: orAbsent(v.array(text)),
  /** The problem in the same list that has this one among its `consequences`. */
  causedBy: orAbsent(object({ code: text, member: orNull(text) })),
}

type Fields = Output<ReturnType<typeof object<typeof FIELDS>>>

/** Something that an operator has to fix or should know. Every report on a running cluster uses this type or a part of it. */
export interface Problem<Code extends string = string, Level extends string = Severity>
  extends Omit<Fields, 'code' | 'severity'> {
  readonly code: Code
  readonly severity: Level
  /** Copies of the problems that this one causes, without the advice that cannot work until this one is fixed. */
  readonly consequences?: readonly Problem[]
}

/** An agent of 5.6 may put a command that loses data into `command`. */
function completed<Read extends Fields>(problem: Read): Read {
  return {
    ...problem,
    reason: problem.reason || problem.code,
    command: commandForScripts(problem.command, problem.ways),
  }
}

const CONSEQUENCE = v.pipe(object(FIELDS), v.transform(completed))

export const PROBLEM: Schema<Problem> = v.pipe(
  object({ ...FIELDS, consequences: orAbsent(v.pipe(atMost(1000, goodItems(CONSEQUENCE)), v.nonEmpty())) }),
  v.transform(completed),
)

/**
 * Returns `command` only if its remedy loses no data. A command that belongs to no remedy counts as belonging to all, and
 * an action of a later release counts as a loss.
 */
export function commandForScripts(
  command: string | null,
  ways: readonly Pick<Remedy, 'action' | 'command' | 'loses'>[],
): string | null {
  const own = ways.filter((one) => one.command === command)
  const isHarmless = (own.length > 0 ? own : ways).every(
    ({ action, loses }) => loses === null && Object.hasOwn(HARMLESS_ACTIONS, action),
  )
  return isHarmless ? command : null
}

/** Returns the problems that no other problem causes. A display lists these, and shows the others beneath their causes. */
export function rootCauses(problems: readonly Problem[]): readonly Problem[] {
  return problems.filter(({ causedBy }) => !causedBy)
}

/** The remedies for display, each with what it loses. One that several members share appears once. */
export function shownRemedies({ ways }: Pick<Problem, 'ways'>): readonly Pick<Remedy, 'text' | 'command'>[] {
  const all = ways.map(({ text, command, loses, isInText }) => ({
    text: [!isInText && text, loses && `That gives up ${loses.what}.`].filter(Boolean).join(' '),
    command,
  }))
  return all.filter(
    (one, at) =>
      (one.text !== '' || one.command !== null) &&
      all.findIndex(({ text, command }) => text === one.text && command === one.command) === at,
  )
}

/**
 * An error at one key of a user's document. It says where the key is, what was found and what was expected, and never holds a secret. Every
 * check of a configuration or a manifest uses this type or a part of it.
 */
export interface KeyProblem<Level extends string = 'error' | 'warning'> {
  readonly severity: Level
  /** Dotted path of the key, `''` for the document. */
  readonly key: string
  readonly message: string
  readonly file: string | null
  readonly line: number | null
}
