import { isObject, type Json, type JsonObject, parseJson } from '../text/json.ts'
import { type FailoverRequest, parseFailoverRequest } from './failover-request.ts'
import { type History, parseHistory } from './history.ts'
import { type Member, parseMember } from './member.ts'
import { NO_STATUS, parseStatus, type StoredStatus } from './status.ts'
import type { StoredValue, Version } from './stored.ts'
import { NO_SYNC, parseSyncState, type SyncState } from './sync-state.ts'

/** One consistent read of everything that the store holds about one cluster (spec dcs.md 1.2). Immutable. */
export interface ClusterView {
  /** `null` if the key does not exist, and `''` while a member is initializing the cluster. */
  readonly initialize: string | null
  readonly config: DynamicConfig | null
  readonly leader: LeaderKey | null
  /** What leaders leave for their successors: the last WAL position, the slots and the timeline. */
  readonly status: StoredStatus
  /** Sorted by name. */
  readonly members: readonly Member[]
  /** An operator's request for a switchover or a manual failover. */
  readonly failover: FailoverRequest | null
  /** The synchronous standbys, and the leader that has chosen them. */
  readonly sync: SyncState
  readonly history: History | null
  readonly failsafe: FailsafeRecord | null
}

export interface LeaderKey {
  readonly name: string
  /** `null` in failsafe mode, where the leader is not known from the leader key. */
  readonly version: Version | null
  readonly session: string | null
}

/** The `config` key. `valid` is false if the value is not a JSON object, and the last good configuration then stays in force. */
export interface DynamicConfig {
  readonly version: Version
  readonly valid: boolean
  readonly document: JsonObject
}

/** The `failsafe` key should map member names to REST URLs, but `document` holds any JSON that was stored. */
export interface FailsafeRecord {
  readonly version: Version
  readonly document: Json
}

export const EMPTY_VIEW: ClusterView = {
  initialize: null,
  config: null,
  leader: null,
  status: NO_STATUS,
  members: [],
  failover: null,
  sync: NO_SYNC,
  history: null,
  failsafe: null,
}

/** The cluster's keys in the DCS, relative to `/<namespace>/<scope>/` (spec dcs.md 2.1). */
export const KEYS = {
  initialize: 'initialize',
  config: 'config',
  leader: 'leader',
  members: 'members/',
  status: 'status',
  legacyOptime: 'optime/leader',
  history: 'history',
  failover: 'failover',
  sync: 'sync',
  failsafe: 'failsafe',
} as const

/**
 * Parses all keys of a cluster. Each value is parsed separately, so a malformed one counts as missing and never hides the others. Unknown
 * keys are ignored.
 */
export function viewFromKeys(keys: ReadonlyMap<string, StoredValue>): ClusterView {
  return new ViewReader().read(keys)
}

/**
 * Parses the keys of one cluster after each read. An unchanged value is not parsed again and stays the same object as in the previous view,
 * so callers may compare it by identity.
 */
export class ViewReader {
  readonly #members = new Map<string, ParseCache<Member | null>>()
  readonly #config = new ParseCache(parseDynamicConfig)
  readonly #leader = new ParseCache(parseLeader)
  readonly #status = new ParseCache((stored) => (stored ? parseStatus(stored, undefined) : null))
  readonly #failover = new ParseCache(parseFailoverRequest)
  readonly #sync = new ParseCache(parseSyncState)
  readonly #history = new ParseCache(parseHistory)
  readonly #failsafe = new ParseCache(parseFailsafe)

  read(keys: ReadonlyMap<string, StoredValue>): ClusterView {
    return {
      initialize: keys.get(KEYS.initialize)?.text ?? null,
      config: this.#config.of(keys.get(KEYS.config)),
      leader: this.#leader.of(keys.get(KEYS.leader)),
      // Without a `status` key, the WAL position comes from `optime/leader`, which old versions of Patroni write.
      status: this.#status.of(keys.get(KEYS.status)) ?? parseStatus(undefined, keys.get(KEYS.legacyOptime)?.text),
      members: this.#readMembers(keys),
      failover: this.#failover.of(keys.get(KEYS.failover)),
      sync: this.#sync.of(keys.get(KEYS.sync)),
      history: this.#history.of(keys.get(KEYS.history)),
      failsafe: this.#failsafe.of(keys.get(KEYS.failsafe)),
    }
  }

