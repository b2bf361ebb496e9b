/*
 * The agent's SQL connections, on top of the `pg` driver. They add what the driver lacks: libpq's connection keywords (several hosts, `sslmode`,
 * `target_session_attrs`), a deadline for every step, replication connections, and failures as values instead of exceptions.
 */
import { Socket } from 'node:net'
import pg from 'pg'
import { securityKeywords } from '../../cluster/connections/libpq-security.ts'
import { type SessionTarget, sessionOptions, sessionSettings } from '../../cluster/connections/session-settings.ts'
import { inOneLine } from '../../cluster/text/values.ts'
import { type Lsn, printLsn } from '../../cluster/wal/lsn.ts'
import { defaultUser } from '../../config/system-user.ts'
import { isGivenUp } from '../../http/failure.ts'
import { createClient, LoginRefused } from '../../pg-client/client.ts'
import { aborted, type Budget, budgetOf, type Clock, within } from '../../ports/clock.ts'
import { errorText } from '../files.ts'
import { majorNumber, parseVersion, type ServerVersion, UNKNOWN_VERSION } from '../version.ts'
import {
  clientOptions,
  connectionAttempts,
  type HostAttempts,
  isTlsUnsupportedError,
  mayTryNextWay,
  PasswordMissing,
} from './connection-attempts.ts'
import type { ConnectionKeywords } from './conninfo.ts'
import type { OwnCause, SqlFailure } from './sql.ts'
import {
  failureText,
  type LoginGuard,
  type SqlConnection,
  type SqlConnector,
  type SqlOutcome,
  type SqlRow,
} from './sql.ts'

/**
 * The parsers by type OID. Only types that JavaScript can hold exactly are converted. All others stay the text that PostgreSQL sent. In order, the
 * OIDs are bool, bytea, int8, int2, int4, oid, json, float4, float8 and jsonb.
 */
const PARSERS: Readonly<Record<number, (text: string) => unknown>> = {
  16: (text) => text === 't',
  17: (text) => (text.startsWith('\\x') ? Buffer.from(text.slice(2), 'hex') : text),
  20: (text) => (Number.isSafeInteger(Number(text)) ? Number(text) : text),
  21: Number,
  23: Number,
  26: Number,
  114: (text) => JSON.parse(text) as unknown,
  700: Number,
  701: Number,
  3802: (text) => JSON.parse(text) as unknown,
}
const identity = (text: string): unknown => text

class BrokenOff extends Error {
  readonly ownCause: OwnCause

  constructor(message: string, ownCause: OwnCause) {
    super(message)
    this.ownCause = ownCause
  }
}

/** The message ends with the system's code for a connection that takes too long, so that both get the same remedy. */
const connectTimeout = (): Error => new BrokenOff('no connection in time (ETIMEDOUT)', 'timeout')

/** The login named a parameter that the server does not have, or that the user may not set. */
const SETTING_REFUSED = /^(42704|42501)$/

/** What the agent expects of the servers that it logs in to. */
export interface OwnSessions {
  /** The expected version, which is used only until the server has reported its own. */
  readonly version: () => ServerVersion
  readonly isSuperuser: (user: string | undefined) => boolean
}

/**
 * What the connections of one connector share. Servers are named `host:port`. `refusesTls` has those that have said that they lack TLS, and
 * `versions` what each reported at the last login.
 */
interface ConnectorState {
  readonly refusesTls: Set<string>
  readonly versions: Map<string, ServerVersion>
  readonly own: OwnSessions | undefined
}

/**
 * Makes the connector through which all SQL connections are opened.
 * @param own if given, every session gets `sessionSettings`. The keyword `options` then needs only the settings that differ from those, and the
 * keyword `inherits` lists the ones to leave at the server's value.
 */
export function sqlConnector(clock: Clock, own?: OwnSessions): SqlConnector {
  const shared: ConnectorState = { refusesTls: new Set(), versions: new Map(), own }
  return {
    connection: (keywords, guard) =>
      new PgConnection(typeof keywords === 'function' ? keywords : () => keywords, clock, shared, guard),
  }
}

interface Session {
  readonly client: pg.Client
  readonly socket: Socket
  /** The names of the statements that were prepared in this session. */
  readonly prepared: Set<string>
}

