import { type ServerAddress, Session } from './sql.ts'
import { sleep, until } from './wait.ts'

/** `keep`: one connection for each client; `new`: one for each transaction; `tx`: several statements in each transaction. */
export type ClientKind = 'keep' | 'new' | 'tx'

/** A transaction that waits for so long counts as an error. */
const LIMIT_MS = 30_000

interface Client {
  readonly kind: ClientKind
  /** When its present transaction began; `null`: it pauses. */
  since: number | null
  /** When the last one began that was committed. */
  committedSince: number
}

interface Attempt {
  readonly begunAt: number
  readonly endedAt: number
  readonly isCommitted: boolean
}

export interface CountingOptions {
  /** Transactions of all clients together; fewer while they wait. */
  readonly perSecond?: number
  /** Each group of clients needs its own. */
  readonly table?: string
  /** A statement that waits for so long counts as an error. */
  readonly limitMs?: number
}

/** Clients of an application: each commits one row after the other, and counts what it sees of the servers behind its address. */
export class CountingClients {
  readonly errors: string[] = []
  /** Rows whose commit was acknowledged. */
  readonly committed: number[] = []
  readonly #address: ServerAddress
  readonly #everyMs: number
  readonly #table: string
  readonly #limitMs: number
  readonly #clients: readonly Client[]
  /** That a client took to commit a row, failed attempts included; since the last call of `newRound`. */
  readonly #longest = new Map<ClientKind, number>()
  /** Since the last call of `newRound`. */
  #attempts: Attempt[] = []
  readonly #ending = new AbortController()
  #work: Promise<unknown> = Promise.resolve()
  #next = 0

  private constructor(address: ServerAddress, kinds: readonly ClientKind[], options: CountingOptions) {
    const { perSecond = 50 * kinds.length, table = 'counted' } = options
    this.#address = address
    this.#everyMs = (1000 * kinds.length) / perSecond
    this.#table = table
    this.#limitMs = options.limitMs ?? LIMIT_MS
    this.#clients = kinds.map((kind) => ({ kind, since: null, committedSince: 0 }))
  }

  static async start(
    address: ServerAddress,
    kinds: readonly ClientKind[],
    options: CountingOptions = {},
  ): Promise<CountingClients> {
    const clients = new CountingClients(address, kinds, options)
    const session = await Session.open(address, LIMIT_MS)
    await session.query(`CREATE TABLE IF NOT EXISTS ${clients.#table} (id bigint PRIMARY KEY)`)
    const [row] = await session.query(`SELECT coalesce(max(id), 0)::int AS last FROM ${clients.#table}`)
    session.destroy()
    clients.#next = Number(row?.['last'] ?? 0)
    clients.#work = Promise.all(clients.#clients.map((client) => clients.#go(client)))
    return clients
  }

  /** Forgets how long clients took. */
  newRound(): void {
    this.#longest.clear()
    this.#attempts = []
  }

  /** The longest that a client, or one of this kind, took to commit a row since the last call of `newRound`, failed attempts included. */
  longestMs(kind?: ClientKind): number {
    return kind ? (this.#longest.get(kind) ?? 0) : Math.max(0, ...this.#longest.values())
  }

  /** How long after this moment a client had committed, and until all transactions that were open then had ended. */
  afterwards(at: number): { readonly committed: number; readonly hung: number } {
    const later = this.#attempts.filter(({ endedAt }) => endedAt > at)
    const ends = (some: readonly Attempt[]): readonly number[] => some.map(({ endedAt }) => endedAt - at)
    return {
      committed: Math.min(...ends(later.filter(({ isCommitted }) => isCommitted))),
      hung: Math.max(0, ...ends(later.filter(({ begunAt }) => begunAt < at))),
    }
  }

  /** Until every client has committed something that it began after this call. */
  async goOn(limitMs: number): Promise<void> {
    const now = performance.now()
    await until('all clients go on', limitMs, () => this.#clients.every((client) => client.committedSince > now))
  }

  /** Clients whose transaction has been going on for so long. */
  hanging(ms: number): number {
    const now = performance.now()
    return this.#clients.filter(({ since }) => since !== null && now - since > ms).length
  }

  async stop(): Promise<void> {
    this.#ending.abort()
    await this.#work
  }

  /** Acknowledged rows that are not there. */
  async lost(): Promise<readonly number[]> {
    const acknowledged = [...this.committed]
    const session = await Session.open(this.#address, LIMIT_MS)
    const rows = await session.query(`SELECT id::int AS id FROM ${this.#table}`, [], LIMIT_MS)
    session.destroy()
    const there = new Set(rows.map(({ id }) => Number(id)))
    return acknowledged.filter((id) => !there.has(id))
  }

  async #go(client: Client): Promise<void> {
    const { kind } = client
    let session: Session | null = null
    let triesSince: number | null = null
    while (!this.#ending.signal.aborted) {
      const begun = performance.now()
      client.since = begun
      triesSince ??= begun
      this.#next += 1
      const id = this.#next
      try {
        session ??= await Session.open(this.#address, this.#limitMs)
        await commit(session, kind, { text: `INSERT INTO ${this.#table} VALUES ($1)`, id }, this.#limitMs)
        this.committed.push(id)
        client.committedSince = begun
      } catch (error) {
        this.errors.push(`${kind}: ${error instanceof Error ? error.message : String(error)}`)
        session?.destroy()
        session = null
      }
      client.since = null
      const now = performance.now()
      this.#attempts.push({ begunAt: begun, endedAt: now, isCommitted: client.committedSince === begun })
      this.#longest.set(kind, Math.max(this.#longest.get(kind) ?? 0, now - triesSince))
      if (client.committedSince === begun) triesSince = null
      if (kind === 'new') {
        session?.destroy()
        session = null
      }
      await sleep(Math.max(1, this.#everyMs - (now - begun)))
    }
    session?.destroy()
  }
}

interface Insert {
  readonly text: string
  readonly id: number
}

async function commit(session: Session, kind: ClientKind, { text, id }: Insert, limitMs: number): Promise<void> {
  if (kind !== 'tx') {
    await session.query(text, [id], limitMs)
    return
  }
  await session.query('BEGIN', [], limitMs)
  await session.query(text, [id], limitMs)
  await sleep(2)
  await session.query('COMMIT', [], limitMs)
}
