import { mkdtempSync, rmdirSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { DelayLine } from '../harness/delay-line.ts'
import { Disk, removeLeftOverDisks } from '../harness/disk.ts'
import { filterScript } from '../harness/network.ts'
import { command } from '../harness/shell.ts'
import { libraryOfFaketime } from '../harness/wall-clock.ts'
import { tryControlGroups } from './pressure.ts'

/** The capabilities of this machine. Each is `true`, or the reason why it is missing. */
export interface Machine {
  readonly namespaces: true | string
  /** Filters that drop packets: partitions and loss. */
  readonly filter: true | string
  /** A TUN device and a C compiler: packets come later. */
  readonly delay: true | string
  /** `tc tbf`: a slow link. */
  readonly throttle: true | string
  /** Mounting ext4 on a loop device: a disk that can be full, hang or fail. */
  readonly disk: true | string
  /** Such a disk, and a C compiler for the library that slows and stops syncs. */
  readonly syncs: true | string
  /** cgroup v1: a host that is short of CPU time or memory. */
  readonly groups: true | string
  /** Whether libfaketime is installed. `faketime` is its path, or `null`. */
  readonly clock: true | string
  readonly faketime: string | null
}

export async function tryMachine(): Promise<Machine> {
  const scratch = mkdtempSync(join(tmpdir(), 'matriarch-chaos-probe-'))
  try {
    return await lookAtMachine(scratch)
  } finally {
    rmdirSync(scratch)
  }
}

/** Tries each capability in a throw-away network namespace. */
async function lookAtMachine(scratch: string): Promise<Machine> {
  if (process.getuid?.() !== 0) return nothing('only root may make network namespaces')
  const name = `mc${process.pid}probe`
  try {
    await command(['ip', 'netns', 'add', name])
  } catch (error) {
    return nothing(reasonOf(error))
  }
  const inside = (...argv: string[]): readonly string[] => ['nsenter', `--net=/run/netns/${name}`, ...argv]
  try {
    const script = filterScript([{ from: 'somebody', to: 'probe', share: 0.5 }], () => '127.0.0.1')
    const filter = await permitted(inside('nft', '-f', '-'), script)
    const onLoopback = (...words: string[]): readonly string[] =>
      inside('tc', 'qdisc', 'replace', 'dev', 'lo', 'root', ...words)
    const delay = await DelayLine.open(name, '127.0.0.1')
      .then((line) => line.close())
      .then(() => true as const, reasonOf)
    const throttle = await permitted(onLoopback('tbf', 'rate', '1mbit', 'burst', '10k', 'latency', '50ms'))
    const disk = await tryDisk(scratch)
    const syncs = disk === true ? await permitted(['cc', '--version']) : disk
    const groups = await tryControlGroups().then(() => true as const, reasonOf)
    const faketime = libraryOfFaketime()
    const clock = faketime === null ? 'libfaketime is not installed' : (true as const)
    return { namespaces: true, filter, delay, throttle, disk, syncs, groups, clock, faketime }
  } finally {
    await command(['ip', 'netns', 'del', name])
  }
}

async function tryDisk(scratch: string): Promise<true | string> {
  try {
    await removeLeftOverDisks()
    await (await Disk.mount(scratch, 16)).close()
    return true
  } catch (error) {
    return reasonOf(error)
  }
}

function nothing(reason: string): Machine {
  return {
    namespaces: reason,
    filter: reason,
    delay: reason,
    throttle: reason,
    disk: reason,
    syncs: reason,
    groups: reason,
    clock: reason,
    faketime: null,
  }
}

async function permitted(argv: readonly string[], stdin = ''): Promise<true | string> {
  try {
    await command(argv, stdin)
    return true
  } catch (error) {
    return reasonOf(error)
  }
}

function reasonOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error)
}
