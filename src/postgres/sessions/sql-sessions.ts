import { parseInteger } from '../../cluster/text/values.ts'
import { isArchiverFailing } from '../../cluster/wal/archiving.ts'
import type { Timeline } from '../../cluster/wal/timeline.ts'
import { defaultUser } from '../../config/system-user.ts'
import { isGivenUp } from '../../http/failure.ts'
import type { SessionList } from '../../ports/activity.ts'
import { type Budget, budgetOf, withBudget } from '../../ports/clock.ts'
import { type LoginLock } from '../../ports/postgres-probes.ts'
import type {
  CommitSettings,
  Observation,
  ObservationOutcome,
  OpenTransaction,
  ServerSql,
} from '../../ports/postgres-sql.ts'
import type { ConnectionKeywords } from '../connection/conninfo.ts'
import { userKeywords } from '../connection/credentials.ts'
import { configuredListening, type Listening, type LocalAddress, localAddress } from '../connection/local-address.ts'
import { askReadiness, isNotAcceptingYet, type Readiness } from '../connection/readiness.ts'
import type { SqlFailure } from '../connection/sql.ts'
import {
  failureText,
  queryOnce,
  type SqlConnection,
  type SqlConnector,
  type SqlOutcome,
  type SqlRow,
  WRITE_WAL,
} from '../connection/sql.ts'
import type { Context } from '../context.ts'
import { CONTROL_FILE_MINIMA, readControlData } from '../control-data.ts'
import { SyncEnforcement } from '../core/sync-enforcement.ts'
import { processStat } from '../processes/process-table.ts'
import type { WatchedServer } from '../processes/watched-server.ts'
import { dataDirectoryVersion, majorNumber } from '../version.ts'
import { COMMIT_SETTINGS, CommitSettingsReader } from './commit-settings.ts'
import { ForkGapCorrector } from './fork-gap.ts'
import { identifyTimeline } from './identify-timeline.ts'
import { hasWaitingLogin, LOGIN_LOCK, readLoginLock, UNSEEN_LOCK } from './login-lock.ts'
import { Logins } from './logins.ts'
import {
  type CatalogUse,
  OPEN_TRANSACTIONS,
  observationQuery,
  readObservation,
  readTransaction,
} from './observation.ts'
import {
  BARRIER_HOLDERS,
  BarrierHolders,
  DELAY_IS_NOT_RAISED,
  RESUME_PAUSED_REPLAY,
  TERMINATE_REPLAY_BLOCKERS,
  wakeStartup,
} from './replay-blockers.ts'
import { readSessions, SESSIONS } from './session-list.ts'
import { WalAge } from './wal-age.ts'
import { reportWriteLimit } from './write-refusal.ts'

const MONITOR_OPTIONS = '-c statement_timeout=2000 -c pg_stat_statements.track=none'
/**
 * The settings that monitoring sessions do not override. Those sessions change no table and parse no date, and they must see the values that the
 * server has loaded.
 */
const MONITOR_INHERITS = 'default_transaction_read_only,DateStyle'
/** The pause before the agent reopens a lost heartbeat connection. It doubles with each attempt, up to the limit. */
const REOPEN_MS = 500
const REOPEN_LIMIT_MS = 10_000
const LOCKED_POLL_MS = 1000
/**
 * While logins wait for a lock, the agent still tries to log in once in this many polls, because the lock may be in another database than its own.
 */
const LOCKED_POLLS = 20
const OPEN_LIMIT_MS = 3000
/** The time limit for an observation. The server cancels the statement after 2 s; a server that does not even do that hangs. */
const OBSERVATION_LIMIT_MS = 2600
/** An observation waits this long for a running login check. A slower check may be counted as a client's session. */
const LOGIN_WAIT_MS = 250
const READINESS_LIMIT_MS = 1000
const STATEMENT_LIMIT_MS = 2500
const ARCHIVE_POLL_MS = 200
const SESSIONS_LIMIT_MS = 1000
/** The SQLSTATE of a statement that `statement_timeout` has cancelled. */
const QUERY_CANCELLED = '57014'
const SHUTTING_DOWN = 'the database system is shutting down'

