import { KEYS } from '../../../src/cluster/keys/view.ts'
import type { Rng } from '../engine/random.ts'
import type { Host } from '../world/host.ts'
import type { World } from '../world/world.ts'

export const FAULTS = [
  'agent killed',
  'agent frozen',
  'agent slow',
  'agent stopped',
  'postmaster killed',
  'postmaster frozen',
  'host crashed',
  'host frozen',
  'disk hangs',
  'disk slow',
  'promotion hangs',
  'replay lags',
  'member isolated',
  'members parted',
  'member without store',
  'one way cut',
  'bad wire',
  'store hangs',
  'store slow',
  'store errors',
  'store forbids',
  'store loses replies',
  'store stale',
  'leader key deleted',
  'store wiped',
  'store restored',
  'wall clock set',
  'switchover',
  'manual failover',
  'restart',
  'reinitialize',
  'paused',
  'bulk load',
  'standby cluster promoted',
  'becomes a standby cluster',
  'restart scheduled',
  'system identifier overwritten',
  'data lost',
  'data away',
  'pre-promote script slow',
  'pre-promote script fails',
  'guard broken',
  'session lost',
  'port blocked',
  'postmaster deaf',
  'connections full',
  'disk probe broken',
  'shared storage hangs',
  'power failure',
  'host paused',
  'member cloned',
  'syncs slow',
  'checkpointers busy',
  'restart in a long transaction',
] as const
export type FaultKind = (typeof FAULTS)[number]

/** One planned fault. Its victim is drawn when it happens, from a random stream of its own. */
export interface PlannedFault {
  readonly index: number
  readonly kind: FaultKind
  readonly atMs: number
  readonly lastsMs: number
}

/** Causes the fault. @returns a function that ends it, unless it ends by itself */
export type Fault = (scene: Scene) => (() => void) | undefined

export interface Scene {
  readonly world: World
  readonly rng: Rng
}

/** The victim is mostly the leader, where a fault does the most harm, and otherwise any member. */
export function victim({ world, rng }: Scene): Host {
  const primary = primaryOf(world)
  return primary && rng.chance(0.55) ? primary : rng.pick([...world.hosts.values()])
}

export function twoHosts({ world, rng }: Scene): readonly [Host, Host] | null {
  const [a, b] = rng.shuffle([...world.hosts.values()])
  return a && b ? [a, b] : null
}

export function holderOf(world: World): Host | undefined {
  return world.hosts.get(world.store.tree.keys.get(KEYS.leader)?.text ?? '')
}

/** The host whose server takes writes or, in a standby cluster, the standby leader. */
export function primaryOf(world: World): Host | null {
  if (world.remote) return holderOf(world) ?? null
  return [...world.hosts.values()].find((host) => host.server.isWritable) ?? null
}
