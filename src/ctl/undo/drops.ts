/*
 * Finds the commits that dropped or emptied tables, from pg_waldump's records. Such a commit deletes relation files, but so do REINDEX and DROP
 * INDEX. The transaction's exclusive locks and its deletions in the catalogs tell them apart. A commit is left out only on evidence.
 */
import type { Lsn } from '../../cluster/wal/lsn.ts'
import { transactionEndMs, type WalRecord } from '../../pg-tools/wal-record.ts'
import { deletedFiles, endedTransactions, filesIn } from '../../pg-tools/wal-transaction.ts'

/** A commit that deleted relation files. */
export interface DeletingCommit {
  readonly xid: number
  readonly subtransactions: readonly number[]
  readonly atMs: number
  readonly databaseOid: number
  /** The record before the commit. A recovery to it has all earlier commits, and not this one. */
  readonly lsnBefore: Lsn
}

/** What a transaction did before its commit. */
export interface Traces {
  /** The OIDs of the relations that it locked exclusively. */
  readonly locked: Set<number>
  readonly createdFilenodes: Set<number>
  /** The number of rows that it deleted, by the filenode of their heap. */
  readonly deletions: Map<number, number>
}

/** What production knows of a database today. */
export interface Catalog {
  readonly database: string
  readonly classFilenode: number
  readonly typeFilenode: number
  /** The relations that still exist, by OID. */
  readonly relations: ReadonlyMap<number, { readonly name: string; readonly relkind: string }>
}

const PG_TYPE = 1247
const PG_CLASS = 1259
/** A rewrite drops a transient table, with its row type, its array type and, before PostgreSQL 14, the type of its TOAST table. */
const TYPES_PER_REWRITE = 3

/** Collects commits and traces from stretches of WAL, in any order. */
export class DropTally {
  readonly #traces = new Map<number, Traces>()
  /** The commits that are not settled, under the IDs of their transaction and of each subtransaction. */
  readonly #commits = new Map<number, DeletingCommit>()
  /** The transactions of which something was read since the last `takeChanged`. */
  readonly #changed = new Set<number>()

  read(record: WalRecord): void {
    const { resourceManager: manager, xid, description } = record
    if (manager === 'Standby' && description.startsWith('LOCK'))
      for (const [, oid] of description.matchAll(/ rel (\d+)/g)) this.#tracesOf(xid).locked.add(Number(oid))
    else if (manager === 'Storage' && description.startsWith('CREATE'))
      for (const file of filesIn(description)) this.#tracesOf(xid).createdFilenodes.add(Number(file.split('/')[2]))
    else if (manager === 'Heap' && description.startsWith('DELETE'))
      count(this.#tracesOf(xid).deletions, Number(/blkref #0: rel \d+\/\d+\/(\d+)/.exec(description)?.[1]), 1)
    else if (manager === 'Transaction' && description.startsWith('COMMIT')) {
      const [file] = deletedFiles(record)
      const [top = xid, ...subtransactions] = endedTransactions(record)
      const atMs = transactionEndMs(record)
      if (file === undefined || atMs === null) return
      const commit = {
        xid: top,
        subtransactions,
        atMs,
        databaseOid: Number(file.split('/')[1]),
        lsnBefore: record.previous,
      }
      for (const one of [top, ...subtransactions]) {
        this.#commits.set(one, commit)
        this.#changed.add(one)
      }
    }
  }

  /**
   * Returns the commits that are new or have new traces, newest first, and forgets the traces of all other transactions. WAL is read from new to
   * old, so their commits cannot come any more.
   * @param isLast also returns the commits whose locks were never found
   */
  takeChanged(isLast: boolean): readonly DeletingCommit[] {
    const found = new Set(isLast ? [...this.#commits.values()].filter((one) => this.traces(one).locked.size === 0) : [])
    for (const xid of this.#changed) {
      const commit = this.#commits.get(xid)
      if (commit) found.add(commit)
      else this.#traces.delete(xid)
    }
    this.#changed.clear()
    return [...found].sort((one, other) => other.lsnBefore - one.lsnBefore)
  }

  traces({ xid, subtransactions }: DeletingCommit): Traces {
    const all = [xid, ...subtransactions].flatMap((one) => this.#traces.get(one) ?? [])
    const deletions = new Map<number, number>()
    for (const [filenode, rows] of all.flatMap((one) => [...one.deletions])) count(deletions, filenode, rows)
    const union = (key: 'locked' | 'createdFilenodes'): Set<number> => new Set(all.flatMap((one) => [...one[key]]))
    return { locked: union('locked'), createdFilenodes: union('createdFilenodes'), deletions }
  }

  /** Forgets a commit that older WAL has nothing to add to. */
  settle({ xid, subtransactions }: DeletingCommit): void {
    for (const one of [xid, ...subtransactions]) {
      this.#commits.delete(one)
      this.#traces.delete(one)
    }
  }

  #tracesOf(xid: number): Traces {
    const traces = this.#traces.get(xid) ?? { locked: new Set(), createdFilenodes: new Set(), deletions: new Map() }
    this.#traces.set(xid, traces)
    this.#changed.add(xid)
    return traces
  }
}

function count(counts: Map<number, number>, key: number, more: number): void {
  counts.set(key, (counts.get(key) ?? 0) + more)
}

export type Effect =
  | { readonly kind: 'dropped' | 'unknown' | 'harmless' }
  /** `replaced` is a rewrite such as VACUUM FULL, or a TRUNCATE beside other DDL. WAL does not tell them apart. */
  | { readonly kind: 'emptied' | 'replaced'; readonly tables: readonly string[] }

/** @param catalog `null` if production cannot be asked, or no longer has the database */
export function effectOf({ locked, createdFilenodes, deletions }: Traces, catalog: Catalog | null): Effect {
  if (locked.size === 0 || catalog === null) return { kind: 'unknown' }
  // A new relation's first filenode is its OID.
  const older = [...locked].filter((oid) => !createdFilenodes.has(oid)).map((oid) => catalog.relations.get(oid))
  const isAnyGone = older.includes(undefined)
  const namesOf = (relkind: string): string[] => older.flatMap((one) => (one?.relkind === relkind ? one.name : []))
  const tables = namesOf('r')
  const transients = [...locked].filter((oid) => createdFilenodes.has(oid) && !catalog.relations.has(oid))
  const rewrites = Math.min(transients.length, tables.length + namesOf('m').length)
  // A table has a row type, which an index lacks. VACUUM FULL may have moved a catalog since.
  const droppedTypes = deletions.get(catalog.typeFilenode) ?? deletions.get(PG_TYPE) ?? 0
  if (isAnyGone && droppedTypes > TYPES_PER_REWRITE * rewrites) return { kind: 'dropped' }
  const isClassSeen = deletions.has(catalog.classFilenode) || deletions.has(PG_CLASS)
  // A table is emptied by giving it a new file. Any drop deletes from pg_class, so without that the catalogs had other files then.
  if (createdFilenodes.size === 0) return { kind: isClassSeen ? 'harmless' : 'unknown' }
  if (tables.length === 0) return { kind: isAnyGone && rewrites === 0 ? 'unknown' : 'harmless' }
  return { kind: isClassSeen ? 'replaced' : 'emptied', tables }
}
