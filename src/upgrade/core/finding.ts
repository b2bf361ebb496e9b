import type { Named } from './facts.ts'

/** `stops`: it has to be mended first. `differs`: it works, and something will be different. */
export type Weight = 'stops' | 'differs'

export interface Finding {
  readonly weight: Weight
  /** `null`: it is about the whole cluster. */
  readonly database: string | null
  readonly what: string
  /** What to do, as a sentence or as the commands themselves. */
  readonly todo: readonly string[]
}

const NAMES_SHOWN = 5

export function stops(database: string | null, what: string, todo: readonly string[]): Finding {
  return { weight: 'stops', database, what, todo }
}

export function differs(database: string | null, what: string, todo: readonly string[]): Finding {
  return { weight: 'differs', database, what, todo }
}

export function count(number: number, one: string, many: string): string {
  return `${number} ${number === 1 ? one : many}`
}

export function named({ count: all, names }: Named): string {
  const shown = names.slice(0, NAMES_SHOWN)
  return all > shown.length ? `${shown.join(', ')} and ${all - shown.length} more` : shown.join(', ')
}
