import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, readdirSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { after, test } from 'node:test'
import { firstError, logFiles, refusedObjects, withKeptLogs } from './logs.ts'

const root = mkdtempSync(join(tmpdir(), 'upgrade-logs-'))
after(() => rmSync(root, { recursive: true }))
const OUTPUT = 'new/pg_upgrade_output.d/20261227T101500.000'

function left(files: Readonly<Record<string, string>>): Promise<readonly string[]> {
  const folder = mkdtempSync(join(root, 'work-'))
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(join(folder, name)), { recursive: true })
    writeFileSync(join(folder, name), text)
  }
  return logFiles([folder], join(folder, 'new'))
}

test("from pg_upgrade's logs, the error of the restore job that failed is reported, not the errors of the jobs that the server's stop interrupted", async () => {
  const cause = 'pg_restore: error: could not execute query: ERROR:  unrecognized parameter "later"'
  const files = await left({
    [`${OUTPUT}/log/pg_upgrade_dump_1.log`]:
      'pg_restore: error: could not execute query: FATAL:  terminating connection due to administrator command\n',
    [`${OUTPUT}/log/pg_upgrade_dump_2.log`]: 'pg_restore: error: could not execute query: SSL SYSCALL error: EOF\n',
    [`${OUTPUT}/log/pg_upgrade_dump_5.log`]: `pg_restore: creating TABLE "t"\n${cause}\nERROR:  second\n`,
    'old/log/postgresql.log': 'ERROR:  of a client, last week\n',
  })
  assert.equal(await firstError(files), cause)
  assert.equal(await refusedObjects(files), null)
})

test("before PostgreSQL 15, pg_upgrade's logs are read from its working folder, and the message about an existing postmaster.pid is not reported as the error", async () => {
  const running = 'FATAL:  lock file "postmaster.pid" already exists\n'
  assert.equal(await firstError(await left({ 'pg_upgrade_server.log': running })), null)
  const files = await left({ 'pg_upgrade_server.log': `${running}FATAL:  could not access file "pgaudit"\n` })
  assert.equal(await firstError(files), 'FATAL:  could not access file "pgaudit"')
})

test('the logs of the last failed pg_upgrade are kept without the schema dumps, in a folder that only its owner can read', async () => {
  const folder = join(root, 'data.upgrade-logs')
  await withKeptLogs('earlier', await left({ 'earlier.log': '' }), folder)
  const files = await left({
    [`${OUTPUT}/tables_using_reg.txt`]: 'In database: shop\n  public.handlers.handler\n',
    [`${OUTPUT}/dump/pg_upgrade_dump_globals.sql`]: "ALTER ROLE app PASSWORD 'secret'",
    [`${OUTPUT}/log/server.log`]: '',
  })
  assert.equal(await refusedObjects(files), 'In database: shop public.handlers.handler')
  assert.equal(await withKeptLogs('why', files, folder), `why (logs: ${folder})`)
  assert.deepEqual(readdirSync(folder), ['server.log', 'tables_using_reg.txt'])
  assert.equal(statSync(folder).mode & 0o777, 0o700)
  const elsewhere = /logs: (.*)\)/.exec(await withKeptLogs('why', files, join(root, 'absent/logs')))?.[1] ?? ''
  assert.deepEqual(readdirSync(elsewhere), ['server.log', 'tables_using_reg.txt'])
  rmSync(elsewhere, { recursive: true })
})
