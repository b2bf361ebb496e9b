/*
 * A clone must not begin a timeline whose number an archive already has. PostgreSQL takes the first number for which it finds no history file, so the
 * restored data get a placeholder history file for each number that is to be skipped.
 */
import { mkdir } from 'node:fs/promises'
import { join } from 'node:path'
import type { Backup, Repository } from '../../backup/core/repository.ts'
import { knownTimelines } from '../../backup/core/timelines.ts'
import type { BackupTool } from '../../backup/tools/port.ts'
import { MAX_SKIPPED_TIMELINES, PLACEHOLDER_HISTORY, timeline, timelineHex } from '../../cluster/wal/timeline.ts'
import { writeFile } from '../../files/write.ts'
import { markAsCopy } from '../../pg-tools/copy-mark.ts'

/** The placeholders wait in this folder of the data directory until recovery has begun. */
const STAGING_FOLDER = 'matriarch.passed'

/**
 * This shell code is put in front of a clone's `restore_command`. At the first request for a segment, it moves the placeholder history files into
 * `pg_wal`. By then PostgreSQL has chosen its target timeline, so it sees them only when it looks for a free timeline ID at the promotion. If they
 * were there from the start, PostgreSQL would take the highest of them for the `latest` timeline.
 */
export const SKIP_USED_TIMELINES = `case %f in *.history) ;; *) if [ -d ${STAGING_FOLDER} ]; then mv -n ${STAGING_FOLDER}/* pg_wal/; rm -r ${STAGING_FOLDER}; fi;; esac; `

/**
 * Marks restored data as a copy of another cluster. The timeline that the clone gets at its promotion will be unused both in its source's archive
 * and in its own, because it may later write to either.
 */
export async function markRestoredAsClone(
  dataDir: string,
  { source, repository, backup }: { source: BackupTool; repository: Repository; backup: Backup },
  ownTool: BackupTool | null,
  signal: AbortSignal,
): Promise<void> {
  const first = backup.timeline ?? 1
  const ofSource = await timelinesOf(source, repository, signal)
  const listing = await ownTool?.list(signal)
  const ofOwn = ownTool && listing?.kind === 'read' ? await timelinesOf(ownTool, listing.repository, signal) : []
  const highestSkipped = Math.min(Math.max(first, ...ofSource, ...ofOwn), first + MAX_SKIPPED_TIMELINES)
  for (let id = first + 1; id <= highestSkipped; id++) {
    await mkdir(join(dataDir, STAGING_FOLDER), { recursive: true, mode: 0o700 })
    await writeFile(join(dataDir, STAGING_FOLDER, `${timelineHex(timeline(id))}.history`), PLACEHOLDER_HISTORY, {
      mode: 0o600,
    })
  }
  await markAsCopy(dataDir, highestSkipped)
}

/**
 * Lists the timelines that are known in a repository. A read error is ignored, because it must not hold up the restore. The agent checks the
 * timelines again before the clone takes a repository over.
 */
async function timelinesOf(tool: BackupTool, repository: Repository, signal: AbortSignal): Promise<readonly number[]> {
  const histories = repository.database ? await tool.histories(repository, null, signal) : ''
  return knownTimelines({ histories: typeof histories === 'string' ? new Map() : histories, ...repository, live: null })
}
