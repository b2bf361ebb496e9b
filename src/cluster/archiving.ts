import type { Lsn } from './lsn.ts'
import { printUtcSeconds } from './timestamp.ts'

/** What a server tells of its archiver (`pg_stat_archiver`). The server's own clock, milliseconds since 1970. */
export interface ArchiverFacts {
  /** Whether this server archives in the role that it has now. */
  readonly isOn: boolean
  readonly archivedCount: number
  readonly lastArchived: ArchiveAttempt | null
  readonly lastFailed: ArchiveAttempt | null
  readonly segmentBytes: number
}

export interface ArchiveAttempt {
  /** A WAL segment (`000000010000000000000007`), or a history file. */
  readonly file: string
  readonly atMs: number
}

/**
 * How archiving goes. `failing`: the last attempt was refused. `standing still`: nothing is refused, and nothing archived although WAL
 * waits for long: `archive_command` hangs, or is empty.
 */
export interface Archiving {
  readonly state: 'working' | 'failing' | 'standing still'
  /** Since when it has been so, as far as this agent knows; milliseconds since 1970. */
  readonly sinceMs: number
  /** The file that is refused. */
  readonly file: string | null
  readonly lastArchivedMs: number | null
  /** Segments that wait; `null`: not known. */
  readonly waitingFiles: number | null
  readonly waitingBytes: number | null
}

export function isArchiverFailing({ lastArchived, lastFailed }: ArchiverFacts): boolean {
  return lastFailed !== null && (lastArchived === null || lastFailed.atMs > lastArchived.atMs)
}

/**
 * How many full segments are not archived yet. PostgreSQL takes the oldest first: the one that is refused is the first of those that
 * wait. Its directory is not counted, which takes long when there are many.
 * @param position where the server writes now
 */
function waitingSegments(facts: ArchiverFacts, position: Lsn): number | null {
  const current = Math.floor(position / facts.segmentBytes)
  const failing = isArchiverFailing(facts) ? segmentNumber(facts.lastFailed?.file, facts.segmentBytes) : null
  if (failing !== null) return Math.max(0, current - failing)
  const archived = segmentNumber(facts.lastArchived?.file, facts.segmentBytes)
  return archived === null ? null : Math.max(0, current - archived - 1)
}

/** The number of a segment from the beginning of the WAL; `null`: the file is none. */
export function segmentNumber(file: string | undefined, segmentBytes: number): number | null {
  const parts = /^[0-9A-F]{8}([0-9A-F]{8})([0-9A-F]{8})/.exec(file ?? '')
  if (!parts) return null
  return Number.parseInt(parts[1] as string, 16) * (2 ** 32 / segmentBytes) + Number.parseInt(parts[2] as string, 16)
}

/** What the server says by itself, without knowing since when. */
export function archivingOf(facts: ArchiverFacts, position: Lsn): Omit<Archiving, 'state' | 'sinceMs'> {
  const waitingFiles = waitingSegments(facts, position)
  return {
    file: isArchiverFailing(facts) ? (facts.lastFailed?.file ?? null) : null,
    lastArchivedMs: facts.lastArchived?.atMs ?? null,
    waitingFiles,
    waitingBytes: waitingFiles === null ? null : waitingFiles * facts.segmentBytes,
  }
}

/** For a person; `null`: all is well. The same text as long as the same thing is wrong. */
export function archivingProblem(archiving: Archiving | null): string | null {
  if (!archiving || archiving.state === 'working') return null
  const { file, lastArchivedMs, sinceMs } = archiving
  const last = lastArchivedMs === null ? '' : `; the last file was archived at ${printUtcSeconds(lastArchivedMs)}`
  const what =
    archiving.state === 'failing'
      ? `archive_command fails for ${file}${last}. The log of PostgreSQL says why`
      : `none since ${printUtcSeconds(sinceMs)}, although nothing is refused: archive_command hangs, or is empty`
  return `WAL is not archived: ${what}. Until it is fixed the disk fills up, and backups lack what is written now`
}
