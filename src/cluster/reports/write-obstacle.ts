import type { Role } from '../instance.ts'
import type { MemberProblem } from './member-problem.ts'

/**
 * Why the holder of the leader lock takes no writes, by its member key. It has the lock from before its promotion begins.
 * @param role `null`: it has published none @returns `null`: nothing that it has published speaks against writes
 */
export function writeObstacle(role: Role | null, problems: readonly MemberProblem[]): string | null {
  const textOf = (wanted: MemberProblem['code']) => problems.find(({ code }) => code === wanted)?.text
  if (role === null || role === 'primary') return textOf('clients_not_admitted') ?? null
  const cause = textOf('clients_not_admitted') ?? textOf('restore_hangs')
  return `its promotion has not finished${cause === undefined ? '' : `. ${cause}`}`
}