const SWITCH_WAL = 'SELECT pg_catalog.pg_walfile_name(pg_catalog.pg_switch_wal()) AS file'

const LIMITS_BELOW_CONTROL_FILE = `SELECT name
  FROM ROWS FROM (pg_catalog.unnest($1::text[]), pg_catalog.unnest($2::bigint[])) AS needed(name, least)
  WHERE pg_catalog.current_setting(name)::bigint < least`

/** `final`: an immediate second attempt would not help. `isQueryRefused`: the server has answered the status query with an error. */
type StatusQueryResult = ObservationOutcome & { readonly final?: boolean; readonly isQueryRefused?: boolean }

function unanswered(reason: string, final: boolean): StatusQueryResult {
  return { kind: 'unreachable', reason, silent: true, final }
}

type CatalogFacts = Pick<Observation, 'writeLimit' | 'checksumFailures'>

interface SessionHooks {
  /** Receives each observation of the HA cycle. */
  onObserved(seen: Observation, signal: AbortSignal): Promise<void>
  /**
   * Whether the postmaster leaves new connections unanswered. The cycle then makes no attempt to connect, because each would block it until the time
   * limit.
   */
  isPostmasterSilent(): boolean
}

/**
 * The agent's own connections to its server, and the statements that it runs there. Two connections stay open: `heartbeat` for the HA cycle, and one
 * for the REST server. The name `heartbeat` comes from the session's `application_name`, and has nothing to do with fast failover. Slow statements,
 * such as a checkpoint, get a connection of their own.
 *
 * An observation is the result of the one status query (observation.ts). `observe` runs it once per HA cycle, and `observeNow` runs it
 * afresh for other callers.
 *
 * An exclusive lock on a system catalog, as VACUUM FULL takes, blocks every login although the server is healthy. This class also detects that
 * (`loginLock`), so that it is not taken for a hang.
 */
export class SqlSessions implements ServerSql {
  readonly #context: Context
  readonly #server: WatchedServer
  /** For sessions on this server. It refuses to log in during a shutdown: that would only leave a FATAL line in the server's log. */
  readonly connector: SqlConnector
  /** The connection of the HA cycle. It stays open while the server runs, so its loss is the first sign that the server has ended. */
  readonly heartbeat: SqlConnection
  readonly #commitSettings = new CommitSettingsReader()
  /** The connection of the REST server. */
  readonly #restapi: SqlConnection
  readonly logins: Logins
  /** Lowers the position of a standby that reports WAL which it may lack after a timeline switch. */
  readonly #forkGaps: ForkGapCorrector
  /** Finds out whether commits really wait for the standbys in `synchronous_standby_names`. */
  readonly #enforcement = new SyncEnforcement(processStat)
  /** Kills an archive command that holds up a promotion. */
  readonly #barrierHolders = new BarrierHolders()
  readonly #walAge = new WalAge()
  /** Aborted when the login check that is under way ends. */
  #loginCheck: AbortController | null = null
  /** The sessions and transactions that the agent itself has caused. They are subtracted, so that they do not look like the activity of clients. */
  readonly #ownActivity = { sessions: 0, transactions: 0 }
  /** The addresses with which the agent started the server; `null`: it found the server running. */
  #listening: Listening | null = null
  /** Identity of the postmaster that was told to stop. */
  #stopSignalledTo: string | null = null
  /** The number of running attempts to open the heartbeat connection. */
  #heartbeatLogins = 0
  /** The number of background loops that make such attempts. */
  #reopenLoops = 0
  /** The observation of this cycle, until `forgetObservation`. */
  #cycleObservation: Promise<ObservationOutcome> | null = null
  /** The newest result of `observe`, for readers that must not cause a query. */
  lastObserved: Observation | null = null
  /**
   * Who keeps new logins waiting for a lock; `null`: nobody is known to. Meanwhile the agent tries as few logins as it can, because each would keep
   * its connection slot long after the agent has given it up.
   */
  loginLock: LoginLock | null = null
  /** A login or the cycle's query has timed out, so the next cycle keeps off the catalogs, and looks for a lock. */
  #suspectsCatalogLock = false
  /** What the last query that has read the catalogs found there. */
  #catalogFacts: CatalogFacts = {}
  readonly #hooks: SessionHooks | undefined

