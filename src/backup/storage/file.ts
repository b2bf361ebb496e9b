// Writes and reads the pgBackRest configuration file that holds the repository settings (the `Storage`) of `matriarchctl backups --setup`.

import { createHash } from 'node:crypto'
import { existsSync } from 'node:fs'
import { readFile, rm } from 'node:fs/promises'
import { availableParallelism } from 'node:os'
import { dirname, join } from 'node:path'
import { putFile } from '../../files/put-file.ts'
import { readTextIfExists } from '../../files/read.ts'
import { archivePushOptions } from '../core/archive-push.ts'
import { configText, type HostSettings, readConfigText, restoreProcesses, type Storage } from '../core/storage.ts'

export type MemberSettings = Pick<HostSettings, 'stanza' | 'dataDir' | 'retention'> & {
  readonly processes?: number | undefined
}

/** Hashes the storage settings. This ID is stored in the DCS, and proves that settings from another member are those that the user has set up. */
export function storageId(storage: Storage): string {
  return createHash('sha256').update(JSON.stringify(storage)).digest('hex').slice(0, 32)
}

/** @returns `null` if the file does not exist, was not written by Matriarch, or cannot be read by this user */
export async function installedStorage(file: string): Promise<Storage | null> {
  return readConfigText(await readFile(file, 'utf8').catch(() => ''))?.storage ?? null
}

/** @returns the reason why this member must not write the file, or `null` if it may */
export async function fileObstacle(file: string, dataDir: string): Promise<string | null> {
  const text = await readTextIfExists(file)
  if (text === null) return null
  const found = readConfigText(text)
  if (!found) return `${file} exists, and Matriarch has not written it`
  const isOfAnother = found.dataDir !== dataDir && existsSync(join(found.dataDir, 'postmaster.pid'))
  return isOfAnother ? `${file} belongs to another member on this host, in ${found.dataDir}` : null
}

/**
 * Writes the file so that only the agent's user can read it.
 * @returns whether the file has changed
 */
export async function writeStorage(file: string, storage: Storage, member: MemberSettings): Promise<boolean> {
  const caFile = `${file}.crt`
  const host = { ...member, caFile, lockDir: join(dirname(file), 'pgbackrest-locks') }
  const archivePush = archivePushOptions({ ...host, processors: availableParallelism() }, storageId(storage))
  const text = configText(storage, {
    ...host,
    archivePush,
    restoreProcesses: member.processes ?? restoreProcesses(availableParallelism()),
  })
  const authorities = storage.s3?.authorities ?? null
  if (authorities !== null && (await readTextIfExists(caFile)) !== authorities)
    await putFile(caFile, authorities, 0o600)
  if ((await readTextIfExists(file)) === text) return false
  await putFile(file, text, 0o600)
  return true
}

/** Lets pgBackRest try storage settings from a temporary configuration file, while `file` stays as it is. */
export async function withTrialFile<T>(
  file: string,
  storage: Storage,
  member: MemberSettings,
  use: (trialFile: string) => Promise<T>,
): Promise<T> {
  const trial = `${file}.trial`
  try {
    await writeStorage(trial, storage, member)
    return await use(trial)
  } finally {
    for (const path of [trial, `${trial}.crt`]) await rm(path, { force: true })
  }
}
