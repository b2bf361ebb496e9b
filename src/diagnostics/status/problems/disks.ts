import type { ProblemCode } from '../../../cluster/reports/member-problem.ts'
import { bytesText, spanText } from '../../../cluster/text/quantities.ts'
import { type FoundProblem, type FoundWay, proposeRemedy } from '../advice/ways.ts'
import type { DiskReport, MemberReport } from '../reading/report.ts'
import type { StatusCode } from '../status-code.ts'

/**
 * The disk problems of `status`: a disk that is nearly full or soon will be, and what fills it if that is retained WAL or other files. A "way" is a
 * remedy that `status` proposes.
 */

/** The share of free space below which `status` warns. */
export const NEARLY_FULL = 0.05
const SOON_MS = 24 * 3_600_000
/** A disk with less free space than this counts as full, because a file system refuses writes a little before its last block. */
const EXHAUSTED_BYTES = 2 ** 20
const NAMES: Readonly<Record<string, string>> = { wal: 'its WAL', raft: 'its Raft log' }
const RETAINED_BY: Readonly<Record<string, Exclude<StatusCode, 'status'>>> = {
  'the archiver': 'unarchived_wal',
  'the last checkpoint': 'checkpoint_wal',
}

/** Whether the data disk is so full that no table can grow. */
export function isDataDiskFull({ disks }: MemberReport): boolean {
  return disks.some(({ of, freeBytes }) => of === 'data' && freeBytes < EXHAUSTED_BYTES)
}

export function diskProblems({ disks, problems }: Pick<MemberReport, 'disks' | 'problems'>): readonly FoundProblem[] {
  const publishedText = (code: ProblemCode): string | undefined => problems.find((one) => one.code === code)?.text
  return disks.flatMap((disk): FoundProblem[] => {
    const { of, freeBytes, totalBytes, fullInMs, retained } = disk
    const text = spaceText(disk)
    if (retained) {
      // The first sentence of the agent's `wal_retained` text is dropped, because this problem already names what retains the WAL.
      const advice = publishedText('wal_retained')?.replace(/^.*?\. /, '') ?? 'Never delete files in pg_wal'
      return [
        {
          code: RETAINED_BY[retained.by] ?? 'retained_wal',
          severity: publishedText('disk_full') ? 'error' : 'warning',
          text: `${text}: ${retained.by} retains ${bytesText(retained.bytes)} of WAL`,
          ways: [...otherFilesWays(disk), proposeRemedy('repair', `${advice}.`)],
        },
      ]
    }
    // The agent's own `disk_full` problem is listed already.
    if (publishedText('disk_full') !== undefined) return []
    if (freeBytes >= totalBytes * NEARLY_FULL && (fullInMs === null || fullInMs >= SOON_MS)) return []
    const todo =
      of === 'raft'
        ? 'Free up space, or this member loses the DCS when it is full.'
        : 'Free up space, or PostgreSQL stops when it is full. Never delete files in pg_wal.'
    const kind = of === 'raft' ? ({ code: 'raft_disk_space' } as const) : ({ reason: 'disk_space' } as const)
    const severity = freeBytes < totalBytes * 0.01 ? 'error' : 'warning'
    return [{ ...kind, severity, text, ways: [proposeRemedy('free_space', todo), ...otherFilesWays(disk)] }]
  })
}

/** Names the space that other files take, if they take a tenth of the disk, and more than any retained WAL. */
export function otherFilesWays({ otherBytes = 0, totalBytes, retained }: DiskReport): readonly FoundWay[] {
  if (otherBytes <= Math.max(totalBytes / 10, retained?.bytes ?? 0)) return []
  const share = `${bytesText(otherBytes)} of the ${bytesText(totalBytes)}`
  return [proposeRemedy('free_space', `About ${share} are used outside the data directory: look for room there first.`)]
}

function spaceText({ of, freeBytes, totalBytes, fullInMs, retained }: DiskReport): string {
  const showsForecast = fullInMs !== null && (fullInMs < SOON_MS || retained !== undefined)
  const soon = showsForecast ? `, and is full in ${spanText(fullInMs)} at this rate` : ''
  return `the disk of ${NAMES[of] ?? 'its data'} has ${bytesText(freeBytes)} free of ${bytesText(totalBytes)}${soon}`
}
