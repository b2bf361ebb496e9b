import { execFileSync } from 'node:child_process'
import { existsSync, mkdirSync, rmSync } from 'node:fs'
import { resolve } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { buildRelease } from '../test/harness/checkouts.ts'
import { Cluster } from '../test/harness/cluster.ts'
import type { Disk } from '../test/harness/disk.ts'
import { armedPrimary } from '../test/harness/fast-failover.ts'
import type { ConfigDocument, Member, Timing } from '../test/harness/member.ts'
import type { Network } from '../test/harness/network.ts'
import { Patroni } from '../test/harness/patroni.ts'
import { Pooler } from '../test/harness/pooler.ts'
import { sleep, until } from '../test/harness/wait.ts'
import { AGENT_TITLES, type Conditions } from './conditions.ts'
import { Hosts } from './hosts.ts'
import { fill, parametersFor } from './load.ts'
import type { Figures } from './run.ts'

export const HEAL_MS = 600_000
const COPY_MS = 1_800_000

export interface BenchOptions {
  readonly agent: string
  readonly conditions: Conditions
  readonly members: number
  readonly patroniVersion: string
  readonly withRouter: boolean
  readonly showsLogs: boolean
  /** How long the agents are watched at rest. */
  readonly restMs: number
}

/** One agent's cluster, which all scenarios and repetitions share. */
export class Bench {
  readonly options: BenchOptions
  readonly cluster: Cluster
  readonly hosts: Hosts
  /** This is empty unless a scenario has mounted disks. */
  readonly disks = new Map<Member, Disk>()
  pooler: Pooler | null = null
  /** Only an idle cluster has these figures, because the others are filled before their replicas start. */
  bootstrap: Figures | null = null
  #settings: ConfigDocument = {}

  private constructor(options: BenchOptions, cluster: Cluster, hosts: Hosts) {
    this.options = options
    this.cluster = cluster
    this.hosts = hosts
  }

  static async create(options: BenchOptions, network: Network | null, prefix: string): Promise<Bench> {
    const { agent, conditions } = options
    const hosts = new Hosts(network, prefix, conditions)
    const members = Array.from({ length: options.members }, (_, i) => `n${i}`)
    const cluster = await Cluster.create({
      checkout: agent in AGENT_TITLES ? process.cwd() : await checkoutOf(agent),
      scope: 'bench',
      members,
      timing: conditions.timing,
      store: conditions.dcs,
      purpose: 'bench',
      parameters: parametersFor(conditions.load),
      dcs: hasFastFailover(agent) ? { fast_failover: true } : {},
      ...(await hosts.place(members)),
    })
    return new Bench(options, cluster, hosts)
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
    await this.hosts.relayDcs(cluster)
    const patroni = agent === 'patroni' ? new Patroni(cluster, patroniVersion) : null
    for (const member of cluster.members) patroni?.assign(member, 'patroni')
    if (conditions.load === 'idle') {
      const { writableMs, streamingMs } = await cluster.bootstrap(HEAL_MS)
      this.bootstrap = { firstWritableMs: Math.round(writableMs), allStreamingMs: Math.round(streamingMs) }
    } else {
      for (const member of cluster.members.slice(0, cluster.store.membersNeeded)) await member.start()
      await fill(await cluster.writable(HEAL_MS), conditions.load)
      await cluster.revive()
      await until('the replicas are copied', COPY_MS, () => sleep(1000).then(() => cluster.healthy(0)))
    }
    if (withRouter && !patroni) this.pooler = await Pooler.start(cluster)
  }

  /** Waits until the cluster is healthy with these dynamic settings, and without those of the scenario before. */
  async ready(settings: ConfigDocument): Promise<void> {
    const { cluster } = this
    await cluster.revive()
    const leader = await cluster.healthy(HEAL_MS)
    if (!isDeepStrictEqual(settings, this.#settings)) {
      const removed = Object.fromEntries(Object.keys(this.#settings).map((key) => [key, null]))
      const answer = await leader.rest('PATCH', '/config', { ...removed, ...settings })
      if (answer?.status !== 200) throw new Error(`PATCH /config: ${answer?.status} ${answer?.text}`)
      this.#settings = settings
      await sleep((this.options.agent === 'patroni' ? this.timing.loopWait + 2 : 2) * 1000)
    }
    if (settings['synchronous_mode'] === 'quorum') await this.#quorumOfAll()
    else if (settings['synchronous_mode']) await this.synchronousStandby()
    if (this.hasFastFailover) await armedPrimary(cluster, HEAL_MS)
  }

  #quorumOfAll(): Promise<boolean> {
    return until("all standbys outside the primary's site are in the quorum", HEAL_MS, async () => {
      await sleep(200)
      const { members } = this.cluster
      const rows = await this.cluster.rows()
      const site = members.find(({ name }) => rows.some((row) => row.name === name && row.role === 'leader'))?.config[
        'site'
      ]
      // Patroni 4.1 knows no sites.
      const beside =
        site === undefined || this.options.agent === 'patroni'
          ? 1
          : members.filter(({ config }) => config['site'] === site).length
      return rows.filter(({ role }) => role === 'quorum_standby').length === members.length - beside
    })
  }

  synchronousStandby(): Promise<string> {
    return until('a synchronous standby', HEAL_MS, async () => {
      await sleep(200)
      return (await this.cluster.rows()).find(({ role }) => role === 'sync_standby')?.name
    })
  }

  async close(): Promise<void> {
    await this.pooler?.stop()
    // The disks are closed first, because a process that waits for a frozen disk does not end.
    for (const disk of this.disks.values()) await disk.close()
    this.disks.clear()
    await this.cluster.destroy()
    this.hosts.close()
  }
}

/** The last commit that changed our programs. */
export function checkoutVersion(): string {
  const isChanged = git('status', '--porcelain', 'src', 'fence') !== ''
  return git('log', '-1', '--format=%h', 'src', 'fence') + (isChanged ? '-dirty' : '')
}

function git(...words: readonly string[]): string {
  return execFileSync('git', words, { encoding: 'utf8', stdio: 'pipe' }).trim()
}

async function checkoutOf(commit: string): Promise<string> {
  const folder = resolve('.build/releases', git('rev-parse', '--verify', '--end-of-options', `${commit}^{commit}`))
  mkdirSync(resolve(folder, '..'), { recursive: true })
  if (!existsSync(resolve(folder, 'dist/matriarchctl.cjs'))) {
    rmSync(folder, { recursive: true, force: true })
    await buildRelease(commit, folder)
  }
  return folder
}

/** An earlier commit runs with the settings of the checkout, with which it is compared. */
function hasFastFailover(agent: string): boolean {
  return agent === 'matriarch' || !(agent in AGENT_TITLES)
}
