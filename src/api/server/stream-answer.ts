import type { Writable } from 'node:stream'
import { aborted, type Clock, withBudget } from '../../ports/clock.ts'

/** A client that has not read for this long loses its connection. */
const UNREAD_MAX_MS = 30_000

/**
 * Streams a long answer, such as the dashboard's live state, with backpressure. It ends with the source, or when the client is gone or has
 * long read nothing. It never rejects.
 */
export async function streamAnswer(source: AsyncIterable<string>, response: Writable, clock: Clock): Promise<void> {
  const gone = new AbortController()
  response.once('close', () => gone.abort())
  response.on('error', () => gone.abort())
  try {
    for await (const text of source) {
      if (gone.signal.aborted || (!response.write(text) && !(await isDrained(response, gone.signal, clock)))) break
    }
    response.end()
  } catch {
    response.destroy()
  }
}

async function isDrained(response: Writable, gone: AbortSignal, clock: Clock): Promise<boolean> {
  const drained = await withBudget(clock, UNREAD_MAX_MS, gone, ({ signal }) =>
    Promise.race([new Promise<true>((resolve) => response.once('drain', () => resolve(true))), aborted(signal)]),
  )
  if (!drained) response.destroy()
  return drained === true
}
