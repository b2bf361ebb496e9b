import { type Action, CAN_LOSE_DATA } from './advice-codes.ts'

/** `note`: nothing is wrong now, but the DBA should know it. */
export type Severity = 'error' | 'warning' | 'note'

/** What is lost by one remedy for a problem. */
export interface Loss {
  /** Words that complete the sentence "That gives up …". */
  readonly what: string
  /** How much WAL of existing commits is lost; `null`: unknown. */
  readonly bytes: number | null
  /** Whether `bytes` is a lower or an upper bound; `null` if `bytes` is `null`. */
  readonly bound: 'at_least' | 'at_most' | null
}

/** One possible remedy for a problem. */
export interface Remedy {
  /** The kind of remedy as a code for scripts, such as `inspect` or `drop_slot`. */
  readonly action: Action
  /** The member to act on. It is `null` if the remedy concerns the whole cluster, or if `text` says which member is meant. */
  readonly member: string | null
  /** The remedy in whole sentences, including the condition under which it is the right one. */
  readonly text: string
  readonly command: string | null
  /** `null` if the remedy loses nothing. */
  readonly loses: Loss | null
}

/** Something that an operator has to fix or should know. Every report on a running cluster uses this type or a part of it. */
export interface Problem<Code extends string = string, Level extends string = Severity> {
  readonly code: Code
  /** A code that tells apart the problems which share one `code`. It is one of `STATUS_REASONS` (advice-codes.ts), or else equals `code`. */
  readonly reason: string
  readonly severity: Level
  /** `null` if the problem concerns the whole cluster. */
  readonly member: string | null
  /** One line that says what is wrong. It never contains a secret. */
  readonly text: string
  /** What to do about the problem: all of `ways` as one text. */
  readonly todo: string
  /** A command that a script may run, because it loses no data (`commandForScripts`). `null` if there is none. */
  readonly command: string | null
  /** The remedies in order, those without loss first. An agent up to release 5.3 sends none. */
  readonly ways: readonly Remedy[]
  /** Copies of the problems that this one causes, without the advice that cannot work until this one is fixed. Absent if it causes none. */
  readonly consequences?: readonly Problem[]
  /** The problem in the same list that has this problem among its `consequences`. */
  readonly causedBy?: { readonly code: string; readonly member: string | null }
}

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
    ({ action, loses }) => loses === null && Object.hasOwn(CAN_LOSE_DATA, action) && !CAN_LOSE_DATA[action],
  )
  return isHarmless ? command : null
}

/** Returns the problems that no other problem causes. A display lists these, and shows the others beneath their causes. */
export function rootCauses(problems: readonly Problem[]): readonly Problem[] {
  return problems.filter(({ causedBy }) => !causedBy)
}

/**
 * Returns the remedies for display, each with what it loses. A remedy's text is left out if the problem's own text contains it, and appears only
 * once if several members have the same remedy. An older agent's advice is shown as one remedy.
 */
export function shownRemedies(
  problem: Pick<Problem, 'text' | 'ways' | 'todo' | 'command'>,
): readonly Pick<Remedy, 'text' | 'command'>[] {
  const remedies = problem.ways.map(({ text, command, loses }) => {
    const sentences = [
      problem.text.includes(text.replace(/\.$/, '')) ? '' : text,
      loses && `That gives up ${loses.what}.`,
    ]
    return { text: sentences.filter(Boolean).join(' '), command }
  })
  const all = remedies.length > 0 ? remedies : [{ text: problem.todo, command: problem.command }]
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
