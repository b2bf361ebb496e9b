import { randomUUID } from 'node:crypto'
import { chmodSync, mkdirSync, writeFileSync } from 'node:fs'
import { statfs } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { Cluster, type ClusterOptions } from '../harness/cluster.ts'
import { Disk } from '../harness/disk.ts'
import type { Etcd } from '../harness/etcd.ts'
import type { Host } from '../harness/host.ts'
import { signalHost } from '../harness/host-processes.ts'
import type { Layout } from '../harness/layout.ts'
import type { ConfigDocument, Member, Timing } from '../harness/member.ts'
import { Network } from '../harness/network.ts'
import { asUser, giveTo, serverUser } from '../harness/server-user.ts'
import { command } from '../harness/shell.ts'
import { sleep, until } from '../harness/wait.ts'
import { fakeTime, setWallClock } from '../harness/wall-clock.ts'
import type { Mode } from './checker.ts'
import type { Machine } from './machine.ts'
import { DEFAULT_TIMING, QuickStartMember, runInit, stateDirOf } from './quick-start.ts'
import { buildSyncLibrary } from './syncs.ts'

/** The names that the harness gives to the etcd servers. */
const STORES = ['etcd1', 'etcd2', 'etcd3'] as const
/** What a failover may lose in asynchronous mode, bytes. */
export const MAXIMUM_LAG = 1_048_576
/**
 * The size of a member's disk. It covers what PostgreSQL needs, and the WAL that is kept for an absent member during an
 * hour with dozens of timelines.
 */
const DISK_MB = 640
const DISK_MB_A_MINUTE = 40
/**
 * The disk size for the quick start's cluster, whose clients write much WAL. It need not grow with the length of the run, because every round ends
 * with a healthy cluster that recycles WAL.
 */
const QUICK_START_DISK_MB = 1800

/** Without `noauto_da_alloc` ext4 flushes a file that replaces another, which hides a missing sync. `discard` frees memory. */
const QUICK_START_MOUNT = ['noauto_da_alloc', 'discard']
/** The path below the cluster's folder at which each host sees its own disk. */
const VOLUME = 'volume'

const LOOK_EVERY_MS = 300

export interface WorldOptions {
  /** The build whose `init` and agents run. Default: this checkout. */
  readonly checkout?: string
  readonly mode: Mode
  readonly timing: Timing
  readonly machine: Machine
  /** Default: `plain`. */
  readonly layout?: Layout
  /** The expected length of the run, which determines the size of the disks. */
  readonly lengthMs?: number
  /** The dynamic configuration, in place of the one for `mode`. */
  readonly dcs?: ConfigDocument
  /** Default: all three, and none for the quick start's cluster, whose files do not name them. */
  readonly stores?: readonly (typeof STORES)[number][]
  /** The quick start's cluster with so many members, in place of three members and etcd. */
  readonly quickStart?: number | null
  /** `init` chooses the replication and fast failover itself. Otherwise it is told both, as releases before 6.0 need. */
  readonly hasDefaults?: boolean
  /** The hosts can have a tablespace and backups, and each has its own boot ID. */
  readonly hasVolumes?: boolean
  /** The round trip between every two hosts, including those of etcd. Default: no delay. */
  readonly roundTripMs?: number
  /** The label of the network; see `Network.open`. */
  readonly label?: string
}

/** The members and the DCS servers, each on a host of its own, and what can be done to the hosts. */
export class World {
  readonly cluster: Cluster
  readonly network: Network
  readonly #disks = new Map<Member, Disk>()

  private constructor(cluster: Cluster, network: Network) {
    this.cluster = cluster
    this.network = network
  }

