import { readFileSync } from 'node:fs'
import { elapsedMs, type Instant } from '../cluster/time.ts'
import type { HostActivity } from '../ports/activity.ts'
import { type Read, readKernelFile, smallestControlGroup } from '../system/memory.ts'

/** Two samples that are further apart than this give no current rate. */
export const MAX_SAMPLE_AGE_MS = 10_000

/** The CPU time since boot: in total, for work, waiting for I/O (`disk`), and taken by the hypervisor (`stolen`). */
interface Ticks {
  readonly at: Instant
  readonly all: number
  readonly work: number
  readonly disk: number
  readonly stolen: number
}

/** Like `Read`, but it throws, for callers that report the reason. */
export type StrictRead = (path: string) => string
export const readStrictly: StrictRead = (path) => readFileSync(path, 'utf8')

/** Measures the host's CPU, memory and pressure for `GET /activity`. It reads the kernel's files only on request. */
export class HostMeter {
  readonly #read: Read
  #last: Ticks | null = null

  constructor(read: Read = readKernelFile) {
    this.#read = read
  }

  sample(now: Instant): HostActivity {
    const stat = this.#read('/proc/stat') ?? ''
    const ticks = ticksOf(stat, now)
    const last = this.#last
    this.#last = ticks
    return {
      processors: stat.match(/^cpu\d+ /gm)?.length ?? 1,
      busy: last && ticks && elapsedMs(last.at, now) <= MAX_SAMPLE_AGE_MS ? cpuShares(last, ticks) : null,
      load: this.#read('/proc/loadavg')?.split(' ').slice(0, 3).map(Number) ?? [],
      memory: memoryOf(this.#read),
      stalled: pressureOf(this.#read),
    }
  }
}

/** Parses `cpu  user nice system idle iowait irq softirq steal …`, which counts ticks since boot. */
function ticksOf(stat: string, at: Instant): Ticks | null {
  const numbers = /^cpu +(.*)$/m.exec(stat)?.[1]?.split(' ').map(Number).slice(0, 8)
  if (!numbers || numbers.length < 8 || numbers.some(Number.isNaN)) return null
  const [user = 0, nice = 0, system = 0, , disk = 0, irq = 0, softIrq = 0, stolen = 0] = numbers
  const all = numbers.reduce((sum, one) => sum + one, 0)
  return { at, all, work: user + nice + system + irq + softIrq, disk, stolen }
}

function cpuShares(before: Ticks, after: Ticks): HostActivity['busy'] {
  const all = after.all - before.all
  if (all <= 0) return null
  const share = (name: 'work' | 'disk' | 'stolen'): number => Math.max(0, (after[name] - before[name]) / all)
  return { work: share('work'), disk: share('disk'), stolen: share('stolen') }
}

/** Returns the memory of the control group if its limit is below the host's memory, and otherwise that of the host. */
function memoryOf(read: Read): HostActivity['memory'] {
  const info = read('/proc/meminfo') ?? ''
  const [totalBytes, freeBytes] = [kilobytes(info, 'MemTotal'), kilobytes(info, 'MemAvailable')]
  if (totalBytes === null || freeBytes === null) return null
  const group = smallestControlGroup(read)
  if (!group || group.limit >= totalBytes) return { totalBytes, freeBytes }
  return {
    totalBytes: group.limit,
    // The group's inactive page cache counts as free, because the kernel can reclaim it.
    freeBytes: Math.max(0, Math.min(freeBytes, group.limit - group.used + group.inactive)),
  }
}

/** Reads a line such as `MemTotal: 1024 kB`, and returns the amount in bytes. */
export function kilobytes(text: string, name: string): number | null {
  const found = new RegExp(`^${name}: +(\\d+) kB$`, 'm').exec(text)?.[1]
  return found === undefined ? null : Number(found) * 1024
}

/** The share of the last 10 s in which some process waited for a CPU, for I/O or for memory, from the kernel's pressure stall information. */
function pressureOf(read: Read): HostActivity['stalled'] {
  const [cpu, disk, memory] = ['cpu', 'io', 'memory'].map((name) => {
    const found = /^some avg10=([\d.]+)/m.exec(read(`/proc/pressure/${name}`) ?? '')?.[1]
    return found === undefined ? null : Number(found) / 100
  })
  return cpu == null || disk == null || memory == null ? null : { cpu, disk, memory }
}
