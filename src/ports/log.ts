/** The log that administrators read. Its levels and their names are those of the configuration section `log`. */
export interface Log {
  /** If this is false, `debug` discards its text, so a caller with thousands of lines a second need not format them. */
  readonly isDebug?: boolean
  debug(text: string): void
  info(text: string): void
  warning(text: string): void
  error(text: string, cause?: unknown): void
  critical(text: string): void
}
