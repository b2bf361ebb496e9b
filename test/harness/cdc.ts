import assert from 'node:assert/strict'
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { Cluster } from './cluster.ts'
import { ctl } from './ctl.ts'
import { type Member, SUPERUSER } from './member.ts'
import type { StoreKind } from './store.ts'
import { sleep, until } from './wait.ts'
import { Writer } from './writer.ts'

export const CDC_LIMIT_MS = 90_000
const TIMING = { ttl: 30, loopWait: 1, retryTimeout: 10 }
const BASE = { checkout: process.cwd(), timing: TIMING }

/** A cluster with logical decoding, set up as the manual says. */
export async function decodingCluster(
  store: StoreKind,
  members: readonly string[],
  dcs: Readonly<Record<string, unknown>> = {},
  more: Readonly<Record<string, string>> = {},
): Promise<Cluster> {
  const parameters = { wal_level: 'logical', wal_log_hints: 'on', shared_buffers: '16MB', hot_standby_feedback: 'on' }
  return Cluster.create({
    ...BASE,
    store,
    scope: 'cdc',
    purpose: 'cdc',
    members,
    dcs: { ...dcs, postgresql: { use_pg_rewind: true, parameters: { ...parameters, ...more } } },
  })
}

export async function hasFailoverSlots(member: Member): Promise<boolean> {
  const [row] = await member.sql("SELECT current_setting('server_version_num')::int >= 170000 AS has")
  return row?.['has'] === true
}

export async function configure(cluster: Cluster, changes: Readonly<Record<string, unknown>>): Promise<void> {
  const leader = await cluster.writable(CDC_LIMIT_MS)
  assert.equal((await leader.rest('PATCH', '/config', changes))?.status, 200)
}

/** Waits until every running standby says that it could serve these slots. @returns the primary */
export async function slotsReady(cluster: Cluster, slots: readonly string[]): Promise<Member> {
  const leader = await cluster.healthy(CDC_LIMIT_MS)
  const isNew = await hasFailoverSlots(leader)
  for (const member of cluster.members.filter((one) => one.isRunning))
    await until(`${member.name} is ready for ${slots.join()}`, CDC_LIMIT_MS, async () => {
      const key = JSON.parse((await cluster.store.get(cluster.key(`members/${member.name}`))) ?? '{}')
      const isCurrent = key.role === (member === leader ? 'primary' : 'replica') && key.xlog_location !== undefined
      if (isCurrent && slots.every((slot) => key.logical_slots?.[slot] === 'ready')) return true
      // A new copy of a failover slot waits for a running-transactions record, which PostgreSQL logs only every 15 s.
      if (isNew) await leader.sql('SELECT txid_current(), pg_log_standby_snapshot()')
      await sleep(200)
      throw new Error(JSON.stringify(key.logical_slots))
    })
  return leader
}

/** Waits until the output of `status` matches, or no longer matches if `isSaid` is false. Returns the output as one line. */
export function statusMatches(cluster: Cluster, pattern: RegExp, isSaid = true): Promise<string> {
  return until(`status ${isSaid ? 'says' : 'no longer says'} ${pattern}`, CDC_LIMIT_MS, async () => {
    const text = (await ctl(cluster, ['status'])).stdout.replace(/\s+/g, ' ')
    if (pattern.test(text) !== isSaid) throw new Error(text)
    return text
  })
}

export interface CaptureResult {
  readonly acknowledged: number
  /** For each consumer: rows of the primary that it never got, rows that it got again, and rows that the primary lacks. */
  readonly consumers: Readonly<Record<string, { missed: number; repeated: number; phantom: number }>>
}

const SLOTS = ['changes', 'copy']

/**
 * Writes to a cluster and runs two consumers: pg_recvlogical on a permanent slot, and a subscription of another server.
 * The subscription uses a failover slot if PostgreSQL supports them.
 */
export class Capture {
  readonly #cluster: Cluster
  readonly #received: number[] = []
  #subscriber: Cluster | null = null
  #writer: Writer | null = null
  #receiver: ChildProcess | null = null
  #receiverErrors = ''

