import type { ProblemCode } from '../../cluster/member-problem.ts'
import { bytesText, spanText } from '../../cluster/quantities.ts'
import type { Found } from './problems.ts'
import type { DiskReport, MemberReport } from './report.ts'

const NEARLY_FULL = 0.05
const SOON_MS = 24 * 3_600_000
/** A file system refuses writes a little before its last block. */
const EXHAUSTED_BYTES = 2 ** 20
const NAMES: Readonly<Record<string, string>> = { wal: 'its WAL', raft: 'its Raft log' }

/** Tables cannot grow. */
export function isDataDiskFull({ disks }: MemberReport): boolean {
  return disks.some(({ of, freeBytes }) => of === 'data' && freeBytes < EXHAUSTED_BYTES)
}

export function diskProblems({ disks, problems }: Pick<MemberReport, 'disks' | 'problems'>): readonly Found[] {
  const told = (code: ProblemCode): string | undefined => problems.find((one) => one.code === code)?.text
  return disks.flatMap((disk): Found[] => {
    const { of, freeBytes, totalBytes, fullInMs, retained } = disk
    const text = spaceText(disk)
    if (retained) {
      const failure = retained.by === 'the archiver' ? told('archive_fails') : undefined
      // Its first sentence names the holder again.
      const advice = failure ?? told('wal_retained')?.replace(/^.*?\. /, '') ?? 'Never delete files in pg_wal'
      return [
        {
          topic: failure ? 'unarchived WAL' : 'retained WAL',
          severity: failure || told('disk_full') ? 'error' : 'warning',
          text: `${text}: ${retained.by} retains ${bytesText(retained.bytes)} of WAL`,
          todo: `${advice}.`,
        },
      ]
    }
    if (freeBytes >= totalBytes * NEARLY_FULL && (fullInMs === null || fullInMs >= SOON_MS)) return []
    const todo =
      of === 'raft'
        ? 'Free up space, or this member loses the DCS when it is full.'
        : 'Free up space, or PostgreSQL stops when it is full. Never delete files in pg_wal.'
    const topic = of === 'raft' ? 'Raft disk space' : 'disk space'
    return [{ topic, severity: freeBytes < totalBytes * 0.01 ? 'error' : 'warning', text, todo }]
  })
}

function spaceText({ of, freeBytes, totalBytes, fullInMs, retained }: DiskReport): string {
  const isTold = fullInMs !== null && (fullInMs < SOON_MS || retained !== undefined)
  const soon = isTold ? `, and is full in ${spanText(fullInMs)} if it goes on like this` : ''
  return `the disk of ${NAMES[of] ?? 'its data'} has ${bytesText(freeBytes)} free of ${bytesText(totalBytes)}${soon}`
}
