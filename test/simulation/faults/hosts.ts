import { STORE } from '../store/service.ts'
import type { Host } from '../world/host.ts'
import { type Fault, primaryOf, type Scene } from './fault.ts'
import { bootHost, crashHost } from './processes.ts'

export function standbysOf({ world }: Pick<Scene, 'world'>, primary: Host): Host[] {
  return [...world.hosts.values()].filter((host) => host !== primary)
}

/** One standby misses the last seconds of WAL. Then the primary and other hosts lose power, and they return one by one. */
export const powerFailure: Fault = (scene) => {
  const { world, rng } = scene
  const primary = primaryOf(world)
  if (!primary) return undefined
  const [lagging, ...others] = rng.shuffle(standbysOf(scene, primary))
  if (!lagging) return undefined
  const standbys = [...(rng.chance(0.5) ? [lagging] : []), ...others.filter(() => rng.chance(0.8))]
  const reconnect = world.network.cutBothWays(primary.name, lagging.name)
  let isOver = false
  world.scheduler.after(rng.between(500, 3000), () => {
    if (!isOver) for (const host of [primary, ...standbys]) crashHost(world, host)
    reconnect()
    for (const host of standbys) world.scheduler.after(rng.between(1000, 40_000), () => bootHost(world, host))
  })
  return () => {
    isOver = true
    for (const host of [primary, ...standbys]) bootHost(world, host)
  }
}

/**
 * The primary's virtual machine is suspended. Afterwards its PostgreSQL runs before its lease guard fences, as happens if the VM's clock stood still.
 * A standby may be cut off from the DCS meanwhile, so that it does not learn of the successor.
 */
export const hostPaused: Fault = (scene) => {
  const { world, rng } = scene
  const host = primaryOf(world)
  if (!host || world.remote) return undefined
  const { agent, guard } = host
  const { postmaster } = host.server
  const unaware = rng.pick(standbysOf(scene, host))
  const reconnect = rng.chance(0.5) ? world.network.cutBothWays(unaware.name, STORE) : null
  world.trace.add(host.name, `!!! host paused${reconnect ? `, and ${unaware.name} is cut from the store` : ''}`)
  for (const one of [guard, agent, postmaster]) one?.process.freeze()
  return () => {
    const lateMs = rng.between(500, 3000)
    world.trace.add(host.name, '!!! PostgreSQL resumes before its guard')
    if (world.isSynchronous) world.exemptions.allow('resumed writer', world.scheduler.now + lateMs + 10)
    else world.handsIn(['two writers', 'lost rows'])
    postmaster?.process.thaw({ timersFirst: false })
    world.scheduler.after(lateMs, () => {
      guard.process.thaw({ timersFirst: true })
      world.scheduler.after(0, () => {
        agent?.process.thaw({ timersFirst: rng.chance(0.5) })
        if (!world.heldDown.has(host.name)) world.startAgent(host)
        reconnect?.()
      })
    })
  }
}
