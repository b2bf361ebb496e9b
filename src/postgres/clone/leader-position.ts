/*
 * Before a new copy, a member's old data are set aside, and they are normally deleted once the copy works. But a copy can take hours, and the leader
 * may be replaced meanwhile by a member that has less WAL than the data that were set aside.
 *
 * Invariant: the leader's WAL position is recorded in the old data after their server has stopped. The old data are deleted only if the member that
 * leads at the time of the deletion has all WAL up to that position.
 */
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { TimelinePosition } from '../../cluster/reports/host-report.ts'
import { parseJson } from '../../cluster/text/json.ts'
import * as s from '../../cluster/text/schema.ts'
import type { Ancestry } from '../../cluster/wal/timeline.ts'
import { putFile } from '../../files/put-file.ts'
import { exists, readText } from '../files.ts'

export type LeaderPosition = TimelinePosition

const recordPath = (dataDir: string): string => join(dataDir, 'matriarch.leader-position')

/** Records the position in the data directory. `null` removes an outdated record, which is there if a DBA has put old data back into service. */
export function recordLeaderPosition(dataDir: string, position: LeaderPosition | null): Promise<void> {
  return position
    ? putFile(recordPath(dataDir), JSON.stringify(position), 0o600)
    : rm(recordPath(dataDir), { force: true })
}

/** @returns `null` if no position is recorded, as in data that an earlier release or a rejoin has set aside */
export async function readLeaderPosition(oldDir: string): Promise<LeaderPosition | 'damaged' | null> {
  if (!(await exists(recordPath(oldDir)))) return null
  return s.read(TimelinePosition, parseJson((await readText(recordPath(oldDir))) ?? '')) ?? 'damaged'
}

/** Whether a server has the WAL up to `noted`. `not yet`: it is behind, but has not left that history. */
export function hasWalUpTo(server: LeaderPosition & Ancestry, noted: LeaderPosition): 'yes' | 'no' | 'not yet' {
  if (server.timeline < noted.timeline) return 'not yet'
  if (server.timeline === noted.timeline) return server.lsn >= noted.lsn ? 'yes' : 'not yet'
  const end = server.history.find(({ timeline }) => timeline === noted.timeline)
  return end && end.switchpoint >= noted.lsn ? 'yes' : 'no'
}
