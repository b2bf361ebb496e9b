import { ControlGroup } from '../../test/harness/control-group.ts'

/**
 * Limits the memory of these processes and their future children, including the page cache that they fill. Memory that they have
 * already does not count.
 * @returns a function that removes the control group, once its processes have ended
 */
export function limitMemory(name: string, pids: readonly number[], megabytes: number): () => Promise<unknown> {
  const group = new ControlGroup('memory', name)
  group.set('memory.limit_in_bytes', `${megabytes}M`)
  for (const pid of pids) group.set('cgroup.procs', pid)
  return () => group.remove()
}
