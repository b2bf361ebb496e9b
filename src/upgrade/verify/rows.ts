/*
 * `upgrade verify` proves that the subscriber of a logical upgrade has the same rows as the publisher, while clients go on
 * writing. Each server sums up the hashes of a table's rows in buckets, so no table is transferred.
 */

import { quoteLiteral } from '../../cluster/text/sql.ts'
import { addTo, areEqual, BUCKETS, type Bucket, type Checksum, extraHashes, rowCount } from '../core/checksums.ts'
import { count } from '../core/finding.ts'
import type { RelationVerdict } from '../core/verification.ts'
import { USER_SCHEMA } from '../following/definitions.ts'
import { COMPARISON_SETTINGS, queryValue, type Server, ServerRefused } from '../server.ts'
import { beginConsistentSnapshots, beginSnapshots, type DatabasePair, endSnapshots } from './snapshots.ts'

export interface Table {
  /** The name for messages. */
  readonly name: string
  readonly bytes: number
  /**
   * The name, the columns and the key for SQL. The key is the columns of the primary key and the replica identity, or `ctid` if there is neither. All
   * are quoted, because each version has its own keywords.
   */
  readonly quoted: string
  readonly columns: string
  readonly key: string
}

export interface RowReport {
  /** The names of the clusters. */
  readonly names: { readonly publisher: string; readonly subscriber: string }
  /** @param part the share of the table that has been read, from 0 to 1 */
  readonly onProgress: (part: number) => void
}

/** One statement reads 32 MB. */
const PAGES_AT_ONCE = 4096
/**
 * A table below this size is first compared without a lock, and once more with one if it differs. A larger table is locked at once, because reading
 * it twice costs more than a short wait of its writers. The lock is in SHARE mode, so readers never wait for it.
 */
const SMALL_BYTES = 64e6
/** A difference is shown with at most this many keys. If thousands of rows differ, they share their buckets, and no key may be found. */
const EXAMPLES_MAX = 3
/** These errors mean that the subscriber lacks the schema, the table or a column. */
const MISSING_OBJECT_STATES = ['3F000', '42P01', '42703']

const quoted = (name: string): string => `'"' || replace(${name}, '"', '""') || '"'`
/** A subquery for the quoted column names of the table `class`. A further condition can be appended with AND. */
const COLUMNS = `SELECT string_agg(${quoted('attname')}, ', ' ORDER BY attnum) FROM pg_attribute WHERE attrelid = class.oid AND attnum > 0 AND NOT attisdropped`

/**
 * Lists all tables that logical replication carries, with each partition as a table of its own.
 * @throws {ServerRefused}
 */
export async function tablesOf(server: Server, database: string): Promise<readonly Table[]> {
  const sql = `SELECT class.oid::regclass::text, pg_table_size(class.oid), ${quoted('nspname')} || '.' || ${quoted('relname')}, (${COLUMNS}),
      (${COLUMNS} AND attnum IN (SELECT unnest(indkey) FROM pg_index WHERE indrelid = class.oid AND (indisprimary OR indisreplident)))
    FROM pg_class AS class JOIN pg_namespace AS schema ON schema.oid = relnamespace WHERE relkind = 'r' AND relpersistence = 'p' AND ${USER_SCHEMA} ORDER BY 1`
  return (await server.rows(database, `${COMPARISON_SETTINGS}; ${sql}`)).map(([name, bytes, inSql, columns, key]) => ({
    name: String(name),
    bytes: Number(bytes),
    quoted: String(inSql),
    columns: columns ?? '',
    key: key ?? 'ctid',
  }))
}

/**
 * Compares one table in the two clusters by its checksums. Equal checksums count even if the snapshots were taken at different moments, so most
 * tables need no lock. Different checksums prove a difference only if both snapshots saw the same commits, which takes a short lock.
 */
