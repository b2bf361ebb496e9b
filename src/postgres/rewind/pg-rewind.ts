/*
 * Runs pg_rewind, and gives it the WAL that it needs from the archive. A failure that comes from the network or the archive is marked as an `outage`,
 * so that it postpones the rewind instead of costing the data.
 */
import { type FileHandle, open, readdir, rename, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { elapsedMs } from '../../cluster/time.ts'
import { parseLsn } from '../../cluster/wal/lsn.ts'
import { SEGMENT_NAME, segmentStart } from '../../cluster/wal/wal-segment.ts'
import type { Config } from '../../config/types.ts'
import { writeFile } from '../../files/write.ts'
import { walFolder } from '../../pg-tools/history-files.ts'
import { withBudget } from '../../ports/clock.ts'
import type { Log } from '../../ports/log.ts'
import type { ConfigurationFiles } from '../configuration/configuration-files.ts'
import type { Context } from '../context.ts'
import { C_LOCALE } from '../control-data.ts'
import { errorText, exists, mainFilePath, readText } from '../files.ts'
import { childrenOfSingleThreaded, killTree, titleOf } from '../processes/process-table.ts'
import { MISSING_WAL_FACTOR } from '../restore-command/patience.ts'
import { unwrapRestoreCommand } from '../restore-command/wrapper.ts'
import { configuredValue } from '../tools/binary-facts.ts'
import type { RunResult } from '../tools/command-runner.ts'
import { lastErrorLine, withoutProgress } from '../tools/command-runner.ts'
import { runSourceTool, type SourceTool, type SourceToolResult } from '../tools/source-tool.ts'
import { toolArguments } from '../tools/tool-options.ts'
import { majorOf, type ServerVersion } from '../version.ts'
import { expandWalCommand, inDataDirectory } from '../wal/archive.ts'

type RewindContext = Pick<Context, 'agent' | 'commands' | 'config' | 'log' | 'passwordFile' | 'clock' | 'settings'> & {
  readonly files: ConfigurationFiles
}

const RESTORE_WAL_OPTION = '--restore-target-wal'
/** The temporary name of a segment that is being restored. PostgreSQL uses the same name, and deletes such a file if it is left over. */
const TEMPORARY_NAME = 'RECOVERYXLOG'
const POLL_MS = 500
/** How libpq of any version reports a connection that was refused or lost. Such a failure only postpones the rewind. */
const NO_CONNECTION =
  /(?:FATAL: |connection to server |could not (?:connect to|translate host|make a writable|(?:receive|send) data)|server closed the connection|no connection to|fe_sendauth|SSL (?:SYSCALL|error|connection))/

/**
 * pg_rewind reads the local WAL back to the last common checkpoint, and the agent does not know beforehand where that is. If pg_rewind cannot call
 * restore_command itself, it exits at the first gap, before it writes. The agent then fills that gap and runs it again.
 */
export async function runPgRewind(
  context: RewindContext,
  { upstream, source }: Pick<SourceTool, 'upstream' | 'source'>,
  version: ServerVersion,
  signal: AbortSignal,
): Promise<SourceToolResult> {
  const { log, passwordFile } = context
  const config = context.config()
  const configured = await configuredValue('restore_command', config, context.commands, signal)
  const restoreCommand = configured ? unwrapRestoreCommand(configured) : null
  const options = serverOptions(config, version, restoreCommand)
  const userOptions = toolArguments('pg_rewind', config.postgresql.rewindOptions)
  for (const problem of userOptions.problems) log.error(problem)
  // The progress report of pg_rewind shows when it begins to write.
  const progress = userOptions.args.includes('--progress') ? [] : ['--progress']
  const args = (conninfo: string): readonly string[] => [
    ...options,
    '-D',
    config.postgresql.dataDir,
    '--source-server',
    conninfo,
    ...progress,
    // The agent syncs afterwards, when it has put its marker back into the data directory.
    '--no-sync',
    ...userOptions.args,
  ]
  return passwordFile.withTemporaryFile(source, async (passfile) => {
    const env = { ...C_LOCALE, ...passfile }
    // pg_rewind's session overrides `default_transaction_read_only`. So `read-write` refuses only a server in recovery, as the agent's own check of
    // the source does.
    const primary = { ...source, target_session_attrs: 'read-write' }
    const tool: SourceTool = { name: 'pg_rewind', version, upstream, source: primary, args, env, signal }
    for (;;) {
      const result = await watchedRewind(context, tool)
      logOutput(result, log)
      if (result.code === 0) return result
      const errorLine = lastErrorLine(result) ?? ''
      // An `outage` that the result already has keeps its own text.
      if (NO_CONNECTION.test(errorLine)) return { outage: errorLine, ...result }
      const segment = missingSegment(result)
      // The agent fills a gap only if there is a `restore_command` that pg_rewind has not already tried itself.
      if (!segment || !restoreCommand || options.includes(RESTORE_WAL_OPTION)) return result
      const gap = await fillGap(context, restoreCommand, segment, signal)
      if (gap !== 'filled') return gap === 'late' ? withLateArchive(context, result, segment) : result
    }
  })
}

/** A fetch gets as much time as a standby gives the archive for WAL that it lacks; `null`: there is no limit. */
function fetchLimitMs({ settings }: RewindContext): number | null {
  return settings().restoreCommandTimeoutMs * MISSING_WAL_FACTOR || null
}

/** A late segment counts as an outage of the archive and not as a fault of the data, so the rewind is only postponed. */
function withLateArchive(context: RewindContext, result: RunResult, segment: string): SourceToolResult {
  const within = `within ${(fetchLimitMs(context) ?? 0) / 1000} s`
  return { ...result, outage: `pg_rewind needs ${segment}, and restore_command has not delivered it ${within}` }
}

/**
 * Runs pg_rewind once, and kills a restore_command of it that exceeds its time limit. pg_rewind itself would wait for that command without limit, and
 * exits when it is killed.
 */
async function watchedRewind(context: RewindContext, tool: SourceTool): Promise<SourceToolResult> {
  const { clock } = context
  const finished = new AbortController()
  const lateSegments: string[] = []
  let lastFetched = null as string | null
  // Each child of pg_rewind is a running restore_command, whose command line names the segment that it fetches.
  const watch = async (pid: number): Promise<void> => {
    let currentFetch = { pid: 0, since: clock.now() }
    while (!finished.signal.aborted) {
      const limitMs = fetchLimitMs(context)
      for (const child of childrenOfSingleThreaded(pid)) {
        const segment = /pg_wal\/([0-9A-F]{24})/.exec(titleOf(child.pid))?.[1]
        lastFetched = segment ?? lastFetched
        if (child.pid !== currentFetch.pid) currentFetch = { pid: child.pid, since: clock.now() }
        if (!segment || limitMs === null || elapsedMs(currentFetch.since, clock.now()) < limitMs) continue
        lateSegments.push(segment)
        killTree(child)
      }
      await clock.sleep(POLL_MS, finished.signal)
    }
  }
  const result = await runSourceTool(context, { ...tool, onStart: (pid) => void watch(pid) })
  finished.abort()
  // If an outage has ended pg_rewind before it began to write, its last fetch may be incomplete too.
  const wasCutOff = result.outage !== undefined && !hasBegunToWrite(result)
  const segment = lateSegments[0] ?? (wasCutOff ? lastFetched : null)
  if (segment === null || result.code === 0) return result
  // pg_rewind restores under the final name, so the next pg_rewind would take a partial file for the whole segment.
  await rm(join(walFolder(context.config().postgresql.dataDir), segment), { force: true })
  return lateSegments.length > 0 ? withLateArchive(context, result, segment) : result
}

/** Whether this output shows that pg_rewind had finished its analysis and begun to write. */
export function hasBegunToWrite(result: RunResult): boolean {
  return /need to copy \d+ MB/.test(result.stderr) || /need to copy \d+ MB/.test(result.stdout)
}

/**
 * From 13 on pg_rewind runs `postgres`, to finish a crash recovery and to read `restore_command`. Only from 15 on can it be told of
 * another configuration file than postgresql.conf in the data directory.
 */
function serverOptions(config: Config, version: ServerVersion, restoreCommand: string | null): string[] {
  const file = mainFilePath(config)
  const isElsewhere = file !== join(config.postgresql.dataDir, 'postgresql.conf')
  if (majorOf(version) < (isElsewhere ? 150000 : 130000)) return []
  return [...(restoreCommand ? [RESTORE_WAL_OPTION] : []), ...(isElsewhere ? [`--config-file=${file}`] : [])]
}

function logOutput(result: RunResult, log: Log): void {
  const { code, failure, stdout, stderr } = result
  log.info(`pg_rewind exit code=${code ?? failure}`)
  if (stdout.trim() !== '') log.info(` stdout=${withoutProgress(stdout)}`)
  if (stderr.trim() !== '') log.info(` stderr=${withoutProgress(stderr)}`)
}

/** The segment without which pg_rewind could not follow the local history back. */
export function missingSegment({ stderr }: Pick<RunResult, 'stderr'>): string | null {
  return /could not open file "(?:[^"]*\/)?pg_wal\/([0-9A-F]{24})": /.exec(stderr)?.[1] ?? null
}

