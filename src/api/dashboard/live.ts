import { elapsedMs } from '../../cluster/time.ts'
import type { ReadingCall } from '../call.ts'
import { type ApiResponse, text } from '../response.ts'

/** A new state is sent at this interval. */
const EVERY_MS = 1_000
/** A stream ends after this time and the browser reconnects, so a viewer that has vanished silently uses resources for at most this long. */
const LONGEST_MS = 300_000
/** Viewers beyond this number are told to poll instead, which costs the member no more than a stream does. */
const VIEWERS_MAX = 16

/** Streams the cluster's state to live viewers. Nothing runs here while there are none. */
export class Viewers {
  #count = 0

  /**
   * `GET /dashboard/state?live=1` sends the state repeatedly, as one line of JSON each. A slow reader misses some states, and never gets a
   * backlog of old ones.
   */
  answer(call: ReadingCall): ApiResponse {
    if (this.#count >= VIEWERS_MAX) return text(503, 'too many live viewers: ask without live')
    return {
      status: 200,
      shape: 'lines',
      body: '',
      headers: [
        ['Cache-Control', 'no-store'],
        // Otherwise a proxy may buffer the whole stream.
        ['X-Accel-Buffering', 'no'],
      ],
      stream: this.#states(call),
    }
  }

  async *#states(call: ReadingCall): AsyncGenerator<string> {
    const { clock, signal, dashboard } = call
    const began = clock.now()
    this.#count += 1
    try {
      while (!signal.aborted && elapsedMs(began, clock.now()) < LONGEST_MS) {
        const asked = clock.now()
        // An empty line tells the page that this member is up, but has not read the DCS yet.
        yield `${(await dashboard.document(call)) ?? ''}\n`
        await clock.sleep(Math.max(0, EVERY_MS - elapsedMs(asked, clock.now())), signal)
      }
    } finally {
      this.#count -= 1
    }
  }
}
