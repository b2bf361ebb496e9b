import { type StoredValue, type Version, version } from '../../../src/cluster/keys/stored.ts'
import type { Scheduler } from '../engine/scheduler.ts'

export type Keys = ReadonlyMap<string, StoredValue>
/** `renewed`: written again with the same text. */
export type ChangeKind = 'created' | 'changed' | 'renewed' | 'deleted'
/** @param author the agent run that made the change, or `null` for an expiry or a change by hand */
export type ChangeListener = (key: string, kind: ChangeKind, author: string | null) => void

interface Session {
  ttlMs: number
  /** For this time after the session has ended, no other session gets its keys. */
  delayMs: number
  expiresAt: number
  watched: boolean
}

interface Change {
  readonly at: number
  /** The tree's revision after the change. */
  readonly revision: number
  readonly key: string
  readonly before: StoredValue | undefined
}

/** How long changes are remembered, for readers that lag. */
const HISTORY_MS = 120_000

/**
 * The true state of the DCS: one linearizable map with versions, and sessions (leases) whose keys vanish exactly when they expire by the
 * DCS's clock. It remembers its changes, so that a lagging reader can see the state without the latest ones.
 */
export class StoreTree {
  readonly #scheduler: Scheduler
  readonly #endsSessions: boolean
  readonly #keys = new Map<string, StoredValue>()
  #revision = 1
  readonly #sessions = new Map<string, Session>()
  /** For each key whose session has ended: the time from which another session may have it. */
  readonly #freeAt = new Map<string, number>()
  readonly #history: Change[] = []
  #changes = 0
  readonly #listeners = new Set<ChangeListener>()

  /** @param endsSessions `false`: a session lives until its keys are deleted */
  constructor(scheduler: Scheduler, endsSessions = true) {
    this.#scheduler = scheduler
    this.#endsSessions = endsSessions
  }

  /** The map changes with the tree. A caller that wants a snapshot must copy it. */
  get keys(): Keys {
    return this.#keys
  }

  /** A counter that grows with each change of a key, including the changes made by restoring a backup. */
  get changes(): number {
    return this.#changes
  }

  get revision(): number {
    return this.#revision
  }

  onChange(listener: ChangeListener): () => void {
    this.#listeners.add(listener)
    return () => this.#listeners.delete(listener)
  }

  /** The state `lagMs` ago, but not older than `leastRevision`: a reader sees at least what it wrote itself. */
  past(lagMs: number, leastRevision: number): Keys {
    const keys = new Map(this.#keys)
    const wanted = this.#scheduler.now - lagMs
    for (let i = this.#history.length - 1; i > 0; i--) {
      const change = this.#history[i] as Change
      if (change.at <= wanted || change.revision <= leastRevision) break
      if (change.before) keys.set(change.key, change.before)
      else keys.delete(change.key)
    }
    return keys
  }

  put(key: string, text: string, session: string | null, author: string | null): Version {
    const before = this.#keys.get(key)
    this.#revision++
    const stored: StoredValue = { text, version: version(String(this.#revision)), session }
    this.#change(key, stored)
    this.#tell(key, !before ? 'created' : before.text === text ? 'renewed' : 'changed', author)
    return stored.version
  }

  delete(key: string, author: string | null): void {
    if (!this.#keys.has(key)) return
    this.#revision++
    this.#change(key, undefined)
    this.#tell(key, 'deleted', author)
  }

  /** Grants or renews the session, which then ends `ttlMs` from now. */
  refresh(id: string, ttlMs: number, delayMs = 0): void {
    if (!this.#endsSessions) return
    const session = this.#sessions.get(id) ?? { ttlMs, delayMs, expiresAt: 0, watched: false }
    this.#sessions.set(id, session)
    session.ttlMs = ttlMs
    session.delayMs = delayMs
    session.expiresAt = this.#scheduler.now + ttlMs
    this.#watch(id, session)
  }

  isAlive(session: string): boolean {
    return this.#sessions.has(session)
  }

  /** Ends the session and deletes its keys. This happens when it expires, when the DCS loses it, or when an administrator removes it. */
  revoke(id: string): void {
    const freeAt = this.#scheduler.now + (this.#sessions.get(id)?.delayMs ?? 0)
    this.#sessions.delete(id)
    for (const [key, stored] of this.#keys) {
      if (stored.session !== id) continue
      this.#freeAt.set(key, freeAt)
      this.delete(key, null)
    }
  }

  /** Whether the key is still within the lock delay of its ended session. */
  isHeldBack(key: string): boolean {
    return (this.#freeAt.get(key) ?? 0) > this.#scheduler.now
  }

  /** Deletes all keys and all sessions. */
  wipe(): void {
    for (const id of this.#sessions.keys()) this.revoke(id)
    for (const key of this.#keys.keys()) this.delete(key, null)
    this.#freeAt.clear()
  }

  /** Restores a backup with its old values and versions. Every session in it lives for a full ttl again. */
  restore(backup: Keys): void {
    const before = new Map(this.#keys)
    for (const key of before.keys()) if (!backup.has(key)) this.#change(key, undefined)
    for (const [key, stored] of backup) this.#change(key, stored)
    const ttlMs = Math.max(...[...this.#sessions.values()].map((one) => one.ttlMs), 1000)
    this.#sessions.clear()
    for (const { session } of backup.values()) if (session !== null) this.refresh(session, ttlMs)
    for (const key of new Set([...before.keys(), ...backup.keys()])) {
      const [old, now] = [before.get(key), backup.get(key)]
      if (old?.text !== now?.text) this.#tell(key, !now ? 'deleted' : old ? 'changed' : 'created', null)
    }
  }

  /** Ends the session when it expires. Each session has one timer, which is set again if the session was renewed meanwhile. */
  #watch(id: string, session: Session): void {
    if (session.watched) return
    session.watched = true
    this.#scheduler.at(session.expiresAt, () => {
      session.watched = false
      if (this.#sessions.get(id) !== session) return
      if (session.expiresAt > this.#scheduler.now) this.#watch(id, session)
      else this.revoke(id)
    })
  }

  #change(key: string, stored: StoredValue | undefined): void {
    this.#changes++
    this.#history.push({ at: this.#scheduler.now, revision: this.#revision, key, before: this.#keys.get(key) })
    if (stored) this.#keys.set(key, stored)
    else this.#keys.delete(key)
    const second = this.#history[1]
    if (second && second.at < this.#scheduler.now - HISTORY_MS) this.#history.shift()
  }

  #tell(key: string, kind: ChangeKind, author: string | null): void {
    for (const listener of this.#listeners) listener(key, kind, author)
  }
}
