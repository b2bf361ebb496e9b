import type { Entry, Restored, Snapshot, Write } from '../../../src/raft/core/types.ts'
import { NOTHING_RESTORED } from '../../../src/raft/core/types.ts'
import type { Rng } from '../engine/random.ts'

/** The state of one member that outlives its process. */
export class Disk {
  content: Restored = NOTHING_RESTORED
  /** Until this time, writes fail because the disk is full. */
  fullUntil = 0
  /** The longest time that a sync takes. */
  syncMs = 2
  leastSyncMs = 0.05
  readonly #rng: Rng

  constructor(rng: Rng) {
    this.#rng = rng
  }

  latency(): number {
    return this.#rng.between(this.leastSyncMs, this.syncMs)
  }

  /** Stores a write whose sync has completed. */
  write(job: Write): void {
    const { snapshot, hardState } = this.content
    this.content = {
      hardState: job.hardState ?? hardState,
      snapshot: job.snapshot ?? snapshot,
      entries: followedBy(
        job.snapshot ? afterSnapshot(this.content.entries, job.snapshot) : this.content.entries,
        job.entries,
      ),
    }
  }

  /** The process died before the sync returned, so any prefix of the write may have reached the disk. */
  tear(job: Write): void {
    if (this.#rng.chance(0.4)) return
    if (job.snapshot && this.#rng.chance(0.5)) return
    const count = this.#rng.int(0, job.entries.length)
    this.write({ ...job, entries: job.entries.slice(0, count) })
  }

  /** Replaces the log with a snapshot. As on a real disk, only the given `entries` are kept beside it. */
  compact(snapshot: Snapshot, entries: readonly Entry[]): void {
    this.content = { ...this.content, snapshot, entries }
  }
}

/** Returns the entries after the snapshot. If the log lacks the snapshot's last entry or has another term there, the whole log is dropped. */
function afterSnapshot(entries: readonly Entry[], snapshot: Snapshot): readonly Entry[] {
  const meeting = entries.find(({ index }) => index === snapshot.index)
  return meeting?.term === snapshot.term ? entries.filter(({ index }) => index > snapshot.index) : []
}

function followedBy(entries: readonly Entry[], more: readonly Entry[]): readonly Entry[] {
  const first = more[0]?.index
  return first === undefined ? entries : [...entries.filter(({ index }) => index < first), ...more]
}
