import type { Rng } from '../simulation/engine/random.ts'
import type { Machine } from './machine.ts'

/** What part of the machine a fault needs; see Machine. */
export type Need = 'filter' | 'delay' | 'throttle' | 'disk' | 'syncs' | 'groups' | 'clock' | 'nothing'

interface FaultKind {
  readonly needs: Need
  /** `member`: the primary or a replica; `store`: one of the etcd servers; `stores`: two of them; `hosts`: several members. */
  readonly target: 'member' | 'store' | 'stores' | 'hosts'
  /** The shortest and the longest duration, in seconds. */
  readonly lasts: readonly [number, number]
  /** The relative frequency with which it is chosen. */
  readonly weight: number
}

/** What can be done to the cluster with etcd. */
const ETCD_FAULTS = {
  'cut-off': { needs: 'filter', target: 'member', lasts: [5, 30], weight: 2 },
  'cut-off-sending': { needs: 'filter', target: 'member', lasts: [5, 30], weight: 1 },
  'cut-off-receiving': { needs: 'filter', target: 'member', lasts: [5, 30], weight: 1 },
  'cut-from-store': { needs: 'filter', target: 'member', lasts: [5, 30], weight: 2 },
  'cut-from-store-one-way': { needs: 'filter', target: 'member', lasts: [5, 30], weight: 1 },
  'cut-from-members': { needs: 'filter', target: 'member', lasts: [5, 30], weight: 1 },
  'store-cut-off': { needs: 'filter', target: 'store', lasts: [5, 30], weight: 1 },
  loss: { needs: 'filter', target: 'member', lasts: [5, 30], weight: 1 },
  'store-loss': { needs: 'filter', target: 'store', lasts: [5, 30], weight: 1 },
  delay: { needs: 'delay', target: 'member', lasts: [5, 30], weight: 1 },
  'store-delay': { needs: 'delay', target: 'store', lasts: [5, 30], weight: 1 },
  throttle: { needs: 'throttle', target: 'member', lasts: [5, 20], weight: 1 },
  'kill-agent': { needs: 'nothing', target: 'member', lasts: [1, 25], weight: 2 },
  'kill-postmaster': { needs: 'nothing', target: 'member', lasts: [1, 1], weight: 2 },
  'kill-host': { needs: 'nothing', target: 'member', lasts: [2, 25], weight: 2 },
  'kill-store': { needs: 'nothing', target: 'store', lasts: [2, 20], weight: 1 },
  'freeze-agent': { needs: 'nothing', target: 'member', lasts: [2, 25], weight: 2 },
  'freeze-postmaster': { needs: 'nothing', target: 'member', lasts: [2, 25], weight: 1 },
  'freeze-host': { needs: 'nothing', target: 'member', lasts: [2, 25], weight: 2 },
  'freeze-store': { needs: 'nothing', target: 'store', lasts: [2, 20], weight: 1 },
  'freeze-store-majority': { needs: 'nothing', target: 'stores', lasts: [3, 25], weight: 1 },
  'clock-step': { needs: 'clock', target: 'member', lasts: [5, 30], weight: 1 },
  'full-disk': { needs: 'disk', target: 'member', lasts: [5, 25], weight: 1 },
  'hang-disk': { needs: 'disk', target: 'member', lasts: [5, 40], weight: 2 },
  'slow-disk': { needs: 'disk', target: 'member', lasts: [5, 30], weight: 1 },
  'read-only-disk': { needs: 'disk', target: 'member', lasts: [5, 25], weight: 1 },
  'freeze-postgres': { needs: 'nothing', target: 'member', lasts: [5, 40], weight: 1 },
  'block-port': { needs: 'filter', target: 'member', lasts: [5, 40], weight: 1 },
  'crash-loop': { needs: 'nothing', target: 'member', lasts: [5, 20], weight: 1 },
  'full-connections': { needs: 'nothing', target: 'member', lasts: [5, 30], weight: 1 },
  'block-replay': { needs: 'nothing', target: 'member', lasts: [5, 30], weight: 1 },
  'stuck-consumer': { needs: 'nothing', target: 'member', lasts: [5, 20], weight: 1 },
  'kill-agents': { needs: 'nothing', target: 'hosts', lasts: [1, 10], weight: 3 },
  'freeze-agents': { needs: 'nothing', target: 'hosts', lasts: [2, 10], weight: 3 },
  'cpu-pressure': { needs: 'groups', target: 'member', lasts: [5, 30], weight: 3 },
  'memory-pressure': { needs: 'groups', target: 'member', lasts: [5, 30], weight: 3 },
  switchover: { needs: 'nothing', target: 'member', lasts: [3, 3], weight: 2 },
} as const satisfies Readonly<Record<string, FaultKind>>

