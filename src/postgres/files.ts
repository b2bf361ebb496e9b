/*
 * File helpers for the data directory and PostgreSQL's configuration: permissions, atomic replacement, and whether a directory holds a cluster.
 */

import type { FileHandle, FileReadResult } from 'node:fs/promises'
import { lstat, open, readdir, realpath, stat } from 'node:fs/promises'
import { dirname, join, relative, sep } from 'node:path'
import { errorText } from '../cluster/text/error-text.ts'
import type { Config } from '../config/types.ts'
import { ForeignFileError } from '../files/own-file.ts'
import { isPrivateFolder } from '../files/own-folder.ts'
import { putFile } from '../files/put-file.ts'
import { readText } from '../files/read.ts'
import { onFile } from '../files/write.ts'
import type { DataDirectoryContent } from '../ports/postgres-data.ts'

export { syncDirectory } from '../files/sync.ts'
export { errorText, readText }

/** Backups and pg_rewind do not copy this directory. A starting server deletes only the names in it that begin with `pgsql_tmp`. */
export const TEMPORARY_DIRECTORY = 'base/pgsql_tmp'

/** Permissions for what the agent creates; they follow the mode of the data directory. */
export interface FileModes {
  readonly file: number
  readonly directory: number
}

/** A data directory that its group may read keeps group-readable files. */
export async function dataDirectoryModes(dataDir: string): Promise<FileModes> {
  const mode = await stat(dataDir).then(
    (found) => found.mode,
    () => 0,
  )
  return (mode & 0o750) === 0o750 ? { file: 0o640, directory: 0o750 } : { file: 0o600, directory: 0o700 }
}

/**
 * A generated file inside the data directory follows the mode of that directory. Elsewhere a file keeps its mode, because Debian closes
 * pg_hba.conf, which may hold a password, to other users. A new file there follows the umask that the agent was started with.
 */
export async function fileModeFor(path: string, dataDir: string, originalUmask: number): Promise<number> {
  if (isInside(path, dataDir)) return (await dataDirectoryModes(dataDir)).file
  const found = await stat(path).catch(() => null)
  return found ? found.mode & 0o777 : 0o666 & ~originalUmask
}

export function isInside(path: string, directory: string): boolean {
  const relativePath = relative(directory, path)
  return relativePath !== '' && relativePath !== '..' && !relativePath.startsWith(`..${sep}`)
}

/**
 * Replaces a file atomically: a reader, or a machine that loses power, sees the old text or the new one.
 *
 * In a folder that only the agent's user and root can change, symbolic links are followed, so a link stays a link. A file there that no rename can
 * replace, such as a mount point in a container, is overwritten in place.
 *
 * In any other folder, such as `/tmp`, another user may have planted a link or a file to catch what is written. There no link is followed, and no
 * file is written in place.
 */
export async function replaceFile(path: string, text: string | Uint8Array, mode: number): Promise<void> {
  const linked = await realpath(path).catch(() => path)
  const isPrivate = (await isPrivateFolder(dirname(path))) && (await isPrivateFolder(dirname(linked)))
  const target = isPrivate ? linked : path
  try {
    await putFile(target, text, mode)
  } catch (error) {
    const cannotRename =
      error instanceof ForeignFileError || ['EACCES', 'EPERM', 'EBUSY', 'EXDEV'].includes(errorCode(error))
    if (!cannotRename || !isPrivate || !(await exists(target))) throw error
    await onFile(target, overwrite(target, text, mode))
  }
}

/**
 * As `replaceFile`, but leaves a file alone that already has this text and mode: its time of change tells readers that nothing is new. Returns
 * whether the file was written.
 */
export async function updateFile(path: string, text: string, mode: number): Promise<boolean> {
  const [present, found] = await Promise.all([readText(path), stat(path).catch(() => null)])
  if (present === text && found && (found.mode & 0o777) === mode) return false
  await replaceFile(path, text, mode)
  return true
}

/** The mode is set first, so that the new text is never readable by more users than intended. */
function overwrite(path: string, text: string | Uint8Array, mode: number): Promise<void> {
  return withFile(open(path, 'r+'), async (file) => {
    if (((await file.stat()).mode & 0o777) !== mode) await file.chmod(mode)
    await file.truncate(0)
    await file.writeFile(text)
    await file.sync()
  })
}

/** Closes the file after its use. */
export async function withFile<T>(opening: Promise<FileHandle>, use: (file: FileHandle) => Promise<T>): Promise<T> {
  const file = await opening
  try {
    return await use(file)
  } finally {
    await file.close()
  }
}

/** Reads `length` bytes at `offset`. Beyond the end of the file, the buffer has zeros. */
export function readPart(path: string, offset: number, length: number): Promise<FileReadResult<Buffer>> {
  return withFile(open(path, 'r'), (file) => file.read(Buffer.alloc(length), 0, length, offset))
}

/** A missing directory has no entries. */
export async function entriesOf(directory: string): Promise<readonly string[]> {
  return readdir(directory).catch((error: unknown) => {
    if (errorCode(error) === 'ENOENT') return []
    throw error
  })
}

export async function exists(path: string): Promise<boolean> {
  return lstat(path).then(
    () => true,
    () => false,
  )
}

export async function isSameFile(one: string, other: string): Promise<boolean> {
  const [first, second] = await Promise.all([one, other].map((path) => realpath(path).catch(() => path)))
  return first === second
}

export function errorCode(error: unknown): string {
  return error instanceof Error && 'code' in error && typeof error.code === 'string' ? error.code : ''
}

/**
 * Whether the directory holds a database cluster. Hidden files and `lost+found` do not count, because an empty file system has them. A directory
 * that cannot be read is neither empty nor present: a mount may be missing.
 */
export async function inspectDataDirectory(dataDir: string): Promise<DataDirectoryContent> {
  try {
    if (await exists(join(dataDir, 'global', 'pg_control'))) return { kind: 'present' }
    const entries = await readdir(dataDir)
    return entries.every((name) => name.startsWith('.') || name === 'lost+found')
      ? { kind: 'empty' }
      : { kind: 'present' }
  } catch (error) {
    return errorCode(error) === 'ENOENT' ? { kind: 'empty' } : { kind: 'inaccessible', reason: errorText(error) }
  }
}

/** Returns those of the directories that are empty or missing now. */
export async function unusedDirectories(places: readonly string[]): Promise<string[]> {
  const free: string[] = []
  for (const place of places) {
    const entries = await entriesOf(place).catch(() => null)
    if (entries?.length === 0) free.push(place)
  }
  return free
}

export function mainFilePath(config: Config): string {
  return join(config.postgresql.configDir, `${config.postgresql.configBaseName}.conf`)
}

export function autoConfPath(config: Config): string {
  return join(config.postgresql.dataDir, 'postgresql.auto.conf')
}
