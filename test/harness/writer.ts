import type { Cluster } from './cluster.ts'
import type { Account, Acknowledged } from './ledger.ts'
import type { Member } from './member.ts'
import { GivenUp } from './sql.ts'
import { Ledger, QUIET, WRITE_LIMIT_MS, WritingClient } from './writing-client.ts'

/** What a writer needs of a cluster. */
export interface WrittenCluster extends Pick<Cluster, 'healthy' | 'ended'> {
  readonly members: readonly Member[]
}

const PATIENCE_MS = 2000

/**
 * One client for each member, which keeps trying to insert rows there. Standbys refuse the inserts. So the acknowledged rows show when and on which
 * member the cluster took writes, and whether two members took writes at the same time.
 */
export class Writer {
  readonly #ledger = new Ledger('ledger', 'seq')
  readonly acknowledged = this.#ledger.acknowledged
  /** Writes that failed right after a successful one on the same member. A slow answer does not count. */
  readonly interruptions: string[] = []
  readonly #cluster: WrittenCluster
  #clients: readonly WritingClient[] = []

  private constructor(cluster: WrittenCluster) {
    this.#cluster = cluster
  }

  /** Makes the table if it is not there, and begins to write. */
  static async start(cluster: WrittenCluster, options: { readonly everyMs?: number } = {}): Promise<Writer> {
    const writer = new Writer(cluster)
    await writer.#ledger.open((await cluster.healthy(60_000)).server, 'node text NOT NULL')
    writer.#clients = cluster.members.map((member) => writer.#writeTo(member, options.everyMs ?? 10))
    return writer
  }

  async stop(): Promise<void> {
    await Promise.all(this.#clients.map((client) => client.stop()))
  }

  /** Returns the first acknowledged row that was sent after `since`, to `node` or, if that is `null`, to any member. */
  firstWrite(node: string | null, since: number): Acknowledged | null {
    return this.acknowledged.find((row) => row.sentAt > since && (node === null || row.node === node)) ?? null
  }

  /** Looks each acknowledged row up on the server that is the primary now. Stop the writer first. */
  async account(): Promise<Account> {
    return this.#ledger.account((await this.#cluster.healthy(60_000)).server)
  }

  #writeTo(member: Member, everyMs: number): WritingClient {
    let wasTaken = false
    return new WritingClient({
      target: () => ({ name: member.name, server: { ...member.server, settings: QUIET } }),
      work: (session, node) =>
        this.#ledger.write(node, async (seq) => {
          const dueAt = performance.now() + PATIENCE_MS
          await session.query('INSERT INTO ledger (seq, node) VALUES ($1, $2)', [seq, node], WRITE_LIMIT_MS)
          return { isLate: performance.now() > dueAt }
        }),
      attempted: (error) => {
        if (wasTaken && error && !(error instanceof GivenUp))
          this.interruptions.push(`${member.name}: ${String(error)}`)
        wasTaken = error === null
      },
      everyMs,
      patienceMs: PATIENCE_MS,
      session: 'kept at a standby',
      ended: this.#cluster.ended,
    })
  }
}
