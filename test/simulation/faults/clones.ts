import { Host } from '../world/host.ts'
import type { World } from '../world/world.ts'
import { type Fault, victim } from './fault.ts'
import { crashHost } from './processes.ts'

/** A copy of a member's machine starts under its name, at another address. Mostly it cannot reach the original. */
export const memberCloned: Fault = (scene) => {
  const { world, rng } = scene
  const original = victim(scene)
  // On Kubernetes a name belongs to one pod.
  if (world.clone || world.options.store.endsNoLock) return undefined
  const clone = startClone(world, original)
  const reconnect = rng.chance(0.8) ? world.network.cutBothWays(clone.name, original.name) : null
  return () => {
    reconnect?.()
    removeClone(world, clone)
  }
}

export function startClone(world: World, original: Host): Host {
  const name = `${original.name}-clone`
  const clone = new Host(
    name,
    world.around,
    world.rng.fork(`clone/${world.scheduler.now}`),
    original.tags,
    original.name,
  )
  world.trace.add(name, `!!! a clone of ${original.name} starts`)
  const { files, canRewind, removal } = original.server
  Object.assign(clone.server, { files: files && { ...files }, canRewind, removal })
  clone.dynamicConfig = original.dynamicConfig
  world.clone = clone
  world.startAgent(clone)
  return clone
}

export function removeClone(world: World, clone: Host): void {
  world.trace.add(clone.name, '!!! the clone is removed')
  // If the clone has acted as the member while the original was away, its disk may have commits that are now destroyed.
  if (clone.hasHadItsName) world.handsIn(['lost rows', 'healing alone', 'timeline twice'])
  crashHost(world, clone)
  world.around.servers.delete(clone.name)
  world.clone = null
}
