import { mkdirSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { until } from './wait.ts'

const EMPTY_MS = 30_000

/** A group of one cgroup v1 controller. It lies below that of this process, so a limit on the whole benchmark still applies. */
export class ControlGroup {
  readonly #path: string

  constructor(controller: 'cpu' | 'memory' | 'blkio', name: string) {
    const line = new RegExp(`^\\d+:[^:]*\\b${controller}\\b[^:]*:(.*)$`, 'm')
    const own = line.exec(readFileSync('/proc/self/cgroup', 'utf8'))?.[1]
    if (own === undefined) throw new Error(`this needs cgroup v1 with /sys/fs/cgroup/${controller}`)
    this.#path = join('/sys/fs/cgroup', controller, own, `matriarch-${process.pid}-${name}`)
    mkdirSync(this.#path)
  }

  /** The command prefix that runs a program in this group. */
  get launcher(): readonly string[] {
    return ['sh', '-c', 'echo $$ > "$0" && exec "$@"', join(this.#path, 'cgroup.procs')]
  }

  set(file: string, value: string | number): void {
    writeFileSync(join(this.#path, file), String(value))
  }

  /** @param key the name of the line, in a file with several numbers */
  get(file: string, key = ''): number {
    return Number(new RegExp(`^${key} ?(\\d+)$`, 'm').exec(readFileSync(join(this.#path, file), 'utf8'))?.[1])
  }

  take(pids: readonly number[]): void {
    move(pids, this.#path)
  }

  /** Gives its processes back to the group of this process, and removes it. */
  async dissolve(): Promise<void> {
    await until('the control group is empty', EMPTY_MS, () => {
      const pids = readFileSync(join(this.#path, 'cgroup.procs'), 'utf8').match(/\d+/g) ?? []
      move(pids.map(Number), dirname(this.#path))
      rmdirSync(this.#path)
      return true
    })
  }

  /** Waits until its processes have ended. */
  remove(): Promise<unknown> {
    return until('the control group is empty', EMPTY_MS, () => (rmdirSync(this.#path), true))
  }
}

function move(pids: readonly number[], group: string): void {
  for (const pid of pids) {
    try {
      writeFileSync(join(group, 'cgroup.procs'), String(pid))
    } catch (error) {
      // ESRCH: the process has ended. EINVAL: it has a real-time priority, for which a new group has no CPU time.
      if (!['ESRCH', 'EINVAL'].includes((error as NodeJS.ErrnoException).code ?? '')) throw error
    }
  }
}
