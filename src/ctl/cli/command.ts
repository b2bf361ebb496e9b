import { UsageError } from '../errors.ts'
import type { Session } from '../session.ts'

export interface CommandEntry {
  /** The line in the list of commands. */
  readonly summary: string
  /** The command also works on an application's host, with the file of `matriarch router`. */
  readonly takesRouterFile?: true
  /** Only the command that runs is loaded. */
  load(): Promise<{ readonly default: Command }>
}

export type Options = Readonly<Record<string, Option<unknown>>>
export type Arguments = Readonly<Record<string, Argument<unknown>>>

/** The parsed values, under the names that the command declares. */
export type Given<T extends Options | Arguments> = {
  readonly [K in keyof T]: T[K] extends { read(texts: readonly string[]): infer V } ? V : never
}

/** One command: what it takes and what it does. */
export interface Command<A extends Arguments = Arguments, O extends Options = Options> {
  /** One or more sentences for `--help`. */
  readonly description: string
  readonly arguments: A
  readonly options: O
  run(session: Session, args: Given<A>, options: Given<O>): Promise<void>
}

/** Infers the types that `run` gets, and then forgets them, so that all commands fit one table. */
export function defineCommand<const A extends Arguments, const O extends Options>(command: Command<A, O>): Command {
  return command
}

// Each kind of option and argument converts and validates its own value.

/** An option of a command, and how the strings given for it on the command line become its value. */
export interface Option<T> {
  /** Every spelling, in the order in which messages name them. */
  readonly names: readonly string[]
  /** How the help shows the value, or `null` for a flag. */
  readonly metavar: string | null
  readonly help: string
  /** @param texts the values given, in order; empty when the option is absent */
  read(texts: readonly string[]): T
}

/** A positional argument. */
interface Argument<T> {
  readonly metavar: string
  readonly kind: 'required' | 'optional' | 'variadic'
  read(texts: readonly string[]): T
}

const spellings = (names: string): string[] => names.split(', ')

/** `'--role' / '-r'`, as error messages name an option. */
export function optionLabel(option: Pick<Option<unknown>, 'names'>): string {
  return option.names.map((name) => `'${name}'`).join(' / ')
}

export function flag(names: string, help: string): Option<boolean> {
  return { names: spellings(names), metavar: null, help, read: (texts) => texts.length > 0 }
}

/** An option whose last value counts. It is `null` when absent. */
export function text(names: string, help: string, metavar = 'TEXT'): Option<string | null> {
  return { names: spellings(names), metavar, help, read: (texts) => texts.at(-1) ?? null }
}

/** An option that can be repeated, and keeps all its values. */
export function texts(names: string, help: string, metavar = 'TEXT'): Option<readonly string[]> {
  return { names: spellings(names), metavar, help, read: (given) => given }
}

function converted<T>(option: Omit<Option<T | null>, 'read'>, convert: (text: string) => T): Option<T | null> {
  return {
    ...option,
    read: (given) => {
      const last = given.at(-1)
      return last === undefined ? null : convert(last)
    },
  }
}

export function integer(names: string, help: string): Option<number | null> {
  const option = { names: spellings(names), metavar: 'INTEGER', help }
  return converted(option, (given) => {
    if (/^\s*[-+]?\d+\s*$/.test(given) && Number.isSafeInteger(Number(given))) return Number(given)
    throw new UsageError(`Invalid value for ${optionLabel(option)}: '${given}' is not a valid integer.`)
  })
}

export function float(names: string, help: string): Option<number | null> {
  const option = { names: spellings(names), metavar: 'FLOAT', help }
  return converted(option, (given) => {
    if (/^\s*[-+]?(\d+(\.\d*)?|\.\d+)(e[-+]?\d+)?\s*$/i.test(given)) return Number(given)
    throw new UsageError(`Invalid value for ${optionLabel(option)}: '${given}' is not a valid float.`)
  })
}

/** An option whose value is one of a few words. Case matters. */
export function choice<const C extends string>(names: string, choices: readonly C[], help: string): Option<C | null> {
  const option = { names: spellings(names), metavar: `[${choices.join('|')}]`, help }
  return converted(option, (given) => oneOf(choices, given, optionLabel(option)))
}

function oneOf<C extends string>(choices: readonly C[], given: string | undefined, label: string): C {
  const chosen = choices.find((one) => one === given)
  if (chosen !== undefined) return chosen
  const known = choices.map((one) => `'${one}'`).join(', ')
  throw new UsageError(`Invalid value for ${label}: '${given}' is not one of ${known}.`)
}

/** The same option with a value for when it is absent. */
export function withDefault<T>(option: Option<T | null>, fallback: NoInfer<T>): Option<T> {
  return { ...option, read: (given) => option.read(given) ?? fallback }
}

export function required(metavar: string): Argument<string> {
  return { metavar, kind: 'required', read: (given) => given[0] as string }
}

export function optional(metavar: string): Argument<string | null> {
  return { metavar, kind: 'optional', read: (given) => given[0] ?? null }
}

export function variadic(metavar: string): Argument<readonly string[]> {
  return { metavar, kind: 'variadic', read: (given) => given }
}

/** A mandatory argument that is one of a few words. */
export function word<const C extends string>(choices: readonly C[]): Argument<C> {
  const metavar = `{${choices.join('|')}}`
  return { metavar, kind: 'required', read: ([given]) => oneOf(choices, given, `'${metavar}'`) }
}

export const GROUP_OPTION = integer('--group', 'Citus group')
export const FORCE_OPTION = flag('--force', 'Ask no questions')
export const JSON_OPTION = flag('--json', 'Print a JSON document')
