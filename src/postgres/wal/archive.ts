/* Runs `archive_command` in place of PostgreSQL's archiver, for WAL that a stopped or demoted primary has left unarchived. */
import { copyFile, mkdir, mkdtemp, readdir, readFile, rename, rm, stat, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { parseTimelineHistory, timelineHex } from '../../cluster/wal/timeline.ts'
import { SEGMENT_NAME, segmentName } from '../../cluster/wal/wal-segment.ts'
import { historyFiles, walFolder } from '../../pg-tools/history-files.ts'
import { isManagedCommand } from '../../pg-tools/managed-command.ts'
import type { Context } from '../context.ts'
import { errorText, exists } from '../files.ts'
import { killArchivePushes } from '../processes/killed-processes.ts'
import { configuredValue } from '../tools/binary-facts.ts'

type ArchiveContext = Pick<Context, 'config' | 'commands' | 'log'>

/** The argument list that runs a shell command in the data directory. PostgreSQL runs its commands there, and they may rely on that. */
export function inDataDirectory(dataDir: string, command: string): readonly string[] {
  return ['/bin/sh', '-c', 'cd "$1" && /bin/sh -c "$2"; exit $?', 'sh', dataDir, command]
}

/**
 * Fills in archive_command or restore_command (spec postgres.md 6.4). `%r`, the oldest file that may be needed, always becomes the first possible
 * segment, so that the command deletes no WAL.
 */
export function expandWalCommand(command: string, walPath: string, fileName: string, localName = fileName): string {
  const replacement: Readonly<Record<string, string>> = {
    p: join(walPath, localName),
    f: fileName,
    r: '000000010000000000000001',
    '%': '%',
  }
  return command.replace(/%(.)/g, (whole, letter: string) => replacement[letter] ?? whole)
}

/** @returns `null` where this server does not archive */
export async function archiveCommand(
  { config, commands }: ArchiveContext,
  signal: AbortSignal,
): Promise<string | null> {
  const mode = await configuredValue('archive_mode', config(), commands, signal)
  const command = await configuredValue('archive_command', config(), commands, signal)
  return ['on', 'always'].includes(mode ?? '') && command ? command : null
}

/** Hands one segment of the stopped server to the archive, as it is. @returns why that failed; `null`: it is archived */
export async function archiveSegment(
  { config, commands }: ArchiveContext,
  command: string,
  name: string,
  signal: AbortSignal,
  folder = walFolder(config().postgresql.dataDir),
): Promise<string | null> {
  const words = inDataDirectory(config().postgresql.dataDir, expandWalCommand(command, folder, name))
  // The spool of asynchronous archiving belongs to the server. It also needs room on the disk, and a process that outlives this call.
  const env = isManagedCommand(command) ? { PGBACKREST_ARCHIVE_ASYNC: 'n' } : {}
  const { code, failure } = await commands.run(words, { inheritOutput: true, killsTree: true, signal, env })
  const reason = failure === 'cancelled' ? 'archive_command has not ended in time' : (failure ?? `exit code ${code}`)
  return code === 0 ? null : `The archive has not taken WAL segment ${name}: ${reason}`
}

export interface SegmentCopyOptions {
  /** Directories for a temporary copy of one segment. The first with room is used. */
  readonly places: readonly string[]
  /** Asked if no directory has room for the copy. */
  readonly mayReadInPlace: () => boolean
}

/**
 * As `archiveSegment`, but archives a temporary copy, for use while a standby may run or start. A standby recycles a segment in spite of its
 * `.ready` file, and would write new WAL into the file that the command has open. Recycling begins with a rename, so the copy is intact if the
 * segment still has its name after the copying.
 */
export async function archiveSegmentCopy(
  context: ArchiveContext,
  command: string,
  name: string,
  signal: AbortSignal,
  { places, mayReadInPlace }: SegmentCopyOptions,
): Promise<string | null> {
  const wal = walFolder(context.config().postgresql.dataDir)
  const errors: string[] = []
  for (const place of places) {
    let folder: string | null = null
    try {
      folder = await mkdtemp(join(place, 'matriarch-wal-'))
      await copyFile(join(wal, name), join(folder, name))
      // pgBackRest's asynchronous mode and WAL-G read the `archive_status` files beside a segment.
      await mkdir(join(folder, 'archive_status'))
      await writeFile(archiveStatusPath(folder, name, 'ready'), '')
      const isIntact = (await exists(join(wal, name))) && (await exists(archiveStatusPath(wal, name, 'ready')))
      if (!isIntact) return `WAL segment ${name} no longer waits for the archive`
      return await archiveSegment(context, command, name, signal, folder)
    } catch (error) {
      errors.push(errorText(error))
    } finally {
      if (folder !== null) await rm(folder, { recursive: true, force: true })
    }
  }
  if (mayReadInPlace()) return archiveSegment(context, command, name, signal)
  return `WAL segment ${name} cannot be copied for archive_command: ${errors.join('; ')}`
}

/** The path of a segment's `.ready` or `.done` file in `archive_status`. */
export function archiveStatusPath(wal: string, name: string, as: 'ready' | 'done'): string {
  return join(wal, 'archive_status', `${name}.${as}`)
}

export function rangeText(names: readonly string[]): string {
  return names.length > 1 ? `${names[0]} to ${names.at(-1)}` : String(names[0])
}

/** The finished segments that are not archived yet, oldest first. */
export async function readySegments(wal: string): Promise<readonly string[]> {
  return (await readdir(join(wal, 'archive_status')).catch(() => []))
    .map((name) => /^([0-9A-F]{24}(?:\.partial)?)\.ready$/.exec(name)?.[1])
    .filter((name) => name !== undefined)
    .sort()
}

/**
 * Does the work of PostgreSQL's archiver for a server that has none: the new primary may recycle its own copies without having archived them.
 * Invariant: no segment is offered while an older one waits, because PITR cannot pass a gap.
 * @param shouldContinue asked before each segment
 * @param copyOptions with these, a temporary copy of each segment is archived. They are required unless the server stays stopped meanwhile
 * @returns `false`: a segment still waits
 */
export async function archiveReadySegments(
  context: ArchiveContext,
  signal: AbortSignal,
  shouldContinue: () => boolean = () => true,
  copyOptions?: SegmentCopyOptions,
): Promise<boolean> {
  const { config, log } = context
  const wal = walFolder(config().postgresql.dataDir)
  const queue = await readySegments(wal)
  const command = queue.length > 0 ? await archiveCommand(context, signal) : null
  if (command === null) return true
  // The server may have ended while no agent ran, and two processes must not write the same file of the repository.
  if (!copyOptions) killArchivePushes(config().postgresql.dataDir)
  for (const name of queue) {
    if (signal.aborted || !shouldContinue()) return false
    // A crash can leave the `.ready` file of a recycled segment behind.
    if (!(await exists(join(wal, name)))) continue
    const refusal = await (copyOptions
      ? archiveSegmentCopy(context, command, name, signal, copyOptions)
      : archiveSegment(context, command, name, signal))
    if (refusal !== null) {
      log.warning(refusal)
      return false
    }
    await rename(archiveStatusPath(wal, name, 'ready'), archiveStatusPath(wal, name, 'done')).catch((error: unknown) =>
      log.warning(`WAL segment ${name} is archived, but keeps its .ready mark: ${errorText(error)}`),
    )
  }
  return true
}

/**
 * If a timeline ends exactly at the start of a segment, a standby may keep a recycled file under that segment's name, without an archive status.
 * As a primary it would archive that file before removing it. The archive refuses it if the former primary has archived its own, and archiving then
 * stops for good. No recovery reads the segment in which a timeline was left from that timeline, so this marks such files as done.
 */
export async function markForkLeftovers(wal: string): Promise<void> {
  const newest = (await historyFiles(wal)).at(-1)
  const segments = (await readdir(wal)).filter((name) => SEGMENT_NAME.test(name)).sort()
  if (newest === undefined || segments.length === 0) return
  // A standby recycles its oldest segments meanwhile, but not its newest.
  const { size } = await stat(join(wal, segments.at(-1) ?? ''))
  for (const { timeline, switchpoint } of parseTimelineHistory(await readFile(join(wal, newest), 'utf8'))) {
    const name = segmentName(timelineHex(timeline), Math.floor(switchpoint / size), size)
    if (segments.includes(name) && !(await exists(archiveStatusPath(wal, name, 'ready'))))
      await writeFile(archiveStatusPath(wal, name, 'done'), '', { mode: 0o600 })
  }
}
