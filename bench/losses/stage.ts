import { type End, endAll, repeat } from '../../test/chaos/gray-faults.ts'
import { boot, powerOff } from '../../test/chaos/host-faults.ts'
import type { Machine } from '../../test/chaos/machine.ts'
import { DEFAULT_TIMING, QuickStartMember } from '../../test/chaos/quick-start.ts'
import { World } from '../../test/chaos/world.ts'
import { isArmed } from '../../test/harness/fast-failover.ts'
import type { Member } from '../../test/harness/member.ts'
import { Patroni } from '../../test/harness/patroni.ts'
import { freePorts } from '../../test/harness/ports.ts'
import { processTitle, processTree, resourceUse } from '../../test/harness/processes.ts'
import { Session } from '../../test/harness/sql.ts'
import { sleep, until } from '../../test/harness/wait.ts'
import { gapsOf } from '../gray/gaps.ts'
import { applicationAt, Writers } from '../gray/writers.ts'
import { createMixTables, losePackets, startWorkload } from './mix.ts'
import { ledRaft, writtenPhases } from './phases.ts'
import type { PlannedLoss } from './plan.ts'
import { proxiesAt, startProxies } from './proxies.ts'
import type { Outcome, Path, Series } from './record.ts'

const START_LIMIT_MS = 240_000
const REJOIN_LIMIT_MS = 120_000
const OUTAGE_LIMIT_MS = 120_000
const MEMORY_EVERY_MS = 2000
/** Patroni accepts no shorter `ttl` or `retry_timeout`. */
export const SHORTEST_TIMING = { ttl: 20, loopWait: 2, retryTimeout: 3 } as const

/** pg_rewind copies all of `pg_wal`, which would take most of a run's time. */
const LITTLE_WAL = { wal_keep_size: '16MB', min_wal_size: '32MB', max_wal_size: '64MB' }

/** What `matriarch init` sets, as far as Patroni has it. */
const PATRONI_SETTINGS = {
  synchronous_mode: 'quorum',
  synchronous_mode_strict: true,
  synchronous_node_count: 1,
  postgresql: { use_pg_rewind: true, parameters: { max_connections: 200, ...LITTLE_WAL } },
}

/** The facts of an event so far. They are collected step by step, so that a failed event keeps them. */
export type Notes = { -readonly [Key in keyof Outcome]?: Outcome[Key] }

/** A cluster with its clients, which loses one primary after the other. */
export class Stage {
  readonly world: World
  readonly #series: Series
  readonly #writers = new Writers()
  readonly #paths: readonly Path[]
  readonly #ends: End[] = []
  #dark: Parameters<typeof boot>[0] = []
  #counted = { acknowledged: 0, lost: 0 }
  #pssKb = 0
  #lastLost: string | null = null

  private constructor(world: World, series: Series) {
    this.world = world
    this.#series = series
    const proxied: readonly Path[] = series.hasHaproxy ? ['pgbouncer', 'haproxy'] : ['pgbouncer']
    this.#paths = series.agent === 'patroni' ? ['direct'] : ['direct', ...proxied]
  }

  static async create(series: Series, machine: Machine): Promise<Stage> {
    const isShortest = series.ttl === SHORTEST_TIMING.ttl
    const world = await World.create({
      mode: 'quorum',
      timing: isShortest ? SHORTEST_TIMING : DEFAULT_TIMING,
      machine: { ...machine, faketime: null, syncs: 'no sync is slowed down here' },
      hasVolumes: true,
      ...(series.agent === 'patroni'
        ? { dcs: PATRONI_SETTINGS, stores: ['etcd1'], lengthMs: 1_800_000, label: isShortest ? 'F' : 'E' }
        : { quickStart: 3, label: 'D' }),
    })
    return new Stage(world, series)
  }

