// Node.js names the file in an error of `open`, but not in one of `write` or `fsync`, and those are the calls that find a disk full.
import * as fs from 'node:fs/promises'

/** Adds the path to a system error that has none, in the form that Node.js uses. Any other error is returned as it is. */
export function withPath(error: unknown, path: string): unknown {
  if (!(error instanceof Error && 'syscall' in error) || 'path' in error) return error
  return Object.assign(error, { path, message: `${error.message} '${path}'` })
}

/** Awaits work on an open file, and names that file in its error. */
export function onFile<T>(path: string, work: Promise<T>): Promise<T> {
  return work.catch((error: unknown) => {
    throw withPath(error, path)
  })
}

type Options = Parameters<typeof fs.appendFile>[2]

export function writeFile(path: string, content: string | Uint8Array, options?: Options): Promise<void> {
  return onFile(path, fs.writeFile(path, content, options))
}

export function appendFile(path: string, content: string | Uint8Array, options?: Options): Promise<void> {
  return onFile(path, fs.appendFile(path, content, options))
}
