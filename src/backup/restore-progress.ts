/* A restore and its WAL replay can take hours. These wrappers run them, and measure their progress meanwhile. */

import { createReadStream } from 'node:fs'
import { readdir, stat } from 'node:fs/promises'
import { join } from 'node:path'
import type { ReportProgress } from '../cluster/reports/work-progress.ts'
import { SEGMENT_NAME } from '../cluster/wal/wal-segment.ts'
import { type CopyServer, tablespacesOf } from '../pg-tools/copy.ts'
import { directorySize } from '../pg-tools/directory-size.ts'
import { startIsolated } from '../pg-tools/isolation.ts'
import { whileMeasuring } from '../pg-tools/measuring.ts'
import type { Clock } from '../ports/clock.ts'
import type { Backup } from './core/repository.ts'
import type { BackupTool, RestoreOutcome, RestoreRequest } from './tools/port.ts'

export interface ProgressContext {
  readonly clock: Clock
  readonly signal: AbortSignal
  readonly onProgress: ReportProgress
}

/** Matches PostgreSQL's log line for a segment from the archive. */
export const RESTORED_SEGMENT = /restored log file "([0-9A-F]{24})"/g

/** Restores a backup, and reports progress by the size of the restored files, which works with every backup tool. */
export function restoreWithProgress(
  tool: BackupTool,
  request: RestoreRequest & { readonly backup: Backup },
  { clock, signal, onProgress }: ProgressContext,
): Promise<RestoreOutcome> {
  const { into, backup } = request
  const measure = async (ended: AbortSignal): Promise<void> => {
    const doneBytes = await directorySize([into, tablespacesOf(into)], ended)
    onProgress('restoring files', { doneBytes, totalBytes: backup.bytes })
  }
  onProgress('restoring files')
  return whileMeasuring(clock, measure, () => tool.restore(request, signal))
}

/** Runs `startIsolated` and counts the restored segments in PostgreSQL's log. There is no total, because it is known only at the end. */
export function recoverWithProgress(
  place: CopyServer,
  { clock, signal, onProgress }: ProgressContext,
): Promise<string | null> {
  let [start, segments, segmentBytes, rest] = [0, 0, 0, '']
  const measure = async (ended: AbortSignal): Promise<void> => {
    for await (const piece of createReadStream(place.logFile, { start, encoding: 'latin1', signal: ended })) {
      start += String(piece).length
      const text = rest + String(piece)
      const end = text.lastIndexOf('\n') + 1
      segments += text.slice(0, end).match(RESTORED_SEGMENT)?.length ?? 0
      rest = text.slice(end)
    }
    segmentBytes ||= await segmentSize(place.dataDir)
    if (!ended.aborted) onProgress('replaying WAL', { doneBytes: segments * segmentBytes, totalBytes: null })
  }
  onProgress('replaying WAL')
  return whileMeasuring(clock, measure, () => startIsolated(place, clock, signal))
}

/** @throws while pg_wal has no segment */
async function segmentSize(dataDir: string): Promise<number> {
  const wal = join(dataDir, 'pg_wal')
  const name = (await readdir(wal)).find((one) => SEGMENT_NAME.test(one))
  if (name === undefined) throw new Error('no WAL segment yet')
  return (await stat(join(wal, name))).size
}
