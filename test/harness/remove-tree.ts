import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { sleep } from './wait.ts'

const ATTEMPTS = 20

/**
 * Removes a folder in which other users may still be at work. It uses `rm`, which opens each folder by its descriptor,
 * so a folder that is replaced by a symlink meanwhile cannot lead root elsewhere.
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
