import { readdir, readFile, stat, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { parseTimelineHistory, timelineHex } from '../../cluster/wal/timeline.ts'
import { SEGMENT_NAME, segmentName } from '../../cluster/wal/wal-segment.ts'
import { historyFiles } from '../../pg-tools/history-files.ts'
import { exists } from '../files.ts'
import { archiveStatusPath } from '../rewind/archive.ts'

/**
 * If a timeline ends exactly at the start of a segment, a standby may keep a recycled file under that segment's name, without an archive status.
 * As a primary it would archive that file before removing it. The archive refuses it if the former primary has archived its own, and archiving then
 * stops for good. No recovery reads the segment in which a timeline was left from that timeline, so this marks such files as done.
 */
export async function markForkLeftovers(wal: string): Promise<void> {
  const newest = (await historyFiles(wal)).at(-1)
  const segments = (await readdir(wal)).filter((name) => SEGMENT_NAME.test(name)).sort()
  if (newest === undefined || segments.length === 0) return
  // A standby recycles its oldest segments meanwhile, but not its newest.
  const { size } = await stat(join(wal, segments.at(-1) ?? ''))
  for (const { timeline, switchpoint } of parseTimelineHistory(await readFile(join(wal, newest), 'utf8'))) {
    const name = segmentName(timelineHex(timeline), Math.floor(switchpoint / size), size)
    if (segments.includes(name) && !(await exists(archiveStatusPath(wal, name, 'ready'))))
      await writeFile(archiveStatusPath(wal, name, 'done'), '', { mode: 0o600 })
  }
}
