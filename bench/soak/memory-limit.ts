import { mkdirSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { until } from '../../test/harness/wait.ts'

const CONTROLLER = '/sys/fs/cgroup/memory'
const EMPTY_MS = 30_000

/**
 * Limits the memory of these processes and their future children, including the page cache that they fill. Memory that they have
 * already does not count.
 * @returns a function that removes the control group, once its processes have ended
 */
export function limitMemory(name: string, pids: readonly number[], megabytes: number): () => Promise<unknown> {
  const own = /^\d+:memory:(.*)$/m.exec(readFileSync('/proc/self/cgroup', 'utf8'))?.[1]
  if (own === undefined) throw new Error(`this benchmark needs cgroup v1 with ${CONTROLLER}`)
  const group = join(CONTROLLER, own, `matriarch-${process.pid}-${name}`)
  mkdirSync(group)
  writeFileSync(join(group, 'memory.limit_in_bytes'), `${megabytes}M`)
  for (const pid of pids) writeFileSync(join(group, 'cgroup.procs'), String(pid))
  return () => until('the control group is empty', EMPTY_MS, () => (rmdirSync(group), true))
}
