// Writes and reads the pgBackRest configuration file that holds the repository settings (the `Storage`) of `matriarchctl backups --setup`.

import { createHash } from 'node:crypto'
import { existsSync } from 'node:fs'
import { readFile, rm, stat, statfs } from 'node:fs/promises'
import { availableParallelism } from 'node:os'
import { dirname, join } from 'node:path'
import { putFile } from '../../files/put-file.ts'
import { readTextIfExists } from '../../files/read.ts'
import { archivePushOptions } from '../core/archive-push.ts'
import { configText, type HostSettings, readConfigText, restoreProcesses, type Storage } from '../core/storage.ts'

export type MemberSettings = Pick<HostSettings, 'stanza' | 'dataDir' | 'retention'> & {
  readonly processes?: number | undefined
  readonly runDir?: string
}

/** PostgreSQL's packages and the systemd unit create this directory at each boot, for the server's user. */
const RUN_DIR = '/run/postgresql'
const TMPFS_MAGIC = 0x01021994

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
 * Asynchronous archiving writes a lock file at every run, so a full disk would stop it. In a directory that everyone
 * may write, such as /dev/shm, another user could take the name after a boot.
 * @returns `null` if this user has no directory in memory
 */
async function lockDirInMemory({ dataDir, runDir = RUN_DIR }: MemberSettings): Promise<string | null> {
  const [folder, disk] = await Promise.all([stat(runDir), statfs(runDir)]).catch(() => [])
  if (disk?.type !== TMPFS_MAGIC || !folder || folder.uid !== process.getuid?.() || folder.mode & 0o002) return null
  return join(runDir, `pgbackrest-${createHash('sha256').update(dataDir).digest('hex').slice(0, 8)}`)
}

/**
 * Writes the file so that only the agent's user can read it.
 * @returns whether the file has changed
 */
export async function writeStorage(file: string, storage: Storage, member: MemberSettings): Promise<boolean> {
  const caFile = `${file}.crt`
  const host = { ...member, caFile, lockDir: join(dirname(file), 'pgbackrest-locks') }
  const lockDir = (await lockDirInMemory(member)) ?? host.lockDir
  const archivePush = archivePushOptions({ ...host, lockDir, processors: availableParallelism() }, storageId(storage))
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
