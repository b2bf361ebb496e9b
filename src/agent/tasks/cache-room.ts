import { controlGroups, type Read } from '../../system/memory.ts'
import { kilobytes } from '../host.ts'

/** The memory of a host or a control group, in bytes. */
interface Memory {
  readonly free: number
  /** Page cache that was used once, or long ago. The kernel evicts it first. */
  readonly inactive: number
  readonly active: number
}

export interface CacheUse {
  /** Sessions of this standby read more than shared_buffers holds, so the active page cache is their working set. */
  readonly hasReaders: boolean
  /** The part of the active page cache that warming itself has loaded. */
  readonly ownBytes: number
}

/**
 * How many bytes of the page cache a standby may fill with the primary's hot blocks (`warm_standbys`) without evicting what its own readers
 * need. It is the least that the host and each control group around the agent allow.
 */
export function cacheRoom(read: Read, { hasReaders, ownBytes }: CacheUse): number {
  const room = ({ free, inactive, active }: Memory): number =>
    hasReaders ? (free + inactive + Math.min(active, ownBytes)) / 2 : ((free + inactive + active) * 3) / 4
  const info = read('/proc/meminfo') ?? ''
  const ofHost = (name: string): number => kilobytes(info, name) ?? 0
  const host = { free: ofHost('MemFree'), inactive: ofHost('Inactive\\(file\\)'), active: ofHost('Active\\(file\\)') }
  const groups = controlGroups(read).map((group) => ({ ...group, free: Math.max(0, group.limit - group.used) }))
  return Math.min(...[host, ...groups].map(room))
}
