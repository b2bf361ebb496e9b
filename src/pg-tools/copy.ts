/*
 * Runs a temporary PostgreSQL server, which no agent manages, on a restored backup or another copy of the data. Test restores, clones and upgrades
 * use it.
 */
import { readFileSync } from 'node:fs'
import { mkdir, readFile, rm, statfs } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { bytesText } from '../cluster/text/quantities.ts'
import { inOneLine } from '../cluster/text/values.ts'
import { withScratchFolder } from '../files/scratch.ts'
import { appendFile, writeFile } from '../files/write.ts'
import type { Clock } from '../ports/clock.ts'
import { printSettings } from './recovery-settings.ts'
import { sessionEnvironmentOf } from './session-environment.ts'
import { runTool } from './tool.ts'

/** A restored data directory and the server that is started on it. The server neither archives nor replicates. */
export interface CopyServer {
  readonly dataDir: string
  /** Where the programs of PostgreSQL are. */
  readonly binDir: string
  readonly port: string
  readonly socketDir: string
  /** If it is empty, the server listens only on its socket. */
  readonly listen: string
  /** If it is `null`, the pg_hba.conf of the copied cluster is used. */
  readonly accessFile: string | null
  readonly logFile: string
  /** The `shared_buffers` of this one start. */
  readonly bufferMegabytes?: number
}

const POLL_MS = 100
const TOOL_LIMIT_MS = 60_000
/** A copy needs this much extra space, because recovery writes and recycles WAL. */
const ROOM_FOR_WAL = 256 * 1024 * 1024

/** The directory beside a copy's data directory into which its tablespaces are restored. */
export function tablespacesOf(dataDir: string): string {
  return `${dataDir}.tablespaces`
}

/** @returns the reason why the backup does not fit at that place, or `null` if it fits */
export async function whyNotEnoughSpace(
  { bytes }: { readonly bytes: number },
  dataDir: string,
): Promise<string | null> {
  let folder = dirname(dataDir)
  for (;;) {
    // The data directory's parents may not exist yet, so the nearest one that does is measured.
    const found = await statfs(folder).catch(() => null)
    if (found) {
      const free = found.bavail * found.bsize
      const wanted = bytes + ROOM_FOR_WAL
      return free >= wanted ? null : `${folder} has ${bytesText(free)} free, the copy takes ${bytesText(wanted)}`
    }
    if (folder === dirname(folder)) return `${dataDir}: there is no such disk`
    folder = dirname(folder)
  }
}

/**
 * Starts the server and waits until recovery has ended.
 * @returns the reason why the server did not start, or `null` once it accepts connections
 */
export async function startCopy(server: CopyServer, clock: Clock, signal: AbortSignal): Promise<string | null> {
  const { dataDir, binDir, logFile } = server
  await writeSettings(server)
  const buffers = server.bufferMegabytes === undefined ? '' : ` -c shared_buffers=${server.bufferMegabytes}MB`
  const words = ['-D', dataDir, '-l', logFile, '-w', '-t', '3600', '-o', `-c hot_standby=off${buffers}`, 'start']
  const started = await runTool([join(binDir, 'pg_ctl'), ...words], {
    limitMs: 3_700_000,
    signal,
    env: { LC_ALL: 'C' },
  })
  // With hot_standby off, pg_ctl returns as soon as recovery begins. From then on, postmaster.pid shows the state of the server.
  for (;;) {
    // The eighth line has that state.
    const status = (await readFile(join(dataDir, 'postmaster.pid'), 'utf8').catch(() => '')).split('\n')[7]?.trim()
    if (status === 'ready') return null
    if (status === undefined || signal.aborted || !signalCopy(dataDir, 0))
      return (
        (await lastFatalMessage(logFile)) ??
        (started.kind === 'failed'
          ? started.reason
          : 'PostgreSQL has ended during the recovery without a message: it may have been killed')
      )
    await clock.sleep(POLL_MS, signal)
  }
}

/**
 * Signals the postmaster. postmaster.pid alone does not prove that it runs, because a killed server leaves the file behind.
 * @returns whether the process exists
 */
export function signalCopy(dataDir: string, signal: 'SIGQUIT' | 0): boolean {
  try {
    const pid = Number.parseInt(readFileSync(join(dataDir, 'postmaster.pid'), 'utf8'), 10)
    return pid > 1 && process.kill(pid, signal)
  } catch {
    return false
  }
}

export async function stopCopy(
  { dataDir, binDir }: Pick<CopyServer, 'dataDir' | 'binDir'>,
  mode: 'fast' | 'immediate',
): Promise<boolean> {
  const { signal } = new AbortController()
  const words = ['-D', dataDir, '-m', mode, '-w', '-t', '3600', 'stop']
  return (await runTool([join(binDir, 'pg_ctl'), ...words], { limitMs: 3_700_000, signal })).kind === 'done'
}