  constructor(cluster: Cluster) {
    this.#cluster = cluster
  }

  async start(): Promise<void> {
    const cluster = this.#cluster
    const parameters = { wal_retrieve_retry_interval: '300ms', wal_receiver_status_interval: '1s' }
    this.#subscriber = await Cluster.create({ ...BASE, scope: 'sink', purpose: 'sink', members: ['sink'], parameters })
    await this.#subscriber.bootstrap(CDC_LIMIT_MS)
    const leader = await cluster.healthy(CDC_LIMIT_MS)
    await leader.sql('CREATE TABLE ledger (seq bigint PRIMARY KEY, node text NOT NULL)')
    await leader.sql('CREATE PUBLICATION everything FOR TABLE ledger')
    const isNew = await hasFailoverSlots(leader)
    const logical = (plugin: string) => ({ type: 'logical', database: 'postgres', plugin })
    const slots = { changes: logical('test_decoding'), ...(isNew ? {} : { copy: logical('pgoutput') }) }
    const synchronized = { postgresql: { parameters: { sync_replication_slots: 'on' } } }
    await configure(cluster, { slots, manage_synchronized_standby_slots: true, ...(isNew ? synchronized : {}) })
    await slotsReady(cluster, Object.keys(slots))
    // The table has no key, so that a row that arrives twice is counted.
    await this.#sink('CREATE TABLE ledger (seq bigint, node text)')
    const options = `copy_data = false, ${isNew ? 'failover = true' : 'create_slot = false'}`
    const connection = `${this.#conninfo()} password=${SUPERUSER.password}`
    await this.#sink(`CREATE SUBSCRIPTION copy CONNECTION '${connection}' PUBLICATION everything WITH (${options})`)
    this.#startReceiver()
    this.#writer = await Writer.start(cluster, { everyMs: 25 })
    await slotsReady(cluster, SLOTS)
  }

  async consumersOff(): Promise<void> {
    await this.#sink('ALTER SUBSCRIPTION copy DISABLE')
    await this.#stopReceiver()
  }

  async consumersOn(): Promise<void> {
    await this.#sink('ALTER SUBSCRIPTION copy ENABLE')
    this.#startReceiver()
  }

  /** Switches over to the next member in turn. It does not wait for the slots, because the leader must do that itself. */
  async switchover(): Promise<void> {
    const { members } = this.#cluster
    const leader = await this.#synchronous()
    const next = members[(members.indexOf(leader) + 1) % members.length] as Member
    const answer = await leader.rest('POST', '/switchover', { leader: leader.name, candidate: next.name }, 60_000)
    assert.equal(answer?.status, 200, JSON.stringify(answer))
    await this.#written(next)
  }

  /** Kills the primary's agent and server, deletes the leader lock instead of waiting for it, and restarts the member. */
  async failover(): Promise<void> {
    const cluster = this.#cluster
    await slotsReady(cluster, SLOTS)
    const leader = await this.#synchronous()
    await leader.killHost()
    await cluster.store.delete(cluster.key('leader'))
    const next = await cluster.writable(CDC_LIMIT_MS, { otherThan: leader })
    await leader.start()
    await this.#written(next)
  }