class PgConnection implements SqlConnection {
  readonly #keywords: () => ConnectionKeywords
  readonly #clock: Clock
  readonly #shared: ConnectorState
  /** May forbid a new login, and then returns the reason. */
  readonly #guard: LoginGuard | undefined
  readonly #lostListeners: (() => void)[] = []
  /** Statements run one after the other: each waits for the one before it. */
  #lastStatement: Promise<unknown> = Promise.resolve()
  #session: Session | null = null
  serverVersion: ServerVersion = UNKNOWN_VERSION

  constructor(keywords: () => ConnectionKeywords, clock: Clock, shared: ConnectorState, guard?: LoginGuard) {
    this.#keywords = keywords
    this.#clock = clock
    this.#shared = shared
    this.#guard = guard
  }

  get isOpen(): boolean {
    return this.#session !== null
  }

  onLost(listener: () => void): void {
    this.#lostListeners.push(listener)
  }

  close(): void {
    const session = this.#session
    this.#session = null
    if (!session) return
    session.client.end().catch(() => {})
    session.socket.destroySoon() // This flushes the Terminate message, and does not wait for a server that hangs.
  }

  open(budget: Budget): Promise<SqlFailure | null> {
    return this.#serialized(budget, () => this.#ensureConnected(budget))
  }

