import type { Checkup } from '../ports/checkup.ts'
import { repositoryMismatch } from './core/due.ts'
import type { BackupTool } from './tools/port.ts'

/**
 * Checks whether this host can read the cluster's backups. The backup scheduler would not notice that it cannot, because the scheduler reads them
 * only on the leader and on one replica.
 */
export async function repositoryAccess(
  tool: BackupTool,
  server: Parameters<typeof repositoryMismatch>[1],
  signal: AbortSignal,
): Promise<Checkup['repository']> {
  const outcome = await tool.list(signal)
  if (outcome.kind === 'unknown') return { backups: 0, problem: outcome.reason }
  const { repository } = outcome
  const problem = repository.problem ?? repository.otherProblem ?? repositoryMismatch(repository, server, tool)
  const backups = repository.backups.filter(({ hasErrors }) => !hasErrors).length
  return { backups, problem, ...(tool.name !== 'wal-g' && !repository.database && { lacks_stanza: true }) }
}
