// The ways to read a whole file. They differ in what a large, missing or unreadable one means to the caller.
import { createReadStream } from 'node:fs'
import { readFile } from 'node:fs/promises'
import type { Readable } from 'node:stream'

/** No configuration or other document that a user hands over is larger. */
const DOCUMENT_BYTES_MAX = 2 ** 21

export class TooLargeError extends Error {
  /** The message without the file's name. */
  readonly reason: string

  constructor(name: string, maxBytes: number) {
    const reason = `is larger than ${maxBytes % 2 ** 20 === 0 ? `${maxBytes / 2 ** 20} MiB` : `${maxBytes} bytes`}`
    super(`${name} ${reason}`)
    this.reason = reason
  }
}

/**
 * Reads a path or a stream to its end. It counts what arrives, because a pipe has no size.
 * @throws TooLargeError as soon as there is more than `maxBytes`
 */
export async function readAtMost(source: string | Readable, maxBytes = DOCUMENT_BYTES_MAX): Promise<Buffer> {
  const chunks: Buffer[] = []
  let size = 0
  for await (const chunk of typeof source === 'string' ? createReadStream(source, { end: maxBytes }) : source) {
    chunks.push(chunk as Buffer)
    size += (chunk as Buffer).length
    if (size > maxBytes) throw new TooLargeError(typeof source === 'string' ? source : 'The input', maxBytes)
  }
  return Buffer.concat(chunks)
}

type Read = (path: string) => Promise<Buffer>

/** The content of a file, or `null` if it does not exist. Any other failure is thrown, so a file that cannot be read never passes for a missing one. */
export function readIfExists(path: string, read: Read = readFile): Promise<Buffer | null> {
  return read(path).catch((error: NodeJS.ErrnoException) => {
    if (error.code === 'ENOENT') return null
    throw error
  })
}

export async function readTextIfExists(path: string, read?: Read): Promise<string | null> {
  return (await readIfExists(path, read))?.toString() ?? null
}

/** The text of a file; `null` where it does not exist or cannot be read. */
export function readText(path: string): Promise<string | null> {
  return readFile(path, 'utf8').catch(() => null)
}
