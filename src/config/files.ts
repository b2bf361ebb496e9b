import { readdir, stat } from 'node:fs/promises'
import { readAtMost, TooLargeError } from '../files/read.ts'

/** The file system as far as reading configuration needs it. */
export interface ConfigFiles {
  kind(path: string): Promise<'file' | 'directory' | 'other' | 'missing'>
  /** Returns the names of the regular files directly in the directory. */
  list(directory: string): Promise<readonly string[]>
  read(path: string): Promise<string>
}

export const realFiles: ConfigFiles = {
  async kind(path) {
    try {
      const found = await stat(path)
      return found.isFile() ? 'file' : found.isDirectory() ? 'directory' : 'other'
    } catch (error) {
      if (['ENOENT', 'ENOTDIR'].includes((error as NodeJS.ErrnoException).code ?? '')) return 'missing'
      throw error
    }
  },
  async list(directory) {
    const entries = await readdir(directory, { withFileTypes: true })
    const names: string[] = []
    for (const entry of entries) {
      // A configuration that Kubernetes mounts consists of symbolic links, so their targets count.
      const regular =
        entry.isFile() || (entry.isSymbolicLink() && (await this.kind(`${directory}/${entry.name}`)) === 'file')
      if (regular) names.push(entry.name)
    }
    return names
  },
  async read(path) {
    // Invalid UTF-8 is an error, because decoding would replace characters, even in a password.
    return new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(await readAtMost(path))
  },
}

export function whyUnreadable(error: unknown): string {
  const { code } = error as NodeJS.ErrnoException
  if (code === 'EACCES') return 'permission denied'
  if (code === 'ENOENT') return 'no such file'
  if (code === 'ERR_ENCODING_INVALID_ENCODED_DATA') return 'is not UTF-8'
  if (error instanceof TooLargeError) return error.reason
  return `cannot be read: ${code ?? 'unknown error'}`
}
