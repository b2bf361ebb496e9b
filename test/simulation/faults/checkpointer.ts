import { mustRecover } from '../checks/recovery.ts'
import { type Fault, primaryOf, type Scene } from './fault.ts'
import { standbysOf } from './hosts.ts'
import { bootHost, crashHost } from './processes.ts'

/** Standbys replay the same checkpoint record, so their restartpoints tend to run at the same time. */
export const checkpointersBusy: Fault = ({ world, rng }) => {
  const ends = [...world.hosts.values()].flatMap(({ name, server: { postmaster } }) => {
    if (!postmaster || !rng.chance(0.8)) return []
    world.trace.add(name, '!!! its checkpointer syncs files')
    return [postmaster.commits.occupyCheckpointer()]
  })
  return () => {
    world.trace.add('world', '--- the checkpointers have synced their files')
    for (const end of ends) end()
  }
}

/** In a synchronous mode, the primary loses all standbys during a long checkpoint. They return before or after its end. */
export async function standbysLeaveDuringCheckpoint(scene: Scene): Promise<void> {
  const { world, rng } = scene
  const primary = primaryOf(world)
  if (!primary?.server.postmaster || !world.isSynchronous || world.remote) return
  const ttlMs = Number(world.options.dynamicConfig['ttl']) * 1000
  world.trace.add(primary.name, '!!! its checkpointer syncs files')
  const free = primary.server.postmaster.commits.occupyCheckpointer()
  const standbys = standbysOf(scene, primary)
  for (const host of standbys) crashHost(world, host)
  await world.run(rng.between(1, 3) * ttlMs + 10_000)
  world.scheduler.after(rng.pick([0, ttlMs]), free)
  for (const host of standbys) bootHost(world, host)
  await mustRecover(world, null)
}
