// The client that writes during faults, and the ledger of its acknowledged commits. Tests, chaos and benchmarks add a workload.
import { type Account, type Acknowledged, accountFor } from './ledger.ts'
import { GivenUp, type ServerAddress, Session } from './sql.ts'
import { sleep } from './wait.ts'

/** The limit for a statement that writes. It outlasts every fault, because a thawed primary may still acknowledge the commit. */
export const WRITE_LIMIT_MS = 600_000
const AUDIT_LIMIT_MS = 30_000

/** These settings keep a standby's refusals from filling its log. */
export const QUIET = { log_min_messages: 'panic', log_min_error_statement: 'panic' } as const

/** A member, a router or a pooler. */
export interface Target {
  readonly name: string
  readonly server: ServerAddress
}

export interface ClientPlan {
  /** Chooses where each new session goes. */
  readonly target: () => Target | Promise<Target>
  /** Runs one transaction and records its result. */
  readonly work: (session: Session, node: string) => Promise<unknown>
  readonly everyMs: number
  /** After this time the client counts a transaction as failed and opens another session. The old session keeps waiting for the answer. */
  readonly patienceMs: number
  /** Default: `patienceMs`. */
  readonly connectMs?: number
  /** The shortest pause after an error has ended a session. */
  readonly retryMs?: number
  /**
   * By default a session ends with its first error. With `kept at a standby` it stays open when a standby refuses the write. With `single use` it
   * ends after one transaction.
   */
  readonly session?: 'kept at a standby' | 'single use'
  /** While this holds, the client has no session and sends nothing. */
  readonly isIdle?: () => boolean
  /** Called after each attempt. `error` is `null` after a success, and a `GivenUp` if `patienceMs` has passed without an answer. */
  readonly attempted?: (error: Error | null, begunAt: number) => void
  readonly ended?: AbortSignal
}

/** Runs one transaction after the other, from its construction on. */
export class WritingClient {
  readonly #plan: ClientPlan
  readonly #running: Promise<void>
  #open: { readonly session: Session; readonly node: string } | null = null
  /** Only the newest overdue transaction is awaited, so a client holds at most two connections. */
  #overdue: { readonly session: Session; readonly answered: Promise<unknown> } | null = null
  #state: 'running' | 'stopped' | 'cut' = 'running'

  constructor(plan: ClientPlan) {
    this.#plan = plan
    this.#running = this.#run()
  }

  /** Lets the present attempt end, which takes at most `connectMs` and `patienceMs`. Nothing is recorded afterwards. */
  stop(): Promise<void> {
    if (this.#state === 'running') this.#state = 'stopped'
    return this.#running
  }

  /** Stops without waiting for an answer. */
  cut(): Promise<void> {
    this.#state = 'cut'
    this.#close()
    return this.#running
  }

  async #run(): Promise<void> {
    const { everyMs, retryMs = 0, session, isIdle, attempted } = this.#plan
    while (this.#state === 'running' && !this.#plan.ended?.aborted) {
      const begunAt = performance.now()
      let error: Error | null = null
      if (isIdle?.()) this.#close()
      else {
        error = await this.#attempt().catch((thrown: unknown) =>
          thrown instanceof Error ? thrown : new Error(String(thrown)),
        )
        attempted?.(error, begunAt)
      }
      const isBroken = error !== null && !(session === 'kept at a standby' && isRefusal(error))
      if (isBroken || session === 'single use') this.#close()
      await sleep(Math.max(1, isBroken ? retryMs : 0, everyMs - (performance.now() - begunAt)))
    }
    this.#close()
    this.#overdue?.session.destroy()
    await this.#overdue?.answered
  }

  async #attempt(): Promise<null> {
    const { target, work, patienceMs, connectMs = patienceMs } = this.#plan
    if (!this.#open) {
      const { name, server } = await target()
      this.#open = { node: name, session: await Session.open(server, connectMs) }
    }
    if (this.#state === 'cut') throw new GivenUp('connection given up')
    const { session, node } = this.#open
    const answered = work(session, node)
    let timer: NodeJS.Timeout | undefined
    const impatience = new Promise<never>((_, reject) => {
      timer = setTimeout(() => {
        this.#overdue?.session.destroy()
        // The attempt has failed already, so only a late success matters, and `work` records that.
        this.#overdue = { session, answered: answered.catch(() => {}).then(() => session.destroy()) }
        this.#open = null
        reject(new GivenUp('connection given up'))
      }, patienceMs)
    })
    await Promise.race([answered, impatience]).finally(() => clearTimeout(timer))
    return null
  }

  #close(): void {
    this.#open?.session.destroy()
    this.#open = null
  }
}

/** The server said that it did not write: it is a standby, or the table has not arrived there yet. */
export function isRefusal(error: unknown): boolean {
  const code = (error as { code?: string } | null)?.code
  return code === '25006' || code === '42P01'
}

/** A table of numbered rows, and which of them were acknowledged. */
export class Ledger<Detail extends object = object> {
  /** In the order of acknowledgement. */
  readonly acknowledged: (Acknowledged & Detail)[] = []
  readonly #table: string
  readonly #key: string
  #before = 0
  #seq = 0

  constructor(table: string, key = 'id') {
    this.#table = table
    this.#key = key
  }

  /** Creates the table if it is not there. The numbers continue after those that it holds. */
  async open(server: ServerAddress, ...columns: string[]): Promise<void> {
    const all = [`${this.#key} bigint PRIMARY KEY`, ...columns].join(', ')
    const create = `CREATE TABLE IF NOT EXISTS ${this.#table} (${all})`
    const [last = 0] = await numbers(server, create, `SELECT coalesce(max(${this.#key}), 0) AS n FROM ${this.#table}`)
    this.#before = last
    this.#seq = last
  }

  /** @param commit commits the row with that number */
  async write(node: string, commit: (seq: number) => Promise<Detail>): Promise<void> {
    this.#seq += 1
    const sent = { node, seq: this.#seq, sentAt: performance.now() }
    const detail = await commit(sent.seq)
    this.acknowledged.push({ ...detail, ...sent, at: performance.now() })
  }

  /** Looks up each row that has been acknowledged so far. */
  async account(server: ServerAddress): Promise<Account> {
    const acknowledged = [...this.acknowledged]
    const select = `SELECT ${this.#key} AS n FROM ${this.#table} WHERE ${this.#key} > ${this.#before}`
    return accountFor(acknowledged, new Set(await numbers(server, select)))
  }
}

/** @returns the column `n` of the last statement */
async function numbers(server: ServerAddress, ...statements: string[]): Promise<readonly number[]> {
  const session = await Session.open(server, AUDIT_LIMIT_MS)
  try {
    let found: readonly number[] = []
    for (const sql of statements) found = (await session.query(sql, [], AUDIT_LIMIT_MS)).map(({ n }) => Number(n))
    return found
  } finally {
    session.destroy()
  }
}
