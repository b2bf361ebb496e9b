import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parametersFrom, valueOf } from '../../parameters.ts'
import { planRecoveryStart } from './control-file-minima.ts'

const WANTED = parametersFrom({ max_connections: 100, max_wal_senders: 20, hot_standby: 'on' })

test('a start in recovery gets the higher of each limit, and names the limits that pg_controldata does not show', () => {
  const control = { 'max_connections setting': '200', 'max_wal_senders setting': '10' }
  const { parameters, unchecked } = planRecoveryStart(WANTED, control, null)
  assert.deepEqual(parameters, parametersFrom({ max_connections: 200, max_wal_senders: 20, hot_standby: 'on' }))
  assert.deepEqual(unchecked, [
    'max_prepared_xacts setting',
    'max_locks_per_xact setting',
    'max_worker_processes setting',
  ])
})

test('a custom bootstrap runs without hot standby only if its recovery ends by itself', () => {
  for (const [keepExistingRecoveryConf, settings, hotStandby] of [
    [true, null, 'off'],
    [false, { recovery_target_action: 'Promote' }, 'off'],
    [false, { pause_at_recovery_target: false }, 'off'],
    [false, { recovery_target_action: 'pause' }, 'on'],
    [false, null, 'on'],
  ] as const) {
    const custom = { keepExistingRecoveryConf, recoveryConf: settings && parametersFrom(settings) }
    assert.equal(
      valueOf(planRecoveryStart(WANTED, {}, custom).parameters, 'hot_standby'),
      hotStandby,
      JSON.stringify(settings),
    )
  }
})