  constructor(context: Context, server: WatchedServer, hooks?: SessionHooks) {
    this.#hooks = hooks
    this.connector = {
      connection: (keywords, guard) =>
        context.connector.connection(keywords, () => (this.#isShuttingDown ? SHUTTING_DOWN : (guard?.() ?? null))),
    }
    this.#context = { ...context, connector: this.connector }
    this.#server = server
    this.logins = new Logins(context, server)
    this.#forkGaps = new ForkGapCorrector(context)
    this.heartbeat = this.#monitoringConnection('heartbeat')
    this.#restapi = this.#monitoringConnection('restapi')
    this.heartbeat.onLost(() => {
      server.recheckSoon()
      this.#reopenInBackground()
    })
  }

  /** Call this when the files leave `synchronous_standby_names` empty. Earlier evidence that commits wait for a standby then no longer counts. */
  onSyncNamesEmptied(): void {
    this.#enforcement.recordNamesEmptied()
    this.forgetObservation()
  }

  /** The postmaster has ended. */
  onServerEnded(): void {
    this.close()
    this.forgetObservation()
    this.logins.recordAttempt(null)
    this.loginLock = null
    this.#catalogFacts = {}
    this.#context.problems.report('cannot_query', null)
    reportWriteLimit(this.#context, undefined)
  }

  // -- connections

  get serverVersion(): number {
    return this.heartbeat.serverVersion || dataDirectoryVersion(this.#context.config().postgresql.dataDir)
  }

  /** The address at which the server has listened since its last start (spec postgres.md 2.7); a reload does not change it. */
  get address(): LocalAddress {
    const file = this.#server.pidFile()
    const config = this.#context.configFor(this.#server.role)
    const wanted = this.#listening ?? configuredListening(config)
    // An adopted server listens on the port in its postmaster.pid, even if the configuration has changed since its start.
    const port = this.#listening === null && file?.port ? file.port : wanted.port
    return localAddress(config, { ...wanted, port }, file?.socketDirectory || null)
  }

  /** `host:port` where others reach this server if nothing is configured. */
  get clientAddress(): string {
    const { host, port } = this.address.tcp
    return `${host.includes(':') ? `[${host}]` : host}:${port}`
  }

  /** Where programs of this host reach the server; `socketDir: null`: it has no socket, or does not run. */
  get socket(): { readonly port: string; readonly socketDir: string | null } {
    const file = this.#server.pidFile()
    return { port: file?.port || this.address.tcp.port, socketDir: file?.socketDirectory || null }
  }

  /** The keywords of a superuser connection to this server. The caller adds `options` and `application_name`, and may change `dbname`. */
  get superuserKeywords(): ConnectionKeywords {
    const { superuser, database } = this.#context.config().postgresql
    return { ...userKeywords(superuser), ...this.address.superuser, dbname: database }
  }

  /** Records where the server will listen after the coming start. */
  setListening(listening: Listening): void {
    this.#listening = listening
  }

  /** Call this when the server begins to accept connections. It opens the heartbeat connection. */
  onServerAccepting(): void {
    this.forgetObservation()
    this.#reopenInBackground()
  }

  /** Records that the postmaster was told to stop, because on a busy host postmaster.pid shows that only later. */
  onStopSignalled(): void {
    this.#stopSignalledTo = this.#server.identity
  }

  /** Whether the heartbeat connection is open or being opened, so that a statement of the HA cycle needs no new login. */
  get hasHeartbeat(): boolean {
    return this.heartbeat.isOpen || this.#heartbeatLogins > 0
  }

  get #isShuttingDown(): boolean {
    return (
      this.#server.isShuttingDown || (this.#stopSignalledTo !== null && this.#stopSignalledTo === this.#server.identity)
    )
  }

  /** Closes all connections, because an old socket may still answer although its server is gone. */
  close(): void {
    if (this.heartbeat.isOpen || this.#restapi.isOpen) this.#context.log.info('The agent disconnects from PostgreSQL')
    this.heartbeat.close()
    this.#restapi.close()
  }

  /** A statement on the connection of the HA cycle. @returns `null`: there is no answer */
  async rows(sql: string, parameters: readonly unknown[], signal: AbortSignal): Promise<readonly SqlRow[] | null> {
    const outcome = await this.query(sql, parameters, signal)
    return outcome.kind === 'rows' ? outcome.rows : null
  }

  query(sql: string, parameters: readonly unknown[], signal: AbortSignal): Promise<SqlOutcome> {
    return this.heartbeat.query(sql, parameters, budgetOf(this.#context.clock, STATEMENT_LIMIT_MS, signal))
  }

  readiness(signal: AbortSignal): Promise<Readiness> {
    if (this.#isShuttingDown) return Promise.resolve('rejecting')
    const { clock, config } = this.#context
    const { superuser, database } = config().postgresql
    const target = { major: majorNumber(this.serverVersion), isSuperuser: true }
    return withBudget(clock, READINESS_LIMIT_MS, signal, (budget) =>
      askReadiness(this.address.superuser, superuser.username ?? defaultUser(), database, budget, clock, target),
    )
  }

  /** Whether the server accepts no connections yet, so that an attempt would only leave a FATAL line in its log. */
  isNotThereYet(): boolean {
    return isNotAcceptingYet(this.#server.pidFile(), this.#server.state)
  }

  // -- observations

  async observe(signal: AbortSignal): Promise<ObservationOutcome> {
    this.#cycleObservation ??= this.#observeWithRetry(signal).then(async (result) => {
      await this.#updateLoginLock(result, signal)
      return this.#reportRefusal(result)
    })
    const seen = await this.#cycleObservation
    if (seen.kind !== 'observed') return seen
    this.lastObserved = seen.observation
    reportWriteLimit(this.#context, seen.observation.writeLimit)
    await this.#hooks?.onObserved(seen.observation, signal)
    return seen
  }

  forgetObservation(): void {
    this.#cycleObservation = null
  }

  async observeNow(signal: AbortSignal): Promise<ObservationOutcome> {
    const own = await this.#queryStatus(this.#restapi, 'cache', signal)
    // The REST server's connection may fail for lack of a free connection slot, for example. The heartbeat connection then answers.
    if (own.kind === 'observed' || own.final || !this.heartbeat.isOpen) return own
    return this.#queryStatus(this.heartbeat, 'cache', signal)
  }

  /**
   * Updates `loginLock`. The locks are read only after a timeout or a lock wait was seen, because reading them stops PostgreSQL's lock manager for a
   * moment.
   */
  async #updateLoginLock(result: StatusQueryResult, signal: AbortSignal): Promise<void> {
    if (result.kind !== 'observed' && result.sqlState === QUERY_CANCELLED) {
      // The status query has timed out. A server that is only slow should get no further query, so the locks are read only if an earlier timeout has
      // already made the agent suspect one.
      if (this.#suspectsCatalogLock) this.loginLock = await this.#readLock(signal)
      this.#suspectsCatalogLock = true
      return
    }
    if (result.kind !== 'observed') {
      // Who holds the lock is no longer known, which `UNSEEN_LOCK` stands for. The attempts to reopen the heartbeat connection find out whether it is
      // still there.
      if (this.loginLock !== null) this.loginLock = this.heartbeat.isOpen ? null : UNSEEN_LOCK
      if (this.loginLock !== null && this.#reopenLoops === 0) this.#reopenInBackground()
      return
    }
    if (!this.#suspectsCatalogLock && this.loginLock === null && !result.observation.activity?.waitsForRelation) return
    this.loginLock = await this.#readLock(signal)
    this.#suspectsCatalogLock = false
  }

  async #readLock(signal: AbortSignal): Promise<LoginLock | null> {
    return readLoginLock((await this.rows(LOGIN_LOCK, [], signal)) ?? [])
  }

  /**
   * A login has got no answer. Without the heartbeat connection no query can find the lock, so the server's processes are checked for a waiting
   * login.
   */
  async #afterUnansweredLogin(): Promise<void> {
    this.#suspectsCatalogLock = true
    const waits = await this.#loginsStillWait()
    if (!this.heartbeat.isOpen) this.loginLock = waits ? UNSEEN_LOCK : null
  }

  async #loginsStillWait(): Promise<boolean> {
    const postmaster = this.#server.current()
    return postmaster !== null && hasWaitingLogin(postmaster.pid)
  }

  /** Reports the problem `cannot_query` while the server answers the status query with an error, and clears it otherwise. */
  #reportRefusal({ isQueryRefused, ...result }: StatusQueryResult): ObservationOutcome {
    const { log, problems } = this.#context
    const refusal = isQueryRefused && result.kind === 'unreachable' ? { error: result.reason } : null
    problems.report('cannot_query', refusal, (text) => log.error(text))
    return result
  }

  /** Runs the cycle's status query, and repeats it once unless the failure is final. */
  async #observeWithRetry(signal: AbortSignal): Promise<StatusQueryResult> {
    const server = this.#server
    // The observation waits for a running login check. PostgreSQL counts that session a moment before the agent counts it as its own, so in between
    // it would look like a client's.
    if (this.#loginCheck && server.role === 'primary')
      await this.#context.clock.sleep(LOGIN_WAIT_MS, this.#loginCheck.signal)
    const first = await this.#queryStatus(this.heartbeat, 'read', signal)
    if (first.kind === 'observed' || first.final) return first
    const second = await this.#queryStatus(this.heartbeat, 'read', signal)
    if (second.kind === 'observed' || server.state !== 'running') return second
    // A postmaster that lives but rejects connections is restarting its processes after one of them has crashed.
    if ((await this.readiness(signal)) === 'rejecting' && server.isAlive()) server.setState('starting')
    return second
  }

  /** Tries a new login, because the open sessions do not show whether one would succeed. */
  async testLogin(): Promise<void> {
    if (this.#loginCheck || this.#server.state !== 'running') return
    if (this.loginLock !== null) return
    const check = new AbortController()
    this.#loginCheck = check
    const connection = this.connector.connection(this.#monitorKeywords('login check'))
    try {
      const failure = await this.#open(
        connection,
        budgetOf(this.#context.clock, OPEN_LIMIT_MS, this.#server.watchSignal),
      )
      if (failure === null) this.#ownActivity.sessions += 1
      else if (failure.kind === 'unreachable' && failure.sqlState === undefined) await this.#afterUnansweredLogin()
    } finally {
      connection.close()
      this.#loginCheck = null
      check.abort()
    }
  }

  /** Opens the connection unless it is open, and records the login's result in `logins`. It returns the failure, or `null` on success. */
  async #open(connection: SqlConnection, budget: Budget): Promise<SqlFailure | null> {
    const wasOpen = connection.isOpen
    const failure = await connection.open(budget)
    if (!wasOpen) this.logins.recordAttempt(failure)
    return failure
  }

  /**
   * Runs the status query on one connection.
   * @param wanted `read` reads the facts in the system catalogs anew, and `cache` reuses the last ones. While a catalog lock is suspected, the query
   * avoids the catalogs in either case
   */
  async #queryStatus(connection: SqlConnection, wanted: CatalogUse, signal: AbortSignal): Promise<StatusQueryResult> {
    const finalFailure = (reason: string): StatusQueryResult => ({ kind: 'unreachable', reason, final: true })
    if (!this.#server.isAlive()) return finalFailure('PostgreSQL is not running')
    if (this.#server.state === 'restarting') return finalFailure('PostgreSQL is restarting')
    if (this.isNotThereYet()) return finalFailure('PostgreSQL is starting')
    // In the next two cases a new login would only hang. A lock is `final` only for the heartbeat connection, because `observeNow` can still turn to
    // that one.
    if (!connection.isOpen && this.#hooks?.isPostmasterSilent())
      return unanswered('the postmaster does not answer', true)
    if (!connection.isOpen && this.loginLock !== null)
      return unanswered('logins wait for a lock', connection === this.heartbeat)
    const { clock } = this.#context
    const startedAt = clock.now()
    const budget = budgetOf(clock, OBSERVATION_LIMIT_MS, signal)
    const failure = await this.#open(connection, budget)
    const catalogs = this.#suspectsCatalogLock || this.loginLock !== null ? 'avoid' : wanted
    // Each variant of the query is a prepared statement with a name of its own.
    const name = catalogs === 'read' ? 'matriarch_status' : `matriarch_status_${catalogs}`
    const outcome =
      failure ?? (await connection.query(observationQuery(connection.serverVersion, catalogs), [], budget, name))
    if (outcome.kind === 'rows') {
      const read = outcome.rows[0] ? readObservation(outcome.rows[0], startedAt, this.#ownActivity) : null
      if (!read) return finalFailure('the answer of the server cannot be understood')
      const { writeLimit, checksumFailures } = read
      if (catalogs === 'read')
        this.#catalogFacts = { ...(writeLimit && { writeLimit }), ...(checksumFailures && { checksumFailures }) }
      const observation = { ...read, ...this.#catalogFacts }
      return {
        kind: 'observed',
        observation: await this.#forkGaps.correct(
          this.#enforcement.annotate(this.#walAge.annotate(observation), this.#context.clock.now()),
        ),
      }
    }
    // Asking again would not help: the server is slow, or refuses the statement itself.
    const isCancelled = outcome.kind === 'error' && outcome.sqlState === QUERY_CANCELLED
    // The attempt has used up nearly all of its time.
    const isLate = clock.now() - startedAt > OBSERVATION_LIMIT_MS - 500
    return {
      kind: 'unreachable',
      reason: failureText(outcome),
      ...(outcome.sqlState === undefined ? { silent: isLate } : { sqlState: outcome.sqlState }),
      ...(outcome.kind === 'error' && !isCancelled ? { isQueryRefused: true } : {}),
      final: isCancelled || isLate || failureText(outcome) === SHUTTING_DOWN,
    }
  }

  // -- statements

  identifyTimeline(signal: AbortSignal): Promise<Timeline | null> {
    return identifyTimeline(this.#context, this, signal)
  }

  /**
   * A checkpoint may take minutes, so it gets its own connection without a statement timeout. Callers go on if it fails.
   */
  async checkpoint(signal: AbortSignal, limitMs: number | null = null): Promise<'done' | 'failed'> {
    const sql = this.heartbeat.serverVersion >= 190000 ? 'CHECKPOINT (FLUSH_UNLOGGED)' : 'CHECKPOINT'
    const outcome = await queryOnce(this.#context, this.superuserKeywords, { sql, limitMs }, signal)
    if (outcome.kind === 'rows') return 'done'
    this.#logFailure('CHECKPOINT failed', outcome, signal)
    return 'failed'
  }

  /** Uses the connection of the REST server, so that the HA cycle never waits for this query. It is prepared, because it runs after every cycle. */
  async commitSettings(signal: AbortSignal): Promise<CommitSettings | null> {
    if (!this.#server.isAlive() || this.isNotThereYet() || this.loginLock !== null) return null
    const outcome = await this.#restapi.query(
      `SELECT c.*, d.setting AS apply_delay FROM (${COMMIT_SETTINGS}) c LEFT JOIN pg_catalog.pg_settings d
        ON d.name = 'recovery_min_apply_delay' AND pg_catalog.pg_is_in_recovery()`,
      [],
      budgetOf(this.#context.clock, STATEMENT_LIMIT_MS, signal),
      'matriarch_commit_settings',
    )
    if (outcome.kind !== 'rows') return null
    const settings = await this.#commitSettings.read(outcome.rows[0])
    const applyDelayMs = Number(outcome.rows[0]?.['apply_delay'])
    return settings && applyDelayMs > 0 ? { ...settings, applyDelayMs } : settings
  }

  async openTransactions(signal: AbortSignal): Promise<readonly OpenTransaction[] | null> {
    return (await this.rows(OPEN_TRANSACTIONS, [], signal))?.map(readTransaction) ?? null
  }

  /** Uses a new superuser connection, which succeeds even if clients have taken all ordinary slots. @returns `null`: no answer in time */
  async sessions(signal: AbortSignal): Promise<SessionList | null> {
    const keywords = { ...this.superuserKeywords, options: `-c statement_timeout=${SESSIONS_LIMIT_MS}` }
    const question = { sql: SESSIONS, limitMs: SESSIONS_LIMIT_MS + 500 }
    const outcome = await queryOnce(this.#context, keywords, question, signal)
    return outcome.kind === 'rows' ? readSessions(outcome.rows) : null
  }

  /**
   * Resumes a replay that PostgreSQL 14 or later has paused because the primary has higher limits than this standby. The server then exits,
   * and its next start uses the higher limits. A replay that the DBA has paused stays paused.
   */
  async resumeReplay(signal: AbortSignal): Promise<void> {
    const { commands, config, log } = this.#context
    const control = await readControlData(commands, config().postgresql.dataDir, signal)
    const needed = CONTROL_FILE_MINIMA.flatMap(({ name, item }) => {
      const least = parseInteger(control?.items[item])
      return least === undefined ? [] : [{ name, least }]
    })
    const parameters = [needed.map(({ name }) => name), needed.map(({ least }) => least)]
    const tooLow = await this.query(LIMITS_BELOW_CONTROL_FILE, parameters, signal)
    if (tooLow.kind !== 'rows')
      return this.#logFailure('Could not find out why the replay of WAL is paused', tooLow, signal)
    if (tooLow.rows.length === 0) return
    log.info(
      'WAL replay has paused because the primary has higher limits. The agent resumes it, so that the server exits and restarts with them',
    )
    const outcome = await this.query('SELECT pg_catalog.pg_wal_replay_resume()', [], signal)
    // Resuming makes the server exit, sometimes before it has answered.
    if (outcome.kind === 'error') log.error(`Could not resume the replay of WAL: ${outcome.message}`)
  }

  /**
   * Terminates the sessions and the archive commands that hold up WAL replay or a promotion.
   * @param when the second value spares the sessions if a DBA has raised `max_standby_streaming_delay`, and so has chosen to let replay wait for
   * queries
   * @returns the PIDs of the terminated sessions
   */
  async unblockReplay(
    signal: AbortSignal,
    when: 'always' | 'unless the standby delay is raised',
  ): Promise<readonly number[]> {
    const limited = when === 'always' ? '' : ` AND ${DELAY_IS_NOT_RAISED}`
    if (when === 'always' && this.serverVersion < 130000)
      this.#logFailure('Could not resume WAL replay', await this.query(RESUME_PAUSED_REPLAY, [], signal), signal)
    const outcome = await this.query(TERMINATE_REPLAY_BLOCKERS + limited, [], signal)
    this.#logFailure('Could not terminate the sessions that block WAL replay', outcome, signal)
    const ended = outcome.kind === 'rows' ? outcome.rows.filter((row) => row['terminated']) : []
    if (ended[0]) void wakeStartup(Number(ended[0]['startup']), this.#server, this.#context.clock)
    const holders = await this.query(BARRIER_HOLDERS, [], signal)
    this.#logFailure('Could not find the processes that block WAL replay', holders, signal)
    if (holders.kind === 'rows') this.#barrierHolders.killOverdueCommands(holders.rows, this.#server, this.#context)
    return ended.map((row) => Number(row['pid']))
  }

  /** It needs a new session, because a process loads a library only once. */
  async loadsWalReceiver(signal: AbortSignal): Promise<boolean> {
    const question = { sql: "LOAD 'libpqwalreceiver'", limitMs: 2000 }
    return (await queryOnce(this.#context, this.superuserKeywords, question, signal)).kind === 'rows'
  }

  /** Writes a little WAL, so that all standbys report their progress. */
  async nudgeWal(signal: AbortSignal): Promise<void> {
    const outcome = await this.query(WRITE_WAL, [], signal)
    if (outcome.kind === 'rows') this.#ownActivity.transactions += 1
    this.#logFailure('Could not write WAL for the standbys to report', outcome, signal)
  }

  /**
   * Runs `sql`, which begins a writing transaction and does not commit it, on a connection of its own. Closing that connection rolls the
   * transaction back. Stall detection does not take the transaction for a client's.
   */
  async runAndRollBack(
    sql: string,
    { options, limitMs }: { readonly options: string; readonly limitMs: number },
    signal: AbortSignal,
  ): Promise<SqlOutcome> {
    const keywords = { ...this.superuserKeywords, application_name: 'Patroni warming', options, connect_timeout: '3' }
    const outcome = await queryOnce(this.#context, keywords, { sql, limitMs }, signal)
    if (outcome.kind === 'unreachable') return outcome
    this.#ownActivity.sessions += 1
    this.#ownActivity.transactions += 1
    return outcome
  }

  /** A session for warming the cache. It does not reconnect, because after a lost connection another database may have the same name. */
  warmingSession(options: string, database?: string): SqlConnection {
    const own = this.superuserKeywords
    const keywords = { ...own, ...(database === undefined ? {} : { dbname: database }), options }
    let logins = 0
    return this.connector.connection({ ...keywords, application_name: 'Patroni warming' }, () =>
      logins++ === 0 ? null : 'the connection was lost',
    )
  }

  /**
   * Switches to a new WAL file, and waits until the previous one is archived.
   * @returns why that failed; `null`: the archive has all WAL that was written before this call
   */
  async archiveWal(signal: AbortSignal): Promise<string | null> {
    await this.nudgeWal(signal)
    const ended = await this.query(SWITCH_WAL, [], signal)
    if (ended.kind !== 'rows') return failureText(ended)
    const file = String(ended.rows[0]?.['file'])
    while (!signal.aborted) {
      const seen = await this.observeNow(signal)
      const archiver = seen.kind === 'observed' ? seen.observation.archiver : null
      if (archiver && !archiver.isOn)
        return 'this server archives no WAL: archive_mode is off, or archive_command does nothing'
      if (archiver?.lastArchived && archiver.lastArchived.file >= file) return null
      if (archiver && isArchiverFailing(archiver)) return `archive_command fails for ${archiver.lastFailed?.file}`
      await this.#context.clock.sleep(ARCHIVE_POLL_MS, signal)
    }
    return `${file} did not reach the archive in time`
  }

  #logFailure(what: string, outcome: SqlOutcome, signal: AbortSignal): void {
    if (outcome.kind !== 'rows' && !isGivenUp(signal)) this.#context.log.error(`${what}: ${failureText(outcome)}`)
  }

  // -- the heartbeat

  #monitorKeywords(name: string): () => ConnectionKeywords {
    return () => ({
      ...this.superuserKeywords,
      application_name: `Patroni ${name}`,
      fallback_application_name: 'Patroni',
      options: MONITOR_OPTIONS,
      inherits: MONITOR_INHERITS,
      connect_timeout: '3',
    })
  }

  #monitoringConnection(name: string): SqlConnection {
    const { connector, log } = this.#context
    return connector.connection(this.#monitorKeywords(name), () => {
      log.info(`establishing a new patroni ${name} connection to postgres`)
      return null
    })
  }

  /** Retries in the background until the heartbeat connection is open, for as long as the server runs. */
  #reopenInBackground(): void {
    this.#reopenLoops += 1
    void this.#reopen()
      .catch((error: unknown) => this.#context.log.error('The heartbeat connection cannot be kept open', error))
      .finally(() => (this.#reopenLoops -= 1))
  }

  /** While logins wait for a lock, most rounds only check whether they still do, because each attempt would take a connection slot. */
  async #reopen(): Promise<void> {
    const { clock, log } = this.#context
    const { watchSignal } = this.#server
    const isWanted = (): boolean => this.#server.state === 'running' && this.#server.isAlive() && !watchSignal.aborted
    let lastLogged: string | null = null
    let pauseMs = REOPEN_MS
    let polls = 0
    while (isWanted() && !this.heartbeat.isOpen) {
      if (this.loginLock !== null && polls++ % LOCKED_POLLS > 0 && (await this.#loginsStillWait())) {
        await clock.sleep(LOCKED_POLL_MS, watchSignal)
        continue
      }
      this.#heartbeatLogins += 1
      const failure = await this.#open(this.heartbeat, budgetOf(clock, OPEN_LIMIT_MS, watchSignal)).finally(
        () => (this.#heartbeatLogins -= 1),
      )
      if (failure === null) return
      if (this.loginLock !== null || (failure.kind === 'unreachable' && failure.sqlState === undefined))
        await this.#afterUnansweredLogin()
      const reason = failureText(failure)
      if (reason !== lastLogged && isWanted()) log.warning(`The heartbeat connection to postgres failed: ${reason}`)
      lastLogged = reason
      await clock.sleep(pauseMs, watchSignal)
      pauseMs = Math.min(2 * pauseMs, REOPEN_LIMIT_MS)
    }
  }
}
