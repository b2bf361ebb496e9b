import type { Etcd } from '../harness/etcd.ts'
import { signalHost } from '../harness/host-processes.ts'
import type { Member } from '../harness/member.ts'
import type { Drop } from '../harness/network.ts'
import { signalAll } from '../harness/processes.ts'
import { setWallClock } from '../harness/wall-clock.ts'
import {
  blockPort,
  blockReplay,
  crashLoop,
  type End,
  endAll,
  fillConnections,
  freezePostgres,
  readOnlyDisk,
  stallLogicalConsumer,
  stutterDisk,
} from './gray-faults.ts'
import { FAULTS, type FaultName, type PlannedFault } from './plan.ts'
import { MEMBERS, STORES, type World } from './world.ts'

/** Whom a fault befalls, now that it begins. */
export interface Target {
  readonly member: Member
  readonly isPrimary: boolean
  readonly stores: readonly Etcd[]
}

/** What a fault does to the cluster's ability to act; see FaultRecord. */
export interface Effect {
  readonly on: string
  readonly members: readonly string[]
  readonly stores: readonly string[]
  readonly isUnavoidable: boolean
}

type Begin = (world: World, target: Target, fault: PlannedFault) => Promise<End> | End

const MEMBER_PROCESS = new Set<FaultName>([
  'kill-agent',
  'kill-postmaster',
  'kill-host',
  'freeze-agent',
  'freeze-postmaster',
  'freeze-host',
  'freeze-postgres',
  'read-only-disk',
])
const MEMBER_DISK = new Set<FaultName>(['full-disk', 'hang-disk', 'slow-disk', 'read-only-disk'])
/**
 * On the primary these may stop writes for as long as they last: they cause no failover, or one that waits for
 * `primary_stall_timeout` and is capped. The gray-failure benchmark holds them to a time.
 */
const UNBOUNDED = new Set<FaultName>([
  'full-disk',
  'hang-disk',
  'freeze-postgres',
  'block-port',
  'crash-loop',
  'full-connections',
])
const HARMLESS = new Set<FaultName>(['clock-step', 'switchover', 'kill-postmaster', 'stuck-consumer'])
const STORE_PROCESS = new Set<FaultName>(['kill-store', 'freeze-store', 'freeze-store-majority'])

/** Two faults of the processes or of the disk of one host would undo each other. */
export function exclusiveHosts(kind: FaultName, target: Target): readonly string[] {
  const disk = MEMBER_DISK.has(kind) ? [`disk of ${target.member.name}`] : []
  if (MEMBER_PROCESS.has(kind)) return [target.member.name, ...disk]
  return STORE_PROCESS.has(kind) ? target.stores.map(({ name }) => name) : disk
}

/** After these nothing of a member starts it again but us. */
export function endsAgent(kind: FaultName): boolean {
  return kind === 'kill-agent' || kind === 'kill-host' || kind === 'read-only-disk'
}

/** These are set up by SQL, which fails while the cluster is under another fault or recovers from one. */
export function needsSql(kind: FaultName): boolean {
  return kind === 'block-replay' || kind === 'stuck-consumer'
}

export function effectOf(kind: FaultName, target: Target): Effect {
  const { member, stores } = target
  const isUnavoidable = UNBOUNDED.has(kind) && target.isPrimary
  if (FAULTS[kind].target !== 'member')
    return {
      on: stores.map(({ name }) => name).join(' '),
      members: [],
      stores: stores.map(({ name }) => name),
      isUnavoidable,
    }
  const on = `${member.name}${target.isPrimary ? ' (primary)' : ''}`
  return { on, members: HARMLESS.has(kind) ? [] : [member.name], stores: [], isUnavoidable }
}

/** Begins a fault. @returns what ends it */
export async function begin(world: World, target: Target, fault: PlannedFault): Promise<End> {
  return BEGIN[fault.kind](world, target, fault)
}

