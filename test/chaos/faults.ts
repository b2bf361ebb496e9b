import type { Etcd } from '../harness/etcd.ts'
import { signalHost } from '../harness/host-processes.ts'
import type { Member } from '../harness/member.ts'
import type { Drop } from '../harness/network.ts'
import { signalAll } from '../harness/processes.ts'
import { setWallClock } from '../harness/wall-clock.ts'
import { failOverInRestartpoint, losePowerInCopy, losePowerInRewind } from './aimed-faults.ts'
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
import { losePower, pauseHost, rebuild, revertDisk, type Stage } from './host-faults.ts'
import { FAULTS, type FaultName, type PlannedFault } from './plan.ts'
import { limitCpu, limitMemory } from './pressure.ts'
import { PORTS } from './quick-start.ts'
import { delaySyncs } from './syncs.ts'
import type { World } from './world.ts'

/** The members and DCS servers that a fault hits, chosen when it begins. */
export interface Target {
  readonly member: Member
  readonly isPrimary: boolean
  readonly stores: readonly Etcd[]
  /** All members that the fault hits, `member` first. */
  readonly members: readonly Member[]
  /** A standby other than `member`, or the primary if no other standby runs. */
  readonly standby: Member
}

/** What a fault does to the cluster's ability to act; see FaultRecord. */
export interface Effect {
  readonly on: string
  readonly members: readonly string[]
  readonly stores: readonly string[]
  readonly isUnavoidable: boolean
  readonly isPause?: boolean
}

type Begin = (world: World, target: Target, fault: PlannedFault, stage: Stage) => Promise<End> | End

const POWER = new Set<FaultName>([
  'power-loss',
  'power-loss-many',
  'rebuild-minority',
  'rebuild-majority',
  'revert-disk',
  'power-loss-in-rewind',
  'power-loss-in-copy',
  'failover-in-restartpoint',
])
const MEMBER_PROCESS = new Set<FaultName>([
  'kill-agent',
  'kill-agents',
  'freeze-agents',
  'cpu-pressure',
  'memory-pressure',
  'kill-postmaster',
  'kill-host',
  'freeze-agent',
  'freeze-postmaster',
  'freeze-host',
  'pause-host',
  'freeze-postgres',
  'read-only-disk',
])
const MEMBER_DISK = new Set<FaultName>(['full-disk', 'hang-disk', 'slow-disk', 'read-only-disk'])
/**
 * On the primary these faults may stop writes for as long as they last. They cause either no failover, or one after `primary_stall_timeout`, which
 * happens at most once in 10 minutes. The gray-failure benchmark checks the length of those outages instead.
 */
const UNBOUNDED = new Set<FaultName>([
  'full-disk',
  'hang-disk',
  'slow-sync',
  'memory-pressure',
  'freeze-postgres',
  'block-port',
  'crash-loop',
  'full-connections',
])
const HARMLESS = new Set<FaultName>(['clock-step', 'switchover', 'kill-postmaster', 'stuck-consumer'])
const STORE_PROCESS = new Set<FaultName>(['kill-store', 'freeze-store', 'freeze-store-majority'])

/**
 * Names the hosts and disks that this fault needs for itself. Two simultaneous faults of one host's processes, or of one disk, would undo each other.
 */
export function exclusiveHosts(kind: FaultName, target: Target): readonly string[] {
  if (POWER.has(kind)) return target.members.flatMap(({ name }) => [name, `disk of ${name}`])
  const disk = MEMBER_DISK.has(kind) ? [`disk of ${target.member.name}`] : []
  if (MEMBER_PROCESS.has(kind)) return [...target.members.map(({ name }) => name), ...disk]
  return STORE_PROCESS.has(kind) ? target.stores.map(({ name }) => name) : disk
}

/** Whether the fault kills the agent on purpose. Such an agent is not restarted automatically while the fault lasts. */
export function endsAgent(kind: FaultName): boolean {
  return ['kill-agent', 'kill-agents', 'kill-host', 'read-only-disk'].includes(kind) || POWER.has(kind)
}

/** These are set up by SQL, which fails while the cluster is under another fault or recovers from one. */
export function needsSql(kind: FaultName): boolean {
  return kind === 'block-replay' || kind === 'stuck-consumer'
}

export function effectOf(kind: FaultName, target: Target): Effect {
  const { member, stores } = target
  const isUnavoidable = UNBOUNDED.has(kind) && target.isPrimary
  if (FAULTS[kind].target.startsWith('store'))
    return {
      on: stores.map(({ name }) => name).join(' '),
      members: [],
      stores: stores.map(({ name }) => name),
      isUnavoidable,
    }
  const names = target.members.map(({ name }) => name)
  const on = [`${member.name}${target.isPrimary ? ' (primary)' : ''}`, ...names.slice(1)].join(' ')
  const isPause = kind === 'freeze-host' || kind === 'pause-host'
  return { on, members: HARMLESS.has(kind) ? [] : names, stores: [], isUnavoidable, isPause }
}

/** Begins a fault. @returns a function that ends it */
export async function begin(stage: Stage, target: Target, fault: PlannedFault): Promise<End> {
  return BEGIN[fault.kind](stage.world, target, fault, stage)
}