/** These faults apply only to the quick start's cluster. `lasts` is the time until the first host boots. */
const HOST_FAULTS = {
  'power-loss': { needs: 'disk', target: 'member', lasts: [1, 25], weight: 4 },
  'power-loss-many': { needs: 'disk', target: 'hosts', lasts: [1, 15], weight: 10 },
  'rebuild-minority': { needs: 'disk', target: 'hosts', lasts: [1, 15], weight: 4 },
  'rebuild-majority': { needs: 'disk', target: 'hosts', lasts: [1, 5], weight: 1 },
  'revert-disk': { needs: 'disk', target: 'member', lasts: [0, 3], weight: 5 },
  'power-loss-in-rewind': { needs: 'syncs', target: 'member', lasts: [0, 3], weight: 10 },
  'power-loss-in-copy': { needs: 'syncs', target: 'member', lasts: [0, 3], weight: 7 },
  'failover-in-restartpoint': { needs: 'syncs', target: 'hosts', lasts: [0, 3], weight: 4 },
  'slow-sync': { needs: 'syncs', target: 'member', lasts: [15, 45], weight: 7 },
  'pause-host': { needs: 'nothing', target: 'member', lasts: [2, 15], weight: 6 },
  'cut-link': { needs: 'filter', target: 'member', lasts: [5, 30], weight: 1 },
} as const satisfies Readonly<Record<string, FaultKind>>

export const FAULTS = { ...ETCD_FAULTS, ...HOST_FAULTS }

export type FaultName = keyof typeof FAULTS

export const FAULT_NAMES = Object.keys(ETCD_FAULTS) as readonly FaultName[]

/** The quick start's cluster has no etcd, no logical WAL, and no login without a password. */
export const QUICK_START_FAULTS = (Object.keys(FAULTS) as readonly FaultName[]).filter(
  (kind) => !FAULTS[kind].target.startsWith('store') && kind !== 'stuck-consumer' && kind !== 'full-connections',
)

/** After these a disk lacks what it had flushed. */
export const DESTROYING: ReadonlySet<FaultName> = new Set([
  'rebuild-minority',
  'rebuild-majority',
  'revert-disk',
  'power-loss-in-copy',
])

/** These make sense in one role only, whatever the plan says. */
export const FIXED_ROLE: Partial<Record<FaultName, PlannedFault['on']>> = {
  'block-replay': 'replica',
  'power-loss-in-rewind': 'primary',
  'failover-in-restartpoint': 'primary',
}

/** Returns how many members of a cluster of `size` a fault hits. */
export function hostsHit(kind: FaultName, size: number, strength: number): number {
  const between = (least: number, most: number): number => least + Math.floor(strength * (most - least + 1))
  if (kind === 'power-loss-many' || kind === 'kill-agents' || kind === 'freeze-agents') return between(2, size)
  if (kind === 'rebuild-minority') return between(1, Math.floor(size / 2))
  if (kind === 'failover-in-restartpoint') return size
  // With `rebuild-majority` the members that are not rebuilt lose power.
  return kind === 'rebuild-majority' ? size : 1
}

/** A planned fault. It names a role, because the primary at that time is not known yet. */
export interface PlannedFault {
  readonly number: number
  readonly kind: FaultName
  /** The time from the beginning of the run. */
  readonly atMs: number
  readonly forMs: number
  readonly on: 'primary' | 'replica'
  /** Chooses among the replicas or DCS servers: 0, 1 or 2. */
  readonly index: number
  /** The strength of the fault, from 0 to 1. */
  readonly strength: number
  /** `atMs` counts from the end of the fault before it. */
  readonly isAfterPrevious?: boolean
  /** Hosts that lost power boot together, and their replay is not held. */
  readonly bootsAtOnce?: boolean
}

/** Mean time between the end of a fault and the beginning of the next one. */
const MEAN_PAUSE_MS = 6000
/** The probability that a fault begins while another one is going on. */
const OVERLAP = 0.25
/** The probability of a pause that lets the cluster recover fully. */
const REST = 0.1
const REST_MS = 20_000