  static async create(options: WorldOptions): Promise<World> {
    const { mode, timing, machine, dcs, quickStart = null, checkout = process.cwd() } = options
    const stores = options.stores ?? (quickStart === null ? STORES : [])
    const names = Array.from({ length: quickStart ?? 3 }, (_, i) => `n${i + 1}`)
    const network = await Network.open(options.label)
    const hosts = new Map<string, Host>()
    let world: World | null = null
    try {
      for (const name of [...stores, ...names]) hosts.set(name, await network.addHost(name))
      if (options.roundTripMs) await network.setRoundTrip(options.roundTripMs)
      const host = (name: string): Host => hosts.get(name) as Host
      const cluster = await Cluster.create({
        checkout,
        scope: 'chaos',
        members: names,
        store: stores.length > 0 ? 'etcd3' : 'raft',
        timing,
        purpose: 'chaos',
        layout: options.layout ?? 'plain',
        dcs: { maximum_lag_on_failover: MAXIMUM_LAG, ...(dcs ?? dynamicConfig(mode, timing)) },
        parameters: machine.disk === true ? { fsync: 'on' } : {},
        storeHosts: stores.map(host),
        placeOf: (name, folder) => ({
          host: { ...host(name), ...(options.hasVolumes ? { volume: volumeOf(folder) } : {}) },
          dataDir: join(mountPointOf(folder), 'data'),
          ...(machine.faketime === null ? {} : { env: fakeTime(machine.faketime, folder) }),
        }),
        ...(quickStart === null
          ? {}
          : await fromInit(checkout, new Map(names.map((name) => [name, host(name)])), options)),
      })
      world = new World(cluster, network)
      mkdirSync(join(cluster.folder, VOLUME))
      for (const member of cluster.members) await world.#prepare(member, options)
      return world
    } catch (error) {
      await (world ? world.close({ keep: false }) : network.close())
      throw error
    }
  }

  get names(): readonly string[] {
    return this.cluster.members.map(({ name }) => name)
  }

  /** The list is empty with embedded Raft. */
  get stores(): readonly Etcd[] {
    return this.cluster.store.kind === 'raft' ? [] : this.cluster.stores
  }

  /** Whether `synchronous_mode_strict` is on. */
  get isStrict(): boolean {
    const [first] = this.cluster.members
    return first instanceof QuickStartMember && first.dynamicConfig['synchronous_mode_strict'] === true
  }

  /** The path at which each host sees its own state directory; needs `hasVolumes`. */
  get stateDir(): string {
    return stateDirOf(join(this.cluster.folder, VOLUME, 'data'))
  }

  /** Like `Cluster.healthy`, but polls less often, because the logins would take CPU time from the cluster. */
  healthy(limitMs: number): Promise<Member> {
    return until('the cluster is healthy', limitMs, async () => {
      try {
        return await this.cluster.healthy(0)
      } finally {
        await sleep(LOOK_EVERY_MS)
      }
    })
  }

  /** Keeps what each member says of the cluster now, beside its log. */
  async saveStatus(): Promise<void> {
    for (const member of this.cluster.members) {
      const answers = await Promise.all(['/cluster', '/dashboard/state'].map((path) => member.rest('GET', path)))
      const text = answers.map((answer) => `${answer?.text ?? 'null'}\n`).join('')
      asUser(serverUser(), () => writeFileSync(join(member.folder, 'status.jsonl'), text, { flag: 'a' }))
    }
  }

  namespaceOf(name: string): string {
    return this.network.namespaceOf(name)
  }

  diskOf(member: Member): Disk {
    const disk = this.#disks.get(member)
    if (!disk) throw new Error(`${member.name} has no disk of its own`)
    return disk
  }

  /** An agent uses the boot ID to tell a reboot, which empties the page cache, from its own restart. */
  changeBootId({ folder }: Member): void {
    asUser(serverUser(), () => writeFileSync(volumeOf(folder).bootIdFile, `${randomUUID()}\n`))
  }

  /** Makes an empty directory on every host; needs `hasVolumes`. @returns its path there */
  makeTablespaceDirectory(): string {
    for (const { folder } of this.cluster.members)
      asUser(serverUser(), () => mkdirSync(join(mountPointOf(folder), 'tablespace')))
    return join(this.cluster.folder, VOLUME, 'tablespace')
  }

  /** Leaves not a single block free on a member's disk. @returns a function that frees the space */
  async fillDisk(member: Member): Promise<() => Promise<void>> {
    const disk = mountPointOf(member.folder)
    const ballast = join(disk, 'ballast')
    // For speed, fallocate reserves nearly all of the space, and only the rest is written.
    const { bavail, bsize } = await statfs(disk)
    const user = serverUser()
    // Root must not write in a folder of the servers' user, where a symlink could lead it elsewhere.
    const as = user ? ['setpriv', `--reuid=${user.uid}`, `--regid=${user.gid}`, '--clear-groups'] : []
    await command([...as, 'fallocate', '-l', String(Math.max(1, bavail * bsize - 2 ** 20)), ballast])
    await command([...as, 'sh', '-c', `cat /dev/zero >> '${ballast}' 2>/dev/null || true`])
    return async () => void (await command(['rm', '-f', ballast]))
  }

