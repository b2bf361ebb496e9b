import type { Member } from '../harness/member.ts'
import type { Row, ServerAddress, Session } from '../harness/sql.ts'
import { type ClientPlan, isRefusal, QUIET, WRITE_LIMIT_MS, WritingClient } from '../harness/writing-client.ts'
import type { Rng } from '../simulation/engine/random.ts'
import type { Mode } from './checker.ts'
import {
  type Append,
  type History,
  LATE_MS,
  type Moment,
  type Read,
  type Stream,
  type Total,
  type Transfer,
  type Write,
} from './history.ts'
import { INTERRUPTIONS, type Interruption } from './impatience.ts'
import { READ_ROWS } from './reads.ts'
import { ACCOUNTS, APPLICATION, CHURN, PLACE, placeOf, STANDBYS, standbysOf } from './tables.ts'

/** How often each kind of client writes. */
const INSERT_EVERY_MS = 40
const TRANSFER_EVERY_MS = 60
const APPEND_EVERY_MS = 60
const READ_EVERY_MS = 500
const CHURN_EVERY_MS = 100
const READ_NEWEST_EVERY_MS = 100
/** The query timeout of the impatient clients. It ends long before a primary that has lost its standbys is fenced. */
const IMPATIENCE_MS = 50
/** Longer lists would make each append copy more and more. */
const LIST_LENGTH = 200

/** `heavy` adds bulk WAL, impatient clients and reads of the newest rows. It has fewer clients, which reconnect less often: each login costs TLS and SCRAM. */
const WORKLOADS = {
  light: { ofEachKind: 2, observeEveryMs: 20, retryMs: 50, reconnectMs: 0, isApplication: false },
  heavy: { ofEachKind: 1, observeEveryMs: 50, retryMs: 400, reconnectMs: 300, isApplication: true },
  sparse: { ofEachKind: 0, observeEveryMs: 150, retryMs: 400, reconnectMs: 300, isApplication: true },
} as const
export type Workload = keyof typeof WORKLOADS

/** All clients, in this process, with one clock and one account of what they saw. */
export class Clients implements History {
  readonly rows: Write[] = []
  readonly transfers: Transfer[] = []
  readonly appends: Append[] = []
  readonly totals: Total[] = []
  readonly streams: Stream[] = []
  readonly reads: Read[] = []
  /** How many commits were interrupted, and how many of those PostgreSQL then reported as a success. */
  readonly interruptions = { cancel: { sent: 0, acknowledged: 0 }, terminate: { sent: 0, acknowledged: 0 } }
  readonly #pace: (typeof WORKLOADS)[Workload]
  readonly #members: readonly Member[]
  readonly #rng: Rng
  readonly #mode: Mode
  readonly #startedAt = performance.now()
  readonly #running: WritingClient[] = []
  #id = 0
  #lastWriter: string | null = null

  private constructor(members: readonly Member[], mode: Mode, rng: Rng, workload: Workload) {
    this.#pace = WORKLOADS[workload]
    this.#members = members
    this.#mode = mode
    this.#rng = rng
  }

