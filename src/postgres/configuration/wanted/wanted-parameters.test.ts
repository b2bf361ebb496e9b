import assert from 'node:assert/strict'
import { test } from 'node:test'
import { configOf } from '../../../../test/support/member.ts'
import { STRICT_PLACEHOLDER } from '../../../cluster/connections/standby-names.ts'
import type { Role } from '../../../cluster/instance.ts'
import { clusterSettings, DEFAULT_TIMING } from '../../../cluster/settings/settings.ts'
import type { JsonObject } from '../../../cluster/text/json.ts'
import { type Parameters, parametersFrom, valueOf } from '../../parameters.ts'
import { limitsToRaise } from './control-file-minima.ts'
import { wantedParameters, withModernRecoveryNames } from './wanted-parameters.ts'

interface Given {
  readonly version?: number
  readonly dynamic?: JsonObject
  readonly role?: Role
  readonly syncNames?: string | null
  readonly recoveryConf?: JsonObject
  readonly hasCitus?: true
}

function wanted(parameters: JsonObject, given: Given) {
  const { version = 170000, dynamic = {}, role = 'primary', syncNames, recoveryConf = {}, hasCitus } = given
  const postgresql = { configDir: '/etc/pg', listen: '192.0.2.1,[::1]:6000', useUnixSocket: false, recoveryConf }
  const citus = hasCitus ? { group: 0, database: 'app' } : null
  const config = { ...configOf('node-1', '/m', 1, '', { parameters, postgresql }), citus }
  return wantedParameters({ config, version, role, syncNames, settings: clusterSettings(dynamic, DEFAULT_TIMING) })
}

const plain = (parameters: Parameters) => Object.fromEntries([...parameters].map(([name, { value }]) => [name, value]))

const NAMES = 'synchronous_standby_names'
const SLOTS = 'synchronized_standby_slots'
const ON = { synchronous_mode: true }
const STRICT = { ...ON, synchronous_mode_strict: true }
const MANAGED = { synchronous_mode: 'quorum', manage_synchronized_standby_slots: true }
const V12 = { version: 120000 }

