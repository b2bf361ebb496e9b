import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { JsonObject } from '../../cluster/text/json.ts'
import { ORDERS, testWorld } from '../testing/world.ts'
import { type ConfigChanges, changedConfig } from './config-edit.ts'

const CONFIG = ORDERS['config'] as JsonObject
const DIFF = `\
--- 
+++ 
@@ -2,8 +2,8 @@
 maximum_lag_on_failover: 1048576
 postgresql:
   parameters:
-    max_connections: 100
+    max_connections: 200
     work_mem: 4MB
   use_pg_rewind: true
 retry_timeout: 10
-ttl: 30
+ttl: 20
`
const NEW_CONFIG = {
  ...CONFIG,
  ttl: 20,
  postgresql: { use_pg_rewind: true, parameters: { max_connections: 200, work_mem: '4MB' } },
}

test('10 edit-config shows the change, asks for confirmation, and keeps the order of the existing keys', async () => {
  const world = testWorld({ orders: ORDERS })
  world.input = ['y']
  const { code, out } = await world.run('edit-config', 'orders', '-s', 'ttl=20', '-p', 'max_connections=200')
  assert.equal(out, `${DIFF}Apply these changes? [y/N]: y\nConfiguration changed\n`)
  assert.equal(code, 0)
  assert.equal(JSON.stringify(world.written[0]?.value), JSON.stringify(NEW_CONFIG))
  world.input = ['n']
  const declined = await world.run('edit-config', '-s', 'ttl=20')
  assert.match(declined.out, /Apply these changes\? \[y\/N\]: n\n$/)
  assert.equal(world.written.length, 1)
})

test('10 edit-config reads a document from standard input, and applies it only with --force', async () => {
  const world = testWorld({ orders: ORDERS })
  const argv = ['edit-config', 'orders', '--apply', '-']
  const document = 'postgresql: {parameters: {work_mem: null}}'
  world.input = [document]
  assert.match((await world.run(...argv)).out, /\n-    work_mem: 4MB\n.*\nUse --force option to apply changes\n$/s)
  world.input = [document]
  assert.equal((await world.run(...argv, '--force', '-q')).out, 'Configuration changed\n')
  assert.deepEqual((world.written[0]?.value as JsonObject | undefined)?.['postgresql'], {
    use_pg_rewind: true,
    parameters: { max_connections: 100 },
  })
})

test('8.8 edit-config reports an empty change, a missing config key, a concurrent change and a silent DCS', async () => {
  const world = testWorld({ orders: ORDERS, x: {} })
  assert.equal((await world.run('edit-config', '-s', 'ttl=30')).out, 'Not changed\n')
  assert.equal((await world.run('edit-config', '-q', '-s', 'ttl=30')).out, '')
  const missing = await world.run('edit-config', 'x', '-s', 'ttl=20')
  assert.equal(missing.err, 'Error: The config key does not exist in the cluster x\n')
  world.storeAnswers = 'refused'
  const argv = ['edit-config', '-s', 'ttl=40', '--force', '-q']
  assert.equal((await world.run(...argv)).err, 'Error: Config modification aborted due to concurrent changes\n')
  world.onWrite = () => {
    world.storeAnswers = 'unknown'
  }
  assert.match(
    (await world.run(...argv)).err,
    /^Error: etcd3 at .* did not answer, the configuration may or may not have been changed: /,
  )
})

test('values that members could not use are all named and refused, unless --force is given', async () => {
  const world = testWorld({ orders: ORDERS })
  const argv = ['edit-config', '-q', '-s', 'ttl=30s', '-p', 'max_connections=many', '-s', 'loop_wait=5']
  const refused = await world.run(...argv)
  assert.equal(refused.code, 1)
  assert.match(refused.err, /^Error: Nothing was changed, members could not use this:\n {2}ttl: 30s is not usable, /)
  assert.match(
    refused.err,
    /\n {2}postgresql\.parameters\.max_connections: .*at least 25\n\(--force stores it all the same\)\n$/,
  )
  assert.deepEqual(world.written, [])
  const forced = await world.run(...argv, '--force')
  assert.match(forced.err, /WARNING - ttl: 30s is not usable/)
  const [written] = world.written as readonly { readonly value: JsonObject }[]
  assert.equal(written?.value['ttl'], '30s')
})

test('an invalid value that is already stored does not block another change', async () => {
  const world = testWorld({ orders: { ...ORDERS, config: { ...CONFIG, ttl: 'x' } } })
  world.input = ['y']
  const { err, out } = await world.run('edit-config', '-q', '-s', 'loop_wait=5')
  assert.equal(err, '')
  assert.match(out, /Configuration changed\n$/)
})

