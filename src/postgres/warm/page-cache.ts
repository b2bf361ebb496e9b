import { open, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { bytesText } from '../../cluster/text/quantities.ts'
import { elapsedMs } from '../../cluster/time.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Warmth } from '../../ports/warming.ts'
import {
  type BlockRun,
  ENTRY_BYTES,
  type HotBlocks,
  type HotFile,
  runsOf,
  STRETCH_BLOCKS,
  subtractBlocks,
} from './hot-blocks.ts'

/*
 * The standby's side of `warm_standbys`, which spares a promoted standby a cold cache. It reads the "hot" blocks, those in the primary's
 * shared_buffers, from its own relation files, which leaves them in the kernel's page cache. PostgreSQL takes no part, so there is no lock, snapshot
 * or pin that replay could wait for, and shared_buffers keeps what it has. One read is under way at a time, and no file stays open while the reading
 * sleeps.
 *
 * A round is one pass over the primary's list of hot blocks. For each file that list has `entries`, a buffer of packed runs. A run is a range of
 * `length` blocks that is read at once, and `hot` of them are hot. `subtractBlocks(a, b)` returns the blocks of `a` that are not in `b`.
 */

/** How fast a round may read. */
export interface Pace {
  /** The limits in bytes and in reads count only what comes from the disk. */
  readonly bytesPerSecond: number
  readonly readsPerSecond: number
  /** The share of the time in which a read may be under way. It protects a disk that is busy, or too slow for `bytesPerSecond` and `readsPerSecond`. */
  readonly duty: number
}

export const NORMAL_PACE: Pace = { bytesPerSecond: 32e6, readsPerSecond: 500, duty: 1 / 3 }
/** The round before a switchover reads three times as fast, because the switchover waits for it. */
export const SWITCHOVER_PACE: Pace = { bytesPerSecond: 96e6, readsPerSecond: 1500, duty: 1 }

const BATCH_RUNS = 16
const PAUSE_LEAST_MS = 10
/** The share of hot blocks whose files may be missing without a report. Some files are always missing for a moment, until replay has created them. */
const MISSING_SHARE = 0.05

export interface LoadOptions {
  readonly dataDir: string
  /** How much of the page cache the hot blocks may fill. */
  readonly roomBytes: number
  readonly pace: Pace
  /** This is asked before each batch of reads, and false ends the round. */
  readonly shouldContinue: () => boolean
  readonly signal: AbortSignal
  /**
   * Runs after the new blocks have been read, and before the others are read again.
   * @returns the paths of the files that need not be read again
   */
  readonly prewarm?: (files: readonly HotFile[]) => Promise<ReadonlySet<string>>
}

interface Plan {
  readonly files: readonly HotFile[]
  readonly bytes: number
  /** The number of hot blocks, without those that are known not to exist on this standby. */
  readonly blocks: number
  /** Why not all hot blocks can be cached; `null`: nothing worth a report is missing. */
  readonly obstacle: string | null
}

export class PageCache {
  readonly #clock: Clock
  readonly #diskBytes: () => number
  /** The runs that have been read, by the path of their file. */
  #loaded = new Map<string, Buffer>()
  #plan: Omit<Plan, 'files'> | null = null
  /** The number of hot blocks that are estimated to be in the page cache. */
  #warmBlocks = 0
  /** The sleep that the pace demands, and that is still too short to take. */
  #owedMs = 0
  #spentMs = 0
  #activeBytes = 0
  /** The size of the plan of the last complete round. */
  #lastRoundBytes = 0

  /** @param diskBytes how much this process has read from disks so far */
  constructor(clock: Clock, diskBytes = (): number => process.resourceUsage().fsRead * 512) {
    this.#clock = clock
    this.#diskBytes = diskBytes
  }

  /** The share of the hot blocks that is estimated to be cached, and what keeps it from being all. */
  get warmth(): Warmth {
    if (!this.#plan) return { ratio: null, obstacle: null }
    const { blocks, obstacle } = this.#plan
    return { ratio: blocks === 0 ? 1 : Math.min(1, this.#warmBlocks / blocks), obstacle }
  }

  /** The bytes that were read in both of the last two rounds. The kernel counts them as active memory, although it could evict them. */
  get activeBytes(): number {
    return this.#activeBytes
  }

  /** How long the last round's reads from the page cache took, which is its CPU time. */
  get spentMs(): number {
    return this.#spentMs
  }

  /**
   * Runs one round:
   * 1. Plan which blocks to read, and count those that earlier rounds have read.
   * 2. Read the new blocks, and then call `prewarm`.
   * 3. Read the others again, because the kernel may have evicted them or would evict them next. The share that comes from the disk shows how many it
   * has evicted.
   * @throws an error of the file system, other than a missing file
   */
  async load(hot: HotBlocks, loading: LoadOptions): Promise<void> {
    const readEarlier = this.#loaded
    const { files, ...plan } = await planFor(hot, loading)
    // The count of the planned blocks, less the new ones.
    let blocksReadEarlier = 0
    for (const { path, entries } of files) {
      blocksReadEarlier +=
        countBlocks(entries, 'hot') - countBlocks(subtractBlocks(entries, readEarlier.get(path)), 'hot')
      // A long list must not hold up the heartbeats of fast failover.
      if (entries.length > 1024) await this.#clock.sleep(0, loading.signal)
    }
    if (!loading.shouldContinue()) return
    const loaded = new Map(
      files.flatMap(({ path }) => (readEarlier.has(path) ? [[path, readEarlier.get(path) as Buffer]] : [])),
    )
    this.#loaded = loaded
    this.#plan = plan
    this.#warmBlocks = blocksReadEarlier
    this.#spentMs = 0
    // The buffer holds the longest possible run, which has `STRETCH_BLOCKS` blocks.
    const buffer = Buffer.allocUnsafe(STRETCH_BLOCKS * hot.blockBytes)
    for (const { path, entries } of files) {
      for await (const { blocks } of this.#read(path, subtractBlocks(entries, readEarlier.get(path)), buffer, loading))
        this.#warmBlocks += blocks
      if (!loading.shouldContinue()) return
      loaded.set(path, entries)
    }
    const prewarmed = await loading.prewarm?.(files)
    const blocksIfNoneEvicted = this.#warmBlocks
    let [reread, evicted] = [0, 0]
    for (const { path, entries } of files) {
      if (prewarmed?.has(path)) continue
      // Subtracting the new blocks leaves those that an earlier round has read too.
      const toReread = subtractBlocks(entries, subtractBlocks(entries, readEarlier.get(path)))
      for await (const { blocks, fromDisk } of this.#read(path, toReread, buffer, loading)) {
        reread += blocks
        evicted += fromDisk
        // The blocks that are not checked yet are assumed to have been evicted in the same proportion.
        this.#warmBlocks = blocksIfNoneEvicted - ((blocksReadEarlier - reread) * evicted) / reread
      }
      if (!loading.shouldContinue()) return
    }
    this.#activeBytes = Math.min(this.#lastRoundBytes, plan.bytes)
    this.#lastRoundBytes = plan.bytes
  }

  /** Reads the runs in batches, at the given pace. For each batch it yields the number of hot blocks, and how many of them came from the disk. */
  async *#read(
    path: string,
    entries: Buffer,
    buffer: Buffer,
    loading: LoadOptions,
  ): AsyncGenerator<{ readonly blocks: number; readonly fromDisk: number }> {
    const { dataDir, pace, shouldContinue, signal } = loading
    const runs = [...runsOf(entries)]
    for (let next = 0; next < runs.length && shouldContinue(); next += BATCH_RUNS) {
      const batch = runs.slice(next, next + BATCH_RUNS)
      const [begun, diskBefore] = [this.#clock.now(), this.#diskBytes()]
      await readRuns(join(dataDir, path), batch, buffer).catch(ignoreMissingFile)
      const [tookMs, bytes] = [elapsedMs(begun, this.#clock.now()), this.#diskBytes() - diskBefore]
      const blocks = batch.reduce((total, { hot }) => total + hot, 0)
      const fromDisk = Math.min(blocks, bytes / (buffer.length / STRETCH_BLOCKS))
      yield { blocks, fromDisk }
      if (bytes === 0) this.#spentMs += tookMs
      const reads = Math.min(batch.length, fromDisk)
      // The batch and its sleep together must last `dueMs` to keep the limits in bytes and reads, and long enough to keep `duty`.
      const dueMs = Math.max((1000 * bytes) / pace.bytesPerSecond, (1000 * reads) / pace.readsPerSecond)
      this.#owedMs += Math.max(dueMs, tookMs / pace.duty) - tookMs
      if (this.#owedMs < PAUSE_LEAST_MS) continue
      await this.#clock.sleep(this.#owedMs, signal)
      this.#owedMs = 0
    }
  }
}

/** Chooses the hot blocks to read: those whose files exist on this standby, as far as they fit into `roomBytes`. */
async function planFor(hot: HotBlocks, { dataDir, roomBytes, shouldContinue }: LoadOptions): Promise<Plan> {
  const files: HotFile[] = []
  let [bytes, missing, listed] = [0, 0, 0]
  const plan = (obstacle: string | null): Plan => ({ files, bytes, blocks: hot.blocks - missing, obstacle })
  for (const { path, entries } of hot.files) {
    if (!shouldContinue()) break
    listed += countBlocks(entries, 'hot')
    if (!(await stat(join(dataDir, path)).catch(ignoreMissingFile))) {
      missing += countBlocks(entries, 'hot')
      continue
    }
    let end = 0
    for (; end < entries.length; end += ENTRY_BYTES) {
      const more = countBlocks(entries.subarray(end, end + ENTRY_BYTES), 'length') * hot.blockBytes
      if (bytes + more > roomBytes) break
      bytes += more
    }
    files.push({ path, entries: entries.subarray(0, end) })
    if (end < entries.length)
      return plan(
        `it has too little spare memory for the primary's ${bytesText(hot.blocks * hot.blockBytes)} of hot blocks`,
      )
  }
  if (listed < hot.blocks) return plan("the primary's hot blocks are too many or too scattered for one list")
  if (missing <= MISSING_SHARE * hot.blocks) return plan(null)
  return plan(
    `${bytesText(missing * hot.blockBytes)} of hot blocks belong to tables that are dropped, unlogged or not replayed yet`,
  )
}

function countBlocks(entries: Buffer, field: 'hot' | 'length'): number {
  let total = 0
  for (const run of runsOf(entries)) total += run[field]
  return total
}

async function readRuns(path: string, runs: readonly BlockRun[], buffer: Buffer): Promise<void> {
  const blockBytes = buffer.length / STRETCH_BLOCKS
  const file = await open(path, 'r')
  try {
    for (const { first, length } of runs) await file.read(buffer, 0, length * blockBytes, first * blockBytes)
  } finally {
    await file.close()
  }
}

function ignoreMissingFile(error: NodeJS.ErrnoException): null {
  if (error.code === 'ENOENT') return null
  throw error
}
