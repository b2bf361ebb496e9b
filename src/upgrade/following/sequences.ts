import { quoteLiteral } from '../../cluster/text/sql.ts'
import type { Server } from '../server.ts'
import { stepGuardSql } from './side.ts'

/** Maps the SQL name of each sequence to its value, as arguments of `setval`. Logical replication does not carry sequences. */
export type Sequences = ReadonlyMap<string, string>

const VALUES = `SELECT format('%I.%I', schemaname, sequencename), last_value::text FROM pg_catalog.pg_sequences`
/** Sequences are set in batches, because each one holds a lock until the transaction ends. */
const AT_ONCE = 1000
/** The time to plan a UNION grows faster than its length. */
const UNION_MAX = 100

/** @throws {ServerRefused} */
export async function readSequences(server: Server, database: string): Promise<Sequences> {
  const rows = await server.rows(database, VALUES)
  const values = new Map(rows.flatMap(([name, value]) => (name && value ? [[name, value] as const] : [])))
  // pg_sequences shows no value after setval(..., false) or RESTART, until the next nextval(). Such sequences are queried directly.
  const others = rows.flatMap(([name, value]) =>
    name && !value
      ? [`SELECT ${quoteLiteral(name)} AS name, last_value || ', ' || is_called AS value FROM ${name}`]
      : [],
  )
  for (let at = 0; at < others.length; at += UNION_MAX)
    for (const [name, value] of await server.rows(database, others.slice(at, at + UNION_MAX).join(' UNION ALL ')))
      if (name && value) values.set(name, value)
  return values
}

/** @throws {ServerRefused} also if the cluster has seen a later `step` of the upgrade record, because clients may have drawn later numbers by then */
export async function setSequences(server: Server, database: string, values: Sequences, step: number): Promise<void> {
  const calls = [...values].map(([name, value]) => `pg_catalog.setval(${quoteLiteral(name)}, ${value})`)
  for (let at = 0; at < calls.length; at += AT_ONCE)
    await server.rows(database, `${stepGuardSql(step)}; SELECT ${calls.slice(at, at + AT_ONCE).join(', ')}`)
}
