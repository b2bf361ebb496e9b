import { stat, statfs } from 'node:fs/promises'
import { join } from 'node:path'
import type { MemberProblems } from '../cluster/member-problem.ts'
import type { Instant } from '../cluster/time.ts'
import { parseInteger } from '../cluster/values.ts'
import type { Config } from '../config/types.ts'
import { raftDataDir } from '../dcs/raft/index.ts'
import type { DiskSpace } from '../ports/insight.ts'
import type { WalKeeper } from '../postgres/wal-space/keeper.ts'
import { DiskTrend } from './disk-trend.ts'

const MB = 2 ** 20
const GB = 10 ** 9
/** PostgreSQL makes WAL in files of 16 MB. */
const FULL_BYTES = 16 * MB
const ALMOST_FULL_BYTES = 64 * MB
const DEFAULT_MAX_WAL_MB = 1024

type Space = Pick<DiskSpace, 'of' | 'freeBytes' | 'totalBytes'>
type Wal = Pick<WalKeeper, 'retention' | 'used'>

/** How full the disks of the data directory, the WAL and the Raft log are. Looked at once a cycle, and never waited for. */
export class Disks {
  readonly #config: () => Config
  readonly #problems: MemberProblems
  readonly #wal: Wal
  #isLooking = false
  #found: readonly DiskSpace[] = []
  readonly #trends = { data: new DiskTrend(), wal: new DiskTrend(), raft: new DiskTrend() }

  constructor(config: () => Config, problems: MemberProblems, wal: Wal) {
    this.#config = config
    this.#problems = problems
    this.#wal = wal
  }

  get found(): readonly DiskSpace[] {
    const { retention } = this.#wal
    const ofWal = diskOfWal(this.#found)
    return this.#found.map((disk) =>
      retention && disk === ofWal
        ? {
            ...disk,
            fullInMs: retention.fullInMs ?? disk.fullInMs,
            retained: { by: retention.by, bytes: retention.bytes },
          }
        : disk,
    )
  }

  /** A disk that hangs holds up this look alone, and no second one begins. */
  async look(now: Instant): Promise<void> {
    if (this.#isLooking) return
    this.#isLooking = true
    const { postgresql, store } = this.#config()
    const spaces = await Promise.all([
      spaceOf('data', postgresql.dataDir),
      spaceOf('wal', join(postgresql.dataDir, 'pg_wal')),
      store.kind === 'raft' ? spaceOf('raft', raftDataDir(store.section)) : null,
    ])
    this.#isLooking = false
    const disks = spaces
      .filter((space) => space !== null)
      .filter(({ device }, i, all) => all.findIndex((other) => other.device === device) === i)
    // The pg_wal of a new server grows to its usual size and no further: that is no trend.
    const usualBytes = (parseInteger(postgresql.parameters['max_wal_size'], 'MB') ?? DEFAULT_MAX_WAL_MB) * MB
    const boundedBytes = Math.min(this.#wal.used.walBytes, usualBytes) + this.#wal.used.reserveBytes
    this.#found = disks.map((disk) => {
      const { of, freeBytes, totalBytes } = disk
      const trend = this.#trends[of]
      trend.note(now, freeBytes, disk === diskOfWal(disks) ? boundedBytes : 0)
      return { of, freeBytes, totalBytes, fullInMs: trend.fullInMs() }
    })
    const isRaftTold = this.#problems.list.some(({ code }) => code === 'raft_storage')
    this.#problems.report('disk_full', diskProblem(this.#found.filter(({ of }) => of !== 'raft' || !isRaftTold)))
  }
}

function diskOfWal<T extends Space>(disks: readonly T[]): T | undefined {
  return disks.find(({ of }) => of === 'wal') ?? disks.find(({ of }) => of === 'data')
}

async function spaceOf(of: DiskSpace['of'], path: string): Promise<(Space & { readonly device: number }) | null> {
  try {
    const [{ bsize, bavail, blocks }, { dev }] = await Promise.all([statfs(path), stat(path)])
    return blocks === 0 ? null : { of, freeBytes: bavail * bsize, totalBytes: blocks * bsize, device: dev }
  } catch {
    return null
  }
}

const WORDS = {
  data: ['its data directory', 'PostgreSQL cannot write. Never delete files in pg_wal', 'PostgreSQL ends'],
  wal: ['its WAL (pg_wal)', 'PostgreSQL cannot write. Never delete files in pg_wal', 'PostgreSQL ends'],
  raft: ['its Raft log (raft.data_dir)', 'or this member loses the DCS', 'this member loses the DCS'],
} as const

/** Without figures: it stands in the member key, which would else be written again and again. */
function diskProblem(disks: readonly Space[]): string | null {
  for (const { of, freeBytes, totalBytes } of disks) {
    const [what, effect, risk] = WORDS[of]
    if (freeBytes < FULL_BYTES) return `the disk of ${what} is full: make room, ${effect}`
    if (freeBytes < Math.max(ALMOST_FULL_BYTES, Math.min(totalBytes * 0.02, 2 * GB)))
      return `the disk of ${what} is almost full: make room before ${risk}`
  }
  return null
}
