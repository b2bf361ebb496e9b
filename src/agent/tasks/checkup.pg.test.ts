import assert from 'node:assert/strict'
import { appendFile, mkdir, readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { leaveRoot, newCluster, type TestCluster } from '../../../test/support/postgres.ts'
import { until } from '../../../test/support/real.ts'
import { serverOf, type TestServer } from '../../../test/support/server.ts'
import { clusterSettings, DEFAULT_TIMING } from '../../cluster/settings/settings.ts'
import type { JsonObject } from '../../cluster/text/json.ts'
import { Scheduler } from '../../ports/scheduler.ts'
import { Checkups } from './checkup.ts'
import { FileCheck } from './file-check.ts'

const signal = new AbortController().signal
let cluster: TestCluster
let agent: TestServer

before(async () => {
  await leaveRoot()
  cluster = await newCluster()
  agent = serverOf(cluster)
  await agent.lifecycle.start({ timeoutMs: null, callback: false }, signal)
})
after(() => {
  agent.close()
  return cluster.remove()
})

function checkups(dynamic: JsonObject = {}): Pick<Checkups, 'checkup'> & Pick<Scheduler, 'afterCycle'> {
  const memory = { settings: clusterSettings(dynamic, DEFAULT_TIMING), store: { view: null } }
  const off = { fence: { mode: 'off' }, watchdog: { mode: 'off' }, divergedWal: { maxBytes: 0 } }
  const config = { ...agent.config(), ...off, store: { kind: 'etcd3', section: {} }, local: {} }
  const runTask: Scheduler['run'] = (name) => tasks.run(name)
  const parts = { ha: { ...agent, memory }, config: () => config, server: { ports: agent }, wake() {}, runTask, signal }
  const files = new FileCheck(parts as unknown as ConstructorParameters<typeof FileCheck>[0])
  const rehearsal = { tryNow: async () => [] }
  const made = new Checkups({ ...parts, files, rehearsal } as unknown as ConstructorParameters<typeof Checkups>[0])
  const tasks = new Scheduler({ checkup: made.job, accessFiles: files.job }, { ...agent, signal })
  return { checkup: () => made.checkup(), afterCycle: () => tasks.afterCycle() }
}

const reported = (): string => agent.problems.list.map(({ code, text }) => `${code}: ${text}`).join('\n')

test('the output plugin of a permanent slot is reported as a missing library if it is not installed', async () => {
  const slot = (plugin: string): JsonObject => ({ type: 'logical', database: 'postgres', plugin })
  await checkups({ slots: { a: slot('pgoutput'), b: slot('absent'), c: null } }).checkup()
  assert.match(reported(), /^library_missing: .*\(1\): absent$/)
})

test("a checkup names a slot's output plugin that is not listed in output_plugin_libraries, if the PostgreSQL release has that parameter", async () => {
  const slot = (plugin: string): JsonObject => ({ type: 'logical', database: 'postgres', plugin })
  const { server } = await checkups({ slots: { a: slot('pgoutput'), b: slot('plpgsql') } }).checkup()
  assert.ok(typeof server === 'object')
  const outcome = await agent.sql.query("SELECT FROM pg_settings WHERE name = 'output_plugin_libraries'", [], signal)
  assert.ok(outcome.kind === 'rows')
  assert.deepEqual(server.unlisted_plugins, outcome.rows.length > 0 ? ['plpgsql'] : [])
})

test('a checkup reports a configuration file that the next start could not load, but not a change that only needs a restart', async () => {
  const cases: readonly (readonly [file: string, text: string | null, expected: RegExp])[] = [
    [
      'pg_hba.conf',
      'hots all all all trust',
      /^file_unloadable: .*pg_hba.conf line 1: invalid connection type "hots"$/,
    ],
    ['pg_hba.conf', '# nothing', /pg_hba.conf has no rules$/],
    ['pg_hba.conf', null, /could not open .*pg_hba.conf/],
    ['pg_hba.conf', 'hostssl all all all trust', /^$/],
    ['pg_ident.conf', 'incomplete', agent.sql.serverVersion >= 150000 ? /pg_ident.conf line 1: missing entry/ : /^$/],
    ['pg_ident.conf', null, /^$/],
    ['postgresql.auto.conf', 'shared_bufers = 1GB', /line 1: shared_bufers: unrecognized/],
    ['postgresql.auto.conf', 'lock_timeout = soon', /line 1: lock_timeout/],
    ['postgresql.auto.conf', 'shared_buffers = 16MB', /^$/],
    ['postgresql.auto.conf', "default_text_search_config = 'public.of_the_shop'", /^$/],
  ]
  for (const [file, text, expected] of cases) {
    const path = join(cluster.dataDir, file)
    const original = await readFile(path)
    await (text === null ? rm(path) : writeFile(path, `${text}\n`))
    await checkups().checkup()
    await writeFile(path, original)
    assert.match(reported(), expected, `${file}: ${text}`)
  }
})

test('invalid access rules and a misspelled parameter are reported without waiting for a checkup, until the file is corrected', async () => {
  const watch = checkups()
  const cyclesUntil = (expected: RegExp): Promise<unknown> =>
    until(String(expected), 30_000, async () => {
      agent.sql.forgetObservation()
      await agent.sql.observe(signal)
      await watch.afterCycle()
      return expected.test(reported())
    })
  await cyclesUntil(/^$/)
  await watch.checkup()
  const path = join(cluster.dataDir, 'pg_hba.conf')
  await writeFile(path, 'local all all turst\n')
  await cluster.sql('SELECT pg_reload_conf()')
  await cyclesUntil(/^file_unloadable: .*"turst"/)
  await writeFile(path, 'local all all trust\n')
  await cyclesUntil(/^$/)
  await mkdir(join(cluster.dataDir, 'conf.d'))
  await appendFile(join(cluster.dataDir, 'postgresql.conf'), "include_dir 'conf.d'\n")
  await watch.checkup()
  await writeFile(join(cluster.dataDir, 'conf.d/site.conf'), 'wrok_mem = 1MB\n')
  await cyclesUntil(/^file_unloadable: .*site.conf line 1: wrok_mem/)
  assert.match(reported(), /ignores reloads/)
  await writeFile(join(cluster.dataDir, 'conf.d/site.conf'), 'work_mem = 1MB\n')
  await cyclesUntil(/^$/)
})
