import { readFile, rm } from 'node:fs/promises'
import { isObject, parseJson } from '../cluster/text/json.ts'
import { writeFile } from '../files/write.ts'

/**
 * This file lies beside the data directory while `matriarchctl restore` runs. If the command is interrupted, the file tells the next run that the
 * leftover directories and the cluster's pause come from a restore.
 */
export interface RestoreMarker {
  readonly pid: number
  /** The options that say what is restored. */
  readonly target: string
  /** The restore itself has paused the cluster. */
  readonly hasPaused: boolean
  /** The restore has already resumed the cluster, so a pause that the next run finds is the DBA's. */
  readonly hasResumed?: boolean
}

export function restoreMarkerFile(dataDir: string): string {
  return `${dataDir}.restoring`
}

export async function readRestoreMarker(dataDir: string): Promise<RestoreMarker | null> {
  const note = parseJson(await readFile(restoreMarkerFile(dataDir), 'utf8').catch(() => ''))
  if (!isObject(note)) return null
  const { pid, target, hasPaused, hasResumed } = note
  return typeof pid === 'number' && pid > 0 && typeof target === 'string'
    ? { pid, target, hasPaused: hasPaused === true, hasResumed: hasResumed === true }
    : null
}

export function writeRestoreMarker(dataDir: string, note: Omit<RestoreMarker, 'pid'>): Promise<void> {
  return writeFile(restoreMarkerFile(dataDir), JSON.stringify({ ...note, pid: process.pid }), { flush: true })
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
