/*
 * The results of `upgrade check`, and helpers that build and word them.
 */
import type { Problem } from '../../cluster/reports/problem.ts'
import type { CountedNames } from './facts.ts'

/** An `error` has to be fixed before the upgrade. A `warning` means that the upgrade works, but something will be different. */
export interface Finding extends Pick<Problem<string, 'error' | 'warning'>, 'severity' | 'text'> {
  /** It is `null` if the finding is about the whole cluster. */
  readonly database: string | null
  /** What to do, as a sentence or as the commands themselves. */
  readonly todo: readonly string[]
}

const NAMES_SHOWN = 5

export function blocker(database: string | null, text: string, todo: readonly string[]): Finding {
  return { severity: 'error', database, text, todo }
}

export function warning(database: string | null, text: string, todo: readonly string[]): Finding {
  return { severity: 'warning', database, text, todo }
}

export function count(number: number, one: string, many: string): string {
  return `${number} ${number === 1 ? one : many}`
}

export function nameListText({ count: all, names }: CountedNames): string {
  const shown = names.slice(0, NAMES_SHOWN)
  return all > shown.length ? `${shown.join(', ')} and ${all - shown.length} more` : shown.join(', ')
}
