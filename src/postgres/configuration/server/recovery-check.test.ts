import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import type { Observation } from '../../../ports/postgres-sql.ts'
import { recoverySettingsFromLines } from '../../core/recovery-difference.ts'
import { parametersFrom } from '../../parameters.ts'
import { wrapRestoreCommand } from '../../restore-command/wrapper.ts'
import { ConfigurationState } from '../state.ts'
import type { RecoverySettings } from '../wanted/following.ts'
import { RecoveryCheck } from './recovery-check.ts'

const never = new AbortController().signal

const RIGHT = 'user=r passfile=/pgpass host=a port=1'
const LOGIN = { user: 'r', password: 'secret', host: 'a', port: '1' }

/** Fakes a standby of PostgreSQL 15 with `archive_cleanup_command = old`. The test sets the clock. */
function standby(t: { after(end: () => void): void }) {
  const dataDir = mkdtempSync(join(tmpdir(), 'matriarch-recovery-check-'))
  t.after(() => rmSync(dataDir, { recursive: true }))
  const signalFile = join(dataDir, 'standby.signal')
  writeFileSync(signalFile, '')
  const live: Record<string, string> = {
    archive_cleanup_command: 'old',
    primary_conninfo: RIGHT,
    primary_slot_name: 'n',
  }
  const world = {
    looks: 0,
    nowMs: 0,
    paused: false,
    live,
    passwords: 'a:1:*:r:secret\n',
    written: null as string | null,
  }
  const server = { identity: '7@1', state: 'running', reloadedAt: null as number | null }
  const state = new ConfigurationState()
  state.recovery = new Map()
  const files = {
    dataDir,
    majorVersion: 150000,
    state,
    managed: { textOf: () => world.written },
    config: () => ({ postgresql: { dataDir, configDir: dataDir, configBaseName: 'postgresql' } }),
    writeScopeFor: async () => 'all files',
  }
  const rows = async () => {
    world.looks += 1
    return recoverySettingsFromLines(new Map(Object.entries(live)), files.majorVersion).map((row) => ({
      ...row,
      changed_by: row.changedBy,
    }))
  }
  const check = new RecoveryCheck({
    files,
    server,
    sql: { rows },
    passwordFile: { path: '/pgpass', read: async () => world.passwords },
    clock: { now: () => world.nowMs },
    settings: () => ({ paused: world.paused }),
  } as unknown as ConstructorParameters<typeof RecoveryCheck>[0])
  const difference = (changes: Record<string, string> = {}, walReceiver: object | null = null) => {
    const settings = { archive_cleanup_command: 'old', primary_conninfo: RIGHT, primary_slot_name: 'n', ...changes }
    const wanted: RecoverySettings = { connection: LOGIN, settings: () => parametersFrom(settings) }
    return check.difference(wanted, server.state === 'running' ? ({ walReceiver } as Observation) : null, never)
  }
  return { world, server, files, difference, forgetStandby: () => rmSync(signalFile) }
}

const NEW = { archive_cleanup_command: 'new' }

test('the files of a standby whose recovery settings are as wanted are read once a minute, not in each cycle', async (t) => {
  const { world, difference } = standby(t)
  for (world.nowMs = 0; world.nowMs < 60_000; world.nowMs += 10_000) assert.equal(await difference(), 'none')
  assert.equal(world.looks, 1)
  assert.equal(await difference(), 'none')
  assert.equal(world.looks, 2)
})

test('a setting or a standby.signal that was changed by hand is noticed within a minute', async (t) => {
  const { world, difference, forgetStandby } = standby(t)
  assert.equal(await difference(), 'none')
  world.live['archive_cleanup_command'] = 'new'
  world.nowMs = 60_000
  assert.notEqual(await difference(), 'none')
  world.live['archive_cleanup_command'] = 'old'
  assert.equal(await difference(), 'none')
  forgetStandby()
  world.nowMs = 120_000
  assert.equal(await difference(), 'restart')
})

test('in a pause a missing standby.signal causes no restart, even with a new upstream', async (t) => {
  const { world, difference, forgetStandby } = standby(t)
  world.paused = true
  assert.equal(await difference(NEW), 'reload')
  forgetStandby()
  assert.equal(await difference(NEW), 'none')
  world.paused = false
  assert.equal(await difference(NEW), 'restart')
})

test("a standby's recovery settings are checked at once, not after a minute, if the wanted ones change, the postmaster changes, or postgresql.conf is still that of the previous agent", async (t) => {
  const { world, server, files, difference } = standby(t)
  assert.equal(await difference(), 'none')
  assert.notEqual(await difference(NEW), 'none')
  assert.equal(await difference(), 'none')
  const { looks } = world
  server.identity = '8@2'
  assert.equal(await difference(), 'none')
  assert.equal(world.looks, looks + 1)
  files.state.advance({ kind: 'standby joined' })
  assert.equal(await difference(), 'reload')
})

const LINES = `primary_conninfo = '${RIGHT}'\nprimary_slot_name = n\narchive_cleanup_command = new\n`

test('no second reload is requested right after a reload, but one is if the recovery settings still differ a second later', async (t) => {
  const { world, server, difference } = standby(t)
  world.written = LINES
  server.reloadedAt = 0
  assert.equal(await difference(NEW), 'none')
  world.nowMs = 1000
  assert.equal(await difference(NEW), 'reload')
})

test('the recovery settings of a standby that is still starting are read from its postgresql.conf', async (t) => {
  const { world, server, files, difference } = standby(t)
  server.state = 'starting'
  writeFileSync(join(files.dataDir, 'postgresql.conf'), LINES)
  assert.deepEqual([await difference(NEW), await difference(), world.looks], ['none', 'reload', 0])
})

test('a WAL receiver that uses another host or slot causes a reload, although the settings are right', async (t) => {
  const { difference } = standby(t)
  const of = (host: string, slotName: string | null) => difference({}, { sender: { host, port: '1' }, slotName })
  assert.deepEqual([await of('a', 'n'), await of('b', 'n'), await of('a', null)], ['none', 'reload', 'reload'])
})

for (const [version, forWrapper, forCommand] of [
  [120000, 'none', 'restart'],
  [130000, 'none', 'restart'],
  [140000, 'reload', 'reload'],
] as const)
  test(`on version ${version}, wrapping restore_command in the agent's shell code that retries it needs the action '${forWrapper}', and a new password needs only a reload`, async (t) => {
    const { world, files, difference } = standby(t)
    files.majorVersion = version
    world.live['restore_command'] = 'fetch'
    assert.equal(await difference({ restore_command: wrapRestoreCommand('fetch', version) }), forWrapper)
    assert.equal(await difference({ restore_command: wrapRestoreCommand('other', version) }), forCommand)
    world.passwords = 'a:1:*:r:former\n'
    assert.equal(await difference({ restore_command: 'fetch' }), 'reload')
  })
