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
    releases: ['fee2955', '3666aeb3', '8b1bd0d3'],
    states: ['strict'],
    change: /^status exit code: 0 -> 1$/,
    reason: 'A strict cluster of two stops its writes when either host is lost, so "healthy" was wrong.',
  },
  {
    releases: ['fee2955', '3666aeb3', '8b1bd0d3'],
    states: ['strict'],
    change: /(^status|\/dashboard\/state)\.problems: \[\] -> absent$/,
    reason: 'The list is no longer empty, because it has the warning that explains that exit code.',
  },
  {
    releases: ['fee2955', '3666aeb3', '8b1bd0d3'],
    states: ['strict'],
    change: /^n1 matriarch_successors\S+ 1 -> 0$/,
    reason: 'The metric counted a replica that could take no writes after the loss of the leader.',
  },
  {
    releases: ['ea989bc5'],
    states: ['strict'],
    change: /\.members\[n2\]\.takeover\.can: false -> true$/,
    reason: 'The manual tells scripts to read it before a switchover, and that switchover works.',
  },
  {
    releases: ['fee2955', '3666aeb3', '8b1bd0d3', 'ea989bc5'],
    states: ['no primary'],
    change: /\[n1 error\]\.command: null -> "matriarchctl restart meanings n1"$/,
    reason: 'In a pause, starting the last leader is the way to a primary that loses no commit.',
  },
  {
    releases: ['fee2955', '3666aeb3', '8b1bd0d3', 'ea989bc5'],
    states: ['no primary'],
    change: /\[cluster warning\]\.command: "matriarchctl resume meanings" -> null$/,
    reason: 'While the last leader is stopped, that command causes a failover which can lose its commits.',
  },
]
