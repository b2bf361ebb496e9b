import { elapsedMs, type Instant } from '../../cluster/time.ts'
import {
  type ArchiverFacts,
  type Archiving,
  archivingOf,
  archivingProblem,
  isArchiverFailing,
} from '../../cluster/wal/archiving.ts'
import { maxLsn } from '../../cluster/wal/lsn.ts'
import type { Observation } from '../../ports/postgres-sql.ts'
import type { ArchiveMemory } from '../memory.ts'
import type { Ha } from '../world.ts'

/**
 * How long a segment may wait for the archiver before that is reported. Backup tools retry an unreachable bucket for minutes before
 * PostgreSQL sees a failure. Larger segments get more time.
 */
function archiveDelayLimitMs({ segmentBytes }: ArchiverFacts): number {
  return 30_000 * Math.min(10, Math.max(1, segmentBytes / 2 ** 24))
}

/**
 * Reports a server whose WAL does not reach the archive. That would otherwise go unnoticed until the disk is full, or a restore is needed.
 * @returns what the agent has to remember until the next cycle, with the present state in `now`; `null`: the server does not archive
 */
export function reportArchiving(
  ha: Pick<Ha, 'memory' | 'clock' | 'log' | 'problems' | 'probes'>,
  seen: Observation,
): ArchiveMemory | null {
  const { log, problems } = ha
  const archive = seen.archiver?.isOn ? archiveMemory(ha, seen, seen.archiver) : null
  const failedFile = archive?.now.file
  const error = (failedFile && ha.probes.archiveError?.(failedFile)) || null
  problems.report('archive_fails', archivingProblem(archive?.now ?? null, error), (text) => log.error(text))
  problems.report('archive_behind', archive?.now.isBehind ? BEHIND : null, (text) => log.warning(text))
  return archive
}

/**
 * Updates what the agent remembers of the archiver. The archiver stands still if it has archived nothing for some time, although a WAL segment was
 * completed.
 */
function archiveMemory(
  { memory, clock }: Pick<Ha, 'memory' | 'clock'>,
  seen: Observation,
  facts: ArchiverFacts,
): ArchiveMemory {
  const before = memory.report.archive
  const position = maxLsn(seen.primaryLsn, seen.receivedLsn, seen.replayedLsn)
  const isInSegmentOf = (other: number): boolean =>
    Math.floor(other / facts.segmentBytes) === Math.floor(position / facts.segmentBytes)
  // The archiver keeps up if it has archived another file, or if the WAL is still in the same segment as at its last progress.
  const isKeepingUp = !before || before.count !== facts.archivedCount || isInSegmentOf(before.position)
  const waitsSince = isKeepingUp ? null : (before.waitsSince ?? clock.now())
  const stillMs = waitsSince === null ? 0 : elapsedMs(waitsSince, clock.now())
  const state = isArchiverFailing(facts)
    ? 'failing'
    : stillMs >= archiveDelayLimitMs(facts)
      ? 'standing still'
      : 'working'
  const beganMs = state === 'failing' ? (facts.lastFailed?.atMs ?? 0) : clock.wallMs() - stillMs
  const sinceMs = before?.now.state === state ? before.now.sinceMs : beganMs
  const now: Archiving = { ...archivingOf(facts, position, seen.inRecovery ? null : seen.timeline), state, sinceMs }
  const { mark, isBehind } = backlogTrend(before, now, Math.floor(position / facts.segmentBytes), clock.now())
  const progress = { count: facts.archivedCount, waitsSince, position: isKeepingUp ? position : before.position }
  return { ...progress, mark, now: { ...now, isBehind } }
}

/** A burst of WAL may wait this long. */
const BEHIND_AFTER_MS = 180_000
const BEHIND = { minutes: BEHIND_AFTER_MS / 60_000 }

/**
 * The archive falls behind if a segment that waited at the mark still waits after `BEHIND_AFTER_MS`, and the backlog has grown. It stays behind until
 * the backlog of a mark is archived within that time.
 * @param segment the segment that is being written
 */
function backlogTrend(
  before: ArchiveMemory | null,
  { state, waitingFiles }: Archiving,
  segment: number,
  at: Instant,
): Pick<ArchiveMemory, 'mark'> & { readonly isBehind: boolean } {
  if (state !== 'working') return { mark: null, isBehind: false }
  const [mark, isBehind] = [before?.mark ?? null, before?.now.isBehind ?? false]
  if (waitingFiles === null) return { mark, isBehind }
  const next = { at, segment, waitingFiles }
  if (mark === null || segment - waitingFiles >= mark.segment) return { mark: next, isBehind: false }
  if (elapsedMs(mark.at, at) < BEHIND_AFTER_MS) return { mark, isBehind }
  return { mark: next, isBehind: isBehind || waitingFiles > mark.waitingFiles }
}
