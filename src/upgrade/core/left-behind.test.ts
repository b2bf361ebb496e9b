import assert from 'node:assert/strict'
import { test } from 'node:test'
import { notCarriedOver, type Setup } from './left-behind.ts'

const BARE: Setup = {
  scope: 'new',
  dynamic: {},
  hasBackups: false,
  server: { archives: false, parameters: [], byAlterSystem: [] },
}
const OLD: Setup = {
  scope: 'old',
  dynamic: { slots: { cdc: {}, matriarch_upgrade_1: {} }, postgresql: { callbacks: { on_start: 'x' } } },
  hasBackups: true,
  server: { archives: true, parameters: ['work_mem'], byAlterSystem: ['work_mem'] },
}

test('backups, slots, callbacks and settings that only the old cluster has are reported until the new cluster has them too', () => {
  const warnings = notCarriedOver(OLD, BARE, { virtual_ip: { ip: '192.0.2.1/24' }, watchdog: { mode: 'off' } })
  assert.match(
    warnings.join('\n'),
    /^old has backups and new has none.*\n.*: cdc\n.*: on_start\n.*: work_mem\n.*copy virtual_ip\. .*$/,
  )
  assert.deepEqual(notCarriedOver(OLD, OLD, {}), [])
})

test('if only the old cluster archives its WAL, that is reported even if Matriarch makes no backups of it', () => {
  assert.match(
    notCarriedOver({ ...OLD, hasBackups: false }, BARE, {})[0] ?? '',
    /old archives its WAL and new does not/,
  )
})
