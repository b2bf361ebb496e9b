import type { Session } from '../session.ts'
import type { Argument, Option } from './options.ts'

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
