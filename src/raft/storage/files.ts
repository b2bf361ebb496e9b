/*
 * File operations for Raft's storage. A member must not forget a vote or an entry that it has acknowledged, so writes are synced, and a full disk is
 * told apart from a broken one.
 */
import { cp, type FileHandle, mkdir, open, readdir, rename, unlink } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { ownFolder } from '../../files/own-folder.ts'
import { syncDirectory } from '../../files/sync.ts'

/**
 * A disk operation failed. With `full` (no disk space) and `shortage` (no memory or file descriptor), the data do not count as written, and a later
 * attempt may succeed.
 */
export class StorageError extends Error {
  readonly kind: 'full' | 'shortage' | 'broken'

  constructor(kind: StorageError['kind'], text: string) {
    super(text)
    this.kind = kind
  }
}

const NO_SPACE = new Set(['ENOSPC', 'EDQUOT', 'EFBIG'])
const SHORTAGES = new Set(['ENOMEM', 'EMFILE', 'ENFILE'])

/** Whether a call failed only for lack of memory or file descriptors. A failed sync never counts, because the kernel may have dropped the data. */
export function isShortage(error: unknown): boolean {
  const { code = '', syscall = '' } = error as NodeJS.ErrnoException
  return SHORTAGES.has(code) && !syscall.endsWith('sync')
}

/** Classifies a failed write. It must not be used for a failed sync, after which the state of the disk is unknown. */
export function writeError(error: unknown, path: string): StorageError {
  const { code, message } = error as NodeJS.ErrnoException
  if (code !== undefined && NO_SPACE.has(code)) return new StorageError('full', `no space left to write ${path}`)
  return new StorageError(isShortage(error) ? 'shortage' : 'broken', `${path}: ${message}`)
}

/**
 * The folder must be this user's own, because its files say how this member has voted and what the group has committed.
 * @throws ForeignFileError if another user created it, or may write to it
 */
export async function makeFolder(folder: string): Promise<void> {
  await mkdir(dirname(folder), { recursive: true, mode: 0o700 })
  await ownFolder(folder, 'read')
}

/** Writes the file atomically: it writes and syncs a temporary file, renames it, and syncs the folder. */
export async function writeAtomically(folder: string, name: string, content: Buffer): Promise<void> {
  const path = join(folder, name)
  const temporary = `${path}.new`
  let handle: FileHandle | null = null
  try {
    handle = await open(temporary, 'w', 0o600)
    await handle.writeFile(content)
    await handle.sync()
  } catch (error) {
    throw writeError(error, path)
  } finally {
    await handle?.close()
  }
  await rename(temporary, path)
  await syncDirectory(folder)
}

/** @returns the numbers of the files that are called `<prefix><number>`, lowest first */
export async function fileNumbers(folder: string, prefix: string): Promise<number[]> {
  const names = await readdir(folder)
  return names
    .filter((name) => name.startsWith(prefix))
    .map((name) => name.slice(prefix.length))
    .filter((digits) => /^\d+$/.test(digits))
    .map(Number)
    .sort((a, b) => a - b)
}

export async function removeFiles(folder: string, names: readonly string[]): Promise<void> {
  for (const name of names) {
    try {
      await unlink(join(folder, name))
    } catch (error) {
      // A file that cannot be deleted is superfluous, but harmless. The files after it in the list stay too.
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT') return
    }
  }
}

/**
 * Copies the folder to `<folder>.<suffix>`.
 * @returns the reason for a failure, or `null` on success
 */
export function keepCopy(folder: string, suffix: string): Promise<string | null> {
  return cp(folder, `${folder}.${suffix}`, { recursive: true }).then(
    () => null,
    (error: Error) => `its Raft log cannot be copied: ${error.message}`,
  )
}
