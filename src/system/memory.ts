/*
 * Reads the memory limits of the cgroups (v1 or v2) around this process. In a container or a systemd unit, the host's total says little about the
 * memory that can be used.
 */
import { openSync, readFileSync, readSync } from 'node:fs'
import { totalmem } from 'node:os'

/** Reads a file of /proc or /sys; `null`: this kernel does not have it. */
export type Read = (path: string) => string | null

export function readKernelFile(path: string): string | null {
  try {
    return readFileSync(path, 'utf8')
  } catch {
    return null
  }
}

/** For files of one short line that are read every second. They stay open, so that each read is one system call. */
export function keepingOpen(): Read {
  const files = new Map<string, number>()
  const line = Buffer.alloc(256)
  return (path) => {
    try {
      const file = files.get(path) ?? openSync(path, 'r')
      files.set(path, file)
      return line.toString('latin1', 0, readSync(file, line, 0, line.length, 0))
    } catch {
      return null
    }
  }
}

/** All figures are in bytes. */
export interface ControlGroup {
  readonly limit: number
  readonly used: number
  /** Page cache that was used once, or long ago. The kernel evicts it first. */
  readonly inactive: number
  readonly active: number
}

/**
 * The files of cgroup v2 and v1. `line` finds this process's cgroup in /proc/self/cgroup. `limit` and `usage` end the names of the `memory.*` files,
 * and `prefix` begins the names in `memory.stat` that include the cgroups below.
 */
const VERSIONS = [
  { line: /^0::(.*)$/m, root: '/sys/fs/cgroup', limit: 'max', usage: 'current', prefix: '' },
  {
    line: /^\d+:(?:\w+,)*memory(?:,\w+)*:(.*)$/m,
    root: '/sys/fs/cgroup/memory',
    limit: 'limit_in_bytes',
    usage: 'usage_in_bytes',
    prefix: 'total_',
  },
]

/** Lists the cgroups around this process that have a memory limit, from the root down. In a container the root is the container's own. */
export function controlGroups(read: Read): readonly ControlGroup[] {
  const own = read('/proc/self/cgroup') ?? ''
  return VERSIONS.flatMap(({ line, root, limit, usage, prefix }) => {
    const names = (line.exec(own)?.[1] ?? '').replace(/\/$/, '').split('/')
    return names.flatMap((_, depth): ControlGroup[] => {
      const file = (name: string): string | null => read(`${root}${names.slice(0, depth + 1).join('/')}/memory.${name}`)
      const most = Number(file(limit) ?? Number.NaN)
      // The file is missing, or says `max`, which is no limit.
      if (Number.isNaN(most)) return []
      const stat = file('stat') ?? ''
      const bytes = (name: string): number => Number(new RegExp(`^${prefix}${name} (\\d+)$`, 'm').exec(stat)?.[1] ?? 0)
      return [
        { limit: most, used: Number(file(usage)), inactive: bytes('inactive_file'), active: bytes('active_file') },
      ]
    })
  })
}

/** The kernel enforces the limit of every ancestor, so the smallest one counts. */
export function smallestControlGroup(read: Read): ControlGroup | undefined {
  return controlGroups(read).toSorted((a, b) => a.limit - b.limit)[0]
}

/** The host's memory, or the limit of a cgroup around this process if that is lower. */
export function usableMemoryBytes(): number {
  // Node.js sees only the process's own cgroup, but unlike `controlGroups` it also reads the soft limit.
  const limits = [smallestControlGroup(readKernelFile)?.limit ?? 0, process.constrainedMemory()]
  return Math.min(totalmem(), ...limits.filter((limit) => limit > 0))
}
