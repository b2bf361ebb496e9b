import { segmentStart } from '../../cluster/wal/wal-segment.ts'
import type { Backup } from './repository.ts'
import { segmentBytesOf } from './wal-archive.ts'

/** PostgreSQL's words for a segment that the archive cannot deliver, and those of the restore test for one that ends too early. */
const BLAMED_SEGMENT = /(?:restore file|archive file|replay ended in) "?([0-9A-F]{24})/

/** The segment beyond the backup's own WAL at which its restore test failed. The backup is not at fault then. */
function damagedSegment(backup: Backup): string | null {
  const name = BLAMED_SEGMENT.exec(backup.test?.problem ?? '')?.[1]
  if (name === undefined || backup.stopLsn === null) return null
  const segmentBytes = segmentBytesOf([backup])
  return segmentBytes !== null && segmentStart(name, segmentBytes) >= backup.stopLsn ? name : null
}

/** The repository lists them, but a restore test could not replay them. */
export function damagedSegments(backups: readonly Backup[]): readonly string[] {
  return backups.flatMap((backup) => damagedSegment(backup) ?? [])
}

/** Those that have failed no test. An incremental backup shares the files of the one before it, and so its failure, until it passes a test. */
export function soundBackups(backups: readonly Backup[]): readonly Backup[] {
  const isLastSound = new Map<boolean, boolean>()
  return backups.filter((backup) => {
    const { test, type, isInOtherRepository = false } = backup
    const inherited = type === 'full' || (isLastSound.get(isInOtherRepository) ?? true)
    const isSound = test && damagedSegment(backup) === null ? test.problem === null : inherited
    isLastSound.set(isInOtherRepository, isSound)
    return isSound
  })
}
