import type { Server } from '../server.ts'

/** What was copied last: a sequence by its name in SQL, with its value. */
export type CopiedSequences = ReadonlyMap<string, string>

const VALUES = `SELECT format('%I.%I', schemaname, sequencename), last_value::text FROM pg_catalog.pg_sequences WHERE last_value IS NOT NULL`

/**
 * No replication carries sequences. Copies those that have changed since the last time.
 * @throws {ServerRefused}
 */
export async function copySequences(
  { from, to, database }: { readonly from: Server; readonly to: Server; readonly database: string },
  copied: CopiedSequences,
): Promise<CopiedSequences> {
  const rows = await from.rows(database, VALUES)
  const values = new Map(rows.flatMap(([name, value]) => (name && value ? [[name, value] as const] : [])))
  const changes = [...values].filter(([name, value]) => copied.get(name) !== value)
  if (changes.length > 0) {
    const calls = changes.map(([name, value]) => `pg_catalog.setval('${name.replaceAll("'", "''")}', ${value})`)
    // A SELECT cannot have more columns than that.
    for (let at = 0; at < calls.length; at += 1000)
      await to.rows(database, `SELECT ${calls.slice(at, at + 1000).join(', ')}`)
  }
  return values
}
