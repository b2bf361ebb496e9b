import type { LevelName } from './levels.ts'

export interface LogRecord {
  readonly wallMs: number
  readonly level: LevelName
  /** Dotted name of the component, `patroni.ha`. */
  readonly name: string
  readonly message: string
  /** Stack trace to print below the message. */
  readonly trace: string | null
  /** It is known only if the format asks for it. */
  readonly location: SourceLocation | null
}

export interface SourceLocation {
  readonly path: string
  readonly line: number
  readonly functionName: string
}

/**
 * Assigns each component the name of a thread, because the filter for repeated `no action` lines compares consecutive records of one thread (spec
 * configuration.md 13.5).
 */
export function threadOf(name: string): string {
  return /^patroni\.(api|dcs)(\.|$)/.exec(name)?.[1] ?? 'MainThread'
}
