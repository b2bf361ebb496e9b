import { SOON_MS } from '../../../cluster/problems/concluded/storage.ts'
import { type Found, found } from '../../../cluster/problems/table.ts'
import { reportedWording } from '../../../cluster/reports/member-problem.ts'
import type { MemberReport } from '../reading/report.ts'

/** The share of free space below which `status` warns. */
export const NEARLY_FULL = 0.05
/** A disk with less free space than this counts as full, because a file system refuses writes a little before its last block. */
const EXHAUSTED_BYTES = 2 ** 20

/** Whether the data disk is so full that no table can grow. */
export function isDataDiskFull({ disks }: MemberReport): boolean {
  return disks.some(({ of, freeBytes }) => of === 'data' && freeBytes < EXHAUSTED_BYTES)
}

/** A disk that is nearly full or soon will be, and what fills it if that is retained WAL. */
export function diskProblems({ disks, problems }: Pick<MemberReport, 'disks' | 'problems'>): readonly Found[] {
  const isFull = problems.some(({ code }) => code === 'disk_full')
  const retention = problems.find(({ code }) => code === 'wal_retained')
  const advice = retention ? (reportedWording(retention).advice ?? retention.text) : null
  return disks.flatMap((disk) => {
    const { of, freeBytes, totalBytes, fullInMs, retained } = disk
    if (retained?.by === 'the archiver') return found('unarchived_wal', { ...disk, isFull, advice })
    if (retained?.by === 'the last checkpoint') return found('checkpoint_wal', { ...disk, isFull, advice })
    if (retained) return found('retained_wal', { ...disk, isFull, advice })
    if (isFull || (freeBytes >= totalBytes * NEARLY_FULL && (fullInMs === null || fullInMs >= SOON_MS))) return []
    return found(of === 'raft' ? 'raft_disk_space' : 'disk_space', disk)
  })
}
