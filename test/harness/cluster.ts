import { chmodSync, chownSync, mkdirSync, mkdtempSync, rmdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { leaseFilePath } from '../../src/fence/lease-place.ts'
import type { TlsPaths } from '../../src/raft/transport/tls-files.ts'
import { Consul, consulBinary } from './consul.ts'
import { ConsulStore } from './consul-store.ts'
import { Etcd } from './etcd.ts'
import { EtcdStore } from './etcd-store.ts'
import { Etcd2Store } from './etcd2-store.ts'
import { type Host, THIS_HOST } from './host.ts'
import { apiServerBinary, Kubernetes } from './kubernetes.ts'
import { KubernetesStore } from './kubernetes-store.ts'
import type { Layout } from './layout.ts'
import { logTail } from './log-tail.ts'
import { type ConfigDocument, Member, type MemberPlace, memberConfig, type Timing } from './member.ts'
import { freePorts } from './ports.ts'
import { type Programs, stagePrograms } from './programs.ts'
import { RaftGroup } from './raft-group.ts'
import { removeTree } from './remove-tree.ts'
import { giveTo, type ServerUser, serverUser } from './server-user.ts'
import type { Store, StoreKind } from './store.ts'
import { until } from './wait.ts'
import { ZooKeeperServer, zooKeeperJars } from './zookeeper.ts'
import { ZooKeeperStore } from './zookeeper-store.ts'

export interface ClusterOptions {
  /** Where bin/ and dist/ are. */
  readonly checkout: string
  readonly scope: string
  readonly members: readonly string[]
  readonly timing: Timing
  /** Default: `plain`. */
  readonly layout?: Layout
  /** Default: etcd. */
  readonly store?: StoreKind
  /** Set this if the test will stop or freeze the DCS. */
  readonly storeOutages?: boolean
  /**
   * The number of witnesses with the embedded Raft. The default makes three voters in all. A test needs more if it loses
   * so many members that the rest would be no majority.
   */
  readonly witnesses?: number
  /** With the embedded Raft, the certificates by which the members authenticate each other. */
  readonly raftTls?: TlsPaths
  /** Part of the name of the folder below the temporary directory. */
  readonly purpose: string
  /** The command of an agent other than ours. `{cfg}` stands for its configuration file. */
  readonly agentCommand?: readonly string[]
  readonly agentEnv?: Readonly<Record<string, string>>
  readonly dcs?: ConfigDocument
  readonly parameters?: ConfigDocument
  /** One etcd server runs on each of these hosts. By default one runs on this machine. */
  readonly storeHosts?: readonly Host[]
  /** With the embedded Raft, the addresses of the members' hosts. */
  readonly raftAddresses?: readonly string[]
  /** Where the API server of Kubernetes listens; default: 127.0.0.1. */
  readonly apiAddress?: string
  /** Overrides the host, data directory or environment of a member. */
  readonly placeOf?: (name: string, folder: string) => Partial<Pick<MemberPlace, 'host' | 'dataDir' | 'env'>>
  /** Makes members that bring a configuration of their own. */
  readonly memberAt?: (place: MemberPlace) => Member
}

/** One row of `GET /cluster`. */
export interface MemberRow {
  readonly name: string
  readonly role: string
  readonly state: string
  readonly host?: string
  readonly port?: number
  readonly timeline?: number
  readonly lag?: number | string
}

/** A DCS and some members, all real processes on this machine, below one temporary folder. */
export class Cluster {
  readonly folder: string
  readonly scope: string
  #store: Store
  readonly programs: Programs
  readonly members: Member[] = []
  /** Aborts when the cluster is killed, so that its clients stop. */
  readonly ended: AbortSignal
  readonly #end = new AbortController()
  readonly #options: ClusterOptions
  readonly #user: ServerUser | null

  private constructor(
    options: ClusterOptions,
    folder: string,
    user: ServerUser | null,
    programs: Programs,
    store: Store,
  ) {
    this.#options = options
    this.folder = folder
    this.scope = options.scope
    this.#user = user
    this.programs = programs
    this.#store = store
    this.ended = this.#end.signal
  }

  /** Creates the folder, starts the DCS and prepares the members, but does not start them. */
  static async create(options: ClusterOptions): Promise<Cluster> {
    const user = serverUser()
    const folder = mkdtempSync(join(tmpdir(), `matriarch-${options.purpose}-`))
    const programs = stagePrograms(options.checkout, join(folder, 'program'), user)
    // The servers' user may create files in the folder, but must not replace the programs, which root runs too.
    if (user) chownSync(folder, 0, user.gid)
    chmodSync(folder, user ? 0o1775 : 0o755)
    const store = await createStore(options, { folder: join(folder, 'store'), user, programs })
    const cluster = new Cluster(options, folder, user, programs, store)
    try {
      await store.start()
      for (const name of options.members) await cluster.addMember(name)
    } catch (error) {
      await cluster.destroy()
      throw error
    }
    return cluster
  }

  /** Prepares one more member without starting it. Two members may share a name if their folders differ. */
  async addMember(name: string, folderName = name): Promise<Member> {
    const [pgPort = 0, apiPort = 0] = await freePorts(2)
    const { scope, timing, dcs, parameters, agentEnv, placeOf } = this.#options
    const folder = join(this.folder, folderName)
    const special = placeOf?.(name, folder)
    const place: MemberPlace = {
      name,
      scope,
      folder,
      layout: this.#options.layout ?? 'plain',
      host: THIS_HOST,
      pgPort,
      apiPort,
      user: this.#user,
      agentCommand: this.#options.agentCommand ?? [this.programs.agent, '{cfg}'],
      ...special,
      env: { MATRIARCH_NODE: this.programs.node, ...agentEnv, ...special?.env },
    }
    const config = memberConfig(place, {
      timing,
      store: await this.store.sectionFor(folder),
      postgresBin: this.programs.postgresBin,
      ...(dcs ? { dcs } : {}),
      // This keeps dynamic shared memory in the data directory. A killed server would leave it behind in /dev/shm.
      parameters: { dynamic_shared_memory_type: 'mmap', ...parameters },
    })
    // `bootstrap` starts only as many members as the DCS needs, so these must not wait for all Raft partners.
    if (this.store.kind === 'raft') Object.assign(config['bootstrap'] as ConfigDocument, { members: [] })
    const member = this.#options.memberAt?.(place) ?? new Member(place, config)
    this.members.push(member)
    return member
  }

  get store(): Store {
    return this.#store
  }

  /** The servers of the DCS, which must be etcd. */
  get stores(): readonly Etcd[] {
    if (!(this.store instanceof EtcdStore)) throw new Error('the members are the store')
    return this.store.servers
  }

  member(name: string): Member {
    const found = this.members.find((member) => member.name === name)
    if (!found) throw new Error(`no member ${name}`)
    return found
  }

  /** Returns the full path of one of this cluster's keys in the DCS. */
  key(name: string): string {
    return `/service/${this.scope}/${name}`
  }

  /** Returns the member whose REST API says that it is the primary, or `null` unless exactly one does. */
  async leader(): Promise<Member | null> {
    const answers = await Promise.all(
      this.members.map(async (member) => (member.isRunning ? await member.rest('GET', '/primary') : null)),
    )
    const leaders = this.members.filter((_, i) => answers[i]?.status === 200)
    return leaders.length === 1 ? (leaders[0] ?? null) : null
  }

  /** Waits for a primary that takes writes. The REST API alone is not enough: it says "primary" during the promotion. */
  async writable(limitMs: number, options: { readonly otherThan?: Member } = {}): Promise<Member> {
    return until('a primary can be written to', limitMs, async () => {
      const leader = await this.leader()
      if (!leader || leader === options.otherThan) return null
      const [row] = await leader.sql('SELECT pg_is_in_recovery() AS standby')
      return row?.['standby'] === false && leader
    })
  }

  /** The rows of `GET /cluster`, from the first member that answers. */
  async rows(): Promise<readonly MemberRow[]> {
    for (const member of this.members) {
      if (!member.isRunning) continue
      const answer = await member.rest('GET', '/cluster')
      const rows = (answer?.json as { members?: readonly MemberRow[] } | null | undefined)?.members
      if (rows) return rows
    }
    return []
  }

  /** Waits until there is one writable primary and every other running member streams from it. @returns the primary */
  async healthy(limitMs: number): Promise<Member> {
    const running = this.members.filter((member) => member.isRunning)
    return until(`one primary and ${running.length - 1} streaming replicas`, limitMs, async () => {
      const leader = await this.leader()
      if (!leader) return null
      const [row] = await leader.sql(
        "SELECT NOT pg_is_in_recovery() AS writable, (SELECT count(*)::int FROM pg_stat_replication WHERE state = 'streaming' AND pid NOT IN (SELECT active_pid FROM pg_replication_slots WHERE active AND slot_type = 'logical')) AS streaming",
      )
      if (row?.['writable'] !== true || row['streaming'] !== running.length - 1) return null
      const reports = await Promise.all(running.map((member) => member.report()))
      return reports.every((report) => report?.state === 'running' || report?.state === 'streaming') && leader
    })
  }

  /** Replaces the DCS with an empty one of this kind, also in the members' configuration files. No member may be running. */
  async changeStore(kind: StoreKind): Promise<void> {
    const former = this.#store
    await former.close()
    const place = { folder: join(this.folder, `store-${kind}`), user: this.#user, programs: this.programs }
    this.#store = await createStore({ ...this.#options, store: kind }, place)
    await this.#store.start()
    for (const member of this.members) {
      delete member.config[former.kind]
      Object.assign(member.config, await this.#store.sectionFor(member.folder))
      member.writeConfig()
    }
  }

  /** Thaws or restarts the DCS and every member after a fault. */
  async revive(): Promise<void> {
    this.store.thaw()
    if (!this.store.isRunning) await this.store.start()
    for (const member of this.members) {
      member.signalAgent('SIGCONT')
      if (!member.isRunning) await member.start()
    }
  }

  /**
   * Starts as many members as the DCS needs, waits for a writable primary, and then starts the others.
   * @returns how long both took
   */
  async bootstrap(limitMs: number): Promise<{ readonly writableMs: number; readonly streamingMs: number }> {
    const startedAt = performance.now()
    const first = this.members.slice(0, this.store.membersNeeded)
    if (first.length === 0) throw new Error('a cluster without members')
    for (const member of first) await member.start()
    await until('the first member can be written to', limitMs, async () => {
      const ended = first.find(({ isRunning }) => !isRunning)
      if (ended) throw new Error(`the agent of ${ended.name} has ended: ${ended.logSince().slice(-2000)}`)
      return ((await (await this.leader())?.sql('SELECT 1')) ?? []).length === 1
    })
    const writableMs = performance.now() - startedAt
    for (const member of this.members.slice(first.length)) await member.start()
    await this.healthy(limitMs)
    return { writableMs, streamingMs: performance.now() - startedAt }
  }

  /** The end of every log, for the report of a failed test. */
  logTails(lines: number): string {
    return this.members.map((member) => `--- ${member.name}\n${logTail(member.logSince(), lines)}`).join('\n')
  }

  /** Stops everything cleanly, replicas first, and kills what does not stop in time. The folder stays. */
  async stop(limitMs: number): Promise<void> {
    const leader = await this.leader()
    await Promise.all(this.members.filter((member) => member !== leader).map((member) => member.stop(limitMs)))
    if (leader) {
      // No member is left to take the lock, so there is nothing to wait for once the leader's server has stopped.
      const ended = until('the last server ends', limitMs, () => leader.postmasterPid() === null)
      await Promise.race([leader.stop(limitMs), ended.catch(() => undefined)])
    }
    await this.kill()
  }

  /** Kills everything and removes the folder. */
  async destroy(): Promise<void> {
    await this.kill()
    for (const { dataDir } of this.members) this.#removeLease(leaseFilePath(dataDir, this.#user?.uid))
    await removeTree(this.folder)
  }

  #removeLease(path: string): void {
    for (const file of [path, `${path}.peer`]) rmSync(file, { force: true })
    try {
      rmdirSync(dirname(path))
    } catch {
      // The directory is not empty, because another agent of this user has its lease file there.
    }
  }

  /** Kills everything; the folder stays. */
  async kill(): Promise<void> {
    this.#end.abort()
    await Promise.all(this.members.map((member) => member.destroy()))
    await this.store.close()
  }
}

async function createStore(
  options: ClusterOptions,
  place: { readonly folder: string; readonly user: ServerUser | null; readonly programs: Programs },
): Promise<Store> {
  const { folder, user, programs } = place
  mkdirSync(folder)
  giveTo(user, folder)
  if (options.store === 'consul') {
    const binary = consulBinary()
    if (binary === null) throw new Error('Consul is not there: node scripts/consul.mjs says why')
    return new ConsulStore(await Consul.create({ binary, folder }, 3))
  }
  if (options.store === 'kubernetes') {
    const binary = apiServerBinary()
    if (binary === null) throw new Error('there is no API server: node scripts/kubernetes.mjs installs it or says why')
    const listening = options.apiAddress === undefined ? {} : { address: options.apiAddress }
    const api = await Kubernetes.create({ binary, etcd: programs.etcd, folder, ...listening })
    return new KubernetesStore(api, options.scope)
  }
  if (options.store === 'zookeeper') {
    const jars = zooKeeperJars()
    if (jars === null) throw new Error('ZooKeeper is not there: ./check --only zookeeper says why')
    // This is ZooKeeper's upper limit for a session timeout with the default tickTime. The tests' shorter tick would lower it.
    const settings = ['maxSessionTimeout=40000']
    return new ZooKeeperStore(await ZooKeeperServer.create({ jars, folder, settings }, 3))
  }
  if (options.store !== 'raft') {
    const version2 = options.store === 'etcd'
    const servers = await Etcd.create({ binary: programs.etcd, folder, user, version2 }, options.storeHosts)
    return version2 ? new Etcd2Store(servers) : new EtcdStore(servers)
  }
  const members = options.members.length
  return RaftGroup.create({
    folder,
    user,
    program: programs.agent,
    env: { MATRIARCH_NODE: programs.node },
    members,
    witnesses: Math.max(options.witnesses ?? 0, VOTERS - members),
    interruptible: options.storeOutages ?? false,
    tls: options.raftTls ?? null,
    addresses: options.raftAddresses ?? [],
  })
}

/** The default number of Raft voters. A smaller group could not survive the loss of one voter. */
const VOTERS = 3
