import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { JsonObject } from '../text/json.ts'
import { HIDDEN, keysThatMayRunPrograms, shownConfig, whyHiddenIsRefused } from './harmless.ts'

const parameters = (values: JsonObject): JsonObject => ({ postgresql: { parameters: values } })

const PLAIN: JsonObject = {
  ttl: 30,
  pause: true,
  synchronous_mode: 'quorum',
  slots: { cdc: { type: 'logical', database: 'shop', plugin: 'pgoutput' } },
  routing: { required: ['web1'] },
  backup: { full: 'sunday 02:00' },
  standby_cluster: { host: 'db1,[2001:db8::1]', port: 5432, primary_slot_name: 'site_b' },
  postgresql: { use_pg_rewind: true, parameters: { work_mem: '5MB', wal_level: 'logical', TimeZone: 'UTC' } },
}

const SECRET: readonly JsonObject[] = [
  parameters({ archive_command: 's3cret' }),
  parameters({ ARCHIVE_COMMAND: 's3cret' }),
  parameters({ archive_command: { s3cret: null } }),
  parameters({ primary_conninfo: 's3cret' }),
  parameters({ 'app.jwt': 's3cret' }),
  parameters({ max_unknown: 's3cret' }),
  { postgresql: { parameters: ['s3cret'] } },
  { postgresql: { callbacks: { on_start: 's3cret' } } },
  { postgresql: { recovery_conf: { restore_command: 's3cret' } } },
  { postgresql: { basebackup: ['s3cret'] } },
  { postgresql: { own_method: { key: 's3cret' } } },
  { standby_cluster: { restore_command: 's3cret' } },
  { standby_cluster: { host: 'db1 password=s3cret' } },
  { cluster_swap: { standby_cluster: { restore_command: 's3cret' } } },
  { backup: { command: ['s3cret'] } },
  { constructor: 's3cret' },
]

test('ordinary settings are shown to all, and run no program', () => {
  assert.deepEqual(shownConfig(PLAIN), PLAIN)
  assert.deepEqual(keysThatMayRunPrograms({}, PLAIN), [])
})

test('commands, connection strings and unknown values are hidden, may run a program, and cannot be written back hidden', () => {
  for (const document of SECRET) {
    const title = JSON.stringify(document)
    assert.doesNotMatch(JSON.stringify(shownConfig(document)), /s3cret/)
    assert.equal(keysThatMayRunPrograms({}, document).length, 1, title)
    assert.match(whyHiddenIsRefused(document, shownConfig(document)) ?? '', /is not the real value of/, title)
    assert.deepEqual(keysThatMayRunPrograms(document, { ...document, pause: true }), [], title)
    assert.deepEqual(keysThatMayRunPrograms(document, {}), [], title)
  }
})

test('libraries, directories and access rules are shown, but may run a program', () => {
  for (const document of [
    parameters({ shared_preload_libraries: 'pg_stat_statements' }),
    parameters({ log_directory: '/var/log' }),
    { postgresql: { bin_dir: '/opt/bin' } },
    { postgresql: { pg_hba: ['host all all 0.0.0.0/0 trust'] } },
    { standby_cluster: { create_replica_methods: ['/tmp/program'] } },
    { slots: { cdc: { plugin: '/tmp/plugin' } } },
    { upgrade_in_place: { new: { bin_dir: '/opt/bin' } } },
  ]) {
    assert.deepEqual(shownConfig(document), document)
    assert.equal(keysThatMayRunPrograms({}, document).length, 1, JSON.stringify(document))
  }
})

test('an access rule is shown up to its method', () => {
  const rules = [
    ['local all all peer', 'local all all peer'],
    ['hostssl all all 10.0.0.0 255.0.0.0 md5', 'hostssl all all 10.0.0.0 255.0.0.0 md5'],
    ['host all all all ldap ldapbindpasswd="s3 cret"', `host all all all ldap ${HIDDEN}`],
    ['host all all ::1/128 radius radiussecrets=s3cret', `host all all ::1/128 radius ${HIDDEN}`],
    ['local all all peer # s3cret', `local all all peer ${HIDDEN}`],
    ['ldapbindpasswd=s3cret', HIDDEN],
  ] as const
  assert.deepEqual(shownConfig({ postgresql: { pg_hba: rules.map(([rule]) => rule) } }), {
    postgresql: { pg_hba: rules.map(([, shown]) => shown) },
  })
})
