import assert from 'node:assert/strict'
import { chmod, rename, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import type { TestMember } from '../../../test/support/member.ts'
import { Herd } from '../../../test/support/pair.ts'
import { leaveRoot } from '../../../test/support/postgres.ts'
import { systemClock } from '../../system/clock.ts'
import { ConfigurationFiles } from '../configuration/configuration-files.ts'
import { exists, readText } from '../files.ts'
import { Commands } from '../tools/command-runner.ts'
import { removeEmptyLockFiles } from './empty-lock-files.ts'

const never = new AbortController().signal
const herd = new Herd()
const STANDBY = { upstream: null, role: 'replica', timeoutMs: null, reload: false } as const
let member: TestMember

before(async () => {
  await leaveRoot()
  member = await herd.primary('node-1', { parameters: { logging_collector: 'on', log_destination: 'csvlog' } })
})
after(() => herd.removeAll())

const reason = (): string => member.problems.list.find(({ code }) => code === 'cannot_start')?.text ?? ''

test('an empty postmaster.pid is not removed while its server runs, and a zero-filled one does not prevent single-user recovery after a crash', async () => {
  const { config, log, dataDir } = member
  const path = join(dataDir, 'postmaster.pid')
  const content = await readText(path)
  await writeFile(path, '')
  await removeEmptyLockFiles({ config, log, clock: systemClock, commands: new Commands(config, systemClock) }, null)
  assert.ok(await exists(path))
  await writeFile(path, content ?? '')
  await member.lifecycle.stop({ mode: 'immediate', checkpoint: false, limitMs: null }, never)
  await writeFile(path, Buffer.alloc(90))
  assert.equal(await member.recovery.recoverSingleUser(never), 'done')
})

test('a data directory that cannot be written, and a FATAL line in the log file, are reported until the server starts', async () => {
  await chmod(member.dataDir, 0o500)
  assert.equal(await member.lifecycle.follow(STANDBY, never), 'failed')
  await chmod(member.dataDir, 0o700)
  assert.match(reason(), /EACCES.*data\/standby.signal'$/)
  const needed = join(member.dataDir, 'pg_twophase')
  await rename(needed, `${needed}.away`)
  assert.equal(await member.lifecycle.follow(STANDBY, never), 'failed')
  assert.match(reason(), /FATAL: could not open directory "pg_twophase"/)
  await rename(`${needed}.away`, needed)
  assert.equal(await member.lifecycle.follow(STANDBY, never), 'running')
  assert.equal(reason(), '')
})

test('the backup copies of the configuration files are complete when a stop or a failed start returns', async (t) => {
  let unfinished = 0
  const { mock } = t.mock.method(ConfigurationFiles.prototype, 'backupConfiguration', async () => {
    unfinished++
    await systemClock.sleep(500, never)
    unfinished--
  })
  assert.equal(await member.lifecycle.restart({ timeoutMs: null }, never), 'running')
  await member.lifecycle.stop({ mode: 'immediate', checkpoint: false, limitMs: null }, never)
  assert.deepEqual([mock.callCount(), unfinished], [1, 0])
  await rename(join(member.dataDir, 'pg_twophase'), join(member.root, 'pg_twophase'))
  assert.equal(await member.lifecycle.follow(STANDBY, never), 'failed')
  assert.deepEqual([mock.callCount() > 1, unfinished], [true, 0])
})
