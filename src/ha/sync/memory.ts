/* The only writer of `memory.sync`. Other folders than this one use the named changes. */
import type { Instant } from '../../cluster/time.ts'
import type { Memory } from '../memory.ts'
import type { CatchUp, SyncMemory } from '../state/sync.ts'

export const NO_SYNC_MEMORY: SyncMemory = {
  shownNames: null,
  shownSinceLsn: null,
  requestedNames: null,
  reloadIgnoredSince: null,
  key: null,
  mayWriteStillArrive: false,
  strictWarned: false,
  isAgentStopping: false,
  progress: null,
  sendersByName: new Map(),
  promotingAt: null,
  catchUp: null,
  awaitingStandbysSince: null,
  crashedLeader: null,
  unenforcedSince: null,
  otherStandbys: null,
}

export function updateSyncMemory(memory: Pick<Memory, 'sync'>, changes: Partial<SyncMemory>): void {
  memory.sync = { ...memory.sync, ...changes }
}

/** The agent is shutting down and will stop this standby, which should therefore not be synchronous any more. */
export function recordAgentStopping(memory: Pick<Memory, 'sync'>): void {
  updateSyncMemory(memory, { isAgentStopping: true })
}

export function recordPromotionTime(memory: Pick<Memory, 'sync'>, promotingAt: Instant): void {
  updateSyncMemory(memory, { promotingAt })
}

/** Begins, updates or ends the wait of a leader, before its promotion, for its standbys to receive its WAL. */
export function setStandbyCatchUp(memory: Pick<Memory, 'sync'>, catchUp: CatchUp | null): void {
  updateSyncMemory(memory, { catchUp })
}

/** Begins or ends the time in which a new or restarted primary makes commits wait for standbys that have not connected yet. */
export function setAwaitingStandbysSince(memory: Pick<Memory, 'sync'>, awaitingStandbysSince: Instant | null): void {
  updateSyncMemory(
    memory,
    awaitingStandbysSince === null ? { awaitingStandbysSince, crashedLeader: null } : { awaitingStandbysSince },
  )
}

/** Records the primary that this member replaces, if that one did not shut down cleanly. */
export function setCrashedLeader(memory: Pick<Memory, 'sync'>, crashedLeader: string | null): void {
  updateSyncMemory(memory, { crashedLeader })
}
