// When pg_upgrade fails, it only says which of its many log files to read, and those files are in folders that are then removed. This file finds the
// cause in the logs, and saves them for the DBA.

import { copyFile, mkdir, mkdtemp, readdir, readFile, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import { inOneLine } from '../../cluster/text/values.ts'

const MESSAGE_MAX = 400
/** The dumps beside the logs are left out, because they hold password hashes. */
const LOG = /\.(?:log|txt)$/
/** From 15 on, pg_upgrade writes below the new data directory. Older versions write into the folder in which they run. */
const OUTPUT_FOLDER = 'pg_upgrade_output.d'
/**
 * These messages are not causes. When one job fails, pg_upgrade stops the server under the other jobs. The lock file error is how `--check`
 * learns that the old server runs.
 */
const SIDE_EFFECT =
  /terminating connection|canceling statement|database system is (?:shutting down|starting up)|lock file "postmaster.pid"|connection to client lost|server closed the connection|no connection to the server/
/** The patterns of error lines. A line that matches an earlier pattern is the more likely cause. */
const ERROR_LEVELS = [/\bERROR: /, /\b(?:FATAL|PANIC): /, /\berror: /]

/**
 * Lists the logs of pg_upgrade and of temporary servers. The subfolders of `folders` are not searched, because they may hold the logs of the
 * cluster.
 */
export async function logFiles(folders: readonly string[], newData: string): Promise<readonly string[]> {
  const within = async (folder: string, recursive: boolean): Promise<readonly string[]> =>
    (await readdir(folder, { recursive }).catch((): string[] => [])).sort().map((name) => join(folder, name))
  const found = await Promise.all([
    within(join(newData, OUTPUT_FOLDER), true),
    ...folders.map((one) => within(one, false)),
  ])
  return found.flat().filter((path) => LOG.test(path))
}

/** @returns the line that most likely names the cause of the failure, or `null` if the files name no error */
export async function firstError(files: readonly string[]): Promise<string | null> {
  const errors: string[] = []
  for (const file of files)
    for (const line of (await textOf(file)).split('\n'))
      if (ERROR_LEVELS.some((kind) => kind.test(line)) && !SIDE_EFFECT.test(line)) errors.push(line)
  const first = ERROR_LEVELS.map((kind) => errors.find((line) => kind.test(line))).find((line) => line !== undefined)
  return first === undefined ? null : inOneLine(first.trim(), MESSAGE_MAX)
}

/**
 * A failed check of pg_upgrade lists the refused objects in a separate file.
 * @returns `null` if there is no such file
 */
export async function refusedObjects(files: readonly string[]): Promise<string | null> {
  const list = files.find((file) => file.endsWith('.txt'))
  return list === undefined ? null : inOneLine((await textOf(list)).trim().replaceAll(/\s+/g, ' '), MESSAGE_MAX)
}

/** Where the logs of a failure stay, until the next failure replaces them. */
export function logFolderOf(dataDir: string): string {
  return `${dataDir}.upgrade-logs`
}

/**
 * Copies logs out of folders that are about to be removed. If `folder` cannot be created, a temporary folder is used. It never rejects.
 * @returns the reason, with the location of its logs
 */
export async function withKeptLogs(reason: string, files: readonly string[], folder: string): Promise<string> {
  if (files.length === 0) return reason
  try {
    const place = await rm(folder, { recursive: true, force: true })
      .then(() => mkdir(folder, { mode: 0o700 }))
      .then(
        () => folder,
        () => mkdtemp(join(tmpdir(), 'matriarch-upgrade-logs-')),
      )
    for (const file of files) await copyFile(file, join(place, basename(file)))
    return `${reason} (logs: ${place})`
  } catch (error) {
    return `${reason} (its logs were not kept: ${String(error)})`
  }
}

function textOf(file: string): Promise<string> {
  return readFile(file, 'utf8').catch(() => '')
}
