import { lstat, readdir } from 'node:fs/promises'
import { join } from 'node:path'

/**
 * Sums the sizes of the files below these directories. Links are not followed, and a file that vanishes in the meantime counts as empty. It
 * reads one file at a time, so that a slow disk occupies only one thread of the pool.
 * @throws when the signal aborts
 */
export async function directorySize(paths: readonly string[], signal: AbortSignal): Promise<number> {
  const open = [...paths]
  let bytes = 0
  for (let directory = open.pop(); directory !== undefined; directory = open.pop()) {
    for (const name of await readdir(directory).catch(() => [])) {
      signal.throwIfAborted()
      const path = join(directory, name)
      const found = await lstat(path).catch(() => null)
      if (found?.isDirectory()) open.push(path)
      else if (found?.isFile()) bytes += found.size
    }
  }
  signal.throwIfAborted()
  return bytes
}