export async function compareRows(pair: DatabasePair, table: Table, report: RowReport): Promise<RelationVerdict> {
  let reason = ''
  // A large table gets the attempt without the lock only if the one with it has failed.
  for (const withLock of table.bytes < SMALL_BYTES ? [false, true] : [true, false])
    try {
      await (withLock ? beginConsistentSnapshots : beginSnapshots)(pair, table.quoted)
      const [publisher, subscriber] = await both(
        checksumOf(pair.publisher, pair, table, report.onProgress),
        checksumOf(pair.subscriber, pair, table, () => {}),
      )
      if (areEqual(publisher, subscriber)) return { kind: 'equal', rows: rowCount(publisher) }
      if (!withLock) continue
      const sides = await both(
        describeDifference(pair.publisher, pair.database, table, [publisher, subscriber]),
        describeDifference(pair.subscriber, pair.database, table, [subscriber, publisher]),
      )
      return {
        kind: 'different',
        reason: `${report.names.publisher} has ${sides[0]}; ${report.names.subscriber} has ${sides[1]}`,
      }
    } catch (error) {
      if (!(error instanceof ServerRefused)) throw error
      if (MISSING_OBJECT_STATES.includes(error.sqlState ?? '')) return { kind: 'different', reason: error.message }
      reason = error.message
    } finally {
      await endSnapshots(pair)
    }
  return { kind: 'unchecked', reason }
}

/** Waits for both promises even if one fails, because the other's statements would otherwise run on into the next transaction of its session. */
async function both<T>(one: Promise<T>, other: Promise<T>): Promise<readonly [T, T]> {
  await Promise.allSettled([one, other])
  return [await one, await other]
}

/**
 * Rows are hashed as text, because text tells 1.0 from 1.00 and every type has a text form. `hashtextextended` gives the same result in
 * every version, because hash partitioning relies on it.
 */
function hashOf({ columns }: Table): string {
  return `hashtextextended(ROW(${columns})::text COLLATE "C", 0)`
}

/**
 * Reads the table on one server, and returns the row count and the sum of the row hashes for each bucket. The low bits of a hash choose its bucket.
 */
async function checksumOf(
  server: Server,
  { database, signal }: Pick<DatabasePair, 'database' | 'signal'>,
  table: Table,
  onProgress: RowReport['onProgress'],
): Promise<Checksum> {
  // A table is read in ranges of pages only from 14 on. Earlier versions would scan the whole table for each range.
  const size = `SELECT pg_relation_size(${quoteLiteral(table.quoted)}) / current_setting('block_size')::int WHERE current_setting('server_version_num')::int >= 140000`
  const pages = Number(await queryValue(server, size, database))
  const parts = Math.max(1, Math.ceil(pages / PAGES_AT_ONCE))
  const checksum = new Map<number, Bucket>()
  for (let part = 0; part < parts; part += 1) {
    signal.throwIfAborted()
    const range = `WHERE ctid >= '(${part * PAGES_AT_ONCE},0)' AND ctid < '(${(part + 1) * PAGES_AT_ONCE},0)'`
    // `OFFSET 0` keeps PostgreSQL from flattening the subquery, which would compute each hash twice.
    const sql = `SELECT hash & ${BUCKETS - 1}, count(*), sum(hash)
      FROM (SELECT ${hashOf(table)} AS hash FROM ONLY ${table.quoted} ${parts > 1 ? range : ''} OFFSET 0) AS hashes GROUP BY 1`
    for (const [bucket, rows, sum] of await server.rows(database, sql))
      addTo(checksum, Number(bucket), { rows: Number(rows), sum: BigInt(sum ?? 0) })
    onProgress((part + 1) / parts)
  }
  return checksum
}

/** Describes how many rows one cluster has, with the keys of some rows that are missing or different in the other cluster. */
async function describeDifference(
  server: Server,
  database: string,
  table: Table,
  [own, other]: readonly [Checksum, Checksum],
): Promise<string> {
  const hashes = extraHashes(own, other)
  const sql = `SELECT left(ROW(${table.key})::text, 100) FROM ONLY ${table.quoted} WHERE ${hashOf(table)} = ANY ('{${hashes.join()}}')
    LIMIT ${Math.min(hashes.length, EXAMPLES_MAX)}`
  // An error is ignored, because the difference is certain even without examples.
  const keys = (await server.rows(database, sql).catch(() => [])).map(([key]) => key)
  const rows = count(rowCount(own), 'row', 'rows')
  return keys.length === 0
    ? rows
    : `${rows}, with a difference at (${table.key.replaceAll('"', '')}) = ${keys.join(', ')}`
}