test('a key in the wrong place is reported with the place where it would have an effect', async () => {
  const world = testWorld({ orders: ORDERS })
  const told = async (key: string): Promise<string> =>
    /WARNING - (.*)/.exec((await world.run('edit-config', '-q', '--force', '-s', `${key}=x`)).err)?.[1] ?? ''
  const local = 'has no effect here: it counts only in the file of each member'
  for (const [key, message] of [
    ['postgresql.use_pg_rewnd', 'unknown key, it has no effect; is use_pg_rewind meant?'],
    ['postgresql.authentication', local],
    ['postgresql.method', 'has no effect here: it counts as bootstrap.method in the file'],
    ['standby_cluster.use_slots', 'has no effect here: it counts as postgresql.use_slots'],
    ['postgresql.max_connections', 'has no effect here: it counts as postgresql.parameters.max_connections'],
    ['scope', local],
  ] as const)
    assert.equal(await told(key), `${key}: ${message}`)
})

test('12.11 a new unknown key gets a warning, and is not refused', async () => {
  const world = testWorld({ orders: { ...ORDERS, config: { ...CONFIG, my_note: 1 } } })
  const { out, err } = await world.run('edit-config', '-s', 'tll=20', '-s', 'pause=true', '-q', '--force')
  assert.match(err, /^[^\n]* - WARNING - tll: unknown key, it has no effect; is ttl meant\?\n$/)
  assert.equal(out, 'Configuration changed\n')
})

