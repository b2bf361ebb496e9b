import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { appendFile } from 'node:fs/promises'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { promisify } from 'node:util'
import type { MemberChanges, TestMember } from '../../../test/support/member.ts'
import { follow, Herd, hasReplayed, until } from '../../../test/support/pair.ts'
import { leaveRoot, postgresBinDir } from '../../../test/support/postgres.ts'
import { printLsn } from '../../cluster/wal/lsn.ts'
import { MISLED_REWIND } from '../../cluster/wal/misled-rewind.ts'
import { timeline } from '../../cluster/wal/timeline.ts'

const never = new AbortController().signal
const herd = new Herd()
const STOP = { mode: 'fast', checkpoint: false, limitMs: null } as const
const SETTINGS: MemberChanges = {
  parameters: { autovacuum: 'off', password_encryption: 'scram-sha-256', wal_keep_size: 64, wal_keep_segments: 64 },
  bootstrap: { initdb: [{ locale: 'C' }, { 'wal-segsize': '1' }, 'no-sync', 'data-checksums'] },
}
const VALUE = 'SELECT value FROM public.undone'
/** The primary of timeline 1. */
let missed: TestMember
/** The primary of timeline 2. */
let promoted: TestMember
/** On timeline 3, after a PITR to before the failover to timeline 2. */
let restored: TestMember

async function run(program: string, ...args: string[]): Promise<string> {
  const env = { ...process.env, LC_ALL: 'C' }
  const { stdout, stderr } = await promisify(execFile)(join(await postgresBinDir(), program), args, { env })
  return stdout + stderr
}

before(async () => {
  await leaveRoot()
  missed = await herd.primary('node-1', SETTINGS)
  await missed.ask(`CREATE TABLE public.undone AS SELECT 'kept' AS value`)
  promoted = await herd.replicaOf(missed, 'node-2', SETTINGS)
  restored = await herd.replicaOf(missed, 'node-3', SETTINGS)
  await restored.lifecycle.stop(STOP, never)
  await missed.ask(`SELECT pg_create_restore_point('target')`)
  await missed.ask(`UPDATE public.undone SET value = 'undone'`)
  for (const sql of ['SELECT pg_switch_wal()', 'CHECKPOINT']) await missed.ask(sql)
  await hasReplayed(promoted, missed)
  assert.equal(await promoted.lifecycle.promote(30_000, never), 'promoted')
  await promoted.sql.checkpoint(never)
  for (const member of [missed, promoted]) await member.lifecycle.stop(STOP, never)
  const recovery = [
    `primary_conninfo = ''`,
    `restore_command = 'cp ${promoted.dataDir}/pg_wal/%f %p'`,
    `recovery_target_name = 'target'`,
    `recovery_target_action = 'promote'`,
  ]
  await appendFile(join(restored.dataDir, 'postgresql.auto.conf'), `${recovery.join('\n')}\n`)
  await run('pg_ctl', '-D', restored.dataDir, '-l', join(restored.root, 'log'), 'start')
  await restored.adopt()
  await until(async () => (await restored.ask('SELECT pg_is_in_recovery()')) === false, 'the PITR has ended', 60_000)
  for (const sql of ['ALTER SYSTEM RESET ALL', 'CHECKPOINT']) await restored.ask(sql)
})
after(() => herd.removeAll())

test('for a server that missed a failover which a PITR has undone, pg_rewind would choose the wrong fork point, so the agent does not run it', async () => {
  const [first, second] = (await restored.dataDirectory.timelineHistory(timeline(3)))?.switches ?? []
  assert.ok(
    first?.writtenSwitchpoint && second && first.writtenSwitchpoint > second.switchpoint,
    'the positions of the file fall',
  )
  assert.equal(first.switchpoint, second.switchpoint)
  const { username, password } = restored.config().postgresql.superuser
  const source = `host=127.0.0.1 port=${restored.port} dbname=postgres user=${username} password='${password}'`
  const said = await run('pg_rewind', '--dry-run', '-D', missed.dataDir, '--source-server', source)
  const assumed = /diverged at WAL location 0\/0*(\w+) on timeline 1/.exec(said)?.[1]
  assert.equal(`0/${assumed}`, printLsn(first.writtenSwitchpoint), said)
  const outcome = await missed.recovery.rewind(restored.upstream, never)
  assert.deepEqual(outcome, { kind: 'failed', reason: MISLED_REWIND, sourceHealthy: true })
  assert.equal(await missed.dataDirectory.hasBackupLabel(), false)
})

test('the server that was promoted in the undone failover is rewound, and follows the restored server', async () => {
  assert.deepEqual(await promoted.recovery.rewind(restored.upstream, never), { kind: 'done' })
  await follow(promoted, restored)
  await hasReplayed(promoted, restored)
  assert.deepEqual([await restored.ask(VALUE), await promoted.ask(VALUE)], ['kept', 'kept'])
})
