import type { Config } from '../../config/types.ts'
import type { Upstream } from '../../ports/upstream.ts'
import type { Context } from '../context.ts'
import { failureLineOf } from '../tools/command-runner.ts'
import { runSourceTool, type SourceTool } from '../tools/source-tool.ts'

type BaseBackup = Omit<SourceTool, 'name' | 'args'>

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