  #readMembers(keys: ReadonlyMap<string, StoredValue>): Member[] {
    const members: Member[] = []
    for (const [key, stored] of keys) {
      const name = key.startsWith(KEYS.members) ? key.slice(KEYS.members.length) : ''
      const member = name !== '' && !name.includes('/') ? this.#readMember(name, stored) : null
      if (member) members.push(member)
    }
    // The caches of members whose keys are gone are dropped.
    if (this.#members.size > members.length) {
      for (const name of this.#members.keys()) if (!keys.has(KEYS.members + name)) this.#members.delete(name)
    }
    return members.sort((a, b) => (a.name < b.name ? -1 : 1))
  }

  #readMember(name: string, stored: StoredValue): Member | null {
    let cache = this.#members.get(name)
    if (!cache) {
      cache = new ParseCache((given) => (given ? parseMember(name, given.text, given.version, given.session) : null))
      this.#members.set(name, cache)
    }
    return cache.of(stored)
  }
}

/** Caches the parsed value of one key until the key changes. */
class ParseCache<T> {
  readonly #parse: (stored: StoredValue | undefined) => T
  #last: { readonly stored: StoredValue | undefined; readonly meaning: T } | null = null

  constructor(parse: (stored: StoredValue | undefined) => T) {
    this.#parse = parse
  }

  of(stored: StoredValue | undefined): T {
    if (this.#last && isSame(this.#last.stored, stored)) return this.#last.meaning
    const meaning = this.#parse(stored)
    this.#last = { stored, meaning }
    return meaning
  }
}

/** The text is compared too, because a DCS that was restored from a backup uses its version numbers again. */
function isSame(a: StoredValue | undefined, b: StoredValue | undefined): boolean {
  if (a === b) return true
  return a !== undefined && b !== undefined && a.version === b.version && a.session === b.session && a.text === b.text
}

function parseDynamicConfig(stored: StoredValue | undefined): DynamicConfig | null {
  if (!stored) return null
  const document = parseJson(stored.text)
  const valid = isObject(document)
  return { version: stored.version, valid, document: valid ? document : {} }
}

function parseFailsafe(stored: StoredValue | undefined): FailsafeRecord | null {
  return stored ? { version: stored.version, document: parseJson(stored.text) ?? null } : null
}

function parseLeader(stored: StoredValue | undefined): LeaderKey | null {
  if (!stored || stored.text === '') return null
  return { name: stored.text, version: stored.version, session: stored.session }
}

export function isLocked(view: ClusterView): boolean {
  return view.leader !== null && view.leader.name !== ''
}

export function lockOwner(view: ClusterView): string | null {
  return view.leader && view.leader.name !== '' ? view.leader.name : null
}

export function memberNamed(view: ClusterView, name: string | null): Member | null {
  return name === null ? null : (view.members.find((member) => member.name === name) ?? null)
}

/** The member key of the lock owner; `null` when there is no owner or its key is gone. */
export function leaderMember(view: ClusterView): Member | null {
  return memberNamed(view, lockOwner(view))
}

/** Returns the `failsafe` key as a map from member names to REST URLs, or `null` if the key is missing or is no such map. */
export function failsafeMembers(view: ClusterView): Readonly<Record<string, string>> | null {
  const document = view.failsafe?.document
  if (!isObject(document) || Object.keys(document).length === 0) return null
  const urls = Object.entries(document).filter((entry): entry is [string, string] => typeof entry[1] === 'string')
  return Object.fromEntries(urls)
}

/** The system identifier in `initialize`, if it is one: at least ten digits and nothing else. */
export function isSystemIdentifier(text: string | null): text is string {
  return text !== null && /^\d{10,}$/.test(text)
}
