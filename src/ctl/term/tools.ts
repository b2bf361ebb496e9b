import type { LocalService } from '../../http/local-server.ts'
/** Files and programs on the user's machine. */
export interface Tools {
  /** @throws {CtlError} where the file cannot be read, or is larger than `maxBytes`, by default 2 MiB */
  readFile(path: string, maxBytes?: number): Promise<string>
  /** @throws {CtlError} where the file cannot be written */
  writeFile(path: string, text: string): Promise<void>
  /** The value of an environment variable; an empty one counts as unset. */
  env(name: string): string | null
  /** Returns the path of a program that is in PATH, or `name` itself if it is the path of one. */
  which(name: string): string | null
  /** Keeps `text` in a private file while `use` works with it; removes it in the end, and when the tool is interrupted. */
  withTemporaryFile<T>(
    name: { readonly prefix: string; readonly suffix: string },
    text: string,
    use: (file: TemporaryFile) => Promise<T>,
  ): Promise<T>
  /** Runs a shell command line on the terminal, with one more argument. @returns its exit code */
  runWithTerminal(commandLine: string, argument: string): Promise<number>
  /**
   * Runs a shell command line without input, with its output on standard error. Ctrl-C does not reach it, but aborting `signal` ends it.
   * @returns its exit code, which is 128 plus the number of a signal that ended it
   */
  runCommand(commandLine: string, variables: Readonly<Record<string, string>>, signal: AbortSignal): Promise<number>
  /**
   * Runs work that has to clean up after itself. Meanwhile Ctrl-C, SIGTERM, SIGHUP and a closed output do not end the tool, but only abort
   * `interrupted`. A second Ctrl-C ends the tool.
   */
  withoutExit<T>(work: (interrupted: AbortSignal) => Promise<T>): Promise<T>
  /**
   * Serves the dashboard page and its requests to browsers on this machine, until the signal aborts.
   * @throws {CtlError} when the port cannot be used
   */
  serve(service: LocalService, signal: AbortSignal): Promise<void>
  /** Shows text through a pager. */
  page(program: string, args: readonly string[], text: string): Promise<void>
}

export interface TemporaryFile {
  readonly path: string
  read(): string
}
