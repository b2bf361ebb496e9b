import assert from 'node:assert/strict'
import { existsSync } from 'node:fs'
import { cp, mkdir, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { queryCopy, stopCopy } from '../../../src/pg-tools/copy.ts'
import { startIsolated } from '../../../src/pg-tools/isolation.ts'
import { systemClock } from '../../../src/system/clock.ts'
import { forTemporaryServer } from '../../../src/upgrade/check/server-settings.ts'
import { makeDebianFiles } from '../../harness/layout.ts'
import type { TestMember } from '../../support/member.ts'
import { Herd, until } from '../../support/pair.ts'
import { leaveRoot } from '../../support/postgres.ts'

const never = new AbortController().signal
const herd = new Herd()
/** This member has crashed with a prepared transaction. */
let member: TestMember

before(async () => {
  await leaveRoot()
  const at = await herd.member('node-1')
  const { dataDir } = at
  const configDir = join(at.root, 'etc')
  makeDebianFiles({ dataDir, configDir })
  const parameters = { max_prepared_transactions: 5, shared_preload_libraries: 'pg_stat_statements' }
  member = await herd.primary('node-1', { at, parameters, postgresql: { configDir } })
  for (const name of ['postgresql.conf', 'pg_hba.conf', 'pg_ident.conf']) await rm(join(dataDir, name))
  for (const sql of ['BEGIN', 'CREATE TABLE public.t ()', "PREPARE TRANSACTION 'open'"]) await member.ask(sql)
  await until(async () => existsSync(join(dataDir, 'pg_ident.conf.backup')), 'the files are backed up', 60_000)
  await member.lifecycle.stop({ mode: 'immediate', checkpoint: false, limitMs: null }, never)
})
after(() => herd.removeAll())

test('a restored copy of a data directory that has no postgresql.conf starts, with its prepared transaction and the shared_preload_libraries of its cluster', async (t) => {
  const { root } = member
  const { binDir } = member.config().postgresql
  const [dataDir, logFile] = [join(root, 'copy'), join(root, 'copy.log')]
  const place = { dataDir, logFile, binDir, port: '5432', socketDir: root, listen: '', accessFile: null }
  await cp(member.dataDir, dataDir, { recursive: true })
  t.after(() => stopCopy(place, 'immediate'))
  assert.equal(await startIsolated(place, systemClock, never), null)
  const sql = "SELECT gid, current_setting('shared_preload_libraries') FROM pg_prepared_xacts"
  assert.deepEqual(await queryCopy(place, 'postgres', sql, never), { rows: ['open|pg_stat_statements'] })
})

test('the temporary server of an upgrade gets the same settings whether or not its data directory has a postgresql.conf', async () => {
  const settings = { max_replication_slots: '20', output_plugin_libraries: 'wal2json' }
  const { binDir, dataDir, configDir } = member.config().postgresql
  assert.deepEqual(
    await forTemporaryServer(settings, { binDir, dataDir }, never),
    await forTemporaryServer(settings, { binDir, dataDir: configDir }, never),
  )
})

test('single-user crash recovery succeeds when the configuration files are in config_dir instead of the data directory', async () => {
  assert.equal(await member.recovery.recoverSingleUser(never), 'done', member.log.lines.join('\n'))
  assert.equal((await member.dataDirectory.controlData(never))?.clusterState, 'shut down')
})

test('a new replica starts although its config_dir is empty and its data_dir has another path than that of the primary', async () => {
  assert.equal(await member.lifecycle.startAsPrimary({ timeoutMs: null }, never), 'running')
  const at = await herd.member('node-2')
  const configDir = join(at.root, 'etc')
  await mkdir(configDir)
  const replica = await herd.replicaOf(member, 'node-2', { at, postgresql: { configDir } })
  assert.equal(await replica.ask('SHOW data_directory'), at.dataDir)
})
