import { readdir, readFile, rm } from 'node:fs/promises'
import { join } from 'node:path'
import type { Lsn } from '../cluster/lsn.ts'
import { parseTimeline, parseTimelineHistory, type Timeline } from '../cluster/timeline.ts'
import type { ControlData } from '../ports/postgres-data.ts'
import { walDirectory } from './data-directory.ts'

/**
 * A copy of this cluster that was made writable while it still archived into the same place has left the history of its timeline there.
 * Each standby that starts takes the newest timeline of the archive for its goal, cannot reach it, and ends: "requested timeline 3 is
 * not a child of this server's history". PostgreSQL keeps the file in pg_wal, where it would go on to do harm after the archive is mended.
 * @param newest the timeline of the server that is to be followed
 * @returns the name of the file, which is removed here; `null`: there is none
 */
export async function removeForeignTimeline(
  dataDir: string,
  newest: Timeline,
  control: Pick<ControlData, 'checkpointTimeline' | 'checkpointLsn' | 'minRecoveryTimeline' | 'minRecoveryLsn'>,
): Promise<string | null> {
  const { checkpointTimeline, checkpointLsn, minRecoveryTimeline, minRecoveryLsn } = control
  if (checkpointTimeline === null || checkpointLsn === null || checkpointTimeline > newest) return null
  const directory = walDirectory(dataDir)
  let found: string | null = null
  for (const name of await readdir(directory).catch(() => [])) {
    const number = /^[0-9A-F]{8}\.history$/.test(name) ? parseTimeline(Number.parseInt(name, 16)) : null
    if (number === null || number <= newest) continue
    const history = parseTimelineHistory(await readFile(join(directory, name), 'utf8').catch(() => ''))
    const contains = (on: Timeline | null, at: Lsn | null): boolean =>
      !on || !at || history.some(({ timeline, switchpoint }) => timeline === on && switchpoint >= at)
    // After a rewind the checkpoint lies before the fork, and only the minimum recovery point behind it.
    if (contains(checkpointTimeline, checkpointLsn) && contains(minRecoveryTimeline, minRecoveryLsn)) continue
    await rm(join(directory, name), { force: true })
    if (found === null || name > found) found = name
  }
  return found
}
