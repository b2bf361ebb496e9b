import type { Server } from '../server.ts'
import { unlessOver } from './side.ts'

/** Sequences by their names in SQL, with their values. No replication carries them. */
export type Sequences = ReadonlyMap<string, string>

const VALUES = `SELECT format('%I.%I', schemaname, sequencename), last_value::text FROM pg_catalog.pg_sequences WHERE last_value IS NOT NULL`
/** Each one takes a lock until its transaction ends. */
const AT_ONCE = 1000

/** @throws {ServerRefused} */
export async function readSequences(server: Server, database: string): Promise<Sequences> {
  const rows = await server.rows(database, VALUES)
  return new Map(rows.flatMap(([name, value]) => (name && value ? [[name, value] as const] : [])))
}

/** @throws {ServerRefused} also when that step is over: clients may have drawn later numbers */
export async function setSequences(server: Server, database: string, values: Sequences, step: number): Promise<void> {
  const calls = [...values].map(([name, value]) => `pg_catalog.setval('${name.replaceAll("'", "''")}', ${value})`)
  for (let at = 0; at < calls.length; at += AT_ONCE)
    await server.rows(database, `${unlessOver(step)}; SELECT ${calls.slice(at, at + AT_ONCE).join(', ')}`)
}