/** The same seed, length and kinds make the same plan. The last fault ends before the run does. */
export function planFaults(rng: Rng, lengthMs: number, kinds: readonly FaultName[]): readonly PlannedFault[] {
  const plan: PlannedFault[] = []
  const weighted = kinds.flatMap((kind) => Array.from({ length: FAULTS[kind].weight }, () => kind))
  let atMs = rng.between(2000, 6000)
  let clearMs = 0
  let isSecond = false
  while (weighted.length > 0) {
    const kind = rng.pick(weighted)
    const [least, most] = FAULTS[kind].lasts
    const forMs = Math.round(rng.between(least, most) * 1000)
    const on = rng.chance(0.6) ? 'primary' : 'replica'
    const planned = { kind, forMs, on, index: rng.int(0, 2), strength: rng.next() } as const
    atMs = Math.round(atMs)
    if (atMs + forMs > lengthMs) break
    plan.push({ number: plan.length + 1, atMs, ...planned })
    clearMs = Math.max(clearMs, atMs + forMs)
    // At most two faults overlap. With three it would be unclear when the cluster has to take writes.
    isSecond = !isSecond && rng.chance(OVERLAP)
    if (isSecond) atMs = rng.between(atMs, atMs + forMs)
    else atMs = clearMs + 1000 + rng.exponential(MEAN_PAUSE_MS) + (rng.chance(REST) ? REST_MS : 0)
  }
  return plan
}

/** The share of rounds that have a second fault. */
const SECOND_FAULT = 0.7
/** A cluster is still recovering this long after a fault has ended. */
const RECOVERY_MS = 6000

/** One fault, and mostly a second one during it or during the recovery from it. At most one of them destroys disks. */
export function planRound(rng: Rng, number: number, kinds: readonly FaultName[]): readonly PlannedFault[] {
  const draw = (from: readonly FaultName[]): Omit<PlannedFault, 'number' | 'atMs'> => {
    const kind = rng.pick(from.flatMap((one) => Array.from({ length: FAULTS[one].weight }, () => one)))
    const [least, most] = FAULTS[kind].lasts
    const forMs = Math.round(rng.between(least, most) * 1000)
    return { kind, forMs, on: rng.chance(0.6) ? 'primary' : 'replica', index: rng.int(0, 3), strength: rng.next() }
  }
  const first = { ...draw(kinds), number, atMs: Math.round(rng.between(1000, 5000)) }
  const others = kinds.filter(
    (kind) => kind !== 'rebuild-majority' && !(DESTROYING.has(kind) && DESTROYING.has(first.kind)),
  )
  if (first.kind === 'rebuild-majority' || others.length === 0 || !rng.chance(SECOND_FAULT)) return [first]
  const isAfterPrevious = rng.chance(0.5)
  const atMs = Math.round(isAfterPrevious ? rng.between(0, RECOVERY_MS) : first.atMs + rng.between(0, first.forMs))
  return [first, { ...draw(others), number: number + 1, atMs, isAfterPrevious }]
}

/**
 * Plans faults that are carried out one by one, so each has the start time 0. All last long enough for the dashboard to report them, and some long
 * enough for a failover.
 */
export function planSingleFaults(rng: Rng, count: number, kinds: readonly FaultName[]): readonly PlannedFault[] {
  const weighted = kinds.flatMap((kind) => Array.from({ length: FAULTS[kind].weight }, () => kind))
  return Array.from({ length: count }, (_, i) => ({
    number: i + 1,
    kind: rng.pick(weighted),
    atMs: 0,
    forMs: rng.chance(0.25) ? 14_000 : 6000,
    on: rng.chance(0.6) ? 'primary' : 'replica',
    index: rng.int(0, 2),
    strength: rng.next(),
  }))
}

/** Which faults this machine permits, and why not the others. */
export function permittedFaults(
  machine: Machine,
  wanted: readonly FaultName[],
): {
  readonly kinds: readonly FaultName[]
  readonly leftOut: readonly { readonly kind: FaultName; readonly why: string }[]
} {
  const judged = wanted.map((kind) => {
    const { needs } = FAULTS[kind]
    return { kind, why: needs === 'nothing' ? true : machine[needs] }
  })
  return {
    kinds: judged.filter(({ why }) => why === true).map(({ kind }) => kind),
    leftOut: judged.flatMap(({ kind, why }) => (why === true ? [] : [{ kind, why }])),
  }
}
