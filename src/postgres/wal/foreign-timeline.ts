import { readdir, readFile, rename } from 'node:fs/promises'
import { join } from 'node:path'
import { type Lsn, lsn } from '../../cluster/wal/lsn.ts'
import { parseTimelineHistory, type Timeline } from '../../cluster/wal/timeline.ts'
import { historyFiles } from '../../pg-tools/history-files.ts'
import type { ControlData } from '../../ports/postgres-data.ts'

type Position = Pick<ControlData, 'checkpointTimeline' | 'checkpointLsn' | 'minRecoveryTimeline' | 'minRecoveryLsn'>

/**
 * A standby may have fetched timelines that another server, such as a restored copy, has put into the same archive. It would take the newest history
 * file for its target timeline, and so leave its cluster. So before it starts, the history files in pg_wal above `limit`, the cluster's timeline, get
 * the suffix `.foreign`, and so do their segments. The DCS may be out of date, so a timeline stays if the stopped server is on it, or has segments of
 * it that its replay can reach, because those may hold commits. Returns the names of the renamed history files.
 */
export async function setForeignTimelinesAside(wal: string, limit: number, control: Position): Promise<string[]> {
  const { checkpointTimeline, checkpointLsn, minRecoveryTimeline, minRecoveryLsn } = control
  const renamed: string[] = []
  if (checkpointTimeline === null) return renamed
  const names = await readdir(wal)
  for (const name of (await historyFiles(wal)).toReversed()) {
    if (Number.parseInt(name, 16) <= Math.max(limit, checkpointTimeline, minRecoveryTimeline ?? 0)) break
    const history = parseTimelineHistory(await readFile(join(wal, name), 'utf8'))
    // Whether this position is part of that timeline's history. An unknown position counts as part of it.
    const contains = (on: Timeline | null, at: Lsn | null): boolean =>
      !on || !at || history.some(({ timeline, switchpoint }) => timeline === on && switchpoint >= at)
    const segments = names.filter((one) => /^[0-9A-F]{24}$/.test(one) && one.startsWith(name.slice(0, 8)))
    // Both positions are checked, because after a rewind the checkpoint lies before the fork, and only the minimum recovery point lies after it.
    const isReachable =
      contains(checkpointTimeline, checkpointLsn && lsn(checkpointLsn + 1)) &&
      contains(minRecoveryTimeline, minRecoveryLsn)
    if (isReachable && segments.length > 0) break
    for (const one of [...segments, name]) await rename(join(wal, one), join(wal, `${one}.foreign`))
    renamed.push(name)
  }
  return renamed
}
