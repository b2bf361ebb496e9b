import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { JsonObject } from '../../../cluster/text/json.ts'
import { parametersFrom } from '../../parameters.ts'
import { HEADER } from '../files/layout.ts'
import { addedSettings } from './edits.ts'
import { type EditFacts, ineffectiveSettingsText } from './idle-edits.ts'

function text(local: JsonObject, more: Partial<EditFacts> = {}, section: JsonObject = {}): string | null {
  return ineffectiveSettingsText({
    config: { local, dynamic: { ttl: 30 }, postgresql: { section } },
    firstBootstrap: { ttl: 20, loop_wait: 5 },
    recoveryConf: new Map(),
    written: parametersFrom({ max_connections: 100, wal_level: 'replica', port: 5432 }),
    live: new Map(),
    dropped: [],
    altered: [],
    included: [],
    ...more,
  })
}

const local = (parameters: JsonObject): JsonObject => ({ postgresql: { parameters } })

test('a key of the local file that has an effect only in the dynamic configuration is reported, unless both have the same value', () => {
  assert.equal(text({ ttl: 30, ...local({ max_connections: 100, wal_level: 'hot_standby', work_mem: '1MB' }) }), null)
  assert.equal(
    text({ ttl: 60, ...local({ max_connections: 200 }) }),
    'max_connections, ttl in the local file has no effect here: it counts only in the dynamic configuration (edit-config)',
  )
  assert.equal(text({ loop_wait: 10, postgresql: { use_slots: true } }), null, 'the defaults')
  assert.match(text(local({ port: 5433 })) ?? '', /^port .* follows from `postgresql.listen`/)
  assert.match(
    text({}, {}, { parameters_replica: { max_connections: 5, jit: 'on' } }) ?? '',
    /^max_connections for one role/,
  )
})

test('bootstrap.dcs is reported only if it has changed since the agent started, and only while the DCS lacks that change', () => {
  assert.equal(text({ bootstrap: { dcs: { ttl: 30, loop_wait: 5 } } }), null)
  assert.match(text({ bootstrap: { dcs: { ttl: 20, loop_wait: 2 } } }) ?? '', /^loop_wait in bootstrap.dcs: no effect/)
})

test('a setting in recovery_conf that only the agent may choose is reported, unless it has the value that the agent chose', () => {
  const of = (recovery: JsonObject) => text({}, { recoveryConf: parametersFrom(recovery) })
  assert.equal(of({ recovery_target_timeline: 'latest', restore_command: 'x' }), null)
  assert.equal(
    of({ primary_conninfo: 'password=secret', recovery_target_name: 'x' }),
    'primary_conninfo, recovery_target_name in postgresql.recovery_conf: no effect. Only the agent sets that',
  )
})

test('a setting that was dropped from postgresql.conf is no longer reported once an included file has it, and a long list of names is shortened', () => {
  const dropped = 'a b c d e f g h i'.split(' ').map((name) => ({ name, value: '1', file: 'postgresql.conf' }))
  const included = [{ name: 'a', value: '1', file: 'postgresql.base.conf', isNew: true }]
  assert.match(text({}, { dropped, included }) ?? '', /^b, c, d, e, f, g and 2 more in postgresql.conf: dropped/)
})

test("lines that were added by hand to an earlier agent's postgresql.conf are distinguished from the lines that it wrote", () => {
  const own = `include 'postgresql.base.conf'\n\nDateStyle = 'ISO'\nident_file = '/i'\nport = '1'\nhba_file = '/h'\n\n# recovery.conf\nprimary_slot_name = 'a'\n`
  assert.equal(addedSettings(`${HEADER}${own}`).size, 0)
  const edited = `${own.replace("port = '1'", 'port = 2')}work_mem = '1MB'\n`
  assert.deepEqual(Object.fromEntries(addedSettings(`${HEADER}${edited}`)), { port: '2', work_mem: '1MB' })
  assert.equal(addedSettings(edited).size, 0, 'a file of initdb or of a package')
})

test('a change of bootstrap.pg_hba is reported, unless postgresql.pg_hba has it too', () => {
  const of = (pg_hba: string[], section: JsonObject = {}) =>
    text({ bootstrap: { pg_hba } }, { firstRules: ['a', 'b'] }, section)
  for (const rules of [['a', 'b', 'c'], ['a']]) assert.match(of(rules) ?? '', /^pg_hba in bootstrap: no effect/)
  assert.deepEqual([of(['a', 'b']), of([]), of(['a', 'b', 'c'], { pg_hba: ['c'] })], [null, null, null])
})
