import { readdirSync, readlinkSync, statSync } from 'node:fs'
import { signalAll } from './processes.ts'

/** Lists all processes of a host, which are those in its network namespace, regardless of their parent. */
export function processesOn(namespace: string): readonly number[] {
  const { ino } = statSync(`/run/netns/${namespace}`)
  return readdirSync('/proc')
    .filter((name) => /^\d+$/.test(name) && isIn(name, ino))
    .map(Number)
}

function isIn(pid: string, inode: number): boolean {
  try {
    return readlinkSync(`/proc/${pid}/ns/net`) === `net:[${inode}]`
  } catch {
    // The process has ended.
    return false
  }
}

/** Makes several passes, because a process may start another one during a pass. */
export function signalHost(namespace: string, signal: NodeJS.Signals): void {
  const reached = new Set<number>()
  for (let pass = 0; pass < 5; pass += 1) {
    const fresh = processesOn(namespace).filter((pid) => !reached.has(pid))
    if (fresh.length === 0) return
    signalAll(fresh, signal)
    for (const pid of fresh) reached.add(pid)
  }
}
