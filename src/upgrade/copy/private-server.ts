import { join } from 'node:path'
import { type CopyServer, signalCopy } from '../../pg-tools/copy.ts'
import { runTool, type ToolOutcome } from '../../pg-tools/tool.ts'
import { firstError } from './logs.ts'

const START_MS = 600_000

/**
 * Runs a server on the data directory while `work` runs. Only the system user of this process can connect to it.
 * @param flags more options for `postgres`
 * @returns the reason why the server does not start, or `null` if it has run
 */
export async function withPrivateServer(
  {
    dataDir,
    binDir,
    socketDir,
    port,
    logFile,
  }: Pick<CopyServer, 'dataDir' | 'binDir' | 'socketDir' | 'port' | 'logFile'>,
  signal: AbortSignal,
  work: () => Promise<void>,
  flags = '',
): Promise<string | null> {
  const pgCtl = (...words: readonly string[]): Promise<ToolOutcome> =>
    runTool([join(binDir, 'pg_ctl'), '-D', dataDir, '-w', '-t', '3600', ...words], { limitMs: START_MS, signal })
  const options = `-c listen_addresses='' -c unix_socket_directories='${socketDir}' -c port=${port} -c archive_mode=off -c max_logical_replication_workers=0 ${flags}`
  const started = await pgCtl('-l', logFile, '-o', options, 'start')
  if (started.kind === 'failed') return (await firstError([logFile])) ?? started.reason
  const stopServerOnExit = (): boolean => signalCopy(dataDir, 'SIGQUIT')
  process.prependOnceListener('exit', stopServerOnExit)
  try {
    await work()
  } finally {
    process.removeListener('exit', stopServerOnExit)
    await runTool([join(binDir, 'pg_ctl'), '-D', dataDir, '-w', '-m', 'fast', 'stop'], {
      limitMs: START_MS,
      signal: new AbortController().signal,
    })
  }
  return null
}
