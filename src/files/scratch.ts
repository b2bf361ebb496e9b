import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { writeFile } from './write.ts'

/** A full file system may still take an empty folder, so a folder counts only if it takes this much. That covers a lock file or a timeline history. */
const ROOM_BYTES = 16_384

export interface Scratch {
  /** The beginning of the folder's name. */
  readonly prefix: string
  /** The texts of the files that the folder begins with, by name. Only their owner can read them. */
  readonly files?: Readonly<Record<string, string>>
  /** Default: `scratchDirectories()`. */
  readonly places?: readonly string[]
}

/** Any program on the host can fill the temporary directory, so no work may depend on that alone. */
export function scratchDirectories(): readonly string[] {
  return [tmpdir(), '/dev/shm']
}

/** Runs `use` once, with a private folder in the first place that has room, and removes the folder afterwards. */
export async function withScratchFolder<T>(
  { prefix, files = {}, places = scratchDirectories() }: Scratch,
  use: (folder: string) => Promise<T>,
): Promise<T> {
  const remove = (path: string): Promise<void> => rm(path, { recursive: true, force: true })
  const folder = await inFirstUsableDirectory(places, async (place) => {
    const made = await mkdtemp(join(place, prefix))
    try {
      for (const [name, text] of Object.entries(files)) await writeFile(join(made, name), text, { mode: 0o600 })
      await writeFile(join(made, '.room'), Buffer.alloc(ROOM_BYTES))
      await remove(join(made, '.room'))
      return made
    } catch (error) {
      await remove(made)
      throw error
    }
  })
  try {
    return await use(folder)
  } finally {
    await remove(folder)
  }
}

/** @throws the errors of all places, if `put` succeeds in none */
export async function inFirstUsableDirectory<T>(
  places: readonly string[],
  put: (place: string) => Promise<T>,
): Promise<T> {
  const errors: string[] = []
  for (const place of new Set(places)) {
    try {
      return await put(place)
    } catch (error) {
      errors.push(error instanceof Error ? error.message : String(error))
    }
  }
  throw new Error(errors.join('; '))
}
