/*
 * The only writer of `memory.sync`, which is what the agent remembers of synchronous replication between cycles. ../state/sync-readiness.ts explains
 * each field.
 */
import type { Instant } from '../../cluster/time.ts'
import type { Memory } from '../memory.ts'
import type { CatchUp, SyncReadiness } from '../state/sync-readiness.ts'

export const NO_READINESS: SyncReadiness = {
  names: null,
  changedAtLsn: null,
  requested: null,
  ignoredSince: null,
  key: null,
  isWriteOpen: false,
  strictWarned: false,
  isFinalStop: false,
  progress: null,
  nameUses: new Map(),
  promotingAt: null,
  catchUp: null,
  awaitedSince: null,
  crashedLeader: null,
  unenforcedSince: null,
  otherStandbys: null,
}

type SyncMemory = Pick<Memory, 'sync'>

/**
 * Changes the remembered state of synchronous replication. Only the files of this folder may call it. Other parts of the cycle use the named
 * functions below.
 */
export function updateSyncMemory(memory: SyncMemory, changes: Partial<SyncReadiness>): void {
  memory.sync = { ...memory.sync, ...changes }
}

/** The agent is shutting down and will stop this standby, which should therefore not be synchronous any more. */
export function recordAgentStopping(memory: SyncMemory): void {
  updateSyncMemory(memory, { isFinalStop: true })
}

export function recordPromotionTime(memory: SyncMemory, promotingAt: Instant): void {
  updateSyncMemory(memory, { promotingAt })
}

/** Begins, updates or ends the wait of a leader, before its promotion, for its standbys to receive its WAL. */
export function setStandbyCatchUp(memory: SyncMemory, catchUp: CatchUp | null): void {
  updateSyncMemory(memory, { catchUp })
}

/** Begins or ends the time in which a new or restarted primary makes commits wait for standbys that have not connected yet. */
export function setAwaitingStandbysSince(memory: SyncMemory, awaitedSince: Instant | null): void {
  updateSyncMemory(memory, awaitedSince === null ? { awaitedSince, crashedLeader: null } : { awaitedSince })
}

/** Records the primary that this member replaces, if that one did not shut down cleanly. */
export function setCrashedLeader(memory: SyncMemory, crashedLeader: string | null): void {
  updateSyncMemory(memory, { crashedLeader })
}
