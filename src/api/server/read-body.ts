import type { IncomingMessage } from 'node:http'
import { NO_BODY, type RequestBody } from '../request.ts'
import type { Route } from '../routes.ts'
import type { RestServerState } from './service.ts'

/** No configuration document comes near this size, and the DCS itself accepts less. */
const BODY_BYTES_MAX = 2 * 1024 * 1024
/** The limit for the total size of all request bodies that are being read at the same time. */
const BODIES_BYTES_MAX = 16 * 1024 * 1024

export function announcesBody({ headers }: IncomingMessage): boolean {
  return headers['content-length'] !== undefined || headers['transfer-encoding'] !== undefined
}

/** @returns `null` if too many large bodies are being read */
export async function readBody(
  message: IncomingMessage,
  { readsBody }: Pick<Route, 'readsBody'>,
  service: RestServerState,
): Promise<RequestBody | null> {
  if (!readsBody || !announcesBody(message)) return NO_BODY
  if (Number(message.headers['content-length'] ?? 0) > BODY_BYTES_MAX) return { kind: 'too-large' }
  const chunks: Buffer[] = []
  // A small body, such as a heartbeat's, has arrived with its headers, and needs no iterator.
  if (message.complete && message.readableLength <= BODY_BYTES_MAX) {
    for (let chunk: unknown = message.read(); chunk !== null; chunk = message.read()) chunks.push(chunk as Buffer)
    return { kind: 'bytes', bytes: Buffer.concat(chunks) }
  }
  let size = 0
  try {
    // Leaving the loop must not close the connection, because the answer still has to go out on it.
    for await (const chunk of message.iterator({ destroyOnReturn: false }) as AsyncIterable<Buffer>) {
      size += chunk.length
      service.bodyBytes += chunk.length
      if (size > BODY_BYTES_MAX) return { kind: 'too-large' }
      if (service.bodyBytes > BODIES_BYTES_MAX) return null
      chunks.push(chunk)
    }
    return { kind: 'bytes', bytes: Buffer.concat(chunks) }
  } finally {
    service.bodyBytes -= size
  }
}
