import type { BackupPlan } from '../../cluster/settings/backup-plan.ts'
import { pgBackRest } from './pgbackrest.ts'
import type { BackupTool } from './port.ts'
import { WalG } from './wal-g.ts'

export function backupTool(
  { tool, command, repository, processes }: Pick<BackupPlan, 'tool' | 'command' | 'repository' | 'processes'>,
  stanza: string,
): BackupTool {
  return tool === 'wal-g' ? new WalG(command, stanza) : pgBackRest(command, stanza, repository, processes)
}
