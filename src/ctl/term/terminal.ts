/** The tool's input from and output to the user. Standard input need not be a terminal. */
export interface Terminal {
  /** Standard output is a terminal. */
  readonly isInteractive: boolean
  /** Standard error is a terminal: progress may be shown there. */
  readonly showsProgress: boolean
  /** The current width of standard output, if it is a terminal. */
  readonly width?: number | undefined
  /** Writes text. On a terminal, control characters are replaced by visible ones. */
  write(text: string): void
  writeError(text: string): void
  /** Clears the screen of standard output, or the current line of standard error. */
  clear(what: 'screen' | 'line'): void
  /** Prints `question` and reads one line; `null` at the end of input. */
  readLine(question: string): Promise<string | null>
  /** As `readLine`, without showing what is typed. */
  readSecret(question: string): Promise<string | null>
  /** Reads the rest of standard input. */
  readAll(maxBytes?: number): Promise<string>
}
