import assert from 'node:assert/strict'
import { existsSync } from 'node:fs'
import { rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { after, before, beforeEach, test } from 'node:test'
import type { TestMember } from '../../../test/support/member.ts'
import { Herd } from '../../../test/support/pair.ts'
import { leaveRoot } from '../../../test/support/postgres.ts'
import { runStatement } from '../../../test/support/server.ts'

const never = new AbortController().signal
const dynamic = { pause: true }
const RESTART = { upstream: null, role: 'replica', timeoutMs: null, reload: false } as const
const STOP = { mode: 'fast', checkpoint: false, limitMs: null } as const
const herd = new Herd()
let member: TestMember

const ask = (sql: string): Promise<unknown> => runStatement(member.root, sql)
const isStandby = (): Promise<unknown> => ask('SELECT pg_is_in_recovery()')
const startTime = (): Promise<unknown> => ask('SELECT pg_postmaster_start_time()::text')
const promote = async (): Promise<void> => assert.equal(await ask('SELECT pg_promote()'), true)
const file = (name: string): string => join(member.dataDir, name)

/** Makes the `before_stop` hook promote the server. That hook runs after the agent's last check for a promotion, and before the stop signal. */
function promoteBeforeSignal(): void {
  const beforeStop = `${member.config().postgresql.binDir}/pg_ctl promote -s -D ${member.dataDir}`
  member.change({ dynamic, postgresql: { beforeStop } })
}

before(async () => {
  await leaveRoot()
  member = await herd.primary('node-1', { dynamic })
})
beforeEach(async () => {
  member.change({ dynamic })
  await member.lifecycle.stop(STOP, never)
  assert.equal(await member.lifecycle.follow(RESTART, never), 'running')
})
after(() => herd.removeAll())

test('in a pause a standby that is promoted by hand gets no restart, no stop and no standby.signal', async () => {
  const since = await startTime()
  await promote()
  assert.equal(await member.configuration.recoveryDifference(member.upstream, never), 'none')
  for (const reload of [true, false])
    assert.equal(await member.lifecycle.follow({ ...RESTART, reload }, never), 'failed')
  assert.equal(await member.lifecycle.stop({ ...STOP, unlessPromoted: true }, never), 'failed')
  assert.deepEqual(
    [await startTime(), member.postgres.state, existsSync(file('standby.signal'))],
    [since, 'running', false],
  )
  member.change({ dynamic: {} })
  assert.equal(await member.configuration.recoveryDifference(member.upstream, never), 'restart')
})

test('in a pause a standby is not restarted while a request for its promotion is pending', async (t) => {
  const since = await startTime()
  t.mock.method(member.sql, 'checkpoint', () => writeFile(file('promote'), '').then(() => 'done'))
  assert.equal(await member.lifecycle.follow(RESTART, never), 'failed')
  assert.deepEqual([await startTime(), member.postgres.state], [since, 'running'])
})

test('in a pause, a standby that is promoted by hand just before the agent stops it for a restart comes back as a primary', async () => {
  promoteBeforeSignal()
  await member.lifecycle.follow(RESTART, never)
  assert.deepEqual([await isStandby(), member.postgres.role, member.postgres.state], [false, 'primary', 'running'])
  assert.equal(existsSync(file('standby.signal')), false)
})

test('in a pause, a stop for a rewind fails if the standby was promoted by hand meanwhile, and the server runs again as a primary', async () => {
  promoteBeforeSignal()
  assert.equal(await member.lifecycle.stop({ ...STOP, unlessPromoted: true }, never), 'failed')
  assert.equal(await isStandby(), false)
})

test("a standby that is promoted by hand just before the agent stops it for a restart comes back as a standby if the cluster's pause ends while the server is down", async (t) => {
  promoteBeforeSignal()
  const close = member.sql.close.bind(member.sql)
  t.mock.method(member.sql, 'close', () => {
    if (!member.postgres.isAlive()) member.change({ dynamic: {} })
    close()
  })
  assert.equal(await member.lifecycle.follow(RESTART, never), 'running')
  assert.equal(await isStandby(), true)
})

test('in a pause the agent still restarts an unpromoted standby to follow its upstream, and a requested restart starts the server in the role that its files give it', async () => {
  const since = await startTime()
  assert.equal(await member.lifecycle.follow(RESTART, never), 'running')
  assert.notEqual(await startTime(), since)
  assert.equal(await isStandby(), true)
  await rm(file('standby.signal'))
  assert.equal(await member.lifecycle.restart({ timeoutMs: null }, never), 'running')
  assert.equal(await isStandby(), false)
})
