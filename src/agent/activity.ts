import { errorText } from '../cluster/text/error-text.ts'
import { elapsedMs, type Instant, LONG_AGO } from '../cluster/time.ts'
import type { Activity, ServerProcesses, SessionList } from '../ports/activity.ts'
import { type Clock, inTime } from '../ports/clock.ts'
import { children } from '../postgres/processes/process-table.ts'
import { BackendMeter } from './backend-use.ts'
import { type DeviceLocation, DeviceMeter } from './devices.ts'
import { HostMeter, MAX_SAMPLE_AGE_MS, readStrictly, type StrictRead } from './host.ts'

/** All requests within this time get the same answer. */
const SHARED_FOR_MS = 1_000
/** Rates need two samples, so a request that finds no recent sample takes both, this far apart. */
const FIRST_INTERVAL_MS = 500
const LOCATE_LIMIT_MS = 250
/** Every Linux has these files, so a failure to read them is reported. Other files may be missing, depending on the kernel and the control group. */
const HOST_FILES = ['/proc/stat', '/proc/loadavg', '/proc/meminfo']
const NEVER = new AbortController().signal

interface Parts {
  readonly clock: Clock
  readonly dataDir: () => string
  /** It is `null` if PostgreSQL does not run. */
  readonly postmasterPid: () => number | null
  readonly sessions: (signal: AbortSignal) => Promise<SessionList | null>
  readonly read?: StrictRead
  readonly locationOf?: (path: string) => Promise<DeviceLocation>
}

/** Answers `GET /activity` with the load of the host, its disks and PostgreSQL's sessions. It has no timer: only a request makes it sample. */
export class ActivityWatch {
  readonly #parts: Parts
  readonly #host: HostMeter
  readonly #backends: BackendMeter
  readonly #devices: DeviceMeter
  #running: Promise<Activity> | null = null
  #last: { readonly at: Instant; readonly activity: Activity } | null = null
  #hostFailures: string[] = []

  constructor(parts: Parts) {
    this.#parts = parts
    const { read = readStrictly } = parts
    this.#backends = new BackendMeter(read)
    this.#devices = new DeviceMeter(read, parts.locationOf)
    this.#host = new HostMeter((path) => {
      try {
        return read(path)
      } catch (error) {
        if (HOST_FILES.includes(path)) this.#hostFailures.push(errorText(error))
        return null
      }
    })
  }

  get(): Promise<Activity> {
    if (this.#last && this.#ageMs < SHARED_FOR_MS) return Promise.resolve(this.#last.activity)
    this.#running ??= this.#collect().finally(() => {
      this.#running = null
    })
    return this.#running
  }

  get #ageMs(): number {
    return elapsedMs(this.#last?.at ?? LONG_AGO, this.#parts.clock.now())
  }

  async #collect(): Promise<Activity> {
    const { clock, sessions, dataDir } = this.#parts
    const [list] = await Promise.all([sessions(NEVER), inTime(clock, LOCATE_LIMIT_MS, this.#devices.locate(dataDir()))])
    // The last sample is too old to compute rates from, so a first one is taken now.
    if (this.#ageMs > MAX_SAMPLE_AGE_MS) {
      this.#sample(list)
      await clock.sleep(FIRST_INTERVAL_MS, NEVER)
    }
    const activity = { ...this.#sample(list), processes: list ? null : this.#processes() }
    this.#last = { at: clock.now(), activity }
    return activity
  }

  #sample(list: SessionList | null): Omit<Activity, 'processes'> {
    const now = this.#parts.clock.now()
    this.#hostFailures = []
    const pids = list ? [...list.sessions, ...list.background].map(({ pid }) => pid) : []
    const { useOf, unreadable } = this.#backends.sample(pids, now)
    const withResourceUse = <T extends { readonly pid: number }>(one: T): T => ({ ...one, ...useOf(one.pid) })
    return {
      host: this.#host.sample(now),
      devices: this.#devices.sample(now),
      sessions: list && {
        ...list,
        sessions: list.sessions.map(withResourceUse),
        background: list.background.map(withResourceUse),
      },
      unreadable: [...this.#hostFailures, ...unreadable],
    }
  }

  /** Counts the postmaster's children in `/proc`. This stands in for the list of sessions when PostgreSQL does not answer. */
  #processes(): ServerProcesses | null {
    const postmaster = this.#parts.postmasterPid()
    if (postmaster === null) return null
    const all = children(postmaster)
    return { all: all.length, inDiskWait: all.filter(({ state }) => state === 'D').length }
  }
}
