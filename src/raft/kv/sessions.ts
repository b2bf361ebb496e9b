import type { Result } from './command.ts'

/** Above this number of sessions the least recently used one is evicted. An agent uses its session every few seconds, so it is not affected. */
const SESSIONS_MAX = 256
/** A session keeps at most this many results, even if its client has not confirmed them. */
const RESULTS_MAX = 128

interface Session {
  lastUse: number
  /** The results of requests with a lower number are no longer kept. */
  keptFrom: number
  readonly results: Map<number, Result>
}

export type SessionsSnapshot = readonly (readonly [
  id: number,
  lastUse: number,
  keptFrom: number,
  results: readonly (readonly [number, Result])[],
])[]

/**
 * Remembers the results of requests, so that a request which a client repeats after a lost answer is not carried out twice. The results are the same
 * on every member, because they follow from the log alone.
 */
export class Sessions {
  readonly #sessions = new Map<number, Session>()

  constructor(snapshot: SessionsSnapshot = []) {
    for (const [id, lastUse, keptFrom, results] of snapshot) {
      this.#sessions.set(id, { lastUse, keptFrom, results: new Map(results) })
    }
  }

  /** @param index the index of the entry that opens the session, which becomes the session's ID */
  open(index: number): void {
    if (this.#sessions.size >= SESSIONS_MAX) {
      const oldest = [...this.#sessions].reduce((a, b) => (b[1].lastUse < a[1].lastUse ? b : a))
      this.#sessions.delete(oldest[0])
    }
    this.#sessions.set(index, { lastUse: index, keptFrom: 0, results: new Map() })
  }

  /** @returns the earlier result if the request was carried out before, or `unknown` if it must not be carried out */
  earlierResult(id: number, request: number): Result | 'new' | 'unknown' {
    const session = this.#sessions.get(id)
    if (!session) return 'unknown'
    return session.results.get(request) ?? (request < session.keptFrom ? 'unknown' : 'new')
  }

  /** Stores the result of a request that the log entry `index` has carried out, and drops the results that its client no longer needs. */
  recordResult(
    id: number,
    request: { readonly number: number; readonly answeredBelow: number },
    result: Result,
    index: number,
  ): void {
    const session = this.#sessions.get(id)
    if (!session) return
    session.lastUse = index
    session.results.set(request.number, result)
    session.keptFrom = Math.max(session.keptFrom, request.answeredBelow)
    if (session.results.size > RESULTS_MAX) {
      const newest = [...session.results.keys()].sort((a, b) => b - a)
      session.keptFrom = Math.max(session.keptFrom, newest[RESULTS_MAX - 1] ?? 0)
    }
    for (const number of session.results.keys()) if (number < session.keptFrom) session.results.delete(number)
  }

  snapshot(): SessionsSnapshot {
    return [...this.#sessions].map(([id, { lastUse, keptFrom, results }]) => [id, lastUse, keptFrom, [...results]])
  }
}
