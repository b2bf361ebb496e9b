import type { Instant } from '../../cluster/time.ts'
import type { Lsn } from '../../cluster/wal/lsn.ts'
import type { Memory } from '../memory.ts'
import type { CatchUp, SyncReadiness } from '../state/sync-readiness.ts'
import type { ReplicationProgress } from './standby-progress.ts'

export const NO_READINESS: SyncReadiness = {
  names: null,
  changedAtLsn: null,
  ready: new Set(),
  strictWarned: false,
  steppingDown: 0,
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

/** @param isListed whether a standby is in the new names too: it stays ready */
export function noteNames(memory: Known, names: string, changedAtLsn: Lsn, isListed: (name: string) => boolean): void {
  const ready = [...memory.sync.ready].filter((key) => isListed(key.split('/')[0] ?? ''))
  change(memory, { names, changedAtLsn, ready: new Set(ready) })
}

export function noteReady(memory: Known, standby: string): void {
  if (!memory.sync.ready.has(standby)) change(memory, { ready: new Set([...memory.sync.ready, standby]) })
}

/** @returns whether that is news */
export function noteTooFewStandbys(memory: Known, strictWarned: boolean): boolean {
  const isNews = memory.sync.strictWarned !== strictWarned
  if (isNews) change(memory, { strictWarned })
  return isNews
}

export function noteSteppingDown(memory: Known, by: 1 | -1): void {
  change(memory, { steppingDown: memory.sync.steppingDown + by })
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
  change(memory, { names: null, ready: new Set() })
}
