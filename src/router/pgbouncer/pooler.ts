import { access, constants, readFile } from 'node:fs/promises'
import { dirname } from 'node:path'
import type { HoldOutcome } from '../../cluster/reports/routing.ts'
import { errorText } from '../../cluster/text/error-text.ts'
import { later } from '../../cluster/time.ts'
import type { Clock } from '../../ports/clock.ts'
import { pollUntil } from '../../ports/clock.ts'
import type { Log } from '../../ports/log.ts'
import type { Reader } from '../core/readers.ts'
import type { Target } from '../core/route.ts'
import { RetryingQueue } from '../retrying-queue.ts'
import { Console, type ConsoleRow, setting, withConsole } from './console.ts'
import { DeadManSwitch } from './dead-man.ts'
import { deadServers, disconnectHungClients, disconnectReplicaClients } from './hung-clients.ts'
import { type Databases, includeText, putIncludeFile } from './include-file.ts'
import type { Lookup } from './lookup.ts'

export interface PoolerConfig {
  /** The Unix socket of PgBouncer's admin console. */
  readonly socket: string
  /** The file that PgBouncer's configuration includes, and into which the router writes the servers' addresses. */
  readonly include: string
  readonly databases: Databases
  /** Databases for clients that only read. */
  readonly readers: Databases
  /** The generated configuration makes PgBouncer verify the servers with this CA. */
  readonly serverCa?: string
  /** PgBouncer asks the database for its clients' passwords. */
  readonly lookup?: Lookup
}

/** The result of a hold: `held` if all clients wait, `busy` if some transactions still run, and `failed` if the pooler could not be paused. */
export interface HoldResult {
  readonly outcome: HoldOutcome
  /** Transactions that have not ended. */
  readonly open: number
}

interface Pause {
  /** This session must stay open, because the pooler cancels its PAUSE if the session closes before all transactions have ended. */
  readonly console: Console
  /** Resolves when no transaction is left, or with the reason if the pooler refused. */
  readonly ended: Promise<string | null>
}

/** A request to hold the clients, that is to make them wait in PgBouncer's queue while the primary changes. */
export interface HoldOrder {
  /** The reason for the hold, for the log. */
  readonly because: string
  /** How long the primary waits for the result of this hold before it stops. `null` if the primary is lost, and so waits for nothing. */
  readonly answerMs: number | null
  /** How long clients wait at most. */
  readonly limitMs: number
}

/** How long a hold waits for PgBouncer's running server logins if the primary is lost. It is short, because a login to a lost server never ends. */
const LOST_PRIMARY_DRAIN_MS = 50
const LOGINS_POLL_MS = 5
/** For this long after a resume, the pooler retries a failed login at once. */
const FAST_LOGIN_RETRY_MS = 1000
/** The answer to PAUSE may take as long as the whole hold, so its timeout is the hold limit plus this margin. */
const PAUSE_MARGIN_MS = 5000
/** This count is reported when transactions keep a PAUSE from ending, but cannot be counted. */
const AT_LEAST_ONE = 1
const NEVER = new AbortController().signal

/**
 * Controls one PgBouncer through its admin console. `hold` pauses it while the primary moves, so that clients wait instead of seeing errors. `routeTo`
 * writes the new address into the included file, and then reloads and resumes it.
 */
export class Pooler {
  readonly config: PoolerConfig
  readonly #clock: Clock
  readonly #log: Log
  /** Resumes the pooler if this router dies during a pause. */
  readonly #deadMan: DeadManSwitch
  /** The PAUSE that is in force or being sent. It resolves to `null` if PAUSE could not begin. */
  #pause: Promise<Pause | null> | null = null
  /** Runs the commands to this pooler one at a time, and retries the latest. */
  readonly #commands: RetryingQueue

  constructor(config: PoolerConfig, { clock, log }: { readonly clock: Clock; readonly log: Log }) {
    this.config = config
    this.#clock = clock
    this.#log = log
    this.#commands = new RetryingQueue(config.socket, { clock, log })
    this.#deadMan = new DeadManSwitch(config.socket, clock)
  }

  /** Whether the last command to PgBouncer has failed. */
  get isFailing(): boolean {
    return this.#commands.isFailing
  }

