import type { ServerAddress, Session } from './sql.ts'
import { sleep, until } from './wait.ts'
import { Ledger, WRITE_LIMIT_MS, WritingClient } from './writing-client.ts'

/** `keep`: one connection for each client; `new`: one for each transaction; `tx`: several statements in each transaction. */
export type ClientKind = 'keep' | 'new' | 'tx'

interface Attempt {
  readonly begunAt: number
  readonly endedAt: number
  readonly isCommitted: boolean
}

export interface CountingOptions {
  /** The rate of transactions of all clients together. It drops while clients wait. */
  readonly perSecond?: number
  /** Each group of clients needs a table of its own. */
  readonly table?: string
  /** A transaction that waits for so long counts as an error. */
  readonly limitMs?: number
}

/** The clients of an application. Each commits one row after the other, and records errors and latencies. */
export class CountingClients {
  readonly errors: string[] = []
  readonly acknowledged: Ledger['acknowledged']
  readonly #address: ServerAddress
  readonly #ledger: Ledger
  /** When each client began its last committed transaction. */
  readonly #clients = new Map<WritingClient, number>()
  /** The longest time that each kind of client took to commit a row since `newRound`, including failed attempts. */
  readonly #longest = new Map<ClientKind, number>()
  /** The attempts since the last call of `newRound`. */
  #attempts: Attempt[] = []

  private constructor(address: ServerAddress, ledger: Ledger) {
    this.#address = address
    this.#ledger = ledger
    this.acknowledged = ledger.acknowledged
  }

  static async start(
    address: ServerAddress,
    kinds: readonly ClientKind[],
    { perSecond = 50 * kinds.length, table = 'counted', limitMs = 30_000 }: CountingOptions = {},
  ): Promise<CountingClients> {
    const clients = new CountingClients(address, new Ledger(table))
    await clients.#ledger.open(address)
    for (const kind of kinds) clients.#add(kind, table, (1000 * kinds.length) / perSecond, limitMs)
    return clients
  }

  /** Rows whose commit was acknowledged. */
  get committed(): readonly number[] {
    return this.acknowledged.map(({ seq }) => seq)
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

  /** Returns the time from `at` to the first commit, and to the end of the last transaction that was open at `at`. */
  afterwards(at: number): { readonly committed: number; readonly hung: number } {
    const later = this.#attempts.filter(({ endedAt }) => endedAt > at)
    const ends = (some: readonly Attempt[]): readonly number[] => some.map(({ endedAt }) => endedAt - at)
    return {
      committed: Math.min(...ends(later.filter(({ isCommitted }) => isCommitted))),
      hung: Math.max(0, ...ends(later.filter(({ begunAt }) => begunAt < at))),
    }
  }

  /** Waits until every client has committed a transaction that it began after this call. */
  async goOn(limitMs: number): Promise<void> {
    const now = performance.now()
    await until('all clients go on', limitMs, () => Math.min(...this.#clients.values()) > now)
  }

  async stop(): Promise<void> {
    await Promise.all([...this.#clients.keys()].map((client) => client.stop()))
  }

  /** Acknowledged rows that are not there. */
  async lost(): Promise<readonly number[]> {
    return (await this.#ledger.account(this.#address)).lost.map(({ seq }) => seq)
  }

  #add(kind: ClientKind, table: string, everyMs: number, patienceMs: number): void {
    let triesSince: number | null = null
    const client: WritingClient = new WritingClient({
      target: () => ({ name: kind, server: this.#address }),
      work: (session, node) => this.#ledger.write(node, (id) => commit(session, kind, table, id)),
      attempted: (error, begunAt) => {
        const endedAt = performance.now()
        triesSince ??= begunAt
        this.#attempts.push({ begunAt, endedAt, isCommitted: error === null })
        this.#longest.set(kind, Math.max(this.#longest.get(kind) ?? 0, endedAt - triesSince))
        if (error === null) {
          this.#clients.set(client, begunAt)
          triesSince = null
        } else this.errors.push(`${kind}: ${error.message}`)
      },
      everyMs,
      patienceMs,
      ...(kind === 'new' ? { session: 'single use' } : {}),
    })
    this.#clients.set(client, 0)
  }
}

async function commit(session: Session, kind: ClientKind, table: string, id: number): Promise<object> {
  if (kind === 'tx') await session.query('BEGIN', [], WRITE_LIMIT_MS)
  await session.query(`INSERT INTO ${table} VALUES ($1)`, [id], WRITE_LIMIT_MS)
  if (kind === 'tx') await sleep(2).then(() => session.query('COMMIT', [], WRITE_LIMIT_MS))
  return {}
}
