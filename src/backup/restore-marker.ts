/*
 * The marker is a file beside the data directory while `matriarchctl restore` runs. If the command is interrupted, it tells the next run that the
 * leftover directories and the cluster's pause come from a restore.
 */
import { readFile, rm } from 'node:fs/promises'
import * as v from 'valibot'
import { parseJson } from '../cluster/text/json.ts'
import * as s from '../cluster/text/schema.ts'
import { writeFile } from '../files/write.ts'

type RestoreMarker = s.Output<typeof RestoreMarker>
const RestoreMarker = s.lazy(() =>
  s.object({
    pid: v.pipe(s.number, v.gtValue(0)),
    /** The options that say what is restored. */
    target: s.text,
    /** The restore itself has paused the cluster. */
    hasPaused: s.flag,
    /** The restore has already resumed the cluster, so a pause that the next run finds is the DBA's. */
    hasResumed: v.fallback(v.optional(s.boolean), false),
  }),
)

export function restoreMarkerFile(dataDir: string): string {
  return `${dataDir}.restoring`
}

export async function readRestoreMarker(dataDir: string): Promise<RestoreMarker | null> {
  return s.read(RestoreMarker, parseJson(await readFile(restoreMarkerFile(dataDir), 'utf8').catch(() => '')))
}

export function writeRestoreMarker(dataDir: string, marker: Omit<RestoreMarker, 'pid'>): Promise<void> {
  return writeFile(restoreMarkerFile(dataDir), JSON.stringify({ ...marker, pid: process.pid }), { flush: true })
}

export function removeRestoreMarker(dataDir: string): Promise<void> {
  return rm(restoreMarkerFile(dataDir), { force: true })
}

/** Whether the restore that wrote this file still runs, in another process. */
export function isRunning({ pid }: RestoreMarker): boolean {
  try {
    return pid !== process.pid && process.kill(pid, 0)
  } catch {
    return false
  }
}
