import { stat, statfs } from 'node:fs/promises'
import { join } from 'node:path'
import type { MemberProblems, Observed } from '../../cluster/reports/member-problem.ts'
import { parseInteger } from '../../cluster/text/values.ts'
import type { Instant } from '../../cluster/time.ts'
import type { Config } from '../../config/types.ts'
import { raftDataDir } from '../../dcs/raft/index.ts'
import { NEARLY_FULL } from '../../diagnostics/status/problems/disks.ts'
import type { DiskSpace } from '../../ports/insight.ts'
import { readSpace } from '../../postgres/wal/wal-disk.ts'
import type { WalSample } from '../../postgres/wal-space/keeper.ts'
import { DiskTrend, RETAINED_WAL_FORECAST } from './disk-trend.ts'
import { OtherFiles } from './other-files.ts'

const MB = 2 ** 20
const GB = 10 ** 9
/** PostgreSQL creates WAL in segments of 16 MB, so a disk with less free space counts as full. */
const FULL_BYTES = 16 * MB
const ALMOST_FULL_BYTES = 64 * MB
const FEW_INODES = 10_000
const DEFAULT_MAX_WAL_MB = 1024

type Space = Pick<DiskSpace, 'of' | 'freeBytes' | 'totalBytes'>

/** Measures the disks of the data directory, the WAL and the Raft log, predicts when each is full, and reports one that is full or nearly so. */
export class Disks {
  readonly #config: () => Config
  readonly #problems: MemberProblems
  #found: readonly DiskSpace[] = []
  readonly #trends = { data: new DiskTrend(), wal: new DiskTrend(), raft: new DiskTrend() }
  readonly #otherFiles = new OtherFiles()
  /** What retains WAL now, such as a slot or the archiver, and the trend of its room, which is how much WAL may still be written. */
  #retained: { readonly by: string; readonly trend: DiskTrend } | null = null

  constructor(config: () => Config, problems: MemberProblems) {
    this.#config = config
    this.#problems = problems
  }

  /** The disks as they were last measured. */
  get found(): readonly DiskSpace[] {
    return this.#found
  }

  /** Takes one sample of each disk. `wal` is the last sample of the task `walSpace`, whose `retention` says what retains WAL, if anything does. */
  async measure(now: Instant, wal: WalSample | null): Promise<{ readonly problem: Observed<'disk_full'> | null }> {
    const { postgresql, store } = this.#config()
    const paths = {
      data: postgresql.dataDir,
      wal: join(postgresql.dataDir, 'pg_wal'),
      raft: store.kind === 'raft' ? raftDataDir(store.section) : null,
    }
    const disks = await spacesOf(paths, wal)
    const inodes = await inodeProblem(paths)
    // The pg_wal of a new server grows to its usual size and no further, so that growth must not predict a full disk. `boundedBytes` is the part of
    // pg_wal that the trend leaves out for this reason: the WAL up to `max_wal_size`, and the space that the agent reserves there.
    const usualBytes = (parseInteger(postgresql.parameters['max_wal_size'], 'MB') ?? DEFAULT_MAX_WAL_MB) * MB
    const boundedBytes = wal ? Math.min(wal.walBytes, usualBytes) + wal.reserveBytes : 0
    const retention = wal?.retention ?? null
    const retainedFullInMs = this.#timeUntilRetainedWalFills(now, retention)
    this.#found = disks.map(({ hasWal, ...space }) => {
      const disk = { ...space, ...this.#usedByOthers(now, space, hasWal) }
      const trend = this.#trends[disk.of]
      trend.addSample(now, disk.freeBytes, hasWal ? boundedBytes : 0)
      if (!hasWal || !retention) return { ...disk, fullInMs: trend.fullInMs() }
      return {
        ...disk,
        fullInMs: retainedFullInMs ?? trend.fullInMs(),
        retained: { by: retention.by, bytes: retention.bytes },
      }
    })
    // The problem `raft_storage` already covers the Raft log's disk, so that disk is not reported twice.
    const isRaftDiskReported = this.#problems.list.some(({ code }) => code === 'raft_storage')
    return { problem: diskProblem(this.#found.filter(({ of }) => of !== 'raft' || !isRaftDiskReported)) ?? inodes }
  }

  /** Measures the space that files outside the data directory use. That is slow, so it is done only while the disk is nearly full. */
  #usedByOthers(now: Instant, disk: Space, hasWal: boolean): Pick<DiskSpace, 'otherBytes'> {
    if (disk.of !== 'data') return {}
    const isNearlyFull = (freeBytes: number): boolean =>
      freeBytes < disk.totalBytes * NEARLY_FULL || diskProblem([{ ...disk, freeBytes }]) !== null
    // The last measurement is kept until the disk has twice the room that counts as nearly full.
    if (!isNearlyFull(disk.freeBytes / 2)) this.#otherFiles.forget()
    const otherBytes = isNearlyFull(disk.freeBytes)
      ? this.#otherFiles.bytes(now, this.#config().postgresql.dataDir, hasWal)
      : null
    return otherBytes === null ? {} : { otherBytes }
  }

