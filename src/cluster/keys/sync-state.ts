import * as v from 'valibot'
import { type JsonObject, parseJson } from '../text/json.ts'
import * as s from '../text/schema.ts'
import { parseInteger } from '../text/values.ts'
import type { StoredValue, Version } from './stored.ts'

/**
 * The `sync` key: who may be promoted without losing an acknowledged commit (spec dcs.md 2.6).
 * `leader` is `null` when synchronous replication is not active; then the other fields mean nothing.
 */
export interface SyncState {
  /** `null` if the key does not exist. A malformed value keeps its version, because the next write must replace exactly that value. */
  readonly version: Version | null
  readonly leader: string | null
  /** The synchronous standbys (`sync_standby` in the key). They have nothing to do with the voters of Raft or of fast failover. */
  readonly voters: readonly string[]
  /** In quorum mode, the most members of the key that may lack an acknowledged commit. It is 0 in plain synchronous mode. */
  readonly quorum: number
}

export const NO_SYNC: SyncState = { version: null, leader: null, voters: [], quorum: 0 }

/** A damaged quorum has no fallback, because a guess could let a member win that lacks commits. */
export const SyncKey = s.lazy(() => {
  const names = v.pipe(
    s.text,
    v.transform((list) => list.split(',').flatMap((name) => name.trim() || [])),
  )
  return s.snakeCase({
    leader: s.nonEmptyText,
    voters: s.named('sync_standby', s.or(names, [])),
    quorum: v.nullish(
      s.parsed(s.integer, (value) => parseInteger(value) ?? null),
      0,
    ),
  })
})

export function parseSyncState(stored: StoredValue | undefined): SyncState {
  return stored ? { ...NO_SYNC, ...s.read(SyncKey, parseJson(stored.text)), version: stored.version } : NO_SYNC
}

export function printSyncState(leader: string, voters: Iterable<string>, quorum: number): JsonObject {
  const names = [...voters].sort()
  return { leader, quorum, sync_standby: names.length > 0 ? names.join(',') : null }
}

/** Names in the key compare without regard to case: PostgreSQL folds application names in synchronous_standby_names. */
export function isVoter(sync: SyncState, name: string): boolean {
  return sync.leader !== null && sync.voters.some((voter) => voter.toLowerCase() === name.toLowerCase())
}

export function isSyncLeader(sync: SyncState, name: string): boolean {
  return sync.leader !== null && sync.leader.toLowerCase() === name.toLowerCase()
}

export function isSyncMember(sync: SyncState, name: string): boolean {
  return isVoter(sync, name) || isSyncLeader(sync, name)
}

/**
 * Returns how many members of the `sync` key must compare their WAL in an election. The primary ensures that at most `quorum` members of the key lack
 * an acknowledged commit. So among `quorum + 1` members at least one has it, and a candidate that has all their WAL has every such commit.
 */
export function electionSize(quorum: number): number {
  return quorum + 1
}

/** Counts how many more members of the `sync` key an election needs besides `members`, to reach `electionSize`. */
export function missingElectors(sync: SyncState, members: readonly string[]): number {
  return Math.max(0, electionSize(sync.quorum) - members.filter((name) => isSyncMember(sync, name)).length)
}

/** Counts the votes that a candidate needs from other members in quorum mode. */
export function votesNeeded(sync: SyncState, name: string): number {
  return isSyncLeader(sync, name) ? 0 : missingElectors(sync, [name])
}
