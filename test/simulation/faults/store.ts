import { KEYS } from '../../../src/cluster/keys/view.ts'
import type { Exempted } from '../checks/exemptions.ts'
import { illness } from '../checks/health.ts'
import type { StoreTrouble } from '../store/service.ts'
import type { Keys } from '../store/tree.ts'
import type { Host } from '../world/host.ts'
import type { World } from '../world/world.ts'
import { type Fault, primaryOf, type Scene, victim } from './fault.ts'
import { FOREIGN_IDENTIFIER } from './operator.ts'
import { bootHost, crashHost } from './processes.ts'

function forSome(scene: Scene, trouble: StoreTrouble): () => void {
  const whom = scene.rng.chance(0.5) ? '*' : victim(scene).name
  scene.world.trace.add(whom, `!!! store: ${JSON.stringify(trouble)}`)
  const end = scene.world.store.trouble(whom, trouble)
  return () => {
    scene.world.trace.add(whom, '!!! store well again')
    end()
  }
}

export const storeHangs: Fault = (scene) => forSome(scene, { kind: 'hung', applies: scene.rng.chance(0.3) })
export const storeSlow: Fault = (scene) => forSome(scene, { kind: 'slow', delayMs: scene.rng.between(100, 6000) })
export const storeErrors: Fault = (scene) =>
  forSome(scene, {
    kind: 'error',
    reason: scene.rng.pick(['429 too many requests', '500 internal error', 'half a document']),
    applies: scene.rng.chance(0.2),
  })
export const storeForbids: Fault = (scene) => forSome(scene, { kind: 'forbidden', reason: '403 permission denied' })
export const storeLosesReplies: Fault = (scene) =>
  forSome(scene, { kind: 'lost-replies', share: scene.rng.between(0.1, 0.7) })
export const storeStale: Fault = (scene) => forSome(scene, { kind: 'stale', lagMs: scene.rng.exponential(4000) })

/**
 * The DCS ends sessions long before their time, as when a host's Consul agent leaves or a server of etcd v2 sets its clock ahead. The
 * members are unharmed, so no invariant may break as long as the leader can be reached.
 */
export const sessionLost: Fault = ({ world, rng }) => {
  const { tree } = world.store
  const leader = primaryOf(world)
  if (leader) pardonWhileUnheard(world, leader)
  const everybody = rng.chance(0.3)
  const own = everybody ? null : tree.keys.get(KEYS.leader)?.text
  for (const [key, { session }] of tree.keys) {
    if (session === null || (own !== null && key !== KEYS.leader && key !== `${KEYS.members}${own}`)) continue
    world.trace.add('store', `!!! has lost the session of ${key}`)
    tree.revoke(session)
  }
  return undefined
}

/**
 * Allows two writers and lost rows if the leader is cut off or frozen after its session was lost. Such a leader does not hear that its lock is gone,
 * and goes on until its lease ends. The others wait for that only if they saw it renew the lock a moment ago, which other faults can prevent. A
 * scenario in `test/simulation/regressions` tests that wait without this exemption.
 */
function pardonWhileUnheard(world: World, leader: Host): void {
  const { scheduler, network, hosts } = world
  const until = scheduler.now + Number(world.options.dynamicConfig['ttl']) * 1000
  const look = (): void => {
    const isHeard =
      [...hosts.keys()].every((name) => network.isSound(name, leader.name)) &&
      !leader.guard.process.isFrozen &&
      leader.server.postmaster?.process.isFrozen !== true
    if (!isHeard) world.handsIn(['two writers', 'lost rows'])
    else if (scheduler.now < until) scheduler.after(50, look)
  }
  look()
}

/** An operator deletes the key, and is responsible for safety until the cluster is healthy again. */
export const leaderKeyDeleted: Fault = ({ world }) => {
  world.trace.add('store', '!!! leader key deleted')
  world.handsIn(['two writers', 'lost rows'])
  world.store.tree.delete(KEYS.leader, null)
  return undefined
}

const STORE_LOST: readonly Exempted[] = [
  'two writers',
  'lost rows',
  'timeline twice',
  'mixed histories',
  'two clusters',
  'healing alone',
]

export const storeWiped: Fault = ({ world }) => {
  world.trace.add('store', '!!! wiped')
  world.handsIn(STORE_LOST)
  world.store.tree.wipe()
  return undefined
}

/** A snapshot from up to two minutes ago comes back, sometimes after a power failure in which all agents forget what they saw. */
export const storeRestored: Fault = ({ world, rng }) => {
  const { tree } = world.store
  const backup: Keys = tree.past(rng.between(5000, 120_000), 0)
  world.trace.add('store', '!!! restored from a backup')
  // The members may wait for an operator, and a timeline number that no member is on any more is forgotten.
  world.handsIn(['healing alone', 'timeline twice'])
  // A backup with another configuration (a pause, a standby cluster, or none yet) comes with other guarantees.
  const isSameCluster = [KEYS.config, KEYS.initialize].every(
    (key) => backup.get(key)?.text === tree.keys.get(key)?.text,
  )
  if (isSameCluster) pardonBlindElection(world)
  else world.handsIn(STORE_LOST)
  if (rng.chance(0.3)) {
    for (const host of [...world.hosts.values()].filter(({ isUp }) => isUp)) {
      crashHost(world, host)
      world.scheduler.after(rng.between(0, 3000), () => bootHost(world, host))
    }
  }
  const identifier = tree.keys.get(KEYS.initialize)
  tree.restore(backup)
  if (identifier && tree.keys.get(KEYS.initialize)?.text === FOREIGN_IDENTIFIER)
    tree.put(KEYS.initialize, identifier.text, null, null)
  return undefined
}

/** The longest time from a member's questions to the other members until it gets the lock. */
const ELECTION_MS = 5000

/**
 * Suspends invariants if a member is elected after a restore of the DCS without having reached all other members. Only the members know what has
 * happened since the snapshot, so such a member may have no sign of it. The watch for this ends when the cluster has been healthy for one `ttl`.
 */
function pardonBlindElection(world: World): void {
  const { scheduler, network, store } = world
  const hosts = [...world.hosts.values()]
  const ttlMs = Number(world.options.dynamicConfig['ttl']) * 1000
  const blindAt = new Map<string, number>()
  let illAt = scheduler.now
  const look = (): void => {
    const { now } = scheduler
    if (illness(world) !== null) illAt = now
    for (const asker of hosts) {
      const hearsAll = hosts.every(
        (host) => host === asker || (answers(host) && network.isSound(asker.name, host.name)),
      )
      if (!hearsAll) blindAt.set(asker.name, now)
    }
    const holder = world.hosts.get(store.tree.keys.get(KEYS.leader)?.text ?? '')
    const isAboutToLead = holder?.agent && !holder.server.isWritable
    if (isAboutToLead && now - (blindAt.get(holder.name) ?? Number.NEGATIVE_INFINITY) < ELECTION_MS)
      world.handsIn(['two writers', 'lost rows', 'mixed histories'])
    if (now - illAt < ttlMs) scheduler.after(20, look)
  }
  scheduler.after(0, look)
}

function answers({ agent, server }: Host): boolean {
  if (!agent?.process.isRunning || agent.process.slowMs > 0) return false
  return server.files !== null && server.postmaster?.process.isFrozen !== true
}
