import type { StartingProcesses } from '../../ports/postgres-probes.ts'
import { childrenOfSingleThreaded, titleOf } from './process-table.ts'

export function startingProcesses(postmaster: number): StartingProcesses {
  const children = childrenOfSingleThreaded(postmaster).map(({ pid }) => ({ pid, title: titleOf(pid) }))
  const pidOf = (title: RegExp): number | null => children.find((child) => title.test(child.title))?.pid ?? null
  return { postmaster, startup: pidOf(/: startup\b/), checkpointer: pidOf(/: checkpointer\b/) }
}