/**
 * Restores a segment as PostgreSQL does: through a shell in the data directory, and under a temporary name. It returns `late` if the archive has not
 * answered in time, and `open` (the gap remains) for any other failure. Invariant: `filled` means that `pg_wal` has one more whole segment. None is
 * replaced, so the repeats of pg_rewind come to an end.
 */
async function fillGap(
  context: RewindContext,
  restoreCommand: string,
  segment: string,
  signal: AbortSignal,
): Promise<'filled' | 'late' | 'open'> {
  const { clock, commands, config, log } = context
  const { dataDir } = config().postgresql
  const wal = walFolder(dataDir)
  const [temporary, target] = [join(wal, TEMPORARY_NAME), join(wal, segment)]
  if (await exists(target)) return 'open'
  log.info(`pg_wal lacks segment ${segment}, so the agent asks the archive for it`)
  await rm(temporary, { force: true })
  const words = inDataDirectory(dataDir, expandWalCommand(restoreCommand, wal, segment, TEMPORARY_NAME))
  const { code, failure } = await withBudget(clock, fetchLimitMs(context), signal, (budget) =>
    commands.run(words, { inheritOutput: true, killsTree: true, signal: budget.signal }),
  )
  if (code === 0 && (await exists(temporary))) return rename(temporary, target).then(() => 'filled')
  await rm(temporary, { force: true })
  log.warning(`restore_command has not delivered ${segment} (${failure ?? `exit code ${code}`})`)
  return failure === 'cancelled' && !signal.aborted ? 'late' : 'open'
}

