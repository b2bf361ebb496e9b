/**
 * Reads and writes the `sync` key, which names the standbys (voters) that have the primary's commits. A write with an unknown outcome may arrive
 * later, and a restored DCS shows an old key, so what a primary reads there can be wrong. It therefore goes by its own last write, and counts no key
 * as stored while a write may still arrive (`mayWriteStillArrive`).
 */
import { isSyncLeader, NO_SYNC } from '../../cluster/keys/sync-state.ts'
import { NameSet } from '../../cluster/name-set.ts'
import type { SyncWrite } from '../../ports/dcs.ts'
import type { ServerScope } from '../local-server.ts'
import { type Cycle, journalAction, withDcsBudget } from '../world.ts'
import { updateSyncMemory } from './memory.ts'
import { isSameKey, type Key, NO_VOTERS } from './plan.ts'

type KeyReader = Pick<Cycle, 'name' | 'view' | 'memory'>
export type KeyWriter = KeyReader & Pick<Cycle, 'clock' | 'signal' | 'dcs' | 'journal'>

/** The `sync` key as this cycle has read it, or has written it since. */
function storedKey({ view: { sync } }: Pick<Cycle, 'view'>): Key {
  return { voters: new NameSet(sync.voters), quorum: sync.quorum }
}

/** Whether the DCS is known to hold exactly this key, with this member as its leader. */
export function isSyncKeyStored(c: KeyReader, key: Key): boolean {
  return !c.memory.sync.mayWriteStillArrive && isSyncLeader(c.view.sync, c.name) && isSameKey(key, storedKey(c))
}

/**
 * The `sync` key that says which standbys have this primary's commits. The key in the agent's memory wins, because the DCS can show an older one
 * after a restore or a write with an unknown outcome. If the stored key names another leader, no standby counts as having the commits.
 */
export function trustedKey(c: KeyReader): Key {
  return isSyncLeader(c.view.sync, c.name) ? (c.memory.sync.key ?? storedKey(c)) : NO_VOTERS
}

/**
 * Removes all voters from the `sync` key until they have caught up again, because commits may have been acknowledged without them. Even if the DCS
 * shows no voters, the key is written while an earlier write can still arrive, because that write could make them electable again.
 */
export async function revokeVoters(c: KeyWriter): Promise<'done' | 'failed'> {
  // Every standby has to show again that it has all commits.
  updateSyncMemory(c.memory, { shownNames: null })
  const isAbsent = c.view.sync.leader === null && !c.memory.sync.mayWriteStillArrive
  // No write is needed if there is no key, or if both the DCS and this agent's last write have no voters.
  const isRevoked = isAbsent || (isSyncKeyStored(c, NO_VOTERS) && isSyncKeyStored(c, trustedKey(c)))
  return isRevoked ? 'done' : writeSync(c, new NameSet(), 0)
}

/** Writes the key only if the DCS still has the version that this cycle knows. */
export async function writeSync(c: KeyWriter, voters: NameSet, quorum: number): Promise<'done' | 'failed'> {
  updateSyncMemory(c.memory, { key: { voters, quorum } })
  const state: SyncWrite = { leader: c.name, voters: voters.names(), quorum }
  const outcome = await withDcsBudget(c, (budget) => c.dcs.writeSync(state, c.view.sync.version, budget))
  updateSyncMemory(c.memory, { mayWriteStillArrive: outcome.kind === 'unknown' })
  journalAction(c, 'write sync key', { ...state, outcome: outcome.kind })
  if (outcome.kind !== 'done') return 'failed'
  c.view = { ...c.view, sync: { version: outcome.value, ...state } }
  return 'done'
}

export async function deleteSync(c: KeyWriter): Promise<'done' | 'failed'> {
  const outcome = await withDcsBudget(c, (budget) => c.dcs.deleteSync(c.view.sync.version, budget))
  if (outcome.kind !== 'done') return 'failed'
  c.view = { ...c.view, sync: NO_SYNC }
  return 'done'
}

/** What the steps of synchronous replication see and change. */
export type SyncScope = ServerScope &
  Pick<Cycle, 'name' | 'view' | 'settings' | 'clock' | 'dcs' | 'journal' | 'log' | 'configuration' | 'identity'>
