/*
 * When the agent saves a former primary's diverged WAL, it reports which tables those commits have changed. WAL names only relation files
 * (`tablespace/database/filenode`), so this file looks up the table names.
 */
import type { DivergedTable } from '../../cluster/wal/diverged-wal.ts'
import type { RelationFile } from '../../pg-tools/wal-transaction.ts'
import { withBudget } from '../../ports/clock.ts'
import type { Upstream } from '../../ports/upstream.ts'
import { textColumn } from '../connection/sql.ts'
import { askUpstream, type UpstreamContext } from '../connection/upstream.ts'
import type { CommitTally } from './tally.ts'

const LOOKUP_LIMIT_MS = 10_000

const DATABASES = 'SELECT oid::text, datname::text FROM pg_database WHERE datallowconn'

/** An index or a TOAST table stands for its table. */
const TABLES = `SELECT file, format('%I.%I.%I', current_database(), n.nspname, c.relname) AS name
  FROM unnest($1::text[]) file
  CROSS JOIN pg_filenode_relation(split_part(file, '/', 1)::oid, split_part(file, '/', 3)::oid) relation
  LEFT JOIN pg_index i ON i.indexrelid = relation
  LEFT JOIN pg_class main ON main.reltoastrelid = coalesce(i.indrelid, relation::oid)
  JOIN pg_class c ON c.oid = coalesce(main.oid, i.indrelid, relation::oid)
  JOIN pg_namespace n ON n.oid = c.relnamespace`

/**
 * Names the changed relations by the leader's catalog, which has every relation that existed at the fork point; the local server is down.
 * A relation that the leader does not know is reported by its OIDs.
 */
export async function namedTables(
  context: UpstreamContext,
  leader: Upstream,
  { relations, created }: Pick<CommitTally, 'relations' | 'created'>,
  signal: AbortSignal,
): Promise<readonly DivergedTable[]> {
  const existedAtFork = [...relations.keys()].filter((file) => !created.has(file))
  const names = await withBudget(context.clock, LOOKUP_LIMIT_MS, signal, (budget) =>
    lookUp(context, leader, existedAtFork, budget.signal),
  )
  const tables = new Map<string, number>()
  for (const [file, commits] of relations) {
    const name = names.get(file) ?? `${created.has(file) ? 'new ' : ''}relation ${file}`
    // A table gets the highest count of its relation files. A sum would count commits twice, because one that changes a TOAST table changes its main
    // table too.
    tables.set(name, Math.max(commits, tables.get(name) ?? 0))
  }
  // Catalogs are listed last, because one DDL statement changes many of them, and they would crowd the users' tables out.
  const rank = ({ name }: DivergedTable): number => Number(name.includes('.pg_catalog.'))
  return Array.from(tables, ([name, commits]) => ({ name, commits })).sort(
    (a, b) => rank(a) - rank(b) || b.commits - a.commits,
  )
}

async function lookUp(
  context: UpstreamContext,
  leader: Upstream,
  files: readonly RelationFile[],
  signal: AbortSignal,
): Promise<ReadonlyMap<RelationFile, string>> {
  const names = new Map<RelationFile, string>()
  const rows = files.length === 0 ? null : await askUpstream(context, leader, { sql: DATABASES }, signal)
  if (!rows) return names
  const databases = rows.map((row) => ({ oid: textColumn(row, 'oid'), database: textColumn(row, 'datname') }))
  // Shared catalogs have the database OID 0, and their names can be looked up in any database.
  for (const { oid, ...where } of [...databases, { oid: '0' }]) {
    const own = files.filter((file) => file.split('/')[1] === oid)
    if (own.length === 0) continue
    const found = await askUpstream(context, leader, { sql: TABLES, parameters: [own], ...where }, signal)
    for (const row of found ?? []) names.set(textColumn(row, 'file'), textColumn(row, 'name'))
  }
  return names
}
