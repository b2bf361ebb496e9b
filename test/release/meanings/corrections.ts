import type { STATES } from './states.ts'

/**
 * A value that deliberately differs from a release's. The difference must occur with each of the listed `releases` in each of the listed `states`.
 */
interface Correction {
  readonly releases: readonly string[]
  readonly states: readonly (keyof typeof STATES)[]
  /** Matches `path: released value -> current value`. */
  readonly change: RegExp
  readonly reason: string
}

export const CORRECTIONS: readonly Correction[] = [
  {
    releases: ['054196bb'],
    states: ['standby lost'],
    change: /\.command: "matriarchctl edit-config meanings --set synchronous_mode_strict=false" -> null$/,
    reason: 'A script that runs `command` must not give up the second copy of each commit.',
  },
  {
    releases: ['054196bb'],
    states: ['healthy', 'paused'],
    change: /^doctor\S*\[cluster note replication_mode\]\S*: .* -> absent$/,
    reason: 'Asynchronous replication is now a choice, so doctor has no note about it.',
  },
]
