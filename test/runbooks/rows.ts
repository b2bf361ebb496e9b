// The one table that every runbook writes and checks.
import assert from 'node:assert/strict'
import { query, type Row, type ServerAddress } from '../harness/sql.ts'
import { sleep, until } from '../harness/wait.ts'

/** The time limit of each step. Only a step that fails takes this long. */
export const STEP_MS = 60_000
const STATEMENT_MS = 30_000
const POLL_MS = 200

/** A member, or a server that was started from a copy. */
export interface Database {
  readonly name: string
  readonly dataDir: string
  readonly server: ServerAddress
}

export async function sql(on: Database, text: string, values: readonly unknown[] = []): Promise<Row> {
  try {
    return (await query(on.server, text, values, STATEMENT_MS))[0] ?? {}
  } catch (cause) {
    throw new Error(`${on.name}: ${text}: ${String(cause)}`, { cause })
  }
}

/** Polls less often than `until`, whose logins would cost more CPU than the cluster does. */
export function eventually<T>(what: string, probe: () => Promise<T | undefined | false>): Promise<T> {
  let polls = 0
  return until(what, STEP_MS, async () => {
    if (polls++ > 0) await sleep(POLL_MS)
    return probe()
  })
}

/** Waits until an SQL expression is true. */
export async function untilTrue(on: Database, condition: string): Promise<void> {
  await eventually(`${on.name}: ${condition}`, async () => (await sql(on, `SELECT ${condition} AS t`))['t'] === true)
}

export function recoveryEnds(on: Database): Promise<void> {
  return untilTrue(on, 'NOT pg_is_in_recovery()')
}

/** Commits the rows with these IDs in one attempt. A commit that hangs fails the runbook. */
export async function commit(on: Database, first: number, last = first): Promise<void> {
  await sql(on, `INSERT INTO orders SELECT generate_series(${first}, ${last})`)
}

/** Asserts that the table has the IDs from 1 to `last`, and no others. IDs are unique, so their count, minimum and maximum prove that. */
export async function assertRows(on: Database, last: number, table = 'orders'): Promise<void> {
  const found = await sql(on, `SELECT count(*)::int, min(id), max(id) FROM ${table}`)
  const message = `${on.name} should have the rows 1 to ${last} in ${table}, but has ${JSON.stringify(found)}`
  assert.deepEqual(found, { count: last, min: 1, max: last }, message)
}

export async function rowsArrive(on: Database, last: number): Promise<void> {
  await untilTrue(on, `EXISTS (SELECT FROM orders WHERE id = ${last})`)
  await assertRows(on, last)
}

/** The server leaves recovery with exactly the rows up to `last`, and commits the next one. */
export async function assertWritableWith(on: Database, last: number): Promise<void> {
  await recoveryEnds(on)
  await assertRows(on, last)
  await commit(on, last + 1)
}

/** Ends the current WAL segment and waits for the archive. @returns the segment's name */
export async function archiveWal(on: Database): Promise<string> {
  const segment = String((await sql(on, 'SELECT pg_walfile_name(pg_switch_wal()) AS name'))['name'])
  await untilTrue(on, `'${segment}.done' IN (SELECT name FROM pg_ls_archive_statusdir())`)
  return segment
}