  /** Predicts in how many milliseconds the retained WAL will have used up its room. The trend begins anew when something else retains the WAL. */
  #timeUntilRetainedWalFills(now: Instant, retention: WalSample['retention']): number | null {
    if (retention === null || retention.roomBytes === null) {
      this.#retained = null
      return null
    }
    if (this.#retained?.by !== retention.by)
      this.#retained = { by: retention.by, trend: new DiskTrend(RETAINED_WAL_FORECAST) }
    this.#retained.trend.addSample(now, retention.roomBytes)
    return this.#retained.trend.fullInMs()
  }
}

/** Lists each file system once, named after the first path on it. The free space of the WAL's file system is taken from an existing measurement. */
async function spacesOf(
  paths: Readonly<Record<Space['of'], string | null>>,
  wal: WalSample | null,
): Promise<readonly (Space & { readonly hasWal: boolean })[]> {
  const kinds = ['data', 'wal', 'raft'] as const
  const devices = await Promise.all(kinds.map((of) => deviceOf(paths[of])))
  const spaces = kinds.map(async (of, i) => {
    const path = paths[of]
    if (path === null || devices[i] === null || devices.indexOf(devices[i] ?? null) < i) return []
    const hasWal = devices[i] === devices[kinds.indexOf('wal')]
    const space = (hasWal ? wal : null) ?? (await readSpace(path))
    return space ? [{ of, freeBytes: space.freeBytes, totalBytes: space.totalBytes, hasWal }] : []
  })
  return (await Promise.all(spaces)).flat()
}

async function deviceOf(path: string | null): Promise<number | null> {
  return path === null ? null : ((await stat(path).catch(() => null))?.dev ?? null)
}

/**
 * Reports the first disk that is full or almost full. The limit for the latter is 2% of the disk, but at least 64 MB and at most 2 GB.
 */
export function diskProblem(disks: readonly Space[]): Observed<'disk_full'> | null {
  for (const { of, freeBytes, totalBytes } of disks) {
    const reasons = of === 'raft' ? [] : (['disk_of_postgres'] as const)
    if (freeBytes < FULL_BYTES) return { of, lack: 'is full', reasons: [...reasons, 'no_space'] }
    if (freeBytes < Math.max(ALMOST_FULL_BYTES, Math.min(totalBytes * 0.02, 2 * GB)))
      return { of, lack: 'is almost full', reasons }
  }
  return null
}

async function inodeProblem(paths: Readonly<Record<'data' | 'wal', string>>): Promise<Observed<'disk_full'> | null> {
  for (const kind of ['data', 'wal'] as const) {
    const found = await statfs(paths[kind]).catch(() => null)
    const lack = inodeLack(found)
    if (lack === null) continue
    return { of: kind, lack, reasons: found?.ffree === 0 ? ['disk_of_postgres', 'no_inodes'] : ['disk_of_postgres'] }
  }
  return null
}

/**
 * Describes a lack of inodes: fewer are free than both 2% and `FEW_INODES`. A file system without a limit on inodes, such as Btrfs, reports that it
 * has none at all.
 */
export function inodeLack(
  found: { readonly files: number; readonly ffree: number } | null,
): 'has no free inodes' | 'has few inodes left' | null {
  if (!found || found.ffree < 0 || found.ffree >= Math.min(found.files * 0.02, FEW_INODES)) return null
  return found.ffree === 0 ? 'has no free inodes' : 'has few inodes left'
}