  /** Starts the clients. The tables must exist. @param members all members, because clients are not told which is the primary */
  static start(members: readonly Member[], mode: Mode, rng: Rng, workload: Workload = 'light'): Clients {
    const clients = new Clients(members, mode, rng, workload)
    const { observeEveryMs, reconnectMs } = clients.#pace
    for (const member of members) {
      const observe = (session: Session, node: string) => clients.insert(session, node, `observer of ${node}`)
      clients.#add(() => member, {
        everyMs: observeEveryMs,
        retryMs: reconnectMs,
        session: 'kept at a standby',
        work: observe,
      })
      clients.#add(() => member, { everyMs: READ_EVERY_MS, work: clients.#read.bind(clients) })
      if (workload === 'heavy')
        clients.#add(() => member, {
          everyMs: READ_NEWEST_EVERY_MS,
          retryMs: READ_NEWEST_EVERY_MS + reconnectMs,
          work: clients.#readNewest.bind(clients),
        })
    }
    if (workload === 'heavy') {
      clients.#follow(CHURN_EVERY_MS, (session) => session.query(CHURN, [], LATE_MS))
      for (const how of ['cancel', 'terminate'] as const)
        clients.#follow(INSERT_EVERY_MS, (session, node) => clients.#insertImpatiently(session, node, how))
    }
    for (let i = 1; i <= clients.#pace.ofEachKind; i += 1) {
      clients.#follow(INSERT_EVERY_MS, (session, node) => clients.insert(session, node, `rows${i}`))
      clients.#follow(TRANSFER_EVERY_MS, (session, node) => clients.#transfer(session, node, `bank${i}`))
      clients.#follow(APPEND_EVERY_MS, (session, node) => clients.#append(session, node, `lists${i}`))
    }
    return clients
  }

  /** Milliseconds since the clients began. */
  now(): Moment {
    return performance.now() - this.#startedAt
  }

  /** The member that acknowledged the last write, or `null` before the first. */
  get lastWriter(): string | null {
    return this.#lastWriter
  }

  async stop(): Promise<void> {
    await Promise.all(this.#running.map((client) => client.stop()))
  }

  #add(next: () => Member, plan: Omit<ClientPlan, 'target' | 'patienceMs'>): void {
    const { isApplication } = this.#pace
    const target = () => {
      const { name, server } = next()
      return { name, server: { ...server, ...(isApplication ? APPLICATION : { settings: QUIET }) } }
    }
    // A TLS handshake and SCRAM need several round trips, each of which waits for a processor.
    const connectMs = isApplication ? 3000 : 1000
    this.#running.push(new WritingClient({ ...plan, target, connectMs, patienceMs: LATE_MS }))
  }

  /** Adds a client that stays with a member for as long as its writes succeed, and tries the next member after an error. */
  #follow(everyMs: number, work: ClientPlan['work']): void {
    let sessions = 0
    const next = (): Member => this.#members[sessions++ % this.#members.length] as Member
    this.#add(next, { everyMs, retryMs: this.#pace.retryMs, work })
  }

  /**
   * Runs a write. In asynchronous mode the client gives up after `LATE_MS`, because without a synchronous standby nothing can keep a frozen host from
   * acknowledging a pending statement once it thaws.
   */
  #write(session: Session, sql: string, values: readonly unknown[] = []): Promise<readonly Row[]> {
    return session.query(sql, values, this.#mode === 'async' ? LATE_MS : WRITE_LIMIT_MS)
  }

  async #readNewest(session: Session, node: string): Promise<void> {
    // Unlike pg_is_in_recovery(), this setting cannot change after the snapshot was taken.
    const newest = `SELECT current_setting('transaction_read_only') = 'off' AS writable,
      ARRAY(SELECT id::int FROM written ORDER BY written.id DESC LIMIT ${READ_ROWS}) AS ids`
    const sent = { node, sentAt: this.now() }
    const [row] = await session.query(newest, [], LATE_MS)
    const ids = row?.['ids'] as readonly number[]
    this.reads.push({ ...sent, at: this.now(), isPrimary: row?.['writable'] === true, newest: ids })
  }

  /** Reads the sum of all accounts at one member, primary or not, and who its replicas are. */
  async #read(session: Session, node: string): Promise<void> {
    const [row] = await session.query(
      `SELECT sum(balance)::int AS sum, NOT pg_is_in_recovery() AS writable,
         ARRAY(SELECT application_name FROM pg_stat_replication
           WHERE state = 'streaming' AND (sync_state <> 'async' OR $1)) AS replicas FROM account`,
      [this.#mode === 'async'],
      LATE_MS,
    )
    this.totals.push({ node, at: this.now(), sum: Number(row?.['sum']) })
    const replicas = row?.['replicas'] as readonly string[]
    if (row?.['writable'] === true) this.streams.push({ at: this.now(), primary: node, replicas })
  }

  async insert(session: Session, node: string, client: string): Promise<void> {
    const write = this.#sent(client, node)
    const insert = `INSERT INTO written (id, client) VALUES ($1, $2) RETURNING ${PLACE}, ${STANDBYS}`
    await this.#record(this.rows, write, () => this.#write(session, insert, [write.id, client]))
  }

  /** Like a driver with a query timeout, this client believes a success that comes after it has given up. */
  async #insertImpatiently(session: Session, node: string, how: Interruption): Promise<void> {
    const server = this.#members.find(({ name }) => name === node)?.server as ServerAddress
    let interrupted = 0
    const timer = setTimeout(() => {
      interrupted = 1
      this.interruptions[how].sent += 1
      INTERRUPTIONS[how](session, { ...server, ...APPLICATION })
    }, IMPATIENCE_MS)
    await this.insert(session, node, how).finally(() => clearTimeout(timer))
    this.interruptions[how].acknowledged += interrupted
  }

  /** A transfer takes several statements, so that a server can go away in the middle of it. */
  async #transfer(session: Session, node: string, client: string): Promise<void> {
    const from = this.#rng.int(1, ACCOUNTS)
    const to = 1 + (from % ACCOUNTS)
    const amount = this.#rng.int(1, 100)
    const transfer = { ...this.#sent(client, node), from, to, amount }
    const change = 'UPDATE account SET balance = balance + $2 WHERE id = $1'
    await this.#record(this.transfers, transfer, async () => {
      await this.#write(session, 'BEGIN')
      await this.#write(session, change, [Math.min(from, to), from < to ? -amount : amount])
      await this.#write(session, change, [Math.max(from, to), from < to ? amount : -amount])
      const insert = `INSERT INTO transfer VALUES ($1, $2, $3, $4) RETURNING ${PLACE}, ${STANDBYS}`
      const rows = await this.#write(session, insert, [transfer.id, from, to, amount])
      await this.#write(session, 'COMMIT')
      return rows
    })
  }

  async #append(session: Session, node: string, client: string): Promise<void> {
    const sent = this.#sent(client, node)
    const append = { ...sent, list: Math.floor(this.appends.length / LIST_LENGTH), length: null }
    await this.#record(this.appends, append, () =>
      this.#write(
        session,
        `INSERT INTO list AS l VALUES ($1, ARRAY[$2::bigint]) ON CONFLICT (id) DO UPDATE SET items = l.items || $2::bigint
           RETURNING cardinality(items) AS length, ${PLACE}, ${STANDBYS}`,
        [append.list, append.id],
      ),
    )
  }

  #sent(client: string, node: string): Write {
    this.#id += 1
    return { client, node, id: this.#id, sentAt: this.now(), at: null, position: null, timeline: null }
  }

  /** A refused write did not happen and is not recorded. A write without an answer is recorded with an unknown outcome. */
  async #record<W extends Write>(kept: W[], write: W, run: () => Promise<readonly Row[]>): Promise<void> {
    try {
      const [row] = await run()
      const length = row?.['length'] === undefined ? {} : { length: Number(row['length']) }
      kept.push({
        ...write,
        ...length,
        ...placeOf(row),
        standbys: standbysOf(String(row?.['standbys'])),
        at: this.now(),
      })
      if (this.now() - write.sentAt <= LATE_MS) this.#lastWriter = write.node
    } catch (error) {
      if (!isRefusal(error)) kept.push(write)
      throw error
    }
  }
}
