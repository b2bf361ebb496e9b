import { mkdirSync } from 'node:fs'
import { command } from '../shell.ts'

/** A claim whose storage class begins with this name gets an in-memory file system of its size. Others get plain folders. */
export const SIZED_CLASS = 'sized'

/** Acts as a storage driver: it provides file systems, and expands them while they are in use. */
export class SizedVolumes {
  readonly #mounted = new Set<string>()

  /** @param size in Mi or Gi */
  async provide(folder: string, size: string): Promise<void> {
    const options = `size=${size.replace(/i$/, '')}`
    if (this.#mounted.has(folder)) return void (await command(['mount', '-o', `remount,${options}`, folder]))
    mkdirSync(folder, { recursive: true })
    await command(['mount', '-t', 'tmpfs', '-o', `${options},mode=777`, 'volume', folder])
    this.#mounted.add(folder)
  }

  async close(): Promise<void> {
    for (const folder of this.#mounted) await command(['umount', '--lazy', folder])
  }
}
