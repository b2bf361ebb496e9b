/*
 * Turns the container's `BACKUP_*` variables into the backup tool's files, the archive commands and the `backup` section of the dynamic
 * configuration.
 */
import { ENDED_WRITER } from '../../backup/claim.ts'
import { parseSchedule, parseTakeOver, SCHEDULE_FORMS, TAKE_OVER_FORM } from '../../cluster/settings/backup-plan.ts'
import type { JsonObject } from '../../cluster/text/json.ts'
import type { Container } from '../container.ts'
import type { Variables } from '../variables.ts'
import { readArchive } from './choose-tool.ts'
import { withArchiveGuard } from './guard.ts'
import type { Archive } from './location.ts'

export interface BackupSettings extends Archive {
  /** This becomes `backup` in the dynamic configuration, by which the leader's agent makes the backups. */
  readonly section: JsonObject
}

/** @returns `null` if no variable names a repository */
export function backupSettings(variables: Variables, container: Container, scope: string): BackupSettings | null {
  const fullBackupsKept = variables.integer('BACKUP_NUM_TO_RETAIN', [1, 9999]) ?? 5
  const unguarded = readArchive(variables, { ...container, prefix: '', scope, fullBackupsKept })
  const full = readSchedule(variables)
  const takeOver = variables.text('BACKUP_TAKE_OVER')
  if (takeOver !== null && parseTakeOver(takeOver) === null) variables.reportInvalid('BACKUP_TAKE_OVER', TAKE_OVER_FORM)
  // Only one cluster may write to a repository. With this variable the operator names a former writer that it knows has ended, so that this cluster
  // takes the repository over sooner.
  const endedWriterFile = {
    path: `${container.places.run}/${ENDED_WRITER}`,
    text: variables.text('BACKUP_ENDED_WRITER') ?? '',
  }
  if (unguarded === null) return null
  // The guard keeps a clone or a standby cluster from archiving into the repository of its source.
  const archive = withArchiveGuard(unguarded, scope, container.places)
  const { tool, command } = archive
  // As in Spilo, at least two backups are kept, and the same number is also the retention in days.
  const retention = Math.max(2, fullBackupsKept)
  const fromStandby = tool === 'wal-g' && variables.flag('WALG_BACKUP_FROM_REPLICA') ? { from_standby: true } : {}
  const walGKeys = { tool, command: command.join(' '), keep_full: retention, keep_days: retention }
  const section = {
    full,
    ...(takeOver === null ? {} : { take_over: takeOver }),
    ...(tool === 'wal-g' ? walGKeys : {}),
    ...fromStandby,
  }
  // These patches become files for the script packaging/image/run-member. It applies `backup-section` to the dynamic configuration if that has no
  // `backup` section yet, and `backup-tool` otherwise.
  const patches = {
    'backup-section': section,
    'backup-tool': tool === 'wal-g' ? walGKeys : Object.fromEntries(Object.keys(walGKeys).map((key) => [key, null])),
  }
  const files = Object.entries(patches).map(([name, backup]) => ({
    path: `${container.places.run}/${name}.json`,
    text: JSON.stringify({ backup }),
  }))
  return { ...archive, section, files: [...archive.files, ...files, endedWriterFile] }
}

function readSchedule(variables: Variables): string {
  const text = variables.text('BACKUP_SCHEDULE') ?? '0 1 * * *'
  if (parseSchedule(text)) return text
  variables.reportInvalid('BACKUP_SCHEDULE', SCHEDULE_FORMS)
  return 'daily 01:00'
}
