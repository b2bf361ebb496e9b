import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { Cluster } from '../../test/harness/cluster.ts'
import { armedPrimary } from '../../test/harness/fast-failover.ts'
import type { Member } from '../../test/harness/member.ts'
import { Patroni } from '../../test/harness/patroni.ts'
import { postgresBin } from '../../test/harness/programs.ts'
import { query, Session } from '../../test/harness/sql.ts'
import { sleep, until } from '../../test/harness/wait.ts'
import { DEFAULT_TIMING } from '../conditions.ts'
import { Volume } from './volume.ts'

const LIMIT_MS = 1_800_000
const MB_PER_SCALE = 15
const SECONDS_AFTER = 35
const MIX = ['-n', '-M', 'prepared', '-c', '8', '-j', '2', '-b', 'select-only@99', '-b', 'simple-update@1', '-P', '1']
const PREWARM = `SELECT pg_prewarm(oid) FROM pg_class WHERE relname LIKE 'pgbench%' AND relkind IN ('r', 'i')`

export interface Setup {
  readonly agent: 'matriarch' | 'patroni'
  readonly patroniVersion: string
  readonly scale: number
  readonly sharedBuffersMb: number
}

/** Transactions in each second. */
export interface Throughput {
  /** The first 10 s of the same clients on the old primary, which was warm. */
  readonly control?: readonly number[]
  readonly before: readonly number[]
  readonly after: readonly number[]
}

/** Two members, each on a volume of its own. */
export class Stage {
  readonly #setup: Setup
  readonly #volumes = new Map<string, Volume>()
  #cluster: Cluster | null = null

  constructor(setup: Setup) {
    this.#setup = setup
  }

  get folders(): readonly string[] {
    return this.#cluster ? [this.#cluster.folder] : []
  }

  /** How long the load runs on the old primary: long enough to warm the standby's cache at the limited rate of warming. */
  get #secondsBefore(): number {
    return 25 + Math.ceil((this.#setup.scale * MB_PER_SCALE) / 25)
  }

  async open(): Promise<void> {
    const { agent, patroniVersion, scale, sharedBuffersMb } = this.#setup
    const members = ['n0', 'n1']
    for (const name of members) {
      const volume = new Volume()
      this.#volumes.set(name, volume)
      await volume.open(3 * scale * MB_PER_SCALE + 8000)
    }
    const cluster = await Cluster.create({
      checkout: process.cwd(),
      scope: 'warm',
      purpose: 'bench',
      members,
      timing: DEFAULT_TIMING,
      parameters: {
        fsync: 'on',
        shared_buffers: `${sharedBuffersMb}MB`,
        checkpoint_timeout: '1h',
        max_wal_size: '2GB',
      },
      dcs: agent === 'matriarch' ? { fast_failover: true, warm_standbys: true } : {},
      placeOf: (name) => ({ dataDir: join(this.#volume(name).path, 'data') }),
    })
    this.#cluster = cluster
    const patroni = agent === 'patroni' ? new Patroni(cluster, patroniVersion) : null
    for (const member of cluster.members) patroni?.assign(member, 'patroni')
    await this.#start(cluster.member('n0'))
    const primary = await cluster.writable(LIMIT_MS)
    await pgbench(primary, ['-i', '-q', '-I', 'dtgvp', '-s', String(scale)])
    await primary.sql('CREATE EXTENSION pg_prewarm')
  }

  /** Empties the standby's caches, runs the load on the primary, and then promotes the standby. `after` is the throughput from the promotion on. */
  async changePrimary(event: 'switchover' | 'failover'): Promise<Throughput> {
    const { cluster, primary, standby } = await this.#ready()
    await standby.stop(LIMIT_MS)
    await this.#volume(standby.name).dropCache()
    await this.#start(standby)
    await cluster.healthy(LIMIT_MS)
    if (this.#setup.agent === 'matriarch') await armedPrimary(cluster, LIMIT_MS)
    const onOld = await throughput(primary, this.#secondsBefore)
    const session = await Session.open(standby.server, 30_000)
    const body = { leader: primary.name, candidate: standby.name }
    const asked = event === 'failover' ? primary.killHost() : primary.rest('POST', '/switchover', body, 120_000)
    const isPromoted = async (): Promise<boolean> =>
      (await session.query('SELECT pg_is_in_recovery() AS standby'))[0]?.['standby'] === false
    await until('the standby is promoted', 180_000, isPromoted).finally(() => session.destroy())
    const after = await throughput(standby, SECONDS_AFTER)
    await asked
    return { control: onOld.slice(0, 10), before: onOld.slice(-10), after }
  }

  /** Measures the throughput of the primary for a minute without `warm_standbys`, and then for a minute with it, which has one round of warming. */
  async cost(): Promise<Throughput> {
    const { primary } = await this.#ready()
    const minute = async (isOn: boolean): Promise<readonly number[]> => {
      const answer = await primary.rest('PATCH', '/config', { warm_standbys: isOn })
      if (answer?.status !== 200) throw new Error(`PATCH /config: ${answer?.status} ${answer?.text}`)
      await query(primary.server, 'CHECKPOINT', [], LIMIT_MS)
      return throughput(primary, 60)
    }
    return { before: await minute(false), after: await minute(true) }
  }

  async close(): Promise<void> {
    await this.#cluster?.destroy()
    for (const volume of this.#volumes.values()) await volume.close()
  }

  async #ready(): Promise<{ cluster: Cluster; primary: Member; standby: Member }> {
    const cluster = this.#cluster as Cluster
    for (const member of cluster.members) if (!member.isRunning) await this.#start(member)
    const primary = await until('the cluster is healthy', LIMIT_MS, () => sleep(500).then(() => cluster.healthy(0)))
    for (const sql of [PREWARM, 'CHECKPOINT']) await query(primary.server, sql, [], LIMIT_MS)
    return { cluster, primary, standby: cluster.members.find((one) => one !== primary) as Member }
  }

  async #start(member: Member): Promise<void> {
    await member.start()
    if (member.agentPid === null) throw new Error(`the agent of ${member.name} has ended`)
    this.#volume(member.name).limit(member.agentPid)
  }

  #volume(name: string): Volume {
    return this.#volumes.get(name) as Volume
  }
}

function pgbench({ server }: Member, words: readonly string[]): Promise<{ readonly stderr: string }> {
  const { host, port, user, password } = server
  const env = { PGHOST: host, PGPORT: String(port), PGUSER: user, PGPASSWORD: password }
  return promisify(execFile)(join(postgresBin(), 'pgbench'), [...words, 'postgres'], { env, timeout: LIMIT_MS })
}

/** Returns pgbench's transactions in each second. If pgbench skips a report, the next one is the mean of both seconds and is used for both. */
async function throughput(member: Member, seconds: number): Promise<readonly number[]> {
  const { stderr } = await pgbench(member, [...MIX, '-T', String(seconds)])
  const each: number[] = []
  for (const [, at, tps] of stderr.matchAll(/^progress: ([\d.]+) s, ([\d.]+) tps/gm))
    while (each.length < Math.round(Number(at))) each.push(Math.round(Number(tps)))
  return each
}
