import type { ClusterState } from './state.ts'
import { VERDICTS } from './verdict-codes.ts'

/** These are the exit codes of monitoring checks: OK, warning, critical and unknown. */
export const EXIT = { well: 0, problems: 1, notWritable: 2, unknown: 3 } as const

export function exitCode(state: ClusterState): number {
  const { canWrite } = VERDICTS[state.verdict.code]
  if (canWrite === null && state.verdict.code !== 'two-primaries') return EXIT.unknown
  // A standby cluster is read-only by design.
  if (!canWrite && state.verdict.code !== 'follows') return EXIT.notWritable
  return state.problems.some(({ severity }) => severity !== 'note') ? EXIT.problems : EXIT.well
}
