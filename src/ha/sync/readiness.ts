import type { Instant } from '../../cluster/time.ts'
import type { Lsn } from '../../cluster/wal/lsn.ts'
import type { Memory } from '../memory.ts'
import type { CatchUp, SyncReadiness } from '../state/sync-readiness.ts'
import type { Key } from './plan.ts'
import type { ReplicationProgress } from './standby-progress.ts'

export const NO_READINESS: SyncReadiness = {
  names: null,
  changedAtLsn: null,
  requested: null,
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
}

type Known = Pick<Memory, 'sync'>

function change(memory: Known, changes: Partial<SyncReadiness>): void {
  memory.sync = { ...memory.sync, ...changes }
}

export function noteNames(memory: Known, names: string, changedAtLsn: Lsn): void {
  change(memory, { names, changedAtLsn })
}

export function noteRequested(memory: Known, requested: string | null): void {
  change(memory, { requested, names: null })
}

export function noteWrite(memory: Known, isWriteOpen: boolean): void {
  change(memory, { isWriteOpen })
}

export function noteKey(memory: Known, key: Key | null): void {
  change(memory, { key })
}

/** @returns whether that is news */
export function noteTooFewStandbys(memory: Known, strictWarned: boolean): boolean {
  const isNews = memory.sync.strictWarned !== strictWarned
  if (isNews) change(memory, { strictWarned })
  return isNews
}

export function noteFinalStop(memory: Known): void {
  change(memory, { isFinalStop: true })
}

export function noteProgress(memory: Known, progress: ReplicationProgress): void {
  change(memory, { progress })
}

export function noteNameUses(memory: Known, nameUses: SyncReadiness['nameUses']): void {
  change(memory, { nameUses })
}

export function notePromoting(memory: Known, promotingAt: Instant): void {
  change(memory, { promotingAt })
}

export function noteCatchUp(memory: Known, catchUp: CatchUp | null): void {
  change(memory, { catchUp })
}

export function noteAwaited(memory: Known, awaitedSince: Instant | null): void {
  change(memory, awaitedSince === null ? { awaitedSince, crashedLeader: null } : { awaitedSince })
}

export function noteCrashedLeader(memory: Known, crashedLeader: string | null): void {
  change(memory, { crashedLeader })
}

/** Every standby has to show again that it has all commits. */
export function forgetReadiness(memory: Known): void {
  change(memory, { names: null })
}
