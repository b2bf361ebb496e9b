import { execFileSync } from 'node:child_process'
import { existsSync, mkdirSync, rmSync } from 'node:fs'
import { resolve } from 'node:path'
import { setUpBackups } from '../test/chaos/backups.ts'
import type { End } from '../test/chaos/gray-faults.ts'
import type { Machine } from '../test/chaos/machine.ts'
import { stateDirOf } from '../test/chaos/quick-start.ts'
import { World } from '../test/chaos/world.ts'
import { backupFile, shareRepository } from '../test/harness/backup-repository.ts'
import { buildRelease } from '../test/harness/checkouts.ts'
import { Cluster } from '../test/harness/cluster.ts'
import { run } from '../test/harness/ctl.ts'
import { armedPrimary } from '../test/harness/fast-failover.ts'
import { signalHost } from '../test/harness/host-processes.ts'
import type { ConfigDocument, Member, Timing } from '../test/harness/member.ts'
import { Patroni } from '../test/harness/patroni.ts'
import { RaftGroup } from '../test/harness/raft-group.ts'
import { asUser, serverUser } from '../test/harness/server-user.ts'
import type { ServerAddress } from '../test/harness/sql.ts'
import { sleep, until } from '../test/harness/wait.ts'
import { AGENT_TITLES, type Conditions } from './conditions.ts'
import { fill, parametersFor } from './load.ts'
import { startRouter } from './router.ts'
import type { Figures } from './run.ts'

export const HEAL_MS = 180_000
/** The pause between two polls of the cluster. Each poll logs in at several servers, which takes CPU time from them. */
const LOOK_MS = 250

export interface BenchOptions {
  readonly agent: string
  readonly conditions: Conditions
  readonly members: number
  readonly patroniVersion: string
  readonly withRouter: boolean
  readonly showsLogs: boolean
  /** How long the agents are watched at rest. */
  readonly restMs: number
  /** The time between two commits of a client, which is also the precision of an outage. */
  readonly everyMs: number
  /** The hosts get the library that `delaySyncs` needs. */
  readonly slowsSyncs?: true
}

/** One agent's cluster, which all scenarios and repetitions share. */
export class Bench {
  readonly options: BenchOptions
  readonly cluster: Cluster
  /** The address of PgBouncer, if the router steers one. */
  router: ServerAddress | null = null
  bootstrap: Figures | null = null
  /** How many runs have begun on this cluster. */
  runs = 0
  readonly #world: World | null
  #stopRouter: End | null = null
  #closed: Promise<void> | null = null

  private constructor(options: BenchOptions, cluster: Cluster, world: World | null) {
    this.options = options
    this.cluster = cluster
    this.#world = world
  }

  /** @param label a capital letter that no other cluster of this process has */
  static async create(options: BenchOptions, machine: Machine, label: string): Promise<Bench> {
    const { agent, conditions, members } = options
    const { load, dcs, timing, roundTripMs = 0, hasDefaults = false } = conditions
    const checkout = await checkoutOf(agent)
    const settings = { ...settingsOf(agent, hasDefaults), ...conditions.settings }
    if (dcs !== null) {
      const cluster = await Cluster.create({
        checkout,
        scope: 'bench',
        members: Array.from({ length: members }, (_, i) => `n${i}`),
        timing,
        store: dcs,
        purpose: 'bench',
        parameters: parametersFor(load),
        dcs: settings,
      })
      return new Bench(options, cluster, null)
    }
    const disk = load === 'busy' ? 'the data would not fit into memory' : machine.disk
    const world = await World.create({
      checkout,
      mode: 'quorum',
      timing,
      machine: { ...machine, disk, faketime: null, syncs: options.slowsSyncs ?? 'no sync is slowed down here' },
      quickStart: members,
      hasDefaults: hasDefaults && agent in AGENT_TITLES,
      hasVolumes: hasDefaults,
      stores: agent === 'patroni' ? ['etcd1'] : [],
      roundTripMs,
      label,
    })
    for (const member of world.cluster.members) await adapt(world.cluster, member, parametersFor(load), settings)
    return new Bench(options, world.cluster, world)
  }

