import { type FileHandle, open, readdir, rename, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { parseLsn } from '../../cluster/wal/lsn.ts'
import { SEGMENT_NAME, segmentStart } from '../../cluster/wal/wal-segment.ts'
import { writeFile } from '../../files/write.ts'
import { walFolder } from '../../pg-tools/history-files.ts'
import type { Log } from '../../ports/log.ts'
import { errorText, exists, readText } from '../files.ts'

/** The number is limited because each held segment takes a file descriptor. */
const OPEN_SEGMENTS_MAX = 2000
/** A segment has this name while it is written back, so that PostgreSQL never finds half of one. */
const TEMP_SEGMENT = 'pgsql_tmp.matriarch_redo'

/**
 * A rewound server replays from the redo point of the last common checkpoint. pg_rewind deletes the segments before that checkpoint's record if the
 * source has recycled them, and the server then needs an archive or a new copy. So the agent holds the segments open while pg_rewind runs, and
 * writes the deleted ones back afterwards.
 *
 * Invariant: only segments that end before the common checkpoint are put back, so all their WAL is in both histories.
 */
export async function keepingRedoWal<T>(dataDir: string, log: Log, rewind: () => Promise<T>): Promise<T> {
  const wal = walFolder(dataDir)
  const openSegments = new Map<string, FileHandle>()
  try {
    const names = (await readdir(wal).catch(() => [])).filter((name) => SEGMENT_NAME.test(name))
    for (const name of names.sort().slice(0, OPEN_SEGMENTS_MAX)) {
      const file = await open(join(wal, name), 'r').catch(() => null)
      if (file) openSegments.set(name, file)
    }
    const result = await rewind()
    await putBack(dataDir, openSegments, log).catch(async (error: unknown) => {
      log.warning(`WAL that pg_rewind has deleted could not be put back: ${errorText(error)}`)
      await rm(join(wal, TEMP_SEGMENT), { force: true })
    })
    return result
  } finally {
    for (const file of openSegments.values()) await file.close()
  }
}

async function putBack(dataDir: string, openSegments: ReadonlyMap<string, FileHandle>, log: Log): Promise<void> {
  const wal = walFolder(dataDir)
  const label = (await readText(join(dataDir, 'backup_label'))) ?? ''
  const redo = parseLsn(/^START WAL LOCATION: (\S+)/m.exec(label)?.[1])
  const checkpoint = parseLsn(/^CHECKPOINT LOCATION: (\S+)/m.exec(label)?.[1])
  if (redo === null || checkpoint === null) return
  let count = 0
  for (const [name, file] of openSegments) {
    const { size } = await file.stat()
    const begin = segmentStart(name, size)
    if (begin + size > redo && begin + size <= checkpoint && !(await exists(join(wal, name)))) {
      await writeFile(join(wal, TEMP_SEGMENT), await file.readFile(), { mode: 0o600, flush: true })
      await rename(join(wal, TEMP_SEGMENT), join(wal, name))
      count += 1
    }
    // Closing a deleted segment frees its space.
    await file.close()
  }
  if (count > 0) log.info(`Put back ${count} WAL segments that pg_rewind deleted, and that recovery needs`)
}