test('8.8 malformed pairs and documents are refused with the reason', async () => {
  const world = testWorld({ orders: ORDERS })
  world.files['/list.yml'] = '- 1'
  world.files['/broken.yml'] = 'a: [1'
  const err = async (...argv: string[]) => (await world.run('edit-config', '--force', ...argv)).err
  assert.equal(await err('-s', 'ttl'), 'Error: Invalid parameter setting ttl\n')
  assert.match(await err('-s', 'ttl=[1'), /^Error: Invalid parameter setting ttl=\[1: /)
  assert.equal(
    await err('--apply', '/list.yml'),
    'Error: /list.yml has to be a mapping (key: value), nothing was changed\n',
  )
  assert.match(await err('--replace', '/broken.yml'), /^Error: \/broken.yml is not valid YAML in line 1: /)
  assert.deepEqual(world.written, [])
})

test('8.8 without options edit-config opens an editor, offers to reopen it after invalid YAML, and shows added comments in the diff', async () => {
  const world = testWorld({ orders: ORDERS })
  const texts = ['ttl: [1', '# comment\nttl: 20']
  world.edit = (text) => {
    assert.match(text, texts.length === 2 ? /^loop_wait: 10\n/ : /^ttl: \[1$/)
    return { code: 0, text: texts.shift() ?? '' }
  }
  world.input = ['y', 'y']
  const { out, err } = await world.run('edit-config')
  assert.match(err, /^Error: The edited configuration is not valid YAML in line 1: /)
  assert.match(out, /^Edit it again\? \[y\/N\]: y\n--- \n\+\+\+ \n@@ -1,9 \+1,2 @@\n/)
  assert.match(out, /\n\+# comment\n\+ttl: 20\nApply these changes\? \[y\/N\]: y\nConfiguration changed\n$/)
  assert.deepEqual(world.written[0]?.value, { ttl: 20 })
  world.edit = (text) => ({ code: 3, text })
  assert.equal((await world.run('edit-config')).err, 'Error: Editor exited with return code 3\n')
})

test('8.8 on a terminal the diff goes through a pager, in colour', async () => {
  const world = testWorld({ orders: ORDERS })
  world.interactive = true
  const { out } = await world.run('edit-config', '-s', 'ttl=20', '--force')
  assert.equal(out, 'Configuration changed\n')
  assert.ok(world.paged[0]?.includes('\u001b[31m-ttl: 30\u001b[0m\n\u001b[32m+ttl: 20\u001b[0m\n'))
})

const pairs = (...given: string[]): ConfigChanges => ({ replace: null, apply: null, pairs: given })
const MERGES: readonly (readonly [string, JsonObject, ConfigChanges, JsonObject])[] = [
  ['a pair adds intermediate mappings', { a: 1 }, pairs('b.c=2'), { a: 1, b: { c: 2 } }],
  [
    'null or an empty value deletes a key, and a mapping that becomes empty is removed',
    { a: { b: { c: 1 } }, d: 1, e: 1 },
    pairs('a.b.c=', 'd=null'),
    { e: 1 },
  ],
  [
    'values are YAML 1.1',
    {},
    pairs('a=on', 'b=010', 'c=1e3', 'd= [x, y]', 'e=1:30'),
    { a: true, b: 8, c: '1e3', d: ['x', 'y'], e: 90 },
  ],
  ['a pair is split only at its first =', {}, pairs(' a = b=c'), { a: 'b=c' }],
  ['a scalar in the way becomes a mapping', { a: 1 }, pairs('a.b=2'), { a: { b: 2 } }],
  [
    'names of parameters keep their dots',
    {},
    pairs('postgresql.parameters.auto_explain.log_min_duration=1s'),
    { postgresql: { parameters: { 'auto_explain.log_min_duration': '1s' } } },
  ],
  ['dates stay text', {}, pairs('a=2020-01-01'), { a: '2020-01-01' }],
  [
    '--replace comes first, then --apply, then the pairs',
    { old: 1 },
    { replace: { a: 1, b: { c: 1 } }, apply: { b: { c: null, d: 2 } }, pairs: ['a=3'] },
    { a: 3, b: { d: 2 } },
  ],
  [
    '--apply keeps the old value if the new one has the same text, such as 5 and "5"',
    { a: 5, b: '5' },
    { replace: null, apply: { a: '5', b: 5 }, pairs: [] },
    { a: 5, b: '5' },
  ],
  [
    '--apply takes the value of a new key unchanged, including nulls in it',
    {},
    { replace: null, apply: { a: { b: null } }, pairs: [] },
    { a: { b: null } },
  ],
]

for (const [title, before, changes, after] of MERGES) {
  test(`8.8 ${title}`, () => assert.equal(JSON.stringify(changedConfig(before, changes)), JSON.stringify(after)))
}

test('PostgreSQL parameters that were added in minor releases are not reported as unknown', async () => {
  const pairs = ['--pg', 'composite_type_mismatch=error', '--pg', 'output_plugin_libraries=pgoutput']
  const { err } = await testWorld({ orders: ORDERS }).run('edit-config', 'orders', '--force', ...pairs)
  assert.doesNotMatch(err, /no such parameter/)
})

test('8.8 a misspelled PostgreSQL parameter is refused, and an unknown one gets a warning', async () => {
  const world = testWorld({ orders: ORDERS })
  const refused = await world.run('edit-config', 'orders', '--pg', 'wrk_mem=8MB', '--pg', 'my.own=1')
  assert.equal(refused.code, 1)
  assert.match(refused.err, /postgresql\.parameters\.wrk_mem: PostgreSQL has no such parameter; is work_mem meant\?/)
  assert.doesNotMatch(refused.err, /my\.own/)
  assert.deepEqual(world.written, [])
  const told = await world.run('edit-config', 'orders', '--force', '--pg', 'of_our_own_build=1')
  assert.match(told.err, /of_our_own_build: PostgreSQL has no such parameter$/m)
  assert.equal(world.written.length, 1)
})

test("a parameter that only the leader's PostgreSQL knows is stored without --force, from an option and from the editor", async () => {
  const world = testWorld({ orders: ORDERS })
  const asked: string[] = []
  world.connect = ({ host }) => {
    const run = async (sql: string) => {
      if (sql.includes('current_setting')) asked.push(`${host} ${/ARRAY\[.*\]/.exec(sql)?.[0]}`)
      return { kind: 'rows', columns: [], rows: [['work_mem2']] } as const
    }
    return { kind: 'connected', session: { run, close: () => {} } }
  }
  world.input = ['y', 'y']
  world.edit = (text) => ({ code: 0, text: text.replace('work_mem:', 'work_mem2:') })
  for (const words of [['--pg', 'work_mem2=8MB'], []]) {
    const { code, err } = await world.run('edit-config', ...words)
    assert.deepEqual([code, err], [0, ''])
  }
  assert.equal(world.written.length, 2)

  asked.length = 0
  await world.run('edit-config', '--force', '--pg', 'work_mem=8MB', '--pg', 'my.own=1')
  assert.deepEqual(asked, [])
  const refused = await world.run('edit-config', '--pg', 'work_mem2=1', '--pg', 'wrk_mem=1', '--pg', "it's=1")
  assert.deepEqual(asked, ["10.20.0.11 ARRAY['work_mem2', 'wrk_mem']"])
  assert.match(refused.err, /Nothing was changed.*wrk_mem: PostgreSQL has no such parameter/s)
  assert.doesNotMatch(refused.err, /work_mem2/)
})

test('if the leader cannot be asked whether it knows a parameter, a warning gives the reason, and --force still stores the parameter', async () => {
  const { leader: _, ...leaderless } = ORDERS
  for (const [keys, reason] of [
    [ORDERS, /could not be asked whether it has work_mem2: 10.20.0.11:5432.*ECONNREFUSED/],
    [leaderless, /could not be asked whether it has work_mem2: orders has no leader/],
  ] as const) {
    const { code, err } = await testWorld({ orders: keys }).run('edit-config', '--force', '--pg', 'work_mem2=8MB')
    assert.match(err, reason)
    assert.equal(code, 0)
  }
})

test("a ttl or retry_timeout below Patroni's minimum gets a warning as long as Patroni runs any member", async () => {
  const argv = ['edit-config', '-q', '--force', '-s', 'ttl=5', '-s', 'loop_wait=1', '-s', 'retry_timeout=2']
  const ours = { version: '5.0.0' }
  const mixed = { ...ORDERS, 'members/db1': ours, 'members/db2': ours }
  const { err } = await testWorld({ orders: mixed }).run(...argv)
  assert.match(err, /ttl: Patroni \(db3\) uses 20, not 5/)
  assert.match(err, /retry_timeout: Patroni \(db3\) uses 3, not 2/)
  assert.doesNotMatch(err, /loop_wait/)
  assert.equal((await testWorld({ orders: { ...mixed, 'members/db3': ours } }).run(...argv)).err, '')
})

test('edit-config warns of split-brain when a change removes partner_site or sets keep_open, and still stores it', async () => {
  for (const change of ['=null', '.host=null', '.keep_open=true', '.port=5433']) {
    const world = testWorld({ orders: { ...ORDERS, config: { ...CONFIG, partner_site: { host: 'west1' } } } })
    const { code, err } = await world.run('edit-config', 'orders', '--force', '-s', `partner_site${change}`)
    assert.deepEqual([code, world.written.length, /split-brain.*--rejoin/.test(err)], [0, 1, change !== '.port=5433'])
  }
})

test("--replace, --apply and the editor keep the programs' state and say so, and --set changes it", async () => {
  const stored = { ttl: 30, recovered_at: 900, cluster_swap: { id: 'a' } }
  const copy = 'ttl: 20\nrecovered_at: 5\nstrict_mode_suspended: true'
  const edit = async (text: string, ...options: readonly string[]) => {
    const world = testWorld({ orders: { ...ORDERS, config: stored } })
    world.input = [text]
    world.edit = () => ({ code: 0, text })
    const { err } = await world.run('edit-config', '--force', ...options)
    return { err, value: world.written[0]?.value }
  }
  for (const options of [['--replace', '-'], ['--apply', '-'], []]) {
    const { err, value } = await edit(copy, ...options)
    assert.deepEqual(value, { ...stored, ttl: 20 })
    assert.match(err, /keeps its state there: recovered_at, strict_mode_suspended.*--set KEY=null/)
  }
  for (const options of [['-s', 'cluster_swap=null'], []])
    assert.deepEqual(await edit('ttl: 30\nrecovered_at: 900', ...options), {
      err: '',
      value: { ttl: 30, recovered_at: 900 },
    })
})

test('edit-config says which slots a change drops, and when', async () => {
  const slots = { cdc: { database: 'shop', plugin: 'pgoutput' }, dr: { type: 'physical' } }
  const config = { ttl: 30, slots, ignore_slots: [{ name: 'barman' }] }
  const warnings = async (...options: readonly string[]): Promise<string> => {
    const world = testWorld({ orders: { ...ORDERS, config } })
    world.input = ['ttl: 40']
    return (await world.run('edit-config', '--force', ...options)).err
  }
  assert.match(
    await warnings('--replace', '-'),
    /slots after 30 min without a consumer: cdc, dr\n.*ignore_slots.*barman/,
  )
  assert.match(await warnings('-s', 'slots.cdc=null'), /slots as soon as no consumer is connected: cdc\n$/)
  assert.match(await warnings('-s', 'slots.cdc.plugin=wal2json'), /unread changes are lost: cdc\n$/)
  assert.match(await warnings('-s', 'postgresql.use_slots=false'), /drops all physical slots/)
  assert.equal(await warnings('-s', 'slots.cdc.expendable=true'), '')
})

test('edit-config never stores the mask of a hidden value, even with --force', async () => {
  const world = testWorld({ orders: ORDERS })
  const { code, err } = await world.run('edit-config', '--force', '--pg', 'archive_command=<hidden>')
  assert.equal(code, 1)
  assert.match(err, /<hidden> is not the real value of postgresql.parameters.archive_command/)
  assert.deepEqual(world.written, [])
})

test("edit-config and demote-cluster refuse a source that consists of the cluster's own members", async () => {
  const edit = (hosts: string): string[] => ['edit-config', 'orders', '--force', '-s', `standby_cluster.host=${hosts}`]
  const own = '10.20.0.11,10.20.0.12'
  for (const command of [edit(own), ['demote-cluster', 'orders', '--force', '--host', own, '--port', '5432']]) {
    const world = testWorld({ orders: ORDERS })
    const { code, err } = await world.run(...command)
    assert.deepEqual([code, world.written, world.sent.filter(({ method }) => method === 'PATCH')], [1, [], []])
    assert.match(err, /would follow itself/)
  }
  assert.equal((await testWorld({ orders: ORDERS }).run(...edit('10.30.0.11'))).code, 0)
})
