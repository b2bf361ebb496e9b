import { errorText } from '../cluster/text/error-text.ts'
import { elapsedMs, type Instant } from '../cluster/time.ts'
import { type BackendUse, UNMEASURED } from '../ports/activity.ts'
import { parseStat } from '../postgres/processes/process-table.ts'
import { MAX_SAMPLE_AGE_MS, type StrictRead } from './host.ts'

/** Unlike `cmdline`, these files do not need the process's memory map, so a process that waits for a hung disk delays no read. */
const FILES = ['stat', 'status', 'io'] as const

/** A counter is `NaN` if the kernel does not report it. */
interface Counters {
  readonly startTicks: number | undefined
  readonly cpuMs: number
  readonly memoryBytes: number
  readonly readBytes: number
  readonly writtenBytes: number
}

export interface BackendSample {
  readonly useOf: (pid: number) => BackendUse
  /** Why files in /proc could not be read, at most one error for each kind of file. */
  readonly unreadable: readonly string[]
}

/** Measures the CPU, memory and I/O of PostgreSQL's backends for `GET /activity`, from the counters in /proc that pidstat reads. */
export class BackendMeter {
  readonly #read: StrictRead
  #last: { readonly at: Instant; readonly counters: ReadonlyMap<number, Counters> } | null = null

  constructor(read: StrictRead) {
    this.#read = read
  }

  /** Reads the counters of these processes. Rates are measured since the previous call, and are unknown if there was no recent one. */
  sample(pids: readonly number[], now: Instant): BackendSample {
    const failures = FILES.map((): string[] => [])
    const texts = (pid: number): readonly string[] =>
      FILES.map((file, i) => {
        try {
          return this.#read(`/proc/${pid}/${file}`)
        } catch (error) {
          failures[i]?.push(errorText(error))
          return ''
        }
      })
    const counters = new Map(pids.map((pid) => [pid, countersOf(texts(pid))]))
    const last = this.#last && elapsedMs(this.#last.at, now) <= MAX_SAMPLE_AGE_MS ? this.#last : null
    this.#last = { at: now, counters }
    // A missing file is normal for a backend that has ended since it was listed. It counts as an error only if that kind of file could be read for no
    // backend.
    const reasons = failures.flatMap((all) =>
      (all.length === pids.length ? all : all.filter((text) => !/ENOENT|ESRCH/.test(text))).slice(0, 1),
    )
    return {
      useOf: (pid) => useBetween(last?.counters.get(pid), counters.get(pid), last ? elapsedMs(last.at, now) : 0),
      unreadable: reasons,
    }
  }
}

function countersOf([stat = '', status = '', io = '']: readonly string[]): Counters {
  const parsed = parseStat(stat)
  return {
    startTicks: parsed?.startTicks,
    cpuMs: parsed?.cpuMs ?? Number.NaN,
    memoryBytes: Number(/^RssAnon:\s+(\d+) kB$/m.exec(status)?.[1]) * 1024,
    readBytes: Number(/^read_bytes: (\d+)$/m.exec(io)?.[1]),
    writtenBytes: Number(/^write_bytes: (\d+)$/m.exec(io)?.[1]),
  }
}

/** One backend's use between two samples. `cpu` is a share of one core. */
function useBetween(before: Counters | undefined, after: Counters | undefined, passedMs: number): BackendUse {
  if (!after) return UNMEASURED
  const known = (value: number): number | null => (Number.isFinite(value) ? value : null)
  // The start time is compared, because a new process may reuse a PID.
  const perMs = (name: 'cpuMs' | 'readBytes' | 'writtenBytes'): number =>
    before && before.startTicks === after.startTicks ? (after[name] - before[name]) / passedMs : Number.NaN
  return {
    cpu: known(perMs('cpuMs')),
    memoryBytes: known(after.memoryBytes),
    readBytesPerSecond: known(Math.round(1000 * perMs('readBytes'))),
    writtenBytesPerSecond: known(Math.round(1000 * perMs('writtenBytes'))),
  }
}
