import { mkdirSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { parse } from 'yaml'
import type { Cluster } from '../cluster.ts'
import { type CtlResult, run } from '../ctl.ts'
import { THIS_HOST } from '../host.ts'
import { type ConfigDocument, Member } from '../member.ts'
import { freePorts } from '../ports.ts'
import { asUser, serverUser } from '../server-user.ts'
import { until } from '../wait.ts'

const STEP_LIMIT_MS = 900_000

/** The cluster of a new major version that `matriarchctl upgrade` makes beside another one, on the same store. */
export class NewVersion {
  readonly members: Member[] = []
  readonly #cluster: Cluster
  readonly #binDir: string
  readonly #major: string

  /** @param binDir the programs of the new version */
  constructor(cluster: Cluster, binDir: string, major: string) {
    this.#cluster = cluster
    this.#binDir = binDir
    this.#major = major
  }

  upgrade(action: string, ...options: readonly string[]): Promise<CtlResult> {
    return this.#onHostOf(this.#cluster.members[0], action, ...options)
  }

  /** Upgrades in place, without a second cluster. */
  inPlace(...options: readonly string[]): Promise<CtlResult> {
    return this.upgrade('in-place', ...this.#versionOptions, '--force', ...options)
  }

  /** Creates the new cluster, with a member beside each old one, and makes it follow the old cluster. */
  async follow(): Promise<void> {
    await this.#must(this.upgrade('prepare', ...this.#versionOptions))
    for (const old of this.#cluster.members) {
      const member = await this.#beside(old)
      this.members.push(member)
      await member.start()
      if (this.members.length > 1) continue
      // The other members copy the first one, and join a cluster that already follows.
      await this.#leads(member)
      await until(
        'it has its slots',
        STEP_LIMIT_MS,
        async () => (await member.sql("SELECT FROM pg_replication_slots WHERE slot_type = 'logical'")).length > 0,
      )
      await this.#must(this.upgrade('prepare', ...this.#versionOptions))
    }
    for (const member of this.members.slice(1))
      await until(
        `${member.name} streams`,
        STEP_LIMIT_MS,
        async () => (await member.report())?.replication_state === 'streaming',
      )
  }

  async leader(): Promise<Member> {
    return until('the new cluster has a leader', STEP_LIMIT_MS, async () => {
      for (const member of this.members) if ((await member.rest('GET', '/leader'))?.status === 200) return member
      return null
    })
  }

  async destroy(): Promise<void> {
    await Promise.all(this.members.map((member) => member.destroy()))
  }

  get #versionOptions(): readonly string[] {
    return ['--to', this.#major, '--bin-dir', this.#binDir]
  }

  async #beside(old: Member): Promise<Member> {
    const { programs, folder: whole } = this.#cluster
    const [pgPort = 0, apiPort = 0] = await freePorts(2)
    const folder = join(whole, `${old.name}-${this.#major}`)
    const user = serverUser()
    asUser(user, () => mkdirSync(folder, { recursive: true }))
    const file = join(folder, 'patroni.yml')
    const ports = ['--port', String(pgPort), '--rest-port', String(apiPort)]
    await this.#must(this.#onHostOf(old, 'member', ...this.#versionOptions, '--file', file, ...ports))
    const config = parse(readFileSync(file, 'utf8')) as ConfigDocument
    const { data_dir: dataDir } = config['postgresql'] as { readonly data_dir: string }
    // The bootstrap command needs matriarchctl in PATH, as on a host where the package is installed.
    const path = [dirname(programs.ctl), process.env['PATH'], dirname(programs.node)].join(':')
    const place = {
      name: String(config['name']),
      scope: String(config['scope']),
      folder,
      dataDir,
      host: THIS_HOST,
      pgPort,
      apiPort,
      user,
      agentCommand: [programs.agent, '{cfg}'],
      env: { MATRIARCH_NODE: programs.node, PATH: path },
    }
    return new Member(place, config)
  }

  async #leads(member: Member): Promise<void> {
    const hasFailed = (): boolean => member.logSince().includes('Failed to bootstrap cluster')
    await until('the new cluster is made', STEP_LIMIT_MS, async () => {
      return hasFailed() || (await member.rest('GET', '/leader'))?.status === 200
    })
    if (hasFailed()) throw new Error(`the new cluster is not made\n${member.logSince()}`)
  }

  #onHostOf(member: Member | undefined, action: string, ...options: readonly string[]): Promise<CtlResult> {
    const argv = ['-c', member?.configFile ?? '', 'upgrade', action, this.#cluster.scope, ...options]
    return run(this.#cluster, this.#cluster.programs.ctl, argv, { limitMs: STEP_LIMIT_MS })
  }

  async #must(running: Promise<CtlResult>): Promise<void> {
    const { code, stdout, stderr } = await running
    if (code !== 0) throw new Error(`it ended with ${code}: ${stdout}${stderr}`)
  }
}
