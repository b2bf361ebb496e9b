import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { sleep } from './wait.ts'

const ATTEMPTS = 20

/**
 * Removes a folder in which other users may still be at work. By `rm`, which opens each folder by its handle: one that is
 * exchanged for a link while root is on its way through does not lead it elsewhere.
 */
export async function removeTree(path: string): Promise<void> {
  for (let attempt = 1; ; attempt += 1) {
    try {
      await promisify(execFile)('rm', ['-rf', '--', path])
      return
    } catch (error) {
      // Processes that are just being killed may have made new files.
      if (attempt === ATTEMPTS) throw error
      await sleep(100)
    }
  }
}
