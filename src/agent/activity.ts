import { elapsedMs, type Instant, LONG_AGO } from '../cluster/time.ts'
import type { Activity, ServerProcesses, Session, SessionList } from '../ports/activity.ts'
import type { Clock } from '../ports/clock.ts'
import { children, type ProcessUse, processUse } from '../postgres/processes/process-table.ts'
import { Host } from './host.ts'

/** All who ask within this time get the same answer. */
const SHARED_FOR_MS = 1_000
/** Two looks further apart say nothing about now. */
const COMPARED_MS = 10_000

interface Parts {
  readonly clock: Clock
  /** `null`: PostgreSQL does not run. */
  readonly postmaster: () => number | null
  readonly sessions: (signal: AbortSignal) => Promise<SessionList | null>
}

/** What the host and PostgreSQL are busy with, for those who have that part of the page open. Costs nothing while there are none. */
export class ActivityWatch {
  readonly #parts: Parts
  readonly #host = new Host()
  #shared: { readonly at: Instant; readonly activity: Promise<Activity> } | null = null
  /** Of the last look, by process. */
  #uses: { readonly at: Instant; readonly ofProcess: ReadonlyMap<number, ProcessUse> } = {
    at: LONG_AGO,
    ofProcess: new Map(),
  }

  constructor(parts: Parts) {
    this.#parts = parts
  }

  look(): Promise<Activity> {
    const now = this.#parts.clock.now()
    if (!this.#shared || elapsedMs(this.#shared.at, now) >= SHARED_FOR_MS)
      this.#shared = { at: now, activity: this.#look(now) }
    return this.#shared.activity
  }

  async #look(now: Instant): Promise<Activity> {
    const host = this.#host.look(now)
    const list = await this.#parts.sessions(new AbortController().signal)
    const sessions = list && { ...list, sessions: this.#withUse(list.sessions) }
    return { host, sessions, processes: list ? null : this.#processes() }
  }

  #withUse(sessions: readonly Session[]): readonly Session[] {
    const { at, ofProcess: before } = this.#uses
    const now = this.#parts.clock.now()
    const passedMs = elapsedMs(at, now)
    const ofProcess = new Map(
      sessions.flatMap(({ pid }) => {
        const use = processUse(pid)
        return use ? [[pid, use] as const] : []
      }),
    )
    this.#uses = { at: now, ofProcess }
    return sessions.map((session) => {
      const [use, earlier] = [ofProcess.get(session.pid), before.get(session.pid)]
      const cpu = use && earlier && passedMs <= COMPARED_MS ? Math.max(0, (use.cpuMs - earlier.cpuMs) / passedMs) : null
      return { ...session, cpu, memoryBytes: use?.memoryBytes ?? null }
    })
  }

  #processes(): ServerProcesses | null {
    const postmaster = this.#parts.postmaster()
    if (postmaster === null) return null
    const all = children(postmaster)
    return { all: all.length, inDiskWait: all.filter(({ state }) => state === 'D').length }
  }
}