const BEGIN: Readonly<Record<FaultName, Begin>> = {
  'cut-off': (world, { member }) => world.network.drop(both(member.name, others(world, member.name))),
  'cut-off-sending': (world, { member }) => world.network.drop(sending(member.name, others(world, member.name))),
  'cut-off-receiving': (world, { member }) => world.network.drop(receiving(member.name, others(world, member.name))),
  'cut-from-store': (world, { member }) => world.network.drop(toStore(world, member, both)),
  'cut-from-store-one-way': (world, { member }, { strength }) =>
    world.network.drop(toStore(world, member, strength < 0.5 ? sending : receiving)),
  'cut-from-members': (world, { member }) => {
    const drops = both(member.name, without(world.names, member.name))
    const ports = [PORTS.postgres, PORTS.rest]
    return world.network.drop(world.stores.length > 0 ? drops : ports.flatMap((port) => atPort(drops, port)))
  },
  'cut-link': (world, { member, standby }) => world.network.drop(both(member.name, [standby.name])),
  'store-cut-off': (world, target) => {
    const name = nameOf(target)
    return world.network.drop(both(name, others(world, name)))
  },
  loss: (world, { member }, { strength }) =>
    world.network.drop(both(member.name, others(world, member.name), between(0.05, 0.5, strength))),
  'store-loss': (world, target, { strength }) => {
    const name = nameOf(target)
    return world.network.drop(both(name, others(world, name), between(0.05, 0.5, strength)))
  },
  delay: (world, { member }, { strength }) =>
    world.network.slow(member.name, { kind: 'delay', ms: Math.round(between(20, 400, strength)) }),
  'store-delay': (world, target, { strength }) =>
    world.network.slow(nameOf(target), { kind: 'delay', ms: Math.round(between(20, 400, strength)) }),
  throttle: (world, { member }, { strength }) =>
    world.network.slow(member.name, { kind: 'throttle', kbit: Math.round(between(64, 512, strength)) }),
  'kill-agent': killAgents,
  'kill-agents': killAgents,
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
  'freeze-agent': freezeAgents,
  'freeze-agents': freezeAgents,
  'cpu-pressure': (world, { member }, { strength }) =>
    limitCpu(world.namespaceOf(member.name), between(0.3, 0.05, strength)),
  'memory-pressure': (world, { member }, { strength }) =>
    limitMemory(world.namespaceOf(member.name), between(64, 16, strength)),
  'freeze-postmaster': (_, { member }) => freezePostgres(member, 'postmaster'),
  'freeze-postgres': (_, { member }) => freezePostgres(member, 'all processes'),
  'freeze-host': (world, { member }) => pauseHost(world, member, 0),
  'pause-host': (world, { member }, { strength }) => pauseHost(world, member, between(300, 2000, strength)),
  'power-loss': (_, { members }, __, stage) => losePower(stage, members, null),
  'power-loss-many': (_, { members, standby }, __, stage) => losePower(stage, members, standby),
  'rebuild-minority': (_, { members }, __, stage) => rebuild(stage, members, []),
  'rebuild-majority': (_, { members }, __, stage) => {
    const majority = Math.floor(members.length / 2) + 1
    return rebuild(stage, members.slice(0, majority), members.slice(majority))
  },
  'revert-disk': (_, { member }, __, stage) => revertDisk(stage, member),
  'power-loss-in-rewind': (_, { member }, __, stage) => losePowerInRewind(stage, member),
  'power-loss-in-copy': (_, { member, isPrimary }, __, stage) => losePowerInCopy(stage, member, isPrimary),
  'failover-in-restartpoint': (_, { member }, __, stage) => failOverInRestartpoint(stage, member),
  'slow-sync': (_, { member }, { strength }) => delaySyncs(member, between(50, 2500, strength ** 2)),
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
  // This uses the Unix socket, which asks for no password, because 500 SCRAM logins would take longer than the fault.
  'full-connections': (_, { member }) => fillConnections({ ...member.server, host: member.folder }),
  'block-replay': async (world, { member }) => blockReplay(await world.cluster.writable(0), member),
  'stuck-consumer': async (world, target) =>
    endAll(await stallLogicalConsumer(world, await world.cluster.writable(0)), await switchOver(world, target)),
  switchover: switchOver,
}

async function switchOver(world: World, { member, isPrimary }: Target): Promise<End> {
  const leader = isPrimary ? member : await world.cluster.leader()
  const candidate = isPrimary ? {} : { candidate: member.name }
  // The answer comes only after the switchover, so it is not awaited. A refusal is fine, because the cluster may be unwell.
  void leader?.rest('POST', '/switchover', { leader: leader.name, ...candidate }, 1000)
  return () => {}
}

function killAgents(_: World, { members }: Target): End {
  for (const member of members) member.signalAgent('SIGKILL')
  return async () => {
    for (const member of members) await started(member)
  }
}

function freezeAgents(_: World, { members }: Target): End {
  for (const member of members) member.signalAgent('SIGSTOP')
  return () => {
    for (const member of members) member.signalAgent('SIGCONT')
  }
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

function others(world: World, name: string): readonly string[] {
  return without([...world.names, ...world.stores.map((store) => store.name)], name)
}

/** With embedded Raft the DCS is a port of the other members. */
function toStore(world: World, { name }: Member, direction: typeof both): readonly Drop[] {
  if (world.stores.length > 0)
    return direction(
      name,
      world.stores.map((store) => store.name),
    )
  return atPort(direction(name, others(world, name)), PORTS.raft)
}

function atPort(drops: readonly Drop[], port: number): readonly Drop[] {
  return drops.map((drop) => ({ ...drop, port }))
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
