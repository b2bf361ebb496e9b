/*
 * `upgrade verify` checks the B-tree indexes with amcheck, because pg_upgrade keeps the index files while the new version may sort text differently.
 */
import { quoteLiteral } from '../../cluster/text/sql.ts'
import type { RelationVerdict } from '../core/verification.ts'
import { USER_SCHEMA } from '../following/definitions.ts'
import { COMPARISON_SETTINGS, type Server, ServerRefused } from '../server.ts'

export interface Index {
  readonly name: string
  /** The size of what the check reads, which is the index and its table. */
  readonly bytes: number
}

/** These are the codes data_corrupted and index_corrupted. */
const CORRUPTED = ['XX001', 'XX002']

/**
 * Lists the B-tree indexes outside the system schemas.
 * @throws {ServerRefused}
 */
export async function indexesOf(server: Server, database: string): Promise<readonly Index[]> {
  const sql = `SELECT indexrelid::regclass::text, pg_relation_size(indexrelid) + pg_relation_size(indrelid)
    FROM pg_index JOIN pg_class AS class ON class.oid = indexrelid JOIN pg_namespace AS schema ON schema.oid = relnamespace
    WHERE relkind = 'i' AND relpersistence = 'p' AND indisvalid AND relam = (SELECT oid FROM pg_am WHERE amname = 'btree') AND ${USER_SCHEMA} ORDER BY 1`
  return (await server.rows(database, `${COMPARISON_SETTINGS}; ${sql}`)).map(([name, bytes]) => ({
    name: String(name),
    bytes: Number(bytes),
  }))
}

/**
 * Defines amcheck's function for this session only. CREATE EXTENSION would change the schema of one cluster only, and would outlast a killed command.
 * @returns the reason why the function is not available, or `null` if it is
 */
export async function loadAmcheck(server: Server, database: string): Promise<string | null> {
  const sql = `SET lock_timeout = '60s'; SET LOCAL synchronous_commit = off;
    CREATE OR REPLACE FUNCTION pg_temp.bt_index_check(regclass, boolean) RETURNS void LANGUAGE c STRICT AS '$libdir/amcheck', 'bt_index_check'`
  try {
    await server.rows(database, sql)
    return null
  } catch (error) {
    if (!(error instanceof ServerRefused)) throw error
    return `${error.message}. amcheck is in the contrib package of PostgreSQL`
  }
}

/** Checks that the index is in order and has every row of its table. The check does not block writers. */
export async function checkIndex(server: Server, database: string, { name }: Index): Promise<RelationVerdict> {
  try {
    await server.rows(database, `SELECT pg_temp.bt_index_check(${quoteLiteral(name)}, true)`)
    return { kind: 'intact' }
  } catch (error) {
    if (!(error instanceof ServerRefused)) throw error
    if (!CORRUPTED.includes(error.sqlState ?? '')) return { kind: 'unchecked', reason: error.message }
    return { kind: 'different', reason: `${error.message}. Rebuild it: REINDEX INDEX CONCURRENTLY ${name}` }
  }
}
