/*
 * A clone or a standby cluster has the system identifier of its source, so a backup tool would let it archive into the source's repository and mix
 * two histories. So such a cluster carries a marker file with a random ID, and may write only to a repository that lists this ID as a writer
 * (backup/core/writers.ts).
 */
import { randomUUID } from 'node:crypto'
import { existsSync } from 'node:fs'
import { readFile, rm, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { type CopyMark, parseTimelineHistory } from '../cluster/wal/timeline.ts'
import { readTextIfExists } from '../files/read.ts'
import { writeFile } from '../files/write.ts'
import { newestHistoryFile, walFolder } from './history-files.ts'

/**
 * The file that marks a cluster as a copy of another, with the random ID under which a backup repository lists it as a writer. It is in the data
 * directory, so that replicas, rewinds and backups have it too. Its one line begins with the ID, so that shell scripts can read it.
 */
export const COPY_MARK = 'matriarch.copy'
/** This empty file exists while the backup repository refuses the cluster as a writer. */
const REFUSED = 'matriarch.copy.refused'

/**
 * Matches the guard script that the container image puts at the start of `archive_command`, so that a copied cluster archives nothing until its
 * backup repository lists it as a writer.
 */
export const ARCHIVE_GUARD = /^sh (\/[\w./@+-]+\/archive-guard) && /

/**
 * Marks the data as a copy, with a new ID. It must be called before a server has run on the data. It replaces the mark of a source that is itself a
 * copy.
 * @param forkedAbove all timelines of the copy will be above this one; 0: it continues the timeline of its source
 */
export function markAsCopy(dataDir: string, forkedAbove: number): Promise<void> {
  return writeMark(dataDir, { id: randomUUID(), forkedAbove })
}

/**
 * Writes the file `COPY_MARK` for a new cluster although it is not a clone, if its `archive_command` has the guard script. The cluster then
 * archives nothing until its repository lists it as a writer. After initdb, only WAL-G needs the mark, because pgBackRest refuses the WAL of
 * another database by itself. A standby cluster with `archive_mode = always` gets no mark, because it has no primary that could add it to the list of
 * writers.
 */
export async function markNewCluster(
  dataDir: string,
  origin: 'initdb' | 'standby',
  parameters: Readonly<Record<string, unknown>>,
): Promise<void> {
  const command = String(parameters['archive_command'])
  if (!ARCHIVE_GUARD.test(command)) return
  if (origin === 'initdb' && command.includes(' wal-push ')) await markAsCopy(dataDir, 0)
  if (origin === 'standby' && parameters['archive_mode'] !== 'always')
    await writeMark(dataDir, { id: randomUUID(), forkedAbove: 0, isStandby: true })
}

/**
 * @returns `null` if the data is not a copy
 * @throws when the file cannot be read or understood
 */
export async function readCopyMark(dataDir: string): Promise<CopyMark | null> {
  const path = join(dataDir, COPY_MARK)
  const text = await readTextIfExists(path)
  if (text === null) return null
  // The line is `ID [FORKED_ABOVE] [standby] [refused=MS]`. `standby` marks a copy that began as a standby cluster. `refused` is the time of a major
  // upgrade that the copy had while it was not allowed to write to its repository.
  const [, id, above = '0', standby, refused] =
    /^([-0-9a-f]{36})(?: (\d{1,10}))?( standby)?(?: refused=(\d{1,15}))?\n$/.exec(text) ?? []
  if (id === undefined) throw new Error(`${path} is damaged: copy it from another member`)
  return {
    id,
    forkedAbove: Number(above),
    ...(standby ? { isStandby: true } : {}),
    ...(refused ? { upgradedRefusedMs: Number(refused) } : {}),
  }
}

/**
 * Records in a file whether the backup repository has refused this cluster as a writer. A later upgrade needs to know, and does not query the
 * repository.
 */
export function recordRepositoryRefusal(dataDir: string, isRefused: boolean): Promise<void> {
  const path = join(dataDir, REFUSED)
  return isRefused ? writeFile(path, '', { mode: 0o600 }) : rm(path, { force: true })
}

/**
 * Carries the mark of a copied cluster into the upgraded data directory, because pg_upgrade copies no unknown file. The new data begins again at
 * timeline 1.
 */
export async function carryMarkToUpgradedData(oldDataDir: string, newDataDir: string): Promise<void> {
  const mark = await readCopyMark(oldDataDir)
  const refused = existsSync(join(oldDataDir, REFUSED)) ? { upgradedRefusedMs: Date.now() } : {}
  if (mark) await writeMark(newDataDir, { id: mark.id, forkedAbove: 0, ...refused })
}

/** Returns the timelines that this data has been on, and the time at which the last one began, which is `null` for timeline 1. */
export async function readLineage(
  dataDir: string,
): Promise<{ readonly timelines: readonly number[]; readonly promotedMs: number | null }> {
  const name = await newestHistoryFile(dataDir)
  if (name === null) return { timelines: [1], promotedMs: null }
  const path = join(walFolder(dataDir), name)
  const earlier = parseTimelineHistory(await readFile(path, 'utf8')).map(({ timeline }) => timeline)
  return { timelines: [...earlier, Number.parseInt(name, 16)], promotedMs: (await stat(path)).mtimeMs }
}

function writeMark(dataDir: string, { id, forkedAbove, isStandby, upgradedRefusedMs }: CopyMark): Promise<void> {
  const more = `${isStandby ? ' standby' : ''}${upgradedRefusedMs ? ` refused=${upgradedRefusedMs}` : ''}`
  return writeFile(join(dataDir, COPY_MARK), `${id} ${forkedAbove}${more}\n`, { mode: 0o600, flush: true })
}
