/*
 * A PostgreSQL that hangs on its disk or is frozen still has its processes, and a query that times out does not tell it from a busy one. These probes
 * give the stall detection (ha/progress/) its evidence: a synced write, a new connection and the postmaster's state in /proc. The tests run in the
 * background, and `read` returns their last results without waiting. The class also finds the errors of archiving and streaming. It judges nothing.
 */
import { once } from 'node:events'
import { connect, Socket } from 'node:net'
import { join } from 'node:path'
import { type Instant, LONG_AGO } from '../../cluster/time.ts'
import { tryArchive } from '../../pg-tools/archive-trial.ts'
import { type Budget, type Clock, withBudget } from '../../ports/clock.ts'
import {
  Probe,
  type ProbeOutcome,
  type ProbeReadings,
  type ServerProbes,
  type StreamError,
} from '../../ports/postgres-probes.ts'
import { askReadiness } from '../connection/readiness.ts'
import type { Context } from '../context.ts'
import { errorText } from '../files.ts'
import { isBlockedOutsidePoll, processStat, startingProcesses } from '../processes/process-table.ts'
import type { WatchedServer } from '../processes/watched-server.ts'
import { readServerLog } from '../server-log/log-files.ts'
import { logRecords } from '../server-log/records.ts'
import { streamErrorIn } from '../server-log/stream-error.ts'
import type { SqlSessions } from '../sessions/sql-sessions.ts'
import { configuredValue } from '../tools/binary-facts.ts'
import type { Commands } from '../tools/command-runner.ts'
import { ArchiveErrorFinder } from './archive-error.ts'

/** The file that the disk probe writes. pg_basebackup leaves out files with this prefix. pg_rewind and WAL-G may copy it, which does no harm. */
const PROBE_FILE = 'pgsql_tmp.matriarch_probe'
/** A test connection fails after this time, which is also the time limit of the agent's logins. */
const CONNECTION_LIMIT_MS = 3000
/** How long a failed test connection still waits for a late answer. This covers a DNS lookup that three silent name servers delay. */
const LATE_ANSWER_LIMIT_MS = 60_000
const SETTING_LIMIT_MS = 30_000
/** If the postmaster has been silent for this long, the agent opens no new session, because that would only use up its time limit. */
const SKIP_LOGIN_AFTER_MS = 2000
const NO_ANSWER: ProbeOutcome = { kind: 'failed', reason: 'no answer in time' }
/** The state letters of /proc/PID/stat. Any other letter counts as sleeping. */
const PROCESS_STATES: Readonly<Record<string, ProbeReadings['process']>> = {
  R: 'running',
  D: 'blocked',
  T: 'stopped',
  t: 'stopped',
}

export class LocalProbes implements ServerProbes {
  readonly #context: Pick<Context, 'clock' | 'config' | 'commands' | 'log'>
  readonly #server: WatchedServer
  readonly #sql: SqlSessions
  readonly #disk: Probe
  readonly #connection: Probe
  readonly #archiveError: ArchiveErrorFinder
  #streamError: Promise<StreamError> | null = null
  /** When a test connection was last answered after its time limit, which shows a slow server rather than one that hangs. */
  #lateAnswerAt: Instant = LONG_AGO

  constructor(
    context: Pick<Context, 'clock' | 'config' | 'commands' | 'log'>,
    server: WatchedServer,
    sql: SqlSessions,
  ) {
    const { clock, config, commands } = context
    this.#context = context
    this.#server = server
    this.#sql = sql
    this.#archiveError = new ArchiveErrorFinder(async (file) => {
      const command = await withBudget(clock, SETTING_LIMIT_MS, server.watchSignal, ({ signal }) =>
        configuredValue('archive_command', config(), commands, signal),
      )
      return tryArchive(command ?? '', { file, member: config().name }, server.watchSignal)
    })
    this.#disk = new Probe(
      () => clock.now(),
      () => probeDisk(commands, config().postgresql.dataDir, server.watchSignal),
    )
    this.#connection = new Probe(
      () => clock.now(),
      () =>
        probeConnection(clock, sql.address.superuser, server.watchSignal, () => {
          this.#lateAnswerAt = clock.now()
        }),
    )
  }

  /**
   * Whether test connections to the current server have gone unanswered for `SKIP_LOGIN_AFTER_MS`. While they fail, this also starts the next test
   * connection, so that the agent notices when the server answers again.
   */
  isPostmasterSilent(): boolean {
    const { openSince } = this.#connection.state
    if (openSince === null || openSince < this.#server.stateSince) return false
    this.#connection.start()
    return this.#context.clock.now() - openSince > SKIP_LOGIN_AFTER_MS
  }

  /** The last results of all probes; `null`: no postmaster runs, or only a single-user server. */
  read(): ProbeReadings | null {
    const postmaster = this.#server.current()
    if (postmaster === null || postmaster.singleUser) return null
    const login = this.#sql.logins.failure
    const { loginLock } = this.#sql
    return {
      at: this.#context.clock.now(),
      process: PROCESS_STATES[processStat(postmaster.pid)?.state ?? ''] ?? 'sleeping',
      disk: this.#disk.state,
      connection: this.#connection.state,
      lateAnswerAt: this.#lateAnswerAt,
      // A healthy postmaster sleeps only in its poll for new connections. While those go unanswered, this tells whether it sleeps elsewhere, as in a
      // frozen cgroup.
      isBlockedOutsidePoll: this.#connection.state.openSince === null ? null : isBlockedOutsidePoll(postmaster.pid),
      ...(login ? { login } : {}),
      ...(loginLock === null ? {} : { loginLock }),
      ...(this.#server.state === 'starting' ? { starting: startingProcesses(postmaster.pid) } : {}),
    }
  }

  testDisk(): void {
    this.#disk.start()
  }

  isDiskTestPending(): boolean {
    return this.#disk.isRunning
  }

  testConnection(): void {
    this.#connection.start()
  }

  testLogin(): void {
    void this.#sql.testLogin()
  }

  /** Why archive_command fails for this WAL file, as far as it is known yet; `null`: it is not known. */
  archiveError(file: string): string | null {
    const { clock, config } = this.#context
    return this.#archiveError.errorFor(file, config().postgresql.dataDir, clock.now())
  }

  /** The last error of streaming replication that the server's log shows. */
  streamError(): Promise<StreamError> {
    // Callers share one read, so that a disk that hangs occupies only one thread of the pool.
    this.#streamError ??= this.#readStreamError().finally(() => (this.#streamError = null))
    return this.#streamError
  }

  async #readStreamError(): Promise<StreamError> {
    const postmaster = this.#server.current()
    if (postmaster === null) return { kind: 'none' }
    const { dataDir } = this.#context.config().postgresql
    // Plain text comes last, because it does not name the process that has written a line.
    const found = await readServerLog(dataDir, postmaster.pid, ['csvlog', 'jsonlog', 'stderr']).catch(errorText)
    if (typeof found === 'string') return { kind: 'unreadable', reason: found }
    const text = streamErrorIn(logRecords(found.log, found.format))
    return text === null ? { kind: 'none' } : { kind: 'logged', text }
  }

  readonly accepts = accepts

  /** Whether the PostgreSQL server at `connUrl` gives any answer to a connection attempt. Returns `null` if the URL names no host. */
  async reaches(connUrl: string, budget: Budget): Promise<boolean | null> {
    const url = URL.canParse(connUrl) ? new URL(connUrl) : null
    if (!url?.hostname) return null
    const { clock, config } = this.#context
    const { replication, database } = config().postgresql
    const address = { host: url.hostname.replace(/^\[|\]$/g, ''), port: url.port || '5432', prefersTls: true } as const
    return (await askReadiness(address, replication.username ?? 'postgres', database, budget, clock)) !== 'no-response'
  }
}

