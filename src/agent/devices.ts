import { realpath, stat } from 'node:fs/promises'
import { basename, join } from 'node:path'
import { errorText } from '../cluster/text/error-text.ts'
import { elapsedMs, type Instant } from '../cluster/time.ts'
import type { DeviceActivity, DeviceRates } from '../ports/activity.ts'
import { MAX_SAMPLE_AGE_MS, type StrictRead } from './host.ts'

/** The unit of /proc/diskstats, whatever the device's own sector size is. */
const SECTOR_BYTES = 512
const DIRECTORIES = ['data', 'wal'] as const

/** The device and file system of a directory. `number` is `major:minor`. */
export interface DeviceLocation {
  readonly number: string
  readonly fileSystem: string | null
  /** The kernel's name of the device that was mounted. It is needed for Btrfs, whose `number` is not that of its device. */
  readonly source: string | null
}

/** One line of /proc/diskstats. `fields` begins with a dummy entry, so that its indexes are the kernel's field numbers, which count from 1. */
interface Counters {
  readonly number: string
  readonly name: string
  readonly fields: readonly number[]
}

/** Measures the I/O of the block devices under the data directory and pg_wal for `GET /activity`, from the counters that iostat reads. */
export class DeviceMeter {
  readonly #read: StrictRead
  readonly #locationOf: (path: string) => Promise<DeviceLocation>
  /** A string is the reason why the directory's device is unknown. */
  readonly #locations = new Map<DeviceActivity['of'], DeviceLocation | string>()
  #lookup: Promise<void> | null = null
  #last: { readonly at: Instant; readonly devices: readonly Counters[] } | null = null

  constructor(
    read: StrictRead,
    locationOf = (path: string): Promise<DeviceLocation> => findDeviceLocation(path, read),
  ) {
    this.#read = read
    this.#locationOf = locationOf
  }

  /**
   * Looks up the devices of the directories. A lookup hangs if the disk does, so only one runs at a time and blocks at most one I/O thread.
   * Meanwhile `sample` uses the devices that were found earlier.
   */
  locate(dataDir: string): Promise<void> {
    const find = async (): Promise<void> => {
      for (const of of DIRECTORIES)
        this.#locations.set(
          of,
          await this.#locationOf(of === 'data' ? dataDir : join(dataDir, 'pg_wal')).catch(errorText),
        )
      this.#lookup = null
    }
    this.#lookup ??= find()
    return this.#lookup
  }

  /** Returns the device of each directory, with its rates since the previous sample. There are no rates if that sample is missing or too old. */
  sample(now: Instant): readonly DeviceActivity[] {
    const devices = this.#counters()
    const last = this.#last && elapsedMs(this.#last.at, now) <= MAX_SAMPLE_AGE_MS ? this.#last : null
    this.#last = typeof devices === 'string' ? null : { at: now, devices }
    return DIRECTORIES.map((of) => {
      const unknown = (reason: string): DeviceActivity => ({ of, name: null, rates: null, reason })
      const location = this.#locations.get(of) ?? 'its file system does not answer'
      if (typeof location === 'string') return unknown(location)
      if (typeof devices === 'string') return unknown(devices)
      const device =
        devices.find(({ number }) => number === location.number) ?? devices.find(({ name }) => name === location.source)
      if (!device) return unknown(`its file system (${location.fileSystem ?? location.number}) has no block device`)
      const before = last?.devices.find(({ number }) => number === device.number)
      const rates = last && before ? ratesOf(before, device, elapsedMs(last.at, now)) : null
      return { of, name: device.name, rates, reason: null }
    })
  }

  /** Reads the counters of all block devices. A string is the reason why they cannot be read. */
  #counters(): readonly Counters[] | string {
    try {
      const lines = this.#read('/proc/diskstats').matchAll(/^ *(\d+) +(\d+) (\S+)((?: \d+){11,})$/gm)
      return [...lines].map(([, major, minor, name = '', fields = '']) => ({
        number: `${major}:${minor}`,
        name,
        fields: fields.split(' ').map(Number),
      }))
    } catch (error) {
      return errorText(error)
    }
  }
}

/** Fields are numbered as in the kernel's iostats.rst. Returns `null` if a counter has wrapped around. */
function ratesOf(before: Counters, after: Counters, passedMs: number): DeviceRates | null {
  const growth = [1, 3, 4, 5, 7, 8, 10].map((field) => (after.fields[field] ?? 0) - (before.fields[field] ?? 0))
  if (passedMs <= 0 || growth.some((one) => one < 0)) return null
  const [reads = 0, read = 0, readMs = 0, writes = 0, written = 0, writeMs = 0, busyMs = 0] = growth
  const perSecond = (count: number): number => Math.round((1000 * count) / passedMs)
  return {
    readBytesPerSecond: perSecond(read * SECTOR_BYTES),
    writtenBytesPerSecond: perSecond(written * SECTOR_BYTES),
    requestsPerSecond: perSecond(reads + writes),
    waitMs: reads + writes === 0 ? null : (readMs + writeMs) / (reads + writes),
    utilization: Math.min(1, busyMs / passedMs),
    inFlight: after.fields[9] ?? 0,
  }
}

export async function findDeviceLocation(path: string, read: StrictRead): Promise<DeviceLocation> {
  const real = await realpath(path)
  const { dev } = await stat(real, { bigint: true })
  // This is how Linux packs the major and the minor number into `st_dev`.
  const number = `${(dev >> 8n) & 0xfffn}:${(dev & 0xffn) | ((dev >> 12n) & 0xfff00n)}`
  // The pattern takes the mount point, the type of the file system and the mounted device from each line. The longest mount point above the path
  // counts.
  const mounts = [...read('/proc/self/mountinfo').matchAll(/^(?:\S+ ){4}(\S+) .*? - (\S+) (\S+)/gm)]
  const [mount] = mounts
    .map(([, point = '', fileSystem = '', source = '']) => ({ point: unescaped(point), fileSystem, source }))
    .filter(({ point }) => `${real}/`.startsWith(join(point, '/')))
    // If two file systems are mounted on the same directory, the later mount hides the earlier one.
    .toReversed()
    .toSorted((a, b) => b.point.length - a.point.length)
  // The names in /dev/mapper are symbolic links to the real device. A container may lack the device file, and the name is then used as it is.
  const source = mount?.source.startsWith('/dev/') ? await realpath(mount.source).catch(() => mount.source) : null
  return { number, fileSystem: mount?.fileSystem ?? null, source: source && basename(source) }
}

/** /proc/self/mountinfo writes blanks and some other characters of a path as octal escapes. */
function unescaped(text: string): string {
  return text.replaceAll(/\\([0-7]{3})/g, (_, octal: string) => String.fromCodePoint(Number.parseInt(octal, 8)))
}