  /** Ends everything; `keep` leaves the folder with logs and journals. */
  async close({ keep }: { readonly keep: boolean }): Promise<void> {
    for (const { name } of [...this.cluster.members, ...this.stores]) signalHost(this.namespaceOf(name), 'SIGKILL')
    // The disks are closed first, because a process that waits for a frozen disk does not end.
    for (const disk of this.#disks.values()) await disk.close()
    await this.cluster.kill()
    await this.network.close()
    if (!keep) await this.cluster.destroy()
  }

  async #prepare(member: Member, { machine, lengthMs = 0, quickStart }: WorldOptions): Promise<void> {
    const diskMb = quickStart ? QUICK_START_DISK_MB : DISK_MB + Math.ceil((lengthMs / 60_000) * DISK_MB_A_MINUTE)
    const disk = mountPointOf(member.folder)
    mkdirSync(disk, { recursive: true })
    chmodSync(member.folder, 0o755)
    if (machine.disk === true)
      this.#disks.set(member, await Disk.mount(disk, diskMb, quickStart ? QUICK_START_MOUNT : []))
    if (quickStart && machine.syncs === true) {
      const library = join(this.cluster.folder, 'program', `syncs-${member.name}.so`)
      await buildSyncLibrary(library, member.folder)
      member.addEnvironment({ LD_PRELOAD: `${library} ${machine.faketime ?? ''}` })
    }
    const user = serverUser()
    giveTo(user, disk, member.folder)
    setWallClock(member.folder, 0)
    this.changeBootId(member)
    // The journal is on another disk, because it is needed most when the data disk is full.
    member.config['journal'] = { dir: join(member.folder, 'journal') }
  }
}

async function fromInit(
  checkout: string,
  hosts: ReadonlyMap<string, Host>,
  { timing, hasDefaults }: WorldOptions,
): Promise<Pick<ClusterOptions, 'memberAt'>> {
  const files = await runInit(checkout, hosts, hasDefaults ? [] : ['--replication=quorum', '--fast-failover'])
  return {
    memberAt: (place) => {
      const dataDir = join(mountPointOf(place.folder), 'data')
      const member = new QuickStartMember({ ...place, dataDir }, files.get(place.name) ?? new Map())
      const { ttl, loopWait, retryTimeout } = timing
      if (ttl !== DEFAULT_TIMING.ttl)
        Object.assign(member.dynamicConfig, { ttl, loop_wait: loopWait, retry_timeout: retryTimeout })
      return member
    },
  }
}

function volumeOf(memberFolder: string): NonNullable<Host['volume']> {
  return {
    disk: mountPointOf(memberFolder),
    path: join(dirname(memberFolder), VOLUME),
    bootIdFile: join(memberFolder, 'boot_id'),
  }
}

function mountPointOf(memberFolder: string): string {
  return join(memberFolder, 'disk')
}

function dynamicConfig(mode: Mode, timing: Timing): ConfigDocument {
  return {
    ...(mode === 'async' ? {} : { synchronous_mode: mode === 'quorum' ? 'quorum' : true }),
    // The run has no operator. A member that was rewound from a newly copied primary lacks the WAL since the fork, and needs a new copy.
    rebuild_replicas: true,
    postgresql: {
      use_pg_rewind: true,
      parameters: {
        wal_log_hints: 'on',
        wal_level: 'logical',
        shared_buffers: '16MB',
        // Commits that wait for a standby keep their connections, while clients open new ones.
        max_connections: 500,
        min_wal_size: '80MB',
        max_wal_size: '160MB',
        // With PostgreSQL's default of 60 s, a standby that vanishes silently blocks synchronous commits for a minute.
        wal_sender_timeout: `${Math.ceil(timing.ttl / 2)}s`,
        wal_receiver_timeout: `${Math.ceil(timing.ttl / 2)}s`,
      },
    },
  }
}