  /** Holds the clients. Running transactions may finish, and new ones wait. */
  async hold(order: HoldOrder): Promise<HoldResult> {
    const limit = this.#clock.deadline(later(this.#clock.now(), order.answerMs ?? order.limitMs))
    const late = new Promise<'late'>((resolve) =>
      limit.signal.addEventListener('abort', () => resolve('late'), { once: true }),
    )
    try {
      this.#pause ??= this.#begin(order)
      const pause = await Promise.race([this.#pause, late])
      if (pause === 'late') this.#log.error(`${this.config.socket}: its console has not answered in time`)
      if (pause === 'late' || pause === null) return { outcome: 'failed', open: 0 }
      const refusal = await Promise.race([pause.ended, late])
      // PgBouncer refuses PAUSE with "already" if it is paused, so the clients wait in that case too.
      if (refusal === null || /already/.test(refusal)) return { outcome: 'held', open: 0 }
      if (refusal === 'late') return { outcome: 'busy', open: await this.#openTransactions().catch(() => AT_LEAST_ONE) }
      this.#log.error(`${this.config.socket}: PAUSE was refused: ${refusal}`)
      return { outcome: 'failed', open: 0 }
    } finally {
      limit.done()
    }
  }

  /** Holds the clients of a PgBouncer that has started again during a hold. One that was only slow still has its pause. */
  async holdAgain(order: HoldOrder): Promise<void> {
    const pause = this.#pause
    if (pause && ((await pause)?.console.isOpen || this.#pause !== pause)) return
    this.#pause = null
    await this.hold(order)
  }

  /** Queues the start of a pause. If that fails, it logs why and clears `#pause`, so that the next hold tries again. */
  #begin(order: HoldOrder): Promise<Pause | null> {
    const pause = this.#commands
      .runOnce(() => this.#beginPause(order))
      .catch((error: unknown) => {
        this.#log.error(`${this.config.socket}: clients do not wait: ${errorText(error)}`)
        if (this.#pause === pause) this.#pause = null
        return null
      })
    return pause
  }

  async #beginPause({ because, answerMs, limitMs }: HoldOrder): Promise<Pause> {
    const console = await Console.open(this.config.socket, limitMs + PAUSE_MARGIN_MS)
    try {
      const settings = await console.ask('SHOW CONFIG')
      // In session mode a PAUSE ends only when the last client has gone, so the primary would wait for it in vain.
      if (setting(settings, 'pool_mode') === 'session')
        throw new Error('with pool_mode = session they cannot, and see one error each when the primary moves')
      // Without a writable include file, clients would wait for a server that the router cannot send them to.
      await access(dirname(this.config.include), constants.W_OK)
      await this.#armDeadMan(settings)
      // The logins get half of the time that the primary waits, which leaves the other half to the running transactions.
      await this.#drainServerLogins(console, answerMs === null ? LOST_PRIMARY_DRAIN_MS : answerMs / 2)
      const ended = console.tryCommand('PAUSE')
      this.#log.info(`${this.config.socket}: clients wait: ${because}`)
      return { console, ended }
    } catch (error) {
      console.close()
      throw error
    }
  }

  /**
   * PAUSE aborts a running server login, and PgBouncer then refuses the clients that come after the pause until a login succeeds. So the
   * pool is shrunk to stop new logins, and the running ones may finish. Meanwhile the clients share the existing connections.
   */
  async #drainServerLogins(console: Console, limitMs: number): Promise<void> {
    const deadline = later(this.#clock.now(), limitMs)
    await console.tryCommand('SET default_pool_size = 1')
    const polling = { everyMs: LOGINS_POLL_MS, limitMs: deadline - this.#clock.now(), signal: NEVER }
    await pollUntil(this.#clock, polling, async () => (await countOf(console, 'sv_login')) === 0)
  }

  /**
   * Sends clients to a server, which may be the same one, and ends their hold.
   * @param readers the servers for the read-only databases
   * @returns false if the first attempt failed and retries go on
   */
  routeTo(target: Target, readers: readonly Reader[] = []): Promise<boolean> {
    const pause = this.#pause
    this.#pause = null
    return this.#commands.runWithRetries(async () => {
      const { include } = this.config
      const written = putIncludeFile(include, includeText(this.config, target, readers))
      // Clients are released even if the file cannot be written. They then see errors, as they would without a router.
      await written.catch(() => undefined)
      // From here on, the dead man's switch releases the clients by signals if the console does not accept RESUME.
      this.#deadMan.stopPostponing()
      await this.#reloadAndResume((await pause)?.console)
      await written
      await this.#verify(target)
    })
  }

  /** Returns for how long the first client in a queue has been waiting, or 0 if none waits or the console does not answer. */
  async longestWaitMs(): Promise<number> {
    // An error is not logged here, because the first command that the router sends to this pooler will report it.
    const pools = await withConsole(this.config.socket, (console) => console.ask('SHOW POOLS')).catch(() => [])
    return Math.max(0, ...pools.map((pool) => Number(pool['maxwait']) * 1000 + Number(pool['maxwait_us']) / 1000 || 0))
  }

  /** Ends the retries. */
  close(): void {
    this.#commands.close()
  }

  /** Checks where the pooler really sends clients, because PgBouncer gives no error for a file that it does not read. */
  async #verify({ host, port }: Target): Promise<void> {
    const addresses = await withConsole(this.config.socket, (console) => writerAddresses(console, this.config))
    if (addresses.length > 0 && !addresses.includes(`${host}:${port}`))
      throw new Error(`PgBouncer has not read ${this.config.include}: it needs "%include", and the right to read it`)
  }

  /**
   * Ends the connections that clients still have to a former server, which will never answer.
   * @param clients `writers` spares the read-only clients, which were on other servers and may finish there. `on dead servers` is for a
   * router that has just started, and does not know where the clients were
   */
  async disconnectClients(clients: 'writers' | 'all' | 'on dead servers'): Promise<void> {
    const count = await withConsole(this.config.socket, async (console) => {
      const isLost =
        clients === 'on dead servers'
          ? await deadServers(console, this.#clock)
          : ({ database }: ConsoleRow) => clients === 'all' || !Object.hasOwn(this.config.readers, String(database))
      return disconnectHungClients(console, this.#clock, isLost)
    })
    if (count > 0) this.#log.info(`${this.config.socket}: ended ${count} clients that hung on another server`)
  }

  /** Ends the read-only clients that wait for this replica. */
  async disconnectReaders(replica: Reader): Promise<void> {
    const { socket, readers, databases } = this.config
    const isForReaders = (name: string): boolean =>
      Object.hasOwn(readers, name) || ('*' in readers && !Object.hasOwn(databases, name))
    const count = await withConsole(socket, (console) => disconnectReplicaClients(console, replica, isForReaders))
    if (count > 0)
      this.#log.warning(`${socket}: ended ${count} clients that hung on ${replica.member}, which does not answer`)
  }

  /**
   * Reloads and resumes the pooler. Its commands must follow each other without delay, or new logins would go to the old server and fail.
   * @param paused the console session that has sent PAUSE, which is closed only at the end
   */
  async #reloadAndResume(paused: Console | undefined): Promise<void> {
    const console = await Console.open(this.config.socket)
    try {
      // RELOAD reads the include file, and undoes the settings that were made for the PAUSE, even those of a router that was killed.
      const refusal = await console.tryCommand('RELOAD')
      if (refusal !== null) this.#log.error(`${this.config.socket}: RELOAD was refused: ${refusal}`)
      // For `FAST_LOGIN_RETRY_MS` a failed login to the new server is retried at once, so that one early failure does not keep the clients waiting.
      const retry = setting(await console.ask('SHOW CONFIG'), 'server_login_retry')
      await console.tryCommand('SET server_login_retry = 0')
      const reason = await console.tryCommand('RESUME')
      // PgBouncer refuses RESUME if it is not paused. After any other refusal the clients may still be waiting.
      if (reason !== null && !/not paused/.test(reason)) throw new Error(`RESUME was refused: ${reason}`)
      this.#deadMan.disarm()
      if (retry !== null) void this.#restoreLoginRetry(retry)
    } finally {
      paused?.close()
      console.close()
    }
  }

  async #restoreLoginRetry(retry: string): Promise<void> {
    await this.#clock.sleep(FAST_LOGIN_RETRY_MS, NEVER)
    try {
      const console = await Console.open(this.config.socket)
      // A value other than the router's temporary 0 means that PgBouncer has reloaded its file since, which may have a newer setting.
      if (setting(await console.ask('SHOW CONFIG'), 'server_login_retry') === '0')
        await console.tryCommand(`SET server_login_retry = '${retry.replaceAll("'", '')}'`)
      console.close()
    } catch {
      // The pooler has exited, and will read `server_login_retry` from its configuration when it starts again.
    }
  }

  /** Gives PgBouncer's process ID to the dead man's switch, which resumes it with a signal. */
  async #armDeadMan(settings: readonly ConsoleRow[]): Promise<void> {
    const file = setting(settings, 'pidfile')
    const pid = file === null ? Number.NaN : Number((await readFile(file, 'utf8').catch(() => '')).trim() || Number.NaN)
    if (Number.isInteger(pid)) this.#deadMan.arm(pid)
    else this.#log.warning(`${this.config.socket}: no process id in "pidfile": if this router dies now, clients wait`)
  }

  #openTransactions(): Promise<number> {
    return withConsole(this.config.socket, (console) => countOf(console, 'sv_active'))
  }
}

/**
 * Lists the addresses to which PgBouncer sends writing clients. It lists none if "*" is among the read-only databases, because their rows cannot be
 * told apart then. With "*" among the writable ones, PgBouncer may not know any database yet.
 */
export async function writerAddresses(
  console: Console,
  { readers }: Pick<PoolerConfig, 'readers'>,
): Promise<readonly string[]> {
  if ('*' in readers) return []
  const rows = await console.ask('SHOW DATABASES')
  const ours = rows.filter(({ name }) => name !== 'pgbouncer' && !Object.hasOwn(readers, String(name)))
  return [...new Set(ours.map((row) => `${String(row['host'])}:${String(row['port'])}`))]
}

/** Sums a column of SHOW POOLS over all pools except that of the admin console. */
async function countOf(console: Console, column: string): Promise<number> {
  const rows = await console.ask('SHOW POOLS')
  return rows.reduce((sum, row) => sum + (row['database'] === 'pgbouncer' ? 0 : Number(row[column] ?? 0)), 0)
}
