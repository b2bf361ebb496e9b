import type { Fault } from './fault.ts'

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
