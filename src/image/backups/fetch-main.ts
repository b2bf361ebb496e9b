// The image's program that restores the first data of a clone or a standby cluster from another cluster's repository. It chooses the backup by
// `--name`, by a recovery target (`--point`, `--lsn`), or by time (`--before`). The operands are the backup tool's command. `--clone` and the
// `--own-*` options describe the repository to which the clone itself will write.

import { parseArgs } from 'node:util'
import { backupFor, positionPoint, type RecoveryPoint } from '../../backup/core/restorable.ts'
import { backupTool } from '../../backup/tools/choose.ts'
import { parseBackupTool } from '../../cluster/settings/backup-plan.ts'
import { whyNotEnoughSpace } from '../../pg-tools/copy.ts'
import { readArchived } from '../../pg-tools/read-archived.ts'
import { strictRestoreCommand } from '../../pg-tools/recovery-settings.ts'
import { markRestoredAsClone } from './clone-timeline.ts'
import { fillAtomically } from './fill-atomically.ts'
import { backupOnTargetTimeline, whyTimelineIsAmbiguous } from './target-timeline.ts'

const TEXT = { type: 'string', default: '' } as const
const SOURCE_OPTIONS = { tool: TEXT, scope: TEXT, major: TEXT, into: TEXT }
const TARGET_OPTIONS = { name: TEXT, point: TEXT, lsn: TEXT, before: TEXT, timeline: TEXT }
const CLONE_OPTIONS = { clone: TEXT, 'own-tool': TEXT, 'own-command': { type: 'string', multiple: true } } as const

/**
 * Restores another cluster's backup into the empty data directory, for a clone or a standby cluster. The agent starts this program with the
 * arguments that origin.ts has written, and recovers the data afterwards.
 * @returns the reason for a failure, or `null` on success
 */
async function fetchBackup(signal: AbortSignal): Promise<string | null> {
  const { values, positionals: command } = parseArgs({
    options: { ...SOURCE_OPTIONS, ...TARGET_OPTIONS, ...CLONE_OPTIONS },
    allowPositionals: true,
  })
  const ownTool = parseBackupTool(values['own-tool'])
  const cloneTool = ownTool && backupTool({ tool: ownTool, command: values['own-command'] ?? [] }, values.clone)
  const { scope, major, into, before, name } = values
  const tool = backupTool({ tool: parseBackupTool(values.tool) ?? 'pgbackrest', command }, scope)
  const listing = await tool.list(signal, major)
  if (listing.kind === 'unknown') return `the repository cannot be read: ${listing.reason}`
  const { database, backups, problem } = listing.repository
  if (!database && problem === null)
    return `${tool.name} finds no backup of ${scope}. Check the place, the tool, and that the cluster had PostgreSQL ${major} (PGVERSION)`
  if (database && database.version !== major)
    return `the backups are of PostgreSQL ${database.version}, not of ${major}: set PGVERSION=${database.version}`
  const named = backups.filter(({ label }) => name === '' || label === name)
  if (name !== '' && named.length === 0) return `the repository has no backup ${name}`
  const point: RecoveryPoint | null =
    values.point === '' ? positionPoint(values.lsn) : { kind: 'name', name: values.point }
  const histories = point && (await tool.histories(listing.repository, null, signal))
  if (typeof histories === 'string') return `the timelines of the archive cannot be read: ${histories}`
  // The backup is chosen for the recovery target if there is one, or else by `--name`, or else by time. A string is the reason why none fits.
  const backup =
    point && histories
      ? backupOnTargetTimeline({ histories, backups: named, live: null }, point, values.timeline)
      : name === ''
        ? backupFor(listing.repository, before === '' ? null : Date.parse(before), scope)
        : (named[0] ?? '')
  if (typeof backup === 'string') return backup
  return fillAtomically(into, async (folder) => {
    const obstacle = await whyNotEnoughSpace(backup, folder)
    if (obstacle !== null) return obstacle
    process.stderr.write(`matriarch image: restoring the backup ${backup.label} of ${scope}\n`)
    const outcome = await tool.fetch(backup, folder, signal)
    if (outcome.kind === 'failed') return outcome.reason
    // A clone gets the marker that keeps it from writing to another cluster's repository. In a standby cluster the agent writes that marker instead,
    // because this program also runs for members that join later, and they must not mark the cluster anew.
    if (values.clone !== '')
      await markRestoredAsClone(folder, { source: tool, repository: listing.repository, backup }, cloneTool, signal)
    // Only a restore to a time without `--timeline` can be ambiguous between timelines.
    if (before === '' || values.timeline !== '' || backup.timeline === null) return null
    // The timelines are checked after the restore, because pgBackRest reads its archive only if it has a data directory.
    const toolCommand = tool.name === 'pgbackrest' ? [...command, `--pg1-path=${folder}`] : command
    const restore = strictRestoreCommand(tool.name, toolCommand, scope)
    return whyTimelineIsAmbiguous(backup.timeline, Date.parse(before), async (file) => {
      const fetched = await readArchived(restore, file, folder, signal)
      if (fetched.kind === 'failed') throw new Error(`${file} cannot be read: ${fetched.reason}`)
      return fetched.output || null
    })
  })
}

const ended = new AbortController()
process.on('SIGTERM', () => ended.abort())
void fetchBackup(ended.signal)
  .catch((error: Error) => error.message)
  .then((failure) => {
    if (failure === null) return
    process.stderr.write(`matriarch image: no backup was restored: ${failure}\n`)
    process.exitCode = 1
  })
