// Runs programs as the servers' user, each with a deadline.
import { randomUUID } from 'node:crypto'
import { readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type ProgramOptions, processTree, signalAll, startProgram } from '../../test/harness/processes.ts'
import { postgresBin } from '../../test/harness/programs.ts'
import { serverUser } from '../../test/harness/server-user.ts'
import { command } from '../../test/harness/shell.ts'
import { until } from '../../test/harness/wait.ts'

/** For one step that reads or writes all the data. */
export const LIMIT_MS = 600_000

export interface RunOptions extends Partial<Pick<ProgramOptions, 'cwd' | 'env' | 'namespace' | 'launcher'>> {
  /** The program is ended as soon as its output matches, as a user would with Ctrl-C. */
  readonly enough?: RegExp
}

/** @returns its output @throws unless it succeeds */
export async function execute(argv: readonly string[], { enough, ...place }: RunOptions = {}): Promise<string> {
  const logFile = join(tmpdir(), `matriarch-large-${randomUUID()}.log`)
  const program = await startProgram(argv, { cwd: '/', ...place, logFile, user: serverUser() })
  const output = (): string => readFileSync(logFile, 'utf8')
  const isEnough = (): boolean => enough?.test(output()) === true
  try {
    await Promise.race([program.ended, until('it ends', LIMIT_MS, () => program.exit() !== null || isEnough())])
    if (program.exit()?.code !== 0 && !isEnough()) throw new Error('it has failed')
    return output().trim()
  } catch (error) {
    throw new Error(`${argv.join(' ')}: ${String(error)}: ${output().trim().slice(-1500)}`, { cause: error })
  } finally {
    if (program.exit() === null) signalAll(processTree(program.pid), 'SIGKILL')
    rmSync(logFile)
  }
}

/** Runs statements on the server of a data directory, through its socket. */
export function psql(dataDir: string, database: string, ...statements: readonly string[]): Promise<string> {
  return execute([...psqlCommand(dataDir, database), ...statements.flatMap((one) => ['-c', one])])
}

export function psqlCommand(dataDir: string, database: string): readonly string[] {
  const [, , , port = '', sockets = ''] = readFileSync(join(dataDir, 'postmaster.pid'), 'utf8').split('\n')
  return [join(postgresBin(), 'psql'), '-XAtq', '-vON_ERROR_STOP=1', '-h', sockets, '-p', port, '-d', database]
}

/** Starts a server without an agent. It has only a socket, which is in its data directory. */
export async function startServer(
  dataDir: string,
  { binDir = postgresBin(), settings = [] }: { readonly binDir?: string; readonly settings?: readonly string[] } = {},
  place: RunOptions = {},
): Promise<void> {
  const all = ['listen_addresses=', `unix_socket_directories=${dataDir}`, 'archive_mode=off', ...settings]
  const words = [
    '-t',
    String(LIMIT_MS / 1000),
    '-l',
    `${dataDir}/server.log`,
    '-o',
    all.map((one) => `-c ${one}`).join(' '),
  ]
  await execute([join(binDir, 'pg_ctl'), 'start', '-D', dataDir, ...words], place)
}

export async function stopServer(dataDir: string, mode: 'fast' | 'immediate' = 'fast'): Promise<void> {
  await execute([join(postgresBin(), 'pg_ctl'), 'stop', '-D', dataDir, '-m', mode, '-t', String(LIMIT_MS / 1000)])
}

/** Otherwise the next measurement would wait for the writes of the last step. */
export async function flushDisk(): Promise<void> {
  await command(['sync', '--file-system', tmpdir()])
}

export async function timed(work: () => Promise<unknown>): Promise<number> {
  const startedAt = performance.now()
  await work()
  return Math.ceil(performance.now() - startedAt)
}

export function expect(what: string, found: string, expected: string): void {
  if (found !== expected) throw new Error(`wrong result: ${what} is "${found}", expected "${expected}"`)
}
