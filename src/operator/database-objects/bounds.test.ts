import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Client } from 'pg'
import { applyShare } from './bounds.ts'

/** The statements for a database with 5 sessions on the primary, and 80 on a replica. */
async function limitsAfter(limit: number): Promise<{ readonly sql: string; readonly asked: number }> {
  const owner = { name: 'o', limit }
  const share = { database: 'd', maxConnections: 125, sessions: 5, databaseLimit: limit, owner, logins: [] }
  const result = { sql: '', asked: 0 }
  const query = async (text: string, values?: unknown) => {
    if (!values) result.sql += text
    return { rows: [share] }
  }
  await applyShare({ query } as unknown as Client, { database: 'd', logins: [], chosen: null }, async () => {
    result.asked++
    return 80
  })
  return result
}

test("a database's first share has room for its readers on a replica, where the limit applies too", async () => {
  assert.match((await limitsAfter(-1)).sql, /DATABASE "d" CONNECTION LIMIT 120/)
  assert.deepEqual(await limitsAfter(50), { sql: '', asked: 0 })
})
