import { type MemberProblem, reportedWording } from './member-problem.ts'

/** These are the system's messages for ENOSPC and EDQUOT. */
const NO_ROOM = /(No space left on device|Disk quota exceeded)$/

/**
 * Tells whether a full or failing disk explains a crash loop, in which case the fault lies with this host. Returns what keeps PostgreSQL from
 * writing, or `null` if nothing is known.
 * @param testWrite the last test write
 * @param wasFaulty the last check found a fault. A nearly full disk then still counts as full, because each crash frees a little space.
 */
export function diskFault(
  problems: readonly MemberProblem[],
  testWrite: { readonly kind: string; readonly reason?: string } | null,
  wasFaulty: boolean,
): string | null {
  const problem = problems.find(({ code }) => code === 'disk_full')
  const reasons = problem?.reasons ?? []
  const isExhausted = wasFaulty || reasons.includes('no_space') || reasons.includes('no_inodes')
  // The disk of the Raft log does not concern PostgreSQL.
  if (problem && reasons.includes('disk_of_postgres') && isExhausted) return reportedWording(problem).headline
  const fails = testWrite?.kind === 'failed' || NO_ROOM.test(testWrite?.reason ?? '')
  return fails ? `a test write to the disk fails: ${testWrite?.reason}` : null
}
