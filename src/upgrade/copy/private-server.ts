import { join } from 'node:path'
import { type CopyServer, signalCopy } from '../../pg-tools/copy.ts'
import { runTool } from '../../pg-tools/tool.ts'
import { firstError } from './logs.ts'

export type PrivateServer = Pick<CopyServer, 'dataDir' | 'binDir' | 'socketDir' | 'port' | 'logFile'>

const START_MS = 600_000

/**
 * Runs a server on the data directory while `work` runs. Only the system user of this process can connect to it.
 * @param flags more options for `postgres`
 * @returns the reason why the server does not start, or `null` if it has run
 */
export async function withPrivateServer(
  { dataDir, binDir, socketDir, port, logFile }: PrivateServer,
  signal: AbortSignal,
  work: () => Promise<void>,
  flags = '',
): Promise<string | null> {
  const options = `-c listen_addresses='' -c unix_socket_directories='${socketDir}' -c port=${port} -c archive_mode=off -c max_logical_replication_workers=0 ${flags}`
  const pgCtl = [join(binDir, 'pg_ctl'), '-D', dataDir, '-w']
  const start = [...pgCtl, '-t', '3600', '-l', logFile, '-o', options, 'start']
  const started = await runTool(start, { limitMs: START_MS, signal })
  if (started.kind === 'failed') return (await firstError([logFile])) ?? started.reason
  const stopServerOnExit = (): boolean => signalCopy(dataDir, 'SIGQUIT')
  process.prependOnceListener('exit', stopServerOnExit)
  try {
    await work()
  } finally {
    process.removeListener('exit', stopServerOnExit)
    await runTool([...pgCtl, '-m', 'fast', 'stop'], { limitMs: START_MS, signal: new AbortController().signal })
  }
  return null
}