  get world(): World {
    if (!this.#world) throw new Error("this needs the quick start's cluster: leave out --dcs")
    return this.#world
  }

  get timing(): Timing {
    return this.options.conditions.timing
  }

  get hasFastFailover(): boolean {
    return hasFastFailover(this.options.agent)
  }

  /** Patroni's release, or the last commit that changed our programs. */
  get version(): string {
    const { agent, patroniVersion } = this.options
    if (agent === 'patroni') return patroniVersion
    if (!(agent in AGENT_TITLES)) return agent
    return checkoutVersion()
  }

  async start(): Promise<void> {
    const { cluster } = this
    const { agent, patroniVersion, conditions, withRouter } = this.options
    const patroni = agent === 'patroni' ? new Patroni(cluster, patroniVersion) : null
    for (const member of cluster.members) patroni?.assign(member, 'patroni')
    if (patroni && conditions.hasDefaults) archiveByHand(cluster)
    const startedAt = performance.now()
    // Members that `matriarch init` has configured must all be running before they agree on which one creates the cluster.
    const first = this.#world && !patroni ? cluster.members.length : cluster.store.membersNeeded
    for (const member of cluster.members.slice(0, first)) await member.start()
    const primary = await slowly('a primary', () => cluster.writable(0))
    const firstWritableMs = Math.round(performance.now() - startedAt)
    await cluster.revive()
    await this.healthy()
    this.bootstrap = { firstWritableMs, allStreamingMs: Math.round(performance.now() - startedAt) }
    if (conditions.hasDefaults) await (patroni ? createStanza(cluster, primary) : setUpBackups(this.world))
    // The setup of backups ends with a switchover.
    const leader = await this.healthy()
    await fill(leader, conditions)
    if (withRouter && !patroni) ({ address: this.router, end: this.#stopRouter } = await startRouter(cluster, leader))
  }

  /** @returns the primary, when every other running member streams from it */
  healthy(): Promise<Member> {
    return slowly('a healthy cluster', () => this.cluster.healthy(0))
  }

  /** Waits until the cluster has healed in full: its standbys are synchronous again, and fast failover is armed. */
  async ready(): Promise<void> {
    const { cluster } = this
    await cluster.revive()
    const leader = await this.healthy()
    const mode = ((await leader.rest('GET', '/config'))?.json as ConfigDocument | undefined)?.['synchronous_mode']
    const count = async (role: string): Promise<number> =>
      (await cluster.rows()).filter((row) => row.role === role).length
    if (mode === 'quorum') {
      const site = leader.config['site']
      // Patroni 4.1 knows no sites.
      const voters = cluster.members.filter(
        (one) =>
          one !== leader && (site === undefined || this.options.agent === 'patroni' || one.config['site'] !== site),
      )
      await slowly('the standbys are in the quorum', async () => (await count('quorum_standby')) === voters.length)
    } else if (mode) await slowly('a synchronous standby', async () => (await count('sync_standby')) > 0)
    if (this.hasFastFailover) await armedPrimary(cluster, HEAL_MS)
  }

  /**
   * The host sends neither an answer nor a reset from now on. On loopback its processes are suspended instead.
   * @returns a function that brings the host back, as after a reboot, without starting its agent
   */
  async silence(member: Member): Promise<End> {
    if (!this.#world) {
      member.freezeHost()
      return () => member.killHost()
    }
    // The host is unplugged first, because a kernel that outlived its processes would still close their connections.
    const plugIn = await this.#world.network.unplug(member.name)
    signalHost(this.#world.namespaceOf(member.name), 'SIGKILL')
    return () => member.killHost().then(plugIn)
  }

  /** An interrupt may call this a second time. */
  close(): Promise<void> {
    this.#closed ??= (async () => {
      await this.#stopRouter?.()
      await (this.#world ? this.#world.close({ keep: false }) : this.cluster.destroy())
    })()
    return this.#closed
  }
}

/** Like `until`, with a pause of `LOOK_MS` between two polls. */
export function slowly<T>(what: string, probe: () => Promise<T | false>): Promise<T> {
  let isFirst = true
  return until(what, HEAL_MS, async () => {
    if (!isFirst) await sleep(LOOK_MS)
    isFirst = false
    return probe()
  })
}

/** What an agent changes in the dynamic configuration of `init`. `undefined` leaves a key out of the file. */
function settingsOf(agent: string, hasDefaults: boolean): ConfigDocument {
  if (agent !== 'patroni') return hasDefaults && agent === 'matriarch' ? {} : { fast_failover: hasFastFailover(agent) }
  const keys = ['synchronous_mode', 'synchronous_mode_strict', 'synchronous_node_count', 'synchronous_default']
  return hasDefaults ? Object.fromEntries(keys.map((key) => [key, undefined])) : {}
}

const pgBackRest = ({ scope }: Cluster, { folder }: Member): readonly string[] => [
  `--config=${backupFile(folder)}`,
  `--stanza=${scope}`,
]

/** Gives Patroni's members the PostgreSQL settings and the compression that `backups --setup` chooses. Call it before they start. */
function archiveByHand(cluster: Cluster): void {
  shareRepository(cluster)
  for (const member of cluster.members) {
    member.addEnvironment({ PGBACKREST_COMPRESS_TYPE: 'zst' })
    setParameters(member, { archive_timeout: '60s' })
    Object.assign(member.config['postgresql'] as object, {
      recovery_conf: { restore_command: `pgbackrest ${pgBackRest(cluster, member).join(' ')} archive-get %f %p` },
    })
  }
}

/** Returns when a segment has reached the archive. */
async function createStanza(cluster: Cluster, primary: Member): Promise<void> {
  const words = [...pgBackRest(cluster, primary), `--pg1-socket-path=${primary.folder}`]
  for (const command of ['stanza-create', 'check']) {
    const { code, stdout, stderr } = await run(cluster, 'pgbackrest', [...words, command], { limitMs: HEAL_MS })
    if (code !== 0) throw new Error(`pgbackrest ${command}: ${stdout}${stderr}`)
  }
}

/** Adapts the configuration that `matriarch init` wrote to the benchmark. Patroni gets the same, with etcd in place of the built-in Raft. */
async function adapt(
  cluster: Cluster,
  member: Member,
  parameters: ConfigDocument,
  settings: ConfigDocument,
): Promise<void> {
  const { store } = cluster
  const { config } = member
  Object.assign(dynamicConfigOf(member), settings)
  // The lab keeps dynamic shared memory in the data directory, where a hung disk would stop every query. PostgreSQL's default does not.
  setParameters(member, { ...parameters, min_dynamic_shared_memory: '16MB' })
  if (store instanceof RaftGroup) return store.connectTo(config)
  delete config['raft']
  Object.assign(config, await store.sectionFor(member.folder))
  asUser(serverUser(), () => mkdirSync(stateDirOf(member.dataDir), { recursive: true }))
}

/** Both places are set: some parameters take effect only in the dynamic configuration, and the lab's local values would override others. */
export function setParameters(member: Member, parameters: ConfigDocument): void {
  for (const { postgresql } of [member.config, dynamicConfigOf(member)])
    Object.assign((postgresql as { readonly parameters: object }).parameters, parameters)
}

/** The dynamic configuration with which the member would bootstrap a cluster. */
export function dynamicConfigOf({ config }: Member): ConfigDocument {
  return (config['bootstrap'] as { readonly dcs: ConfigDocument }).dcs
}

/** The last commit that changed our programs. */
export function checkoutVersion(): string {
  const isChanged = git('status', '--porcelain', 'src', 'fence') !== ''
  return git('log', '-1', '--format=%h', 'src', 'fence') + (isChanged ? '-dirty' : '')
}

function git(...words: readonly string[]): string {
  return execFileSync('git', words, { encoding: 'utf8', stdio: 'pipe' }).trim()
}

/** The built checkout of an agent, which is this one unless the agent is a commit. */
export async function checkoutOf(agent: string): Promise<string> {
  if (agent in AGENT_TITLES) return process.cwd()
  const folder = resolve('.build/releases', git('rev-parse', '--verify', '--end-of-options', `${agent}^{commit}`))
  mkdirSync(resolve(folder, '..'), { recursive: true })
  if (!existsSync(resolve(folder, 'dist/matriarchctl.cjs'))) {
    rmSync(folder, { recursive: true, force: true })
    await buildRelease(agent, folder)
  }
  return folder
}

/** An earlier commit runs with fast failover, like the checkout with which it is compared. */
function hasFastFailover(agent: string): boolean {
  return agent === 'matriarch' || !(agent in AGENT_TITLES)
}
