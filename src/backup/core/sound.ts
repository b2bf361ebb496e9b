/*
 * A restore test can fail because of the backup itself, or because of a damaged WAL segment after it. This file tells the two apart, so that a
 * damaged segment counts as a gap in the archive and the backup stays usable ("sound").
 */
import { segmentStart } from '../../cluster/wal/wal-segment.ts'
import type { Backup } from './repository.ts'
import { segmentBytesOf } from './wal-archive.ts'

/**
 * Extracts the name of the WAL segment from the error of a restore test. The error is either PostgreSQL's, that it cannot restore the segment from
 * the archive, or the test's own, that replay ended early in that segment.
 */
const BLAMED_SEGMENT = /(?:restore file|archive file|replay ended in) "?([0-9A-F]{24})/

/** Returns the segment at which the backup's restore test failed, if it comes after the backup's own WAL. The backup is then not at fault. */
function damagedSegment(backup: Backup): string | null {
  const name = BLAMED_SEGMENT.exec(backup.test?.problem ?? '')?.[1]
  if (name === undefined || backup.stopLsn === null) return null
  const segmentBytes = segmentBytesOf([backup])
  return segmentBytes !== null && segmentStart(name, segmentBytes) >= backup.stopLsn ? name : null
}

/**
 * Returns the segments that the repository lists but that a restore test could not replay. The recovery window treats them as gaps. A listing cannot
 * show that a compressed segment is truncated or corrupt.
 */
export function damagedSegments(backups: readonly Backup[]): readonly string[] {
  return backups.flatMap((backup) => damagedSegment(backup) ?? [])
}

/**
 * Returns the backups that have failed no test. An incremental backup shares the files of the one before it, so it also shares that one's
 * failure until it passes a test itself.
 */
export function soundBackups(backups: readonly Backup[]): readonly Backup[] {
  // Whether the previous backup was sound, for each of the two values of `isInOtherRepository`: a chain of incremental backups stays in one
  // repository.
  const isLastSound = new Map<boolean, boolean>()
  return backups.filter((backup) => {
    const { test, type, isInOtherRepository = false } = backup
    const isBaseSound = type === 'full' || (isLastSound.get(isInOtherRepository) ?? true)
    const isSound = test && damagedSegment(backup) === null ? test.problem === null : isBaseSound
    isLastSound.set(isInOtherRepository, isSound)
    return isSound
  })
}
