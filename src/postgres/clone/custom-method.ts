import { lstat, readdir, rm } from 'node:fs/promises'
import { join } from 'node:path'
import type { BackupPlan } from '../../cluster/settings/backup-plan.ts'
import { textForm } from '../../cluster/text/values.ts'
import type { Config } from '../../config/types.ts'
import { directorySize } from '../../pg-tools/directory-size.ts'
import { BUNDLED_BYTES } from '../../pg-tools/managed-command.ts'
import { whileMeasuring } from '../../pg-tools/measuring.ts'
import type { RunResult } from '../../pg-tools/process.ts'
import { printConninfo, withoutSecrets } from '../connection/conninfo.ts'
import { peekSystemIdentifier } from '../control-data.ts'
import { linkedDirectories } from '../data-change/move-aside.ts'
import { removeSynced } from '../data-change/remove.ts'
import { inspectDataDirectory } from '../files.ts'
import { withUnfinishedMarker } from '../marked-data.ts'
import { commandWords } from '../tools/shell-words.ts'
import { binaryVersion, dataDirectoryVersion, majorName, majorOf, type ServerVersion } from '../version.ts'
import type { CopyJob, CopyParts, MethodResult } from './methods.ts'
import { COPY_MARKER, emptyDataDirectory, keepsData, methodArguments, methodSection } from './methods.ts'
import { isDiskFull } from './old-data.ts'
/* A replica method that runs a command of the user's, such as a restore from a backup. */

export async function copyByCommand(name: string, job: CopyJob, signal: AbortSignal): Promise<MethodResult> {
  const { parts, config, env, progress } = job
  const { clock, commands, log } = parts
  const { dataDir } = config.postgresql
  const section = methodSection(config, name)
  const keep = keepsData(section)
  const isEmpty = (await inspectDataDirectory(dataDir)).kind === 'empty'
  const command = section['command'] === undefined ? name : textForm(section['command'])
  const isDelta = !isEmpty && !keep && (await prepareDelta(command, dataDir, parts))
  if (!isEmpty && keep) log.info('keep_data is set, so the replica method starts from the existing files')
  else if (!isDelta) await emptyDataDirectory(job)
  const words = commandWords(`Replica method ${name}`, command, log)
  if (!words) return 'unusable'
  const argv = [...words, ...(isDelta ? ['--delta'] : []), ...methodArguments(section, config, conninfoOf(job))]
  progress.begin(name)
  const run = (): Promise<RunResult> =>
    withUnfinishedMarker(parts, COPY_MARKER, () => commands.run(argv, { env, inheritOutput: true, signal }))
  // The progress is the size of the data directory, which says nothing if the method updates old files.
  const measure = async (ended: AbortSignal): Promise<void> =>
    progress.report({ doneBytes: await directorySize([dataDir], ended), totalBytes: null })
  const running = isDelta || (!isEmpty && keep) ? run() : whileMeasuring(clock, measure, run)
  const { code, failure } = await running.finally(() => progress.end())
  const mismatch =
    code === 0 ? await whyCopyMismatches(config, job.systemIdentifier, await binaryVersion(commands, signal)) : null
  if (code === 0 && mismatch === null) return 'done'
  const how = mismatch ?? (code === null ? (failure ?? 'failed') : `exited with code=${code}`)
  log.error(`Replica method ${name} made no usable copy: ${command} ${how}`)
  const aboutRoom = code !== 0 && (await isDiskFull(dataDir)) ? await job.makeRoom(name) : ''
  if (!keep) await emptyDataDirectory(job)
  return { failure: `method ${name} ${how}${aboutRoom}` }
}

/** The method may use a libpq of any version, so this omits the keywords that an older one would not know. */
function conninfoOf({ parts, config, keywords }: CopyJob): string {
  if (!keywords) return ''
  const { krbsrvname } = config.postgresql
  const withService = krbsrvname ? { ...keywords, krbsrvname } : keywords
  return printConninfo(withoutSecrets(withService), parts.files.majorVersion || Number.POSITIVE_INFINITY)
}

/**
 * The method of `backups --setup --replicas-from-backup` can reuse old files, because pgBackRest checks each against
 * the backup's checksum. It does so only with data that would be deleted anyway. `keep_data` is not used for this,
 * because it would keep old data from being set aside.
 * @returns whether old files are left for a delta restore
 */
async function prepareDelta(command: string, dataDir: string, { log, server, settings }: CopyParts): Promise<boolean> {
  if (!isManagedRestore(command, settings().backup)) return false
  server.setRole('uninitialized')
  const isReduced = await reduceToLargeFiles(dataDir)
  if (isReduced) log.info(`The data in ${dataDir} are replaced by a delta restore`)
  return isReduced
}

/** Whether `backups --setup` has written this command. A user's own command is run as it is. */
export function isManagedRestore(command: string, plan: BackupPlan | null): boolean {
  return plan?.storageId !== undefined && command.replace(/ --stanza=\S+ restore$/, '') === plan.command.join(' ')
}

/**
 * Deletes a data directory except for the files with which a delta restore begins.
 * @returns `false` if the directory is of no use for that, and has to be removed as usual
 */
export async function reduceToLargeFiles(dataDir: string): Promise<boolean> {
  const isOwnFile = async (name: string, minimumBytes: number): Promise<boolean> => {
    const file = await lstat(join(dataDir, name))
    // pgBackRest writes into the file, which must not change the data of before an upgrade through a hard link.
    return file.isFile() && file.nlink === 1 && file.size > minimumBytes
  }
  const reduce = async (folder: string): Promise<void> => {
    for (const entry of await readdir(join(dataDir, folder), { withFileTypes: true })) {
      const name = join(folder, entry.name)
      if (entry.isDirectory() && /^base(?:\/\d+)?$/.test(name)) await reduce(name)
      else if (name !== 'PG_VERSION' && !(folder !== '' && (await isOwnFile(name, BUNDLED_BYTES))))
        await rm(join(dataDir, name), { recursive: true, force: true })
    }
  }
  try {
    const isPlain = (await lstat(dataDir)).isDirectory() && (await linkedDirectories(dataDir)).length === 0
    // pgBackRest makes a delta restore only where it finds PG_VERSION.
    if (!isPlain || !(await isOwnFile('PG_VERSION', 0))) return false
    // pg_control goes first, so that the remains of an interrupted run are not taken for a database.
    await removeSynced(join(dataDir, 'global', 'pg_control'))
    await reduce('')
    return true
  } catch {
    return false
  }
}

/**
 * A backup tool restores whatever it is told to: the old version after a major upgrade, or another cluster with a wrong stanza. Starting
 * such a copy as a replica would end the agent, so it is checked first.
 * @param expected the cluster's system identifier; `null`: not known
 * @returns why the copy cannot be used; `null`: no mismatch was found
 */
export async function whyCopyMismatches(
  { postgresql: { dataDir } }: Config,
  expected: string | null,
  binaries: ServerVersion,
): Promise<string | null> {
  const version = dataDirectoryVersion(dataDir)
  if (version !== 0 && binaries !== 0 && version !== majorOf(binaries))
    return `it has made a copy for PostgreSQL ${majorName(version)}, and PostgreSQL ${majorName(binaries)} runs here`
  const found = await peekSystemIdentifier(dataDir)
  if (expected !== null && found !== null && found !== expected)
    return `it has made a copy of another cluster (system identifier ${found} instead of ${expected})`
  return null
}