/** The number is limited because each held segment takes a file descriptor. */
const OPEN_SEGMENTS_MAX = 2000
/** A segment has this name while it is written back, so that PostgreSQL never finds half of one. */
const TEMP_SEGMENT = 'pgsql_tmp.matriarch_redo'

/**
 * A rewound server replays from the redo point of the last common checkpoint. pg_rewind deletes the segments before that checkpoint's record if the
 * source has recycled them, and the server then needs an archive or a new copy. So the agent holds the segments open while pg_rewind runs, and
 * writes the deleted ones back afterwards.
 *
 * Invariant: only segments that end before the common checkpoint are put back, so all their WAL is in both histories.
 */
export async function keepingRedoWal<T>(dataDir: string, log: Log, rewind: () => Promise<T>): Promise<T> {
  const wal = walFolder(dataDir)
  const openSegments = new Map<string, FileHandle>()
  try {
    const names = (await readdir(wal).catch(() => [])).filter((name) => SEGMENT_NAME.test(name))
    for (const name of names.sort().slice(0, OPEN_SEGMENTS_MAX)) {
      const file = await open(join(wal, name), 'r').catch(() => null)
      if (file) openSegments.set(name, file)
    }
    const result = await rewind()
    await putBack(dataDir, openSegments, log).catch(async (error: unknown) => {
      log.warning(`WAL that pg_rewind has deleted could not be put back: ${errorText(error)}`)
      await rm(join(wal, TEMP_SEGMENT), { force: true })
    })
    return result
  } finally {
    for (const file of openSegments.values()) await file.close()
  }
}

async function putBack(dataDir: string, openSegments: ReadonlyMap<string, FileHandle>, log: Log): Promise<void> {
  const wal = walFolder(dataDir)
  const label = (await readText(join(dataDir, 'backup_label'))) ?? ''
  const redo = parseLsn(/^START WAL LOCATION: (\S+)/m.exec(label)?.[1])
  const checkpoint = parseLsn(/^CHECKPOINT LOCATION: (\S+)/m.exec(label)?.[1])
  if (redo === null || checkpoint === null) return
  let count = 0
  for (const [name, file] of openSegments) {
    const { size } = await file.stat()
    const begin = segmentStart(name, size)
    if (begin + size > redo && begin + size <= checkpoint && !(await exists(join(wal, name)))) {
      await writeFile(join(wal, TEMP_SEGMENT), await file.readFile(), { mode: 0o600, flush: true })
      await rename(join(wal, TEMP_SEGMENT), join(wal, name))
      count += 1
    }
    // Closing a deleted segment frees its space.
    await file.close()
  }
  if (count > 0) log.info(`Put back ${count} WAL segments that pg_rewind deleted, and that recovery needs`)
}