/** These settings override those of the backup, which name the address, the files and the memory of another server. */
export function copySettings({
  dataDir,
  port,
  socketDir,
  listen,
  accessFile,
}: CopyServer): Readonly<Record<string, string>> {
  return {
    port,
    listen_addresses: listen,
    unix_socket_directories: socketDir,
    hba_file: accessFile ?? join(dataDir, 'pg_hba.conf'),
    ident_file: join(dataDir, 'pg_ident.conf'),
    external_pid_file: '',
    cluster_name: 'copy',
    shared_buffers: '128MB',
    huge_pages: 'off',
    ssl: 'off',
    logging_collector: 'off',
    archive_mode: 'off',
    synchronous_standby_names: '',
  }
}

/** Appends the settings, because the last line for a parameter wins. */
async function writeSettings(server: CopyServer): Promise<void> {
  const { dataDir, accessFile } = server
  await appendFile(
    join(dataDir, 'postgresql.conf'),
    `\n# This is a copy, made from a backup.\n${printSettings(copySettings(server))}`,
  )
  await writeFile(join(dataDir, 'pg_ident.conf'), '', { flag: 'a' })
  if (accessFile === null) await ensureAccessRule(dataDir)
}

async function lastFatalMessage(logFile: string): Promise<string | null> {
  const lines = (await readFile(logFile, 'utf8').catch(() => '')).split('\n')
  const at = lines.findLastIndex((line) => /FATAL|PANIC/.test(line))
  if (at < 0) return null
  // PostgreSQL knows only the exit status of restore_command. The tool has logged the cause just before.
  const cause = lines[at]?.includes('from archive')
    ? lines.slice(0, at).findLast((line) => line.includes('ERROR'))
    : null
  return inOneLine(`${lines[at]?.replace(/^.*?(FATAL|PANIC):\s*/, '')}${cause ? `: ${cause}` : ''}`, 900)
}

/** @returns the rows of a query with one column, or the reason why it failed */
export async function queryCopy(
  { binDir, dataDir, socketDir, port }: CopyServer,
  user: string,
  sql: string,
  signal: AbortSignal,
  password: string | null = null,
  database = 'template1',
): Promise<{ readonly rows: readonly string[] } | { readonly problem: string }> {
  const argv = [join(binDir, 'psql'), '-XAtw', '-h', socketDir, '-p', port, '-U', user, '-c', sql]
  const outcome = await runTool(argv, {
    limitMs: TOOL_LIMIT_MS,
    signal,
    env: {
      ...(await sessionEnvironmentOf(dataDir)),
      ...(password === null ? {} : { PGPASSWORD: password }),
      // As an argument, a name could be taken for a connection string.
      PGDATABASE: database,
    },
  })
  if (outcome.kind === 'failed') return { problem: outcome.reason }
  return { rows: outcome.output.split('\n').filter((line) => line !== '') }
}

/** Provides a private temporary folder, because a socket needs a short path and other users must not reach it. */
export function withSocketFolder<T>(work: (folder: string) => Promise<T>): Promise<T> {
  return withScratchFolder({ prefix: 'matriarch-copy-' }, work)
}

/** Gives `work` the settings of a server that trusts every login, on a socket that only this user can reach. Nobody may know a backup's passwords. */
export function withTrustingServer<T>(
  files: Pick<CopyServer, 'dataDir' | 'binDir' | 'logFile'>,
  work: (server: CopyServer) => Promise<T>,
): Promise<T> {
  return withSocketFolder(async (socketDir) => {
    const accessFile = join(socketDir, 'pg_hba.conf')
    await writeFile(accessFile, 'local all all trust\n')
    return work({ ...files, port: '5432', socketDir, listen: '', accessFile })
  })
}

/** Retries, because WAL-G's prefetch processes go on writing for a moment after the server has ended. */
export function removeTree(path: string): Promise<void> {
  return rm(path, { recursive: true, force: true, maxRetries: 10 })
}

export async function makeFolder(path: string): Promise<void> {
  await mkdir(path, { recursive: true, mode: 0o700 })
}

/**
 * Gives a restored copy an access rule if it has none. If the configuration is outside the data directory, as on Debian, a backup has no
 * pg_hba.conf, and PostgreSQL does not start without one. The new rule admits only the owner of the copy's files, through the socket.
 */
async function ensureAccessRule(dataDir: string): Promise<void> {
  const file = join(dataDir, 'pg_hba.conf')
  if ((await readFile(file, { encoding: 'utf8', flag: 'a+' })).trim() !== '') return
  await appendFile(join(dataDir, 'postgresql.conf'), "\nunix_socket_permissions = '0700'\n")
  await writeFile(file, 'local all all trust\n')
}