/**
 * Writes and syncs one block in pg_wal and in the data directory. Only an I/O error or a read-only file system counts as `failed`, and any other
 * error makes the probe `unavailable`. A child process writes, because a hung write of the agent itself would hold one of its few I/O threads, and
 * keep it from exiting.
 */
export async function probeDisk(
  commands: Pick<Commands, 'run'>,
  dataDir: string,
  signal: AbortSignal,
): Promise<ProbeOutcome> {
  for (const directory of [join(dataDir, 'pg_wal'), dataDir]) {
    const argv = ['dd', 'if=/dev/zero', `of=${join(directory, PROBE_FILE)}`, 'bs=4096', 'count=1', 'conv=notrunc,fsync']
    const { code, stderr, failure } = await commands.run(argv, { env: { LC_ALL: 'C' }, signal })
    if (code === 0) continue
    const reason = stderr.split('\n')[0] || `dd ended with ${code ?? failure}`
    // A full disk is no reason to fail over: the standbys receive the same WAL.
    const isBroken = /(Input\/output error|I\/O error|Read-only file system)$/.test(reason)
    return { kind: isBroken ? 'failed' : 'unavailable', reason }
  }
  return { kind: 'passed' }
}

/**
 * Tests whether the postmaster answers a new connection. The test fails after a short time, so that the next one can show a recovery. Its socket
 * stays open for longer, because only a late answer (`onLateAnswer`) distinguishes a slow server from one that hangs.
 */
export function probeConnection(
  clock: Clock,
  address: { readonly host: string; readonly port: string },
  watchSignal: AbortSignal,
  onLateAnswer: () => void,
): Promise<ProbeOutcome> {
  return withBudget(clock, CONNECTION_LIMIT_MS, watchSignal, ({ signal: testLimit }) => {
    const answer = withBudget(clock, LATE_ANSWER_LIMIT_MS, watchSignal, async ({ signal }) => {
      const outcome = await probePostmaster(address, signal)
      if (testLimit.aborted && outcome.kind === 'passed') onLateAnswer()
      return outcome
    })
    return Promise.race([answer, once(testLimit, 'abort').then(() => NO_ANSWER)])
  })
}

/**
 * Connects and sends nothing. The postmaster accepts and forks, and the new process closes the connection without an error in the
 * log. This takes no login and no connection slot.
 */
export function probePostmaster(
  { host, port }: { readonly host: string; readonly port: string },
  signal: AbortSignal,
): Promise<ProbeOutcome> {
  return new Promise((resolve) => {
    const socket = new Socket()
    const end = (outcome: ProbeOutcome): void => {
      socket.destroy()
      resolve(outcome)
    }
    signal.addEventListener('abort', () => end(NO_ANSWER), { once: true })
    socket.on('error', ({ code, message }: NodeJS.ErrnoException) =>
      // EAGAIN: the queue of a Unix socket is full of connections that the postmaster has not accepted.
      end({ kind: code === 'EAGAIN' ? 'failed' : 'unavailable', reason: message }),
    )
    socket.on('connect', () => socket.end())
    socket.on('data', () => end({ kind: 'passed' }))
    socket.on('end', () => end({ kind: 'passed' }))
    if (host.startsWith('/')) socket.connect(`${host}/.s.PGSQL.${port}`)
    else socket.connect(Number(port), host)
  })
}

/** Whether the port accepts a TCP connection. It sends nothing, because a login that is refused or broken off would fill the other server's log. */
export function accepts(host: string, port: number, signal: AbortSignal): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect({ host, port, signal }, () => {
      resolve(true)
      socket.destroy()
    })
    socket.on('error', () => resolve(false))
  })
}
