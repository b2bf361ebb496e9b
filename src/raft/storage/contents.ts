// The records of the Raft log files, and how a starting member restores its term, vote and log entries from them. The files are append-only, so a
// later record overrides earlier ones.

import type { Entry, HardState, NodeId, Restored, Snapshot } from '../core/types.ts'

/** One record of a log file. */
export type LogRecord =
  /** Each file begins with this record. The file is usable only together with a snapshot at `snapshotIndex` or later. */
  | { readonly kind: 'begin'; readonly format: 1; readonly id: NodeId; readonly snapshotIndex: number }
  | { readonly kind: 'hard-state'; readonly hardState: HardState }
  | { readonly kind: 'entry'; readonly entry: Entry }
  /** A snapshot of the leader has replaced everything before. */
  | { readonly kind: 'installed'; readonly index: number; readonly term: number }

export const FORMAT = 1

/**
 * Replays the records of all log files, oldest first, on top of the snapshot.
 * @returns the restored state, or the reason why the files are inconsistent
 */
export function replay(snapshot: Snapshot | null, records: Iterable<LogRecord>): (Restored & { id: NodeId }) | string {
  let hardState: HardState = { term: 0, vote: null }
  let entries: Entry[] = []
  let id: NodeId | null = null
  const snapshotIndex = snapshot?.index ?? 0
  for (const record of records) {
    switch (record.kind) {
      case 'begin':
        if (id !== null && id !== record.id) return `one file is of ${id}, another one of ${record.id}`
        if (record.snapshotIndex > snapshotIndex) return `the snapshot of entry ${record.snapshotIndex} is missing`
        id = record.id
        break
      case 'hard-state':
        hardState = record.hardState
        break
      case 'installed':
        entries = entries.filter(({ index, term }) => index === record.index && term === record.term)
        break
      case 'entry': {
        const { index } = record.entry
        entries = keepBefore(entries, index)
        const last = entries.at(-1)
        if (last && last.index + 1 !== index) return `entries ${last.index + 1} to ${index - 1} are missing`
        entries.push(record.entry)
        break
      }
    }
  }
  if (id === null) return 'there is no beginning'
  const after = entriesAfter(entries, snapshot)
  const [first] = after
  if (first && first.index !== snapshotIndex + 1)
    return `entries ${snapshotIndex + 1} to ${first.index - 1} are missing`
  return { id, hardState, snapshot, entries: after }
}

/** An entry replaces the log from its index on. Usually it simply follows the last one. */
function keepBefore(entries: Entry[], index: number): Entry[] {
  const last = entries.at(-1)
  return !last || last.index < index ? entries : entries.filter((entry) => entry.index < index)
}

/** Returns the entries after the snapshot. A log that has another term at the snapshot's index belongs to an abandoned branch, and is dropped. */
function entriesAfter(entries: readonly Entry[], snapshot: Snapshot | null): readonly Entry[] {
  if (!snapshot) return entries
  const atSnapshot = entries.find(({ index }) => index === snapshot.index)
  if (atSnapshot && atSnapshot.term !== snapshot.term) return []
  return entries.filter(({ index }) => index > snapshot.index)
}