  query(sql: string, parameters: readonly unknown[], budget: Budget, name?: string): Promise<SqlOutcome> {
    return this.#serialized(budget, async () => {
      const failure = await this.#ensureConnected(budget)
      const session = this.#session
      if (failure || !session) return failure ?? { kind: 'unreachable', reason: 'the connection was closed' }
      return this.#run(session, budget, () =>
        name === undefined
          ? session.client.query<SqlRow>(sql, parameters.length > 0 ? [...parameters] : undefined)
          : executePrepared(session, name, sql),
      )
    })
  }

  /** Acts as a standby that confirms all WAL at once, without storing it. Returns why the stream has ended. */
  async confirmWal(from: Lsn, signal: AbortSignal): Promise<string> {
    const session = this.#session
    if (!session) return 'the connection was closed'
    const wire = session.client.connection as pg.Connection & { sendCopyFromChunk(chunk: Buffer): void }
    wire.removeAllListeners('copyData').on('copyData', ({ chunk }: { readonly chunk: Buffer }) => {
      wire.sendCopyFromChunk(statusUpdateFor(chunk))
    })
    const outcome = await this.query(`START_REPLICATION ${printLsn(from)}`, [], budgetOf(this.#clock, null, signal))
    return outcome.kind === 'rows' ? 'the server has ended the stream' : failureText(outcome)
  }

  /** Runs `work` after the earlier statements, unless the budget ends first. */
  async #serialized<T>(budget: Budget, work: () => Promise<T | Unreachable>): Promise<T | Unreachable> {
    const before = this.#lastStatement
    let finish = (): void => {}
    this.#lastStatement = new Promise<void>((resolve) => (finish = resolve))
    try {
      const inTime = await within(this.#clock, budget, (signal) =>
        Promise.race([before.then(() => true), aborted(signal)]),
      )
      // The previous statement is still running. It stays in the queue, so later statements wait for it too.
      if (!inTime) return budgetExhausted(budget)
      return await work()
    } finally {
      void before.then(finish)
    }
  }

  /** Connects unless a session is open. Returns the failure, or `null`. */
  async #ensureConnected(budget: Budget): Promise<Unreachable | null> {
    if (this.#session) return null
    const reason = this.#guard?.() ?? null
    if (reason !== null) return { kind: 'unreachable', reason, ownCause: 'guard' }
    const keywords = { ...securityKeywords(process.env), ...this.#keywords() }
    const limitMs = Number(keywords['connect_timeout']) * 1000
    const own = budgetOf(this.#clock, limitMs > 0 ? limitMs : null, budget.signal)
    const shorter = own.deadline < budget.deadline ? own : budget
    return within(this.#clock, shorter, (signal) => this.#tryHosts(keywords, signal))
  }

  /** Tries the hosts in order, and keeps the first session that fits `target_session_attrs`. Returns the last failure, or `null`. */
  async #tryHosts(keywords: ConnectionKeywords, signal: AbortSignal): Promise<Unreachable | null> {
    const found = await connectionAttempts(keywords, this.#shared.refusesTls)
    if (found.kind === 'impossible') return { kind: 'unreachable', reason: found.reason }
    if (signal.aborted) return unreachableFrom(connectTimeout())
    let failure: Unreachable = { kind: 'unreachable', reason: 'no host to connect to' }
    for (const host of found.hosts) {
      if (signal.aborted) break
      const result = await this.#logIn(keywords, host, signal)
      if (result.kind === 'unreachable') {
        failure = result
        continue
      }
      const refusal = await sessionRefusal(result.session, keywords['target_session_attrs'], signal)
      if (refusal === null) {
        this.#adopt(result.session, result.version)
        return null
      }
      failure = { kind: 'unreachable', reason: `${host.host}:${host.port}: ${refusal}` }
      result.session.socket.destroy()
    }
    return failure
  }

  /** Logs in to one host, with the session settings for the version that it is expected to have. */
  async #logIn(
    keywords: ConnectionKeywords,
    host: HostAttempts,
    signal: AbortSignal,
  ): Promise<Connected | Unreachable> {
    const { own, versions } = this.#shared
    if (!own) return this.#tryWithAndWithoutTls(keywords, host, null, signal)
    const key = `${host.host}:${host.port}`
    const target = { isSuperuser: own.isSuperuser(keywords['user']), inherits: keywords['inherits']?.split(',') ?? [] }
    const major = majorNumber(versions.get(key) ?? own.version())
    let result = await this.#tryWithAndWithoutTls(keywords, host, { ...target, major }, signal)
    // The server may lack a setting of the expected version, which must not lock the agent out. `major: 0` sends only the settings that every version
    // has.
    if (result.kind === 'unreachable' && result.sourceFile === 'guc.c' && SETTING_REFUSED.test(result.sqlState ?? ''))
      result = await this.#tryWithAndWithoutTls(keywords, host, { ...target, major: 0 }, signal)
    if (result.kind === 'connected') versions.set(key, result.version)
    return result
  }

  /** Tries the host's `ways`, which are TLS and plain text as `sslmode` permits them. */
  async #tryWithAndWithoutTls(
    keywords: ConnectionKeywords,
    host: HostAttempts,
    target: SessionTarget | null,
    signal: AbortSignal,
  ): Promise<Connected | Unreachable> {
    const key = `${host.host}:${host.port}`
    let failure: Unreachable = { kind: 'unreachable', reason: 'no way to connect' }
    for (const way of host.ways) {
      const result = await connectOnce(keywords, { ...host, way }, target, signal)
      if (result.kind === 'connected') return result
      // The error that the server has no TLS must not hide why it has refused the unencrypted login.
      if (way === host.ways[0] || !isTlsUnsupportedError(result.error)) failure = unreachableFrom(result.error)
      if (isTlsUnsupportedError(result.error)) this.#shared.refusesTls.add(key)
      else if (way === 'plain') this.#shared.refusesTls.delete(key)
      if (signal.aborted || !mayTryNextWay(result.error)) break
    }
    return failure
  }

  /** Makes this the current session. If it ends other than by `close`, the listeners of `onLost` are told. */
  #adopt(session: Session, version: ServerVersion): void {
    this.#session = session
    if (version !== UNKNOWN_VERSION) this.serverVersion = version
    session.client.on('end', () => {
      if (this.#session !== session) return
      this.#session = null
      for (const listener of this.#lostListeners) listener()
    })
  }

  /** Sends a statement within the budget. Of several statements in one text, the rows of the last are returned. */
  #run(session: Session, budget: Budget, send: () => Promise<pg.QueryResult<SqlRow>>): Promise<SqlOutcome> {
    return within(this.#clock, budget, async (signal) => {
      try {
        const answer = await closeOnAbort(session.socket, signal, send)
        const results: readonly pg.QueryResult<SqlRow>[] = Array.isArray(answer) ? answer : [answer]
        return { kind: 'rows', rows: results.at(-1)?.rows ?? [] }
      } catch (error) {
        if (signal.aborted) return budgetExhausted(budget)
        const code = error instanceof pg.DatabaseError ? error.code : undefined
        // The SQLSTATE classes 08 and 57P mean that the session has ended, whatever the statement was.
        if (code !== undefined && !code.startsWith('08') && !code.startsWith('57P'))
          return { kind: 'error', sqlState: code, message: errorText(error) }
        if (this.#session === session) session.socket.destroy()
        return unreachableFrom(error)
      }
    })
  }
}

/** The reply of a standby that has written, flushed and replayed all WAL up to the end that this message of a WAL sender names. */
function statusUpdateFor(message: Buffer): Buffer {
  // WAL data (`w`) begin with their own position. A keepalive has only the end.
  const end = message.readBigUInt64BE(message.toString('latin1', 0, 1) === 'w' ? 9 : 1)
  const reply = Buffer.alloc(34)
  reply.write('r')
  // These are the written, flushed and replayed positions of a standby status update (`r`).
  for (const offset of [1, 9, 17]) reply.writeBigUInt64BE(end, offset)
  return reply
}

const DUPLICATE_PREPARED_STATEMENT = '42P05'

/**
 * Runs a statement that SQL's PREPARE has stored, in a way that keeps its text out of the server log. It sends `EXECUTE` by the extended
 * protocol. The server would log the whole text at each run if the statement were prepared by the protocol, or `EXECUTE` were sent as a simple query.
 */
async function executePrepared(
  { client, prepared }: Session,
  name: string,
  sql: string,
): Promise<pg.QueryResult<SqlRow>> {
  if (!prepared.has(name))
    await client.query(`PREPARE ${name} AS ${sql}`).catch((error: unknown) => {
      // A PREPARE that was cancelled at its very end has stored the statement.
      if (!(error instanceof pg.DatabaseError && error.code === DUPLICATE_PREPARED_STATEMENT)) throw error
    })
  prepared.add(name)
  const execute = { text: `EXECUTE ${name}`, queryMode: 'extended' }
  return client.query<SqlRow>(execute)
}

/** Only closing the socket ends the wait for a server that hangs. It also keeps a late answer from being taken for the next query's. */
async function closeOnAbort<T>(
  socket: Socket,
  signal: AbortSignal,
  work: () => Promise<T>,
  reason?: Error,
): Promise<T> {
  const cut = (): void => void socket.destroy(reason)
  if (signal.aborted) cut()
  signal.addEventListener('abort', cut, { once: true })
  try {
    return await work()
  } finally {
    signal.removeEventListener('abort', cut)
  }
}

type Unreachable = Extract<SqlOutcome, { kind: 'unreachable' }>

function unreachableFrom(error: unknown): Unreachable {
  const code = error instanceof pg.DatabaseError || error instanceof LoginRefused ? error.code : undefined
  const reason = errorText(error) || (error as { code?: string }).code || 'connection failed'
  const noListener = isTcpRefused(error) ? { noListener: true as const } : {}
  const origin = error instanceof pg.DatabaseError ? { detail: error.detail ?? '', sourceFile: error.file ?? '' } : {}
  return {
    kind: 'unreachable',
    reason,
    ...(code === undefined ? {} : { sqlState: code }),
    ...origin,
    ...noListener,
    ...withOwnCause(error),
  }
}

function withOwnCause(error: unknown): Pick<Unreachable, 'ownCause'> {
  if (error instanceof PasswordMissing) return { ownCause: 'no password' }
  return error instanceof BrokenOff ? { ownCause: error.ownCause } : {}
}

/** Whether the server has refused the login with an SQLSTATE of the class `invalid_authorization` or `invalid_catalog_name` (no such database). */
export function isLoginRefused(outcome: SqlOutcome): boolean {
  return outcome.kind === 'unreachable' && /^(28|3D)/.test(outcome.sqlState ?? '')
}

/** Whether PostgreSQL itself has sent this error, which shows that it runs. Only an error in the old protocol has no SQLSTATE. */
export function isServerError(outcome: SqlOutcome): boolean {
  return (
    outcome.kind === 'error' ||
    (outcome.kind === 'unreachable' && (outcome.sqlState ?? outcome.sourceFile) !== undefined)
  )
}

const OLD_ERROR_MAX = 200

/**
 * A postmaster that cannot fork says so in protocol 2, which the driver cannot read: `E` is followed by the text, and not by a length, whose first
 * byte would be zero.
 */
function oldProtocolError(firstBytes: Buffer): Error | null {
  if (firstBytes.toString('latin1', 0, 1) !== 'E' || !firstBytes[1]) return null
  const [text = ''] = firstBytes.toString('utf8', 1).split('\0')
  return new pg.DatabaseError(inOneLine(text.trim(), OLD_ERROR_MAX), firstBytes.length, 'error')
}

/** Whether the host refused the TCP connection. For a name with several addresses, each of them must have refused it. */
function isTcpRefused(error: unknown): boolean {
  if (error instanceof AggregateError) return error.errors.length > 0 && error.errors.every(isTcpRefused)
  return error instanceof Error && 'code' in error && error.code === 'ECONNREFUSED'
}

function budgetExhausted(budget: Budget): Unreachable {
  return isGivenUp(budget.signal)
    ? { kind: 'unreachable', reason: 'cancelled', ownCause: 'cancelled' }
    : { kind: 'unreachable', reason: 'no answer in time', ownCause: 'timeout' }
}

interface Connected {
  readonly kind: 'connected'
  readonly session: Session
  readonly version: ServerVersion
}

/** Makes one login attempt. `target` selects the session settings to send; `null`: none. A replication connection gets all values as text. */
async function connectOnce(
  keywords: ConnectionKeywords,
  { host, port, way }: HostAttempts & { readonly way: HostAttempts['ways'][number] },
  target: SessionTarget | null,
  signal: AbortSignal,
): Promise<Connected | { readonly kind: 'failed'; readonly error: unknown }> {
  if (signal.aborted) return { kind: 'failed', error: connectTimeout() }
  const socket = new Socket()
  const user = keywords['user'] || defaultUser()
  // It ends with libpq's code for this error, so that both get the same remedy.
  const noPassword = `the server asks for the password of "${user}", and none is configured (fe_sendauth)`
  const replication = keywords['replication']
  const client = createClient({
    ...clientOptions(keywords, { host, port, way }, { user, noPassword }),
    ...(target ? { options: `${sessionOptions(target)} ${keywords['options'] ?? ''}` } : {}),
    stream: () => socket,
    keepAlive: true,
    keepAliveInitialDelayMillis: 3000,
    types: { getTypeParser: (oid: number) => (replication ? identity : (PARSERS[oid] ?? identity)) },
    ...(replication ? { replication } : {}),
  })
  if (replication)
    client.connection.once('copyData', () => socket.destroy(new BrokenOff('the server sends WAL', 'sends WAL')))
  let oldError: Error | null = null
  socket.once('data', (chunk: Buffer) => (oldError = oldProtocolError(chunk)))
  let version: ServerVersion = UNKNOWN_VERSION
  client.connection.on('parameterStatus', (status: { parameterName?: string; parameterValue?: string }) => {
    if (status.parameterName === 'server_version') version = parseVersion(status.parameterValue ?? '')
  })
  try {
    const logIn = async (): Promise<void> => {
      await client.connect()
      const missingSettings = target && !replication ? newerSettings(target.major, majorNumber(version)) : ''
      if (missingSettings) await client.query(missingSettings)
    }
    await closeOnAbort(socket, signal, logIn, connectTimeout())
    return { kind: 'connected', session: { client, socket, prepared: new Set() }, version }
  } catch (error) {
    socket.destroy()
    return { kind: 'failed', error: oldError ?? error }
  }
}

/** The SET statements for session settings that the login did not send, because the server is newer than expected. Any user may run them. */
function newerSettings(expected: number, major: number): string {
  const sent = sessionSettings({ major: expected, isSuperuser: false })
  return Object.entries(sessionSettings({ major, isSuperuser: false }))
    .flatMap(([name, value]) => (name in sent ? [] : [`SET ${name} = '${value}'`]))
    .join('; ')
}

/** Checks a session against libpq's `target_session_attrs`. @returns why it does not match; `null`: it matches */
async function sessionRefusal(
  session: Session,
  wanted: string | undefined,
  signal: AbortSignal,
): Promise<string | null> {
  if (wanted === undefined || wanted === 'any' || wanted === '' || wanted === 'prefer-standby') return null
  try {
    // SHOW also works on a replication connection.
    const { rows } = await closeOnAbort(session.socket, signal, () =>
      session.client.query<{ transaction_read_only: string }>('SHOW transaction_read_only'),
    )
    const readOnly = rows[0]?.transaction_read_only === 'on'
    if (['read-write', 'primary'].includes(wanted) && readOnly) return 'the session is read-only'
    if (['read-only', 'standby'].includes(wanted) && !readOnly) return 'the session is not read-only'
    return null
  } catch (error) {
    return errorText(error)
  }
}
