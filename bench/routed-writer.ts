import type { Acknowledged } from '../test/harness/ledger.ts'
import { query, type ServerAddress, Session } from '../test/harness/sql.ts'
import { sleep, until } from '../test/harness/wait.ts'

/** Longer than any outage: it is the router that has to end a session with a lost host. */
const LIMIT_MS = 120_000
const PAUSE_MS = 10

/** One client that inserts rows through the pooler, and connects again after an error. */
export class RoutedWriter {
  readonly acknowledged: Acknowledged[] = []
  readonly #running: Promise<void>
  #session: Session | null = null
  #isStopped = false

  private constructor(pooler: ServerAddress) {
    this.#running = this.#run(pooler)
  }

  static async start(pooler: ServerAddress): Promise<RoutedWriter> {
    await query(pooler, 'CREATE TABLE IF NOT EXISTS routed (at timestamptz)')
    return new RoutedWriter(pooler)
  }

  async writesAfter(time: number, limitMs: number): Promise<void> {
    await until('writes go on through the router', limitMs, () => (this.acknowledged.at(-1)?.at ?? 0) > time)
  }

  async stop(): Promise<void> {
    this.#isStopped = true
    this.#session?.destroy()
    await this.#running
  }

  async #run(pooler: ServerAddress): Promise<void> {
    while (!this.#isStopped) {
      const sentAt = performance.now()
      try {
        this.#session ??= await Session.open(pooler, LIMIT_MS)
        await this.#session.query('INSERT INTO routed VALUES (now())', [], LIMIT_MS)
        this.acknowledged.push({ node: 'router', seq: this.acknowledged.length, sentAt, at: performance.now() })
      } catch {
        // A failed attempt is what is measured: it shows as a gap.
        this.#session?.destroy()
        this.#session = null
      }
      await sleep(PAUSE_MS)
    }
    this.#session?.destroy()
  }
}