const BEGIN: Readonly<Record<FaultName, Begin>> = {
  'cut-off': (world, { member }) => world.network.drop(both(member.name, others(member.name))),
  'cut-off-sending': (world, { member }) => world.network.drop(sending(member.name, others(member.name))),
  'cut-off-receiving': (world, { member }) => world.network.drop(receiving(member.name, others(member.name))),
  'cut-from-store': (world, { member }) => world.network.drop(both(member.name, STORES)),
  'cut-from-store-one-way': (world, { member }, { strength }) =>
    world.network.drop(strength < 0.5 ? sending(member.name, STORES) : receiving(member.name, STORES)),
  'cut-from-members': (world, { member }) => world.network.drop(both(member.name, without(MEMBERS, member.name))),
  'store-cut-off': (world, target) => {
    const name = nameOf(target)
    return world.network.drop(both(name, others(name)))
  },
  loss: (world, { member }, { strength }) =>
    world.network.drop(both(member.name, others(member.name), between(0.05, 0.5, strength))),
  'store-loss': (world, target, { strength }) => {
    const name = nameOf(target)
    return world.network.drop(both(name, others(name), between(0.05, 0.5, strength)))
  },
  delay: (world, { member }, { strength }) =>
    world.network.slow(member.name, { kind: 'delay', ms: Math.round(between(20, 400, strength)) }),
  'store-delay': (world, target, { strength }) =>
    world.network.slow(nameOf(target), { kind: 'delay', ms: Math.round(between(20, 400, strength)) }),
  throttle: (world, { member }, { strength }) =>
    world.network.slow(member.name, { kind: 'throttle', kbit: Math.round(between(64, 512, strength)) }),
  'kill-agent': (_, { member }) => {
    member.signalAgent('SIGKILL')
    return () => started(member)
  },
  'kill-postmaster': (_, { member }) => {
    const pid = member.postmasterPid()
    if (pid !== null) signalAll([pid], 'SIGKILL')
    return () => {}
  },
  'kill-host': (world, { member }) => {
    signalHost(world.namespaceOf(member.name), 'SIGKILL')
    return () => started(member)
  },
  'kill-store': async (_, { stores }) => {
    for (const store of stores) await store.stop()
    return async () => {
      for (const store of stores) await store.launch()
    }
  },
  'freeze-agent': (_, { member }) => {
    member.signalAgent('SIGSTOP')
    return () => member.signalAgent('SIGCONT')
  },
  'freeze-postmaster': (_, { member }) => freezePostgres(member, 'postmaster'),
  'freeze-postgres': (_, { member }) => freezePostgres(member, 'all processes'),
  'freeze-host': (world, { member }) => {
    signalHost(world.namespaceOf(member.name), 'SIGSTOP')
    return () => signalHost(world.namespaceOf(member.name), 'SIGCONT')
  },
  'freeze-store': freezeStores,
  'freeze-store-majority': freezeStores,
  'clock-step': (_, { member }, { strength }) => {
    setWallClock(member.folder, Math.round(between(-600, 600, strength)))
    return () => setWallClock(member.folder, 0)
  },
  'full-disk': (world, { member }) => world.fillDisk(member),
  'hang-disk': (world, { member }) => world.diskOf(member).freeze(),
  'slow-disk': (world, { member }, { strength }) => stutterDisk(world, member, between(200, 2000, strength)),
  'read-only-disk': (world, { member }) => readOnlyDisk(world, member),
  'block-port': (world, { member }) => blockPort(world, member),
  'crash-loop': (_, { member }) => crashLoop(member),
  // By the Unix socket, which asks no password: 500 SCRAM logins take longer than the fault.
  'full-connections': (_, { member }) => fillConnections({ ...member.server, host: member.folder }),
  'block-replay': async (world, { member }) => blockReplay(await world.cluster.writable(0), member),
  'stuck-consumer': async (world, target) =>
    endAll(await stallLogicalConsumer(world, await world.cluster.writable(0)), await switchOver(world, target)),
  switchover: switchOver,
}

async function switchOver(world: World, { member, isPrimary }: Target): Promise<End> {
  const leader = isPrimary ? member : await world.cluster.leader()
  const candidate = isPrimary ? {} : { candidate: member.name }
  // Its answer comes when the switchover is over; refusals are fine, the cluster may not be well.
  void leader?.rest('POST', '/switchover', { leader: leader.name, ...candidate }, 1000)
  return () => {}
}

function freezeStores(_: World, { stores }: Target): End {
  for (const store of stores) store.freeze()
  return () => {
    for (const store of stores) store.thaw()
  }
}

async function started(member: Member): Promise<void> {
  if (!member.isRunning) await member.start()
}

function nameOf({ stores }: Target): string {
  const [store] = stores
  if (!store) throw new Error('a fault of a store server without one')
  return store.name
}

function others(name: string): readonly string[] {
  return without([...MEMBERS, ...STORES], name)
}

function without(names: readonly string[], name: string): readonly string[] {
  return names.filter((other) => other !== name)
}

function both(name: string, peers: readonly string[], share = 1): readonly Drop[] {
  return [...sending(name, peers, share), ...receiving(name, peers, share)]
}

function sending(name: string, peers: readonly string[], share = 1): readonly Drop[] {
  return peers.map((to) => ({ from: name, to, share }))
}

function receiving(name: string, peers: readonly string[], share = 1): readonly Drop[] {
  return peers.map((from) => ({ from, to: name, share }))
}

function between(low: number, high: number, strength: number): number {
  return low + (high - low) * strength
}
