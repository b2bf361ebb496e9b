import { randomBytes } from 'node:crypto'
import { dirname, join } from 'node:path'
import type { Machine } from '../../test/chaos/machine.ts'
import { DEFAULT_TIMING, QuickStartMember } from '../../test/chaos/quick-start.ts'
import { World } from '../../test/chaos/world.ts'
import { type CtlResult, ctl } from '../../test/harness/ctl.ts'
import type { ConfigDocument, Member } from '../../test/harness/member.ts'
import { type Kind, Patroni } from '../../test/harness/patroni.ts'
import { sleep, until } from '../../test/harness/wait.ts'
import { type Clients, startClients } from './clients.ts'

const TIMING = { ttl: 20, loopWait: 2, retryTimeout: 3 } as const
const START_LIMIT_MS = 240_000
const RAFT_PORT = 2222

/** What a scenario needs beyond the defaults. */
export interface Setup {
  readonly settings?: ConfigDocument
  readonly parameters?: ConfigDocument
  /** Changes a member before its first start. */
  readonly configure?: (member: Member) => void
  /** Each member has a mount namespace of its own. */
  readonly hasVolumes?: boolean
  /** The members are the DCS, with their Raft logs on their data disks. */
  readonly isRaft?: boolean
  /** Uses the cluster that `matriarch init` writes, with this many members. Of the other fields only `settings` then applies. */
  readonly quickStart?: number
}

export interface RunOptions {
  readonly agent: Kind
  readonly machine: Machine
  /** Whether to keep the logs after the run. */
  readonly keep: boolean
  readonly signal: AbortSignal
  readonly trace: (text: string) => void
}

/** The result of one run: its cells in the table, and whether it has met its targets. */
export interface Row {
  readonly cells: readonly string[]
  readonly isMet: boolean
}

/** A healthy cluster with clients that write. `primary`, `standby` and `other` name the members by their roles before the fault. */
export interface Scene {
  readonly world: World
  readonly clients: Clients
  readonly primary: Member
  /** In synchronous mode, the synchronous standby. */
  readonly standby: Member
  readonly other: Member
  /** Runs matriarchctl or patronictl. */
  readonly ctl: (...args: string[]) => Promise<CtlResult>
}

export async function withScene<T>(setup: Setup, options: RunOptions, use: (scene: Scene) => Promise<T>): Promise<T> {
  const parameters = { shared_buffers: '16MB', max_wal_size: '160MB', ...setup.parameters }
  const dcs = { ...setup.settings, postgresql: { use_pg_rewind: true, parameters } }
  const { quickStart = null } = setup
  if (quickStart !== null && options.agent !== 'matriarch')
    throw new Error("Patroni cannot run the quick start's cluster")
  const timing = quickStart === null ? TIMING : DEFAULT_TIMING
  // Only the chaos runs need the library that slows and stops syncs.
  const machine = { ...options.machine, faketime: null, syncs: 'not needed' }
  const world = await World.create({
    mode: 'async',
    timing,
    machine,
    dcs,
    stores: quickStart === null ? ['etcd1'] : [],
    quickStart,
    hasVolumes: setup.hasVolumes ?? false,
  })
  const over = new AbortController()
  const interrupted = new Promise<never>((_, reject) =>
    options.signal.addEventListener('abort', () => reject(new Error('interrupted')), { signal: over.signal }),
  )
  try {
    options.signal.throwIfAborted()
    options.trace(`logs are in ${world.cluster.folder}`)
    return await Promise.race([start(world, setup, options).then(use), interrupted])
  } finally {
    over.abort()
    await world.close(options)
  }
}

async function start(world: World, setup: Setup, { agent, trace }: RunOptions): Promise<Scene> {
  const { cluster } = world
  const patroni = agent === 'patroni' ? new Patroni(cluster) : null
  if (setup.isRaft) useRaft(cluster.members)
  for (const member of cluster.members) {
    patroni?.assign(member, 'patroni')
    if (member instanceof QuickStartMember) adapt(member, setup)
    // The journal goes to its default place, where a fault of the disk hits it too.
    delete member.config['journal']
    setup.configure?.(member)
  }
  const first = cluster.members.slice(0, setup.isRaft || setup.quickStart ? undefined : 1)
  for (const member of first) await member.start()
  const primary = await slowly('a primary', () => cluster.writable(0))
  for (const member of cluster.members.slice(first.length)) await member.start()
  await slowly('a healthy cluster', () => cluster.healthy(0))
  const clients = await startClients(cluster, primary)
  const isSynchronous = setup.quickStart !== undefined || setup.settings?.['synchronous_mode']
  const role = isSynchronous ? /^(sync|quorum)_standby$/ : /^replica$/
  const { name } = await slowly('a standby', async () => (await cluster.rows()).find((row) => role.test(row.role)))
  const other = cluster.members.find((member) => member !== primary && member.name !== name)
  if (!other) throw new Error('the benchmark needs three members')
  // In this time every member publishes its state once more.
  await sleep(2 * TIMING.loopWait * 1000)
  await slowly('acknowledged writes', async () => clients.newConnections.commits.length > 0)
  const run = async (...args: string[]): Promise<CtlResult> => {
    const result = await (patroni ? patroni.ctl(args) : ctl(cluster, args))
    trace(`$ ${args.join(' ')} (exit code ${result.code})\n${result.stdout}${result.stderr}`)
    return result
  }
  return { world, clients, primary, standby: cluster.member(name), other, ctl: run }
}

/** Polls twice a second: each probe opens connections. */
export function slowly<T>(what: string, probe: () => Promise<T | undefined | false>): Promise<T> {
  return until(what, START_LIMIT_MS, () => sleep(500).then(probe))
}

function adapt({ dynamicConfig }: QuickStartMember, { settings }: Setup): void {
  const { pg_hba: rules } = dynamicConfig['postgresql'] as { readonly pg_hba: string[] }
  // The clients have an md5 password.
  rules.unshift('hostssl all app samenet md5')
  Object.assign(dynamicConfig, settings)
}

function useRaft(members: readonly Member[]): void {
  const password = randomBytes(12).toString('hex')
  const addressOf = ({ server }: Member): string => `${server.host}:${RAFT_PORT}`
  for (const member of members) {
    delete member.config['etcd3']
    member.config['raft'] = {
      self_addr: addressOf(member),
      partner_addrs: members.filter((one) => one !== member).map(addressOf),
      data_dir: join(dirname(member.dataDir), 'raft'),
      password,
    }
  }
}
