import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { isObject, parseJson } from '../../cluster/text/json.ts'
import { INCOMPLETE_WAL_KINDS, type IncompleteWalMarker } from '../../cluster/wal/wal-end.ts'
import { dataDirectoryModes, readText, replaceFile, syncDirectory } from '../files.ts'

/** The marker says that this member may lack WAL that it has confirmed (the problem `wal_incomplete`). */
function markerPath(dataDir: string): string {
  return join(dataDir, 'matriarch.incomplete')
}

/** A marker that cannot be parsed still counts. */
export async function readIncompleteWalFile(dataDir: string): Promise<IncompleteWalMarker | null> {
  const text = await readText(markerPath(dataDir))
  if (text === null) return null
  const marker = parseJson(text)
  const { kind, evidence } = isObject(marker) ? marker : {}
  return {
    kind: INCOMPLETE_WAL_KINDS.find((known) => known === kind) ?? 'lost',
    evidence: typeof evidence === 'string' ? evidence : `${markerPath(dataDir)} exists`,
  }
}

/** Writes the marker durably. With `null` it removes the marker. */
export async function writeIncompleteWalFile(dataDir: string, marker: IncompleteWalMarker | null): Promise<void> {
  if (marker === null) return rm(markerPath(dataDir), { force: true })
  await replaceFile(markerPath(dataDir), `${JSON.stringify(marker)}\n`, (await dataDirectoryModes(dataDir)).file)
  await syncDirectory(dataDir)
}
