import { randomBytes } from 'node:crypto'
import type { Config } from '../../config/types.ts'
import type { Upstream } from '../../ports/upstream.ts'
import { successorOf } from '../../ports/upstream.ts'
import { askAsStandby } from '../connection/upstream.ts'
import type { Context } from '../context.ts'
import { failureLineOf } from '../tools/command-runner.ts'
import { runSourceTool, type SourceTool } from '../tools/source-tool.ts'
import { toolArguments } from '../tools/tool-options.ts'
import { binaryVersion, majorOf } from '../version.ts'
import type { CopyJob, MethodResult } from './methods.ts'
import { COPY_MARKER, emptyDataDirectory } from './methods.ts'
import {
  emptyOutsideDirectories,
  prepareOutsideDirectories,
  walDirectoryOf,
  waldirArguments,
} from './outside-places.ts'

const RETRY_AFTER_MS = 5000

type BaseBackup = Omit<SourceTool, 'name' | 'args'>

/** The replica method `basebackup`. It makes two attempts, and a third if the source cannot compress. */
export async function copyByBaseBackup(job: CopyJob, signal: AbortSignal): Promise<MethodResult> {
  const { parts, config, keywords: source, upstream, env, progress } = job
  const { clock, commands, log } = parts
  const { postgresql } = config
  if (!source) return 'unusable'
  const major = majorOf(await binaryVersion(commands, signal))
  const { args, problems } = toolArguments('basebackup', postgresql.basebackup, major)
  for (const problem of problems) log.error(problem)
  // pg_basebackup need not sync the files, because the agent does that after every replica method.
  const backupArgs = [`--pgdata=${postgresql.dataDir}`, '-X', 'stream', '--progress', ...args, '--no-sync']
  // The unique backup label lets the next agent tell this copy from a backup that a DBA has restored in its place.
  const label = args.some((arg) => arg.startsWith('--label')) ? null : `matriarch-${randomBytes(8).toString('hex')}`
  if (label !== null) backupArgs.push(`--label=${label}`)
  let compression = compressionArguments(config, upstream, args, major)
  let failure: string | null
  for (let attempt = 1; ; attempt++) {
    await emptyDataDirectory(job)
    const wal = walDirectoryOf(args) === null ? await waldirArguments(postgresql, log) : []
    const outsideDirs = await prepareOutsideDirectories(parts, upstream, [...args, ...wal], signal)
    await parts.unfinishedMarker().write({ ...COPY_MARKER, places: outsideDirs, ...(label === null ? {} : { label }) })
    progress.begin('pg_basebackup')
    const backup = { upstream, source, version: major, env, onErrorLine: (line: string) => progress.read(line), signal }
    failure = await baseBackup(parts, [...backupArgs, ...compression, ...wal], backup).finally(() => progress.end())
    if (failure === null) return 'done'
    await emptyOutsideDirectories(outsideDirs, log)
    if (compression.length > 0 && /zstd/i.test(failure) && !signal.aborted) {
      log.warning(`The base backup is repeated without compression: ${failure}`)
      compression = []
      attempt--
      continue
    }
    log.error(`The base backup for this replica failed: ${failure}`)
    if (saysDiskIsFull(failure)) failure += await job.makeRoom('basebackup')
    if (signal.aborted || attempt === 2) break
    // No retry if the source was replaced as leader: the next HA cycle chooses a source anew.
    if (successorOf(upstream, parts.agent?.()?.lastView() ?? null) !== null) break
    // Nor is there a retry if the source does not answer at all.
    const answer = await askAsStandby(parts, source, 'IDENTIFY_SYSTEM', signal)
    if (answer.kind === 'unreachable' && answer.sqlState === undefined) break
    log.error(`pg_basebackup gets one more attempt in ${RETRY_AFTER_MS / 1000} s`)
    await clock.sleep(RETRY_AFTER_MS, signal)
  }
  await emptyDataDirectory(job)
  return { failure }
}

/**
 * Between sites and clusters the link is the limit, so the source compresses. On a fast network its one compressing core would be the limit.
 * @param own the user's arguments
 */
export function compressionArguments(
  { site }: Pick<Config, 'site'>,
  source: Upstream | null,
  own: readonly string[],
  major: number,
): readonly string[] {
  const sourceSite = source?.kind === 'member' ? source.member.data.site : null
  const isFar = source?.kind === 'remote' || (site !== null && sourceSite !== null && sourceSite !== site)
  return isFar && major >= 150000 && !own.some((arg) => arg.startsWith('--compress'))
    ? ['--compress=server-zstd:1']
    : []
}

/** Runs pg_basebackup once. @returns why it failed; `null`: it exited with 0 */
export async function baseBackup(
  context: Context,
  args: readonly string[],
  backup: BaseBackup,
): Promise<string | null> {
  const { krbsrvname } = context.config().postgresql
  let lastError = ''
  const { code, failure, outage } = await runSourceTool(context, {
    ...backup,
    name: 'pg_basebackup',
    source: krbsrvname ? { ...backup.source, krbsrvname } : backup.source,
    args: (conninfo) => [...args, `--dbname=${conninfo}`],
    inheritOutput: true,
    onErrorLine(line) {
      if (backup.onErrorLine?.(line)) return true
      // After the WAL stream has filled the disk, the last message of pg_basebackup says only that a child has exited.
      if (!saysDiskIsFull(lastError)) lastError = failureLineOf(lastError, line)
      return false
    },
  })
  if (code === 0) return null
  return outage ?? `pg_basebackup ${failure ?? `exited with code=${code}`}${lastError && `: ${lastError}`}`
}

/**
 * Whether this error of pg_basebackup says that the local disk is full. An error that the server sent does not count: it is about the source's
 * disk.
 */
export function saysDiskIsFull(complaint: string): boolean {
  return /No space left on device|Disk quota exceeded/.test(complaint) && !/(?:ERROR|FATAL|PANIC): /.test(complaint)
}
