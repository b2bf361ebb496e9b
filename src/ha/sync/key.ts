import type { SyncState } from '../../cluster/keys/sync-state.ts'
import { NameSet } from '../../cluster/name-set.ts'
import type { SyncWrite } from '../../ports/dcs.ts'
import { type Cycle, did, inStore } from '../world.ts'

/** The `sync` key as it is now: as read, or as we have written it since. */
export function knownSync(c: Pick<Cycle, 'view'>): SyncState {
  return c.view.sync
}

export function votersOf(sync: SyncState): NameSet {
  return new NameSet(sync.voters)
}

/** Writes the key if it is still the one that is known. */
export async function writeSync(
  c: Pick<Cycle, 'view' | 'memory' | 'clock' | 'signal' | 'dcs' | 'journal'>,
  leader: string,
  voters: NameSet,
  quorum: number,
): Promise<'done' | 'failed'> {
  const state: SyncWrite = { leader, voters: voters.names(), quorum }
  const outcome = await inStore(c, (budget) => c.dcs.writeSync(state, knownSync(c).version, budget))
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
