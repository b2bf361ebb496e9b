import { BACKUP_TOOLS, type BackupToolName, parseBackupTool } from '../../cluster/settings/backup-plan.ts'
import type { Variables } from '../variables.ts'
import type { Archive, ArchiveRequest } from './location.ts'
import { pgBackRestArchive } from './pgbackrest.ts'
import { walGArchive } from './wal-g.ts'

/** @returns `null` if no variable names a repository */
export function readArchive(variables: Variables, request: ArchiveRequest): Archive | null {
  return chosenTool(variables, request) === 'wal-g'
    ? walGArchive(variables, request)
    : pgBackRestArchive(variables, request)
}

/** Spilo's variables alone select WAL-G, so that a cluster migrated from Spilo goes on with its archive. */
function chosenTool(variables: Variables, { prefix, facts }: ArchiveRequest): BackupToolName {
  const name = `${prefix}BACKUP_TOOL`
  const text = variables.text(name)
  if (text === null) {
    const hasOptions = Object.keys(variables.beginningWith(`${prefix}PGBACKREST_`)).length > 0
    return facts.hasWalG && !hasOptions ? 'wal-g' : 'pgbackrest'
  }
  const tool = parseBackupTool(text)
  if (tool === null) variables.reportInvalid(name, BACKUP_TOOLS.join(' or '))
  if (tool === 'wal-g' && !facts.hasWalG)
    variables.reportInvalid(name, 'pgbackrest, as this image was built without WAL-G')
  return tool ?? 'pgbackrest'
}