  async start(): Promise<void> {
    const { cluster } = this.world
    const { agent, version, timeout } = this.#series
    const patroni = agent === 'patroni' ? new Patroni(cluster, version) : null
    for (const member of cluster.members) {
      patroni?.assign(member, 'patroni')
      if (member instanceof QuickStartMember) adapt(member, timeout)
      await member.start()
    }
    const primary = await this.world.healthy(START_LIMIT_MS)
    await until('both standbys are in the quorum', START_LIMIT_MS, async () => {
      await sleep(200)
      return (await cluster.rows()).filter(({ role }) => role === 'quorum_standby').length === 2
    })
    await createMixTables(this.world, primary)
    const [pgbouncer = 0, haproxy = 0] = await freePorts(2)
    const ports = { pgbouncer, haproxy: this.#series.hasHaproxy ? haproxy : null }
    const proxies = patroni ? [] : proxiesAt(primary, ports)
    await this.#writers.start(primary, [...cluster.members, ...proxies])
    // The quick start's pg_hba.conf accepts only SCRAM.
    const { user, password } = applicationAt(primary)
    await primary.sql(`SET password_encryption = 'scram-sha-256'; ALTER ROLE ${user} PASSWORD '${password}'`)
    if (!patroni) this.#ends.push(await startProxies(cluster, primary, ports))
    this.#ends.push(repeat(MEMORY_EVERY_MS, async () => this.#sampleMemory()))
    await this.#commitsAfter(performance.now())
  }

  /** The host that was lost last comes back, and then the primary's is lost. */
  async lose(plan: PlannedLoss, notes: Notes): Promise<void> {
    const { world } = this
    const begunAt = performance.now()
    this.#pssKb = 0
    const primary = await world.cluster.writable(REJOIN_LIMIT_MS)
    const mix = [await startWorkload(world, primary, plan)]
    try {
      await boot(this.#dark)
      this.#dark = []
      await streamsToAll(primary)
      notes.rejoinMs = Math.round(performance.now() - begunAt)
      if (plan.losesPackets) mix.push(await losePackets(world))
      await sleep(this.#series.wait * 1000 + plan.delayMs)
      await this.#measure(primary, begunAt, notes)
    } finally {
      await endAll(...mix)()
      notes.pssMb = Math.ceil(this.#pssKb / 102.4) / 10
    }
    // The list is copied before the query, so every row in it was acknowledged before the query's snapshot.
    const acknowledged = [...this.#writers.writes]
    const rows = await (await world.cluster.writable(REJOIN_LIMIT_MS)).sql('SELECT id FROM written')
    const present = new Set(rows.map((row) => Number(row['id'])))
    const counted = {
      acknowledged: acknowledged.length,
      lost: acknowledged.filter(({ id }) => !present.has(id)).length,
    }
    notes.acknowledged = counted.acknowledged - this.#counted.acknowledged
    notes.lostCommits = counted.lost - this.#counted.lost
    this.#counted = counted
  }

  /** Restores the cluster after a failed event. @throws if it does not become healthy */
  async recover(): Promise<void> {
    await boot(this.#dark)
    this.#dark = []
    await this.world.cluster.revive()
    await this.world.healthy(REJOIN_LIMIT_MS / 4)
  }

  async close(keep: boolean): Promise<void> {
    for (const end of this.#ends) await end()
    await Promise.all([this.#writers.stop(), this.world.close({ keep })])
  }

  async #measure(primary: Member, begunAt: number, notes: Notes): Promise<void> {
    const { world } = this
    const isOurs = this.#series.agent === 'matriarch'
    const survivors = world.cluster.members.filter((member) => member !== primary)
    // A standby is asked, because that work would delay the primary's heartbeats right before every loss.
    const teller = survivors.find(({ name }) => name !== this.#lastLost)
    const state = isOurs ? await teller?.rest('GET', '/dashboard/state') : null
    notes.forecast = (state?.json as { readonly ifLeaderIsLost?: string } | null | undefined)?.ifLeaderIsLost ?? null
    notes.lost = primary.name
    this.#lastLost = primary.name
    notes.isArmed = isArmed(primary)
    // The host is unplugged first, because a kernel that outlived its processes would still acknowledge packets.
    await world.network.unplug(primary.name)
    const [lostAt, lostAtDate] = [performance.now(), Date.now()]
    this.#dark = await powerOff(world, [primary])
    notes.ledRaft = ledRaft(primary)
    notes.gapBeforeMs = Math.ceil(gapsOf(this.#times('direct'), begunAt, lostAt).longestMs)
    try {
      await this.#commitsAfter(lostAt)
    } finally {
      const gapOn = (path: Path): number => {
        const times = this.#times(path)
        const from = times.findLast((at) => at < lostAt) ?? begunAt
        return Math.ceil(gapsOf(times, from, performance.now()).longestMs)
      }
      notes.gapMs = Object.fromEntries(this.#paths.map((path) => [path, gapOn(path)]))
      if (isOurs) notes.phasesMs = await writtenPhases(survivors, lostAtDate)
    }
  }

  /** Behind a proxy only the open session counts, because it is the one that hangs on the lost host. */
  #writesOn(path: Path): Writers['writes'] {
    const { names } = this.world
    return this.#writers.writes.filter(({ node, client }) =>
      path === 'direct' ? names.includes(node) : node === path && client === 'open session',
    )
  }

  #times(path: Path): readonly number[] {
    return this.#writesOn(path).map(({ at }) => at)
  }

  async #commitsAfter(time: number): Promise<void> {
    for (const path of this.#paths)
      await until(`a commit succeeds (${path})`, OUTAGE_LIMIT_MS, async () => {
        await sleep(100)
        return this.#writesOn(path).some(({ sentAt }) => sentAt > time)
      })
  }

  #sampleMemory(): void {
    for (const { agentPid } of this.world.cluster.members) {
      const own =
        agentPid === null ? [] : processTree(agentPid).filter((pid) => !processTitle(pid).includes('postgres'))
      this.#pssKb = Math.max(
        this.#pssKb,
        own.reduce((sum, pid) => sum + resourceUse(pid).pssKb, 0),
      )
    }
  }
}

function adapt({ config, dynamicConfig }: QuickStartMember, timeout: number | null): void {
  for (const { postgresql } of [config, dynamicConfig])
    Object.assign((postgresql as { readonly parameters: object }).parameters, LITTLE_WAL)
  if (timeout !== null) dynamicConfig['fast_failover_timeout'] = timeout
}

async function streamsToAll({ name, server }: Member): Promise<void> {
  const streaming = "SELECT FROM pg_stat_replication WHERE state = 'streaming' AND application_name ~ '^n[0-9]$'"
  // A single session is used, because each login would take CPU from the member that rejoins.
  const session = await Session.open(server, REJOIN_LIMIT_MS)
  await until(`both standbys stream from ${name}`, REJOIN_LIMIT_MS, async () => {
    await sleep(70)
    return (await session.query(streaming)).length === 2
  }).finally(() => session.destroy())
}
