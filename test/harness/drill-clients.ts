import { randomBytes } from 'node:crypto'
import { analyseRecording, commitsOf, type Findings, longestOutage } from '../../src/ctl/drill/checker.ts'
import type { Commit } from '../../src/ctl/drill/record.ts'
import { DrillTable } from '../../src/ctl/drill/table.ts'
import { Writers } from '../../src/ctl/drill/writers.ts'
import type { Keywords, SqlClient, SqlSession } from '../../src/ctl/sql/client.ts'
import { pgClient } from '../../src/ctl/sql/pg-client.ts'
import { systemClock } from '../../src/system/clock.ts'
import type { Cluster } from './cluster.ts'
import type { Member } from './member.ts'
import type { ServerAddress } from './sql.ts'
import { until } from './wait.ts'

const LIMIT_MS = 60_000

type Written = Pick<Cluster, 'ended' | 'healthy'> & { readonly members: readonly Member[] }

export interface ClientOptions {
  /** The time between two commits of a client, and its pause before a new connection. Default: 10. */
  readonly everyMs?: number
  /** An existing role that writes in place of the superuser, with the superuser's password. */
  readonly role?: string
  /** Each statement gets a connection of its own. This detects a server that serves existing sessions but refuses new ones. */
  readonly connectsEachTime?: boolean
  /** One more client writes to this address. Its commits have the target `null`. */
  readonly application?: ServerAddress
}

/**
 * The clients and the checker of `matriarchctl drill`, for the demo and the benchmarks. Times are those of `performance.now()`.
 * Tests use `Writer`, which shares no code with the product.
 */
export class DrillClients {
  readonly #cluster: Written
  readonly #table: DrillTable
  readonly #writers: Writers
  #stopped: Promise<number> | null = null

  private constructor(cluster: Written, { everyMs = 10, connectsEachTime }: ClientOptions) {
    const link = { sql: pgClient({}, systemClock), clock: systemClock }
    this.#cluster = cluster
    this.#table = new DrillTable(link, randomBytes(6).toString('hex'))
    this.#writers = new Writers({
      clock: link.clock,
      sql: connectsEachTime ? connectingEachTime(link.sql) : link.sql,
      table: this.#table,
      now: () => performance.now(),
      everyMs,
      retryMs: everyMs,
    })
    cluster.ended.addEventListener('abort', this.#end)
  }

  /** Returns when every running member has the table. */
  static async start(cluster: Written, options: ClientOptions = {}): Promise<DrillClients> {
    const { role, application } = options
    const clients = new DrillClients(cluster, options)
    const created = await clients.#table.create(loginAt((await cluster.healthy(LIMIT_MS)).server), role ?? null)
    if ('kind' in created) throw new Error(created.message)
    const running = cluster.members.filter(({ isRunning }) => isRunning)
    for (const member of running)
      await until(`${member.name} has the table`, LIMIT_MS, () => member.sql(`SELECT FROM ${clients.#table.name}`))
    for (const { name, server } of cluster.members)
      clients.#writers.writeTo(name, [loginAt({ ...server, user: role ?? server.user })])
    if (application) clients.#writers.writeTo(null, [loginAt(application)])
    return clients
  }

  /** The commits of all clients, in the order in which they were acknowledged. */
  get commits(): readonly Commit[] {
    return commitsOf(this.#writers.attempts)
  }

  /** The longest time between two commits that ended after `since`. */
  outageMs(since: number): number {
    return longestOutage(this.commits, since, since).ms
  }

  /** @returns when the clients stopped sending */
  stop(): Promise<number> {
    this.#cluster.ended.removeEventListener('abort', this.#end)
    this.#stopped ??= this.#writers.stop()
    return this.#stopped
  }

  /** Stops the clients, and checks their attempts against the rows of the primary. @param leader the primary, if the cluster need not be healthy */
  async findings(
    since: number,
    leader?: Pick<Member, 'name' | 'server'>,
  ): Promise<Findings & { readonly lost: number }> {
    const endedAt = await this.stop()
    const primary = leader ?? (await this.#cluster.healthy(LIMIT_MS))
    const rows = await this.#table.rows(loginAt(primary.server))
    if ('kind' in rows) throw new Error(`${primary.name}: ${rows.message}`)
    const expected = this.#cluster.members.map(({ name }) => name)
    const final = { kind: 'read', member: primary.name, rows } as const
    const found = analyseRecording({
      attempts: this.#writers.attempts,
      readyAt: since,
      causedAt: since,
      endedAt,
      expected,
      local: null,
      final,
    })
    return { ...found, lost: found.losses.flatMap((loss) => loss.rows).length }
  }

  readonly #end = (): void => void this.stop()
}

/** The default `sslmode` would connect twice to a server without TLS, which would add to an outage. */
function loginAt({ host = '127.0.0.1', port, user, password, ca, requiresTls }: ServerAddress): Keywords {
  const sslmode = ca === undefined && !requiresTls ? 'disable' : 'require'
  return { host, port: String(port), user, password, dbname: 'postgres', sslmode }
}

function connectingEachTime(sql: SqlClient): SqlClient {
  const sessionAt = (server: Keywords): SqlSession => {
    let open: SqlSession | null = null
    return {
      run: async (text) => {
        const connected = await sql.connect(server)
        if (connected.kind === 'failed') return connected
        open = connected.session
        return connected.session.run(text).finally(() => connected.session.close())
      },
      close: () => open?.close(),
    }
  }
  return { connect: async (server) => ({ kind: 'connected', session: sessionAt(server) }) }
}