const CASES: readonly (readonly [configured: JsonObject, given: Given, result: Record<string, string | null>])[] = [
  [
    { port: 1, config_file: '/x' },
    {},
    { port: '6000', listen_addresses: '192.0.2.1,::1', cluster_name: 'demo', config_file: null },
  ],
  [{ wal_level: 'Hot_Standby' }, {}, { wal_level: 'replica', restart_after_crash: null }],
  [{ wal_level: 'logical' }, {}, { wal_level: 'logical' }],
  [{}, {}, { wal_keep_size: '128MB', wal_keep_segments: null }],
  [{ wal_keep_segments: 10 }, {}, { wal_keep_size: '160MB', wal_keep_segments: null }],
  [{ wal_keep_segments: 10, wal_keep_size: '1GB' }, {}, { wal_keep_size: '1GB' }],
  [{}, V12, { wal_keep_segments: '8', wal_keep_size: null }],
  [{ wal_keep_size: '100MB' }, V12, { wal_keep_segments: '6', wal_keep_size: null }],
  [{ wal_keep_segments: 10, wal_keep_size: '1GB' }, V12, { wal_keep_segments: '10' }],
  [{ hba_file: 'hba', ident_file: '/ident' }, {}, { hba_file: '/etc/pg/hba', ident_file: '/ident' }],
  [{ [NAMES]: 'a' }, {}, { [NAMES]: 'a' }],
  [{ [NAMES]: 'a' }, { role: 'replica', syncNames: 'x' }, { [NAMES]: 'a' }],
  [{ [NAMES]: 'a' }, { syncNames: 'x' }, { [NAMES]: 'x' }],
  [{}, { syncNames: null }, { [NAMES]: null }],
  [{ [NAMES]: 'a' }, { dynamic: ON }, { [NAMES]: null }],
  [{ [NAMES]: 'a' }, { dynamic: ON, syncNames: 'x' }, { [NAMES]: 'x' }],
  [{ [NAMES]: 'a' }, { dynamic: ON, role: 'replica', syncNames: 'x' }, { [NAMES]: 'x' }],
  [{ [NAMES]: 'a' }, { dynamic: ON, role: 'replica', syncNames: null }, { [NAMES]: null }],
  [{ [NAMES]: 'a' }, { dynamic: STRICT }, { [NAMES]: STRICT_PLACEHOLDER }],
  [{}, { dynamic: STRICT, role: 'promoted' }, { [NAMES]: STRICT_PLACEHOLDER }],
  [{}, { dynamic: STRICT, role: 'replica' }, { [NAMES]: null }],
  [{ [NAMES]: 'a' }, { dynamic: { ...ON, standby_cluster: { host: 'b' } }, role: 'standby_leader' }, { [NAMES]: 'a' }],
  [{ [SLOTS]: 'other' }, { dynamic: MANAGED, syncNames: 'ANY 1 ("node-2","node-3")' }, { [SLOTS]: 'node_2,node_3' }],
  [{ [SLOTS]: 'other' }, { dynamic: MANAGED, syncNames: STRICT_PLACEHOLDER }, { [SLOTS]: null }],
  [{ [SLOTS]: 'node_1, node_2,other' }, { dynamic: ON, syncNames: 'x' }, { [SLOTS]: 'node_2,other' }],
  [{}, { dynamic: MANAGED, syncNames: 'x', version: 160000 }, { [SLOTS]: null }],
  [
    { max_connections: 50 },
    { hasCitus: true },
    { max_prepared_transactions: '100', wal_level: 'logical', 'citus.local_hostname': '192.0.2.1' },
  ],
  [
    { shared_preload_libraries: 'a, citus,"my lib"', max_prepared_transactions: 7 },
    { hasCitus: true },
    { shared_preload_libraries: 'citus,a,"my lib"', max_prepared_transactions: '7' },
  ],
]

for (const [configured, given, result] of CASES)
  test(`the configured parameters ${JSON.stringify(configured)}, on a member with ${JSON.stringify(given)}, make the agent want ${JSON.stringify(result)}`, () => {
    const { parameters } = wanted(configured, given)
    for (const [name, value] of Object.entries(result)) assert.equal(valueOf(parameters, name) ?? null, value, name)
  })

test('a recovery setting in parameters moves to recovery_conf, and overrides the value there', () => {
  const recoveryConf = { restore_command: 'a', trigger_file: 'go', standby_mode: 'on' }
  const found = wanted({ Restore_Command: 'b' }, { recoveryConf })
  assert.deepEqual(plain(found.recoveryConf), { restore_command: 'b', promote_trigger_file: 'go' })
  assert.equal(found.parameters.has('restore_command'), false)
})

test('a recovery setting from before PostgreSQL 12 is translated to its current name, unless that name is configured too', () => {
  const today = (given: JsonObject) => plain(withModernRecoveryNames(parametersFrom(given)))
  assert.deepEqual(today({ pause_at_recovery_target: false }), { recovery_target_action: 'promote' })
  assert.deepEqual(today({ pause_at_recovery_target: true }), { recovery_target_action: 'pause' })
  const both = { recovery_target_action: 'shutdown', promote_trigger_file: 'new' }
  assert.deepEqual(today({ ...both, pause_at_recovery_target: false, trigger_file: 'old' }), both)
})

test('a server in recovery gets a limit such as max_connections from pg_control if the configured value is lower or missing', () => {
  const control = {
    'max_connections setting': '200',
    'max_wal_senders setting': '5',
    'max_prepared_xacts setting': '0',
  }
  assert.deepEqual(limitsToRaise(parametersFrom({ max_connections: 100, max_wal_senders: 5 }), control), {
    max_connections: { old_value: '200', new_value: '100' },
    max_prepared_transactions: { old_value: '0', new_value: '' },
  })
})
