/*
 * What becomes of a member's data when a new copy takes their place.
 *
 * Invariant: data that may be the only copy of some commits are never overwritten. Without room for them, no copy is made.
 */
import type { OldDataFate } from '../../ports/postgres-data.ts'

export interface OldData {
  readonly isUnfinishedCopy: boolean
  /** The system identifiers of the old data (`own`) and of the source of the copy (`source`); `null`: unknown. */
  readonly own: string | null
  readonly source: string | null
  /** The data may have commits that the source lacks, and that cannot be saved separately. */
  readonly mayHoldRealData: boolean
  /** The replica method has `keep_data`: it is chosen because it needs the old files. */
  readonly isInputOfMethod: boolean
}

/**
 * - `disposable`: an unfinished copy, or files that the replica method updates in place.
 * - `replaceable`: the source has the same database, as far as is known.
 * - `unidentified`: the system identifier of the data cannot be read.
 * - `precious`: the data may have commits that the source lacks, or are another database.
 */
export type Worth = 'disposable' | 'replaceable' | 'unidentified' | 'precious'

/** Classifies the old data. This is separate from `fateByFreeSpace`, because measuring the free space takes long, and is needless for disposable data. */
export function worthOf(data: OldData): Worth {
  const { own, source } = data
  if (data.isUnfinishedCopy) return 'disposable'
  if (data.mayHoldRealData || (own !== null && source !== null && own !== source)) return 'precious'
  if (data.isInputOfMethod) return 'disposable'
  return own === null ? 'unidentified' : 'replaceable'
}

/**
 * Where there is room the data are set aside: until the new copy streams (`replaced`), or for good (`kept`). Data whose control file is unreadable
 * are kept for good, because nothing shows which database they hold.
 * @param obstacle why the data cannot stay beside the copy; `null`: they can
 */
export function fateByFreeSpace(worth: Exclude<Worth, 'disposable'>, obstacle: string | null): OldDataFate {
  if (obstacle === null) return { kind: worth === 'replaceable' ? 'replaced' : 'kept' }
  if (worth !== 'precious') return { kind: 'overwritten' }
  return { kind: 'refused', reason: `they may be the real data, and ${obstacle}. Move them away by hand` }
}
