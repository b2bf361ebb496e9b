import { mustRecover } from '../checks/recovery.ts'
import { STORE } from '../store/service.ts'
import type { Host } from '../world/host.ts'
import type { World } from '../world/world.ts'
import { CATALOGUE } from './catalogue.ts'
import { type FaultKind, holderOf, primaryOf, type Scene } from './fault.ts'
import { standbysOf } from './hosts.ts'
import { cutReplication } from './operator.ts'
import { bootHost, crashHost, killAgent } from './processes.ts'

/** The additional faults. None of them suspends a guarantee, so the cluster must always recover. */
const OTHER_FAULTS: readonly FaultKind[] = [
  'agent killed',
  'agent frozen',
  'agent stopped',
  'postmaster killed',
  'member isolated',
  'members parted',
  'member without store',
  'store hangs',
  'syncs slow',
  'restart in a long transaction',
]

/**
 * The primary's host is lost, and one or two more faults strike at steps of the recovery that random times rarely hit. Then they
 * end, usually except for one crashed host, and the cluster must recover.
 */
export async function faultsDuringRecovery(scene: Scene): Promise<void> {
  const { world, rng } = scene
  const ttlMs = Number(world.options.dynamicConfig['ttl']) * 1000
  await world.run(ttlMs / 2)
  const first = primaryOf(world)
  if (!first || world.remote) return
  const earlier = (['syncs slow', 'restart in a long transaction'] as const).filter(() => rng.chance(0.3))
  const ends = earlier.map((kind) => CATALOGUE[kind](scene))
  await world.run(rng.between(0, ttlMs / 2))
  const own = rng.fork('checkpointer')
  const free = own.chance(0.4) && CATALOGUE['checkpointers busy']({ world, rng: own })
  // The checkpointers stay busy for longer than the old leader's lease, so they are often still busy during the promotion.
  if (free) world.scheduler.after(ttlMs + own.between(0, 20_000), free)
  await loseWithUnsentWal(scene, first)
  const reboot = rng.chance(0.5) ? world.scheduler.after(rng.exponential(15_000), () => bootHost(world, first)) : null
  for (let more = rng.pick([0, 1, 1, 1, 1, 2, 2, 2]); more > 0; more--) {
    await world.until(rng.pick(stepsOfRecovery(world, first)), ttlMs + 10_000, 20)
    if (rng.chance(0.6)) await loseAnother(scene)
    else ends.push(CATALOGUE[rng.pick(OTHER_FAULTS)](scene))
  }
  await world.run(rng.exponential(8000))
  if (reboot) reboot.cancelled = true
  const down = [...world.hosts.values()].filter(({ isUp }) => !isUp)
  const lost = down.length > 0 && rng.chance(0.75) ? rng.pick(down) : null
  for (const end of ends) end?.()
  for (const host of down) if (host !== lost) bootHost(world, host)
  // Its address refuses connections, instead of dropping them.
  if (lost) lost.refusesWhileDown = rng.chance(0.5)
  await mustRecover(world, lost)
  if (lost) bootHost(world, lost)
}

/** A former primary is being rewound when it loses its agent or its power, its source, or both. */
export async function faultDuringRewind(scene: Scene): Promise<void> {
  const { world, rng } = scene
  const ttlMs = Number(world.options.dynamicConfig['ttl']) * 1000
  await world.run(ttlMs)
  const first = primaryOf(world)
  if (!first?.server.canRewind || world.remote) return
  await loseWithUnsentWal(scene, first)
  await world.until(() => primaryOf(world) !== null, 2 * ttlMs)
  bootHost(world, first)
  await world.until(() => Boolean(first.server.files?.damaged), 30_000)
  const source = primaryOf(world)
  const loss = rng.pick(['agent', 'power', 'nothing'])
  if (loss === 'agent') killAgent(world, first, false)
  if (loss === 'power') crashHost(world, first)
  if (source && (loss === 'nothing' || rng.chance(0.7))) crashHost(world, source)
  await world.run(rng.between(0, 3000))
  bootHost(world, first)
  await world.run(rng.between(0, 2 * ttlMs))
  if (source) bootHost(world, source)
  await mustRecover(world, null)
}

async function loseWithUnsentWal(scene: Scene, primary: Host): Promise<void> {
  const { world, rng } = scene
  const lagging = standbysOf(scene, primary).filter(() => rng.chance(0.8))
  const repair = rng.chance(0.5) ? cutReplication(world, lagging) : null
  if (repair) {
    world.writer.write(primary.server, rng.pick([1000, 6_000_000]))
    await world.run(rng.between(100, 8000))
  }
  crashHost(world, primary)
  repair?.()
}

function stepsOfRecovery(world: World, first: Host): readonly (() => boolean)[] {
  const servers = [...world.hosts.values()].map(({ server }) => server)
  const { now } = world.scheduler
  return [
    () => true,
    () => (holderOf(world) ?? first) !== first,
    () => servers.some(({ postmaster }) => postmaster?.isPromoting),
    () => servers.some(({ isWritable }) => isWritable),
    () => world.writer.lastAckAt > now,
    // A rewind or a copy runs.
    () => servers.some(({ files }) => files?.damaged ?? true),
    () => servers.some(({ postmaster }) => postmaster?.phase === 'starting'),
  ]
}

/** Loses another host, usually the new leader. It may lose the DCS first, so that its PostgreSQL gets further than the keys show. */
async function loseAnother({ world, rng }: Scene): Promise<void> {
  const holder = holderOf(world)
  const host = holder?.isUp && rng.chance(0.7) ? holder : rng.pick([...world.hosts.values()])
  const reconnect = world.network.cutBothWays(host.name, STORE)
  if (rng.chance(0.6)) await world.run(rng.between(0, 3000))
  crashHost(world, host)
  reconnect()
}
