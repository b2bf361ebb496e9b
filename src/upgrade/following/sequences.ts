import { quoteLiteral } from '../../cluster/text/sql.ts'
import type { Server } from '../server.ts'
import { unlessOver } from './side.ts'

/** Sequences by their names in SQL, with their values as arguments of `setval`. No replication carries them. */
export type Sequences = ReadonlyMap<string, string>

const VALUES = `SELECT format('%I.%I', schemaname, sequencename), last_value::text FROM pg_catalog.pg_sequences`
/** Each one takes a lock until its transaction ends. */
const AT_ONCE = 1000
/** The time to plan a UNION grows faster than its length. */
const UNION_MAX = 100

/** @throws {ServerRefused} */
export async function readSequences(server: Server, database: string): Promise<Sequences> {
  const rows = await server.rows(database, VALUES)
  const values = new Map(rows.flatMap(([name, value]) => (name && value ? [[name, value] as const] : [])))
  // The view has no value after setval(..., false) or RESTART, until the next number is drawn.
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

/** @throws {ServerRefused} also when that step is over: clients may have drawn later numbers */
export async function setSequences(server: Server, database: string, values: Sequences, step: number): Promise<void> {
  const calls = [...values].map(([name, value]) => `pg_catalog.setval(${quoteLiteral(name)}, ${value})`)
  for (let at = 0; at < calls.length; at += AT_ONCE)
    await server.rows(database, `${unlessOver(step)}; SELECT ${calls.slice(at, at + AT_ONCE).join(', ')}`)
}
