import { isSyncLeader, type SyncState } from '../../cluster/keys/sync-state.ts'
import { NameSet } from '../../cluster/name-set.ts'
import type { SyncWrite } from '../../ports/dcs.ts'
import { type Cycle, did, inStore } from '../world.ts'
import { isSameKey, type Key, NO_VOTERS } from './plan.ts'
import { forgetReadiness, noteKey, noteWrite } from './readiness.ts'

/** The `sync` key as it is now: as read, or as we have written it since. */
export function knownSync(c: Pick<Cycle, 'view'>): SyncState {
  return c.view.sync
}

export function votersOf(sync: SyncState): NameSet {
  return new NameSet(sync.voters)
}

function storedKey({ view: { sync } }: Pick<Cycle, 'view'>): Key {
  return { voters: votersOf(sync), quorum: sync.quorum }
}

export function isStored(c: Pick<Cycle, 'name' | 'view' | 'memory'>, key: Key): boolean {
  return !c.memory.sync.isWriteOpen && isSyncLeader(c.view.sync, c.name) && isSameKey(key, storedKey(c))
}

/**
 * The key that says truly which standbys have this primary's commits. The DCS can show an older one, after a restore or a write
 * with an unknown outcome. The key of another leader says nothing about them.
 */
export function trustedKey(c: Pick<Cycle, 'name' | 'view' | 'memory'>): Key {
  return isSyncLeader(c.view.sync, c.name) ? (c.memory.sync.key ?? storedKey(c)) : NO_VOTERS
}

type KeyWriter = Pick<Cycle, 'view' | 'memory' | 'clock' | 'signal' | 'dcs' | 'journal'>

/** Commits may have been acknowledged without the voters, so they leave the key until they have caught up again. */
export async function revokeVoters(c: KeyWriter & Pick<Cycle, 'name'>): Promise<'done' | 'failed'> {
  forgetReadiness(c.memory)
  return trustedKey(c).voters.or(storedKey(c).voters).size === 0 ? 'done' : writeSync(c, c.name, new NameSet(), 0)
}

/** Writes the key if it is still the one that is known. */
export async function writeSync(
  c: KeyWriter,
  leader: string,
  voters: NameSet,
  quorum: number,
): Promise<'done' | 'failed'> {
  noteKey(c.memory, { voters, quorum })
  const state: SyncWrite = { leader, voters: voters.names(), quorum }
  const outcome = await inStore(c, (budget) => c.dcs.writeSync(state, knownSync(c).version, budget))
  noteWrite(c.memory, outcome.kind === 'unknown')
  did(c, 'write sync key', { leader, voters: state.voters, quorum, outcome: outcome.kind })
  if (outcome.kind !== 'done') return 'failed'
  c.view = { ...c.view, sync: { version: outcome.value, ...state } }
  return 'done'
}

export async function deleteSync(
  c: Pick<Cycle, 'view' | 'memory' | 'clock' | 'signal' | 'dcs'>,
): Promise<'done' | 'failed'> {
  const outcome = await inStore(c, (budget) => c.dcs.deleteSync(knownSync(c).version, budget))
  if (outcome.kind !== 'done') return 'failed'
  c.view = { ...c.view, sync: { version: null, leader: null, voters: [], quorum: 0 } }
  return 'done'
}
