import type { Acknowledged } from '../../test/chaos/history.ts'
import { PLACE, placeOf } from '../../test/chaos/tables.ts'
import { query, type ServerAddress, type Session } from '../../test/harness/sql.ts'
import { isRefusal, Ledger, type Target, WRITE_LIMIT_MS, WritingClient } from '../../test/harness/writing-client.ts'

export type ClientKind = 'open session' | 'new connection'

const PLANS = {
  'open session': { everyMs: 100, patienceMs: WRITE_LIMIT_MS, session: 'kept at a standby' },
  'new connection': { everyMs: 250, patienceMs: 3000, session: 'single use' },
} as const

/** Clients do not log in as a superuser, so they cannot use the reserved connection slots. */
export function applicationAt(member: Target): ServerAddress {
  return { ...member.server, user: 'app' }
}

/** Two clients at each member, router or pooler, whatever its role: one keeps its session, the other connects for each row. */
export class Writers {
  readonly #ledger = new Ledger<Omit<Acknowledged, 'node' | 'sentAt' | 'at'>>('written')
  /** In the order of acknowledgement; times are those of `performance.now()`. */
  readonly writes: Acknowledged[] = this.#ledger.acknowledged
  isIdle = false
  readonly #clients: WritingClient[] = []

  async start(primary: Target, members: readonly Target[]): Promise<void> {
    await this.#ledger.open(primary.server)
    // The role uses md5, because SCRAM would cost more CPU than the rest of the benchmark. A standby's refusals would fill its log.
    const role = `SET password_encryption = md5; CREATE ROLE app LOGIN PASSWORD '${primary.server.password}';
      ALTER ROLE app SET log_min_messages = fatal; GRANT ALL ON written TO app`
    await query(primary.server, role)
    for (const member of members) this.#writeTo(member)
  }

  /** When writes of that kind were acknowledged. */
  times(kind: ClientKind): readonly number[] {
    return this.writes.filter(({ client }) => client === kind).map(({ at }) => at)
  }

  async stop(): Promise<void> {
    await Promise.all(this.#clients.map((client) => client.cut()))
  }

  /** How many acknowledged rows this member lacks. */
  async missingOn(primary: Target): Promise<number> {
    return (await this.#ledger.account(primary.server)).lost.length
  }

  #writeTo(member: Target): void {
    // Right after a refusal of the open session, a new connection would only cost CPU.
    let refusedAt = Number.NEGATIVE_INFINITY
    const isStandby = (): boolean => performance.now() - refusedAt < PLANS['open session'].everyMs
    for (const kind of ['open session', 'new connection'] as const) {
      const client = new WritingClient({
        ...PLANS[kind],
        connectMs: 3000,
        retryMs: 250,
        target: () => ({ name: member.name, server: applicationAt(member) }),
        work: (session, node) => this.#ledger.write(node, (id) => insert(session, kind, id)),
        isIdle: () => this.isIdle || (kind === 'new connection' && isStandby()),
        attempted: (error) => {
          if (kind === 'open session' && isRefusal(error)) refusedAt = performance.now()
        },
      })
      this.#clients.push(client)
    }
  }
}

async function insert(session: Session, client: ClientKind, id: number) {
  const [row] = await session.query(`INSERT INTO written VALUES (${id}) RETURNING ${PLACE}`, [], WRITE_LIMIT_MS)
  return { client, id, ...placeOf(row) }
}