  /** Waits until the slots are ready after a failover with a rewind. The consumers must be running. */
  async recovered(): Promise<void> {
    await slotsReady(this.#cluster, SLOTS)
  }

  /** Ends the writes, lets the consumers catch up, and compares them with the primary. */
  async finish(): Promise<CaptureResult> {
    const writer = this.#writer as Writer
    await writer.stop()
    const leader = await this.#cluster.healthy(CDC_LIMIT_MS)
    await leader.sql("INSERT INTO ledger VALUES (0, 'last')")
    const status = JSON.parse((await this.#cluster.store.get(this.#cluster.key('status'))) ?? '{}')
    const gaps = SLOTS.map((slot) => status.logical_slots[slot].gap)
    assert.deepEqual(gaps, [undefined, undefined], 'a gap is reported')
    const numbers = (rows: readonly Readonly<Record<string, unknown>>[]) => rows.map((row) => Number(row['seq']))
    const committed = new Set(numbers(await leader.sql('SELECT seq FROM ledger')))
    assert.deepEqual(
      writer.acknowledged.filter(({ seq }) => !committed.has(seq)),
      [],
      'the primary lost commits',
    )
    await until('pg_recvlogical has the last row', CDC_LIMIT_MS, () => {
      if (!this.#received.includes(0)) throw new Error(this.#receiverErrors)
      return true
    })
    const isThere = async () => (await this.#sink('SELECT FROM ledger WHERE seq = 0')).length > 0
    await until('the subscriber has the last row', CDC_LIMIT_MS, isThere)
    const compared = (rows: readonly number[]) => {
      const got = new Set(rows)
      const missed = [...committed].filter((seq) => !got.has(seq)).length
      return { missed, repeated: rows.length - got.size, phantom: [...got].filter((seq) => !committed.has(seq)).length }
    }
    const subscription = compared(numbers(await this.#sink('SELECT seq FROM ledger')))
    return {
      acknowledged: writer.acknowledged.length,
      consumers: { pg_recvlogical: compared(this.#received), subscription },
    }
  }

  async destroy(): Promise<void> {
    await this.#stopReceiver()
    await this.#writer?.stop()
    await this.#subscriber?.destroy()
  }

  /** @returns the primary, once the DCS names every standby as synchronous */
  async #synchronous(): Promise<Member> {
    const cluster = this.#cluster
    const leader = await cluster.healthy(CDC_LIMIT_MS)
    await until('every standby is synchronous', CDC_LIMIT_MS, async () => {
      const key = JSON.parse((await cluster.store.get(cluster.key('sync'))) ?? '{}')
      return key.leader === leader.name && key.sync_standby?.split(',').length === cluster.members.length - 1
    })
    return leader
  }

  async #written(member: Member): Promise<void> {
    const since = performance.now()
    await until(`${member.name} takes writes`, CDC_LIMIT_MS, () => this.#writer?.firstWrite(member.name, since))
  }

  #sink(sql: string): ReturnType<Member['sql']> {
    return (this.#subscriber as Cluster).member('sink').sql(sql)
  }

  #conninfo(): string {
    const { members } = this.#cluster
    const where = `host=${members.map(({ server }) => server.host).join()} port=${members.map(({ pgPort }) => pgPort).join()}`
    return `${where} user=${SUPERUSER.user} dbname=postgres target_session_attrs=read-write`
  }

  /** Starts pg_recvlogical, which reconnects by itself and resumes at the position that it has reached. */
  #startReceiver(): void {
    const program = join(this.#cluster.programs.postgresBin, 'pg_recvlogical')
    const options = ['--start', '--slot=changes', '--file=-', '--status-interval=1', '--fsync-interval=1']
    const env = { ...process.env, PGPASSWORD: SUPERUSER.password }
    const child = spawn(program, ['--dbname', this.#conninfo(), ...options], { env })
    createInterface({ input: child.stdout }).on('line', (line) => {
      const seq = /^table public\.ledger: INSERT: seq\[bigint\]:(\d+) /.exec(line)?.[1]
      if (seq !== undefined) this.#received.push(Number(seq))
    })
    child.stderr.on(
      'data',
      (chunk: Buffer) => (this.#receiverErrors = (this.#receiverErrors + chunk.toString()).slice(-2000)),
    )
    this.#receiver = child
  }

  async #stopReceiver(): Promise<void> {
    const child = this.#receiver
    this.#receiver = null
    if (!child || child.exitCode !== null) return
    child.kill('SIGKILL')
    await once(child, 'close')
  }
}

export function assertNothingMissed({ acknowledged, consumers }: CaptureResult): void {
  assert.ok(acknowledged > 0)
  const missed = Object.fromEntries(Object.entries(consumers).map(([name, one]) => [name, one.missed]))
  assert.deepEqual(missed, { pg_recvlogical: 0, subscription: 0 })
  assert.equal(consumers['subscription']?.repeated, 0)
}
