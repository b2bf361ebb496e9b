import assert from 'node:assert/strict'
import { test } from 'node:test'
import { version } from '../../cluster/keys/stored.ts'
import { EMPTY_VIEW } from '../../cluster/keys/view.ts'
import type { JsonObject } from '../../cluster/text/json.ts'
import { at } from '../../config/document-path.ts'
import { mergePatch } from '../../config/merge.ts'
import { dynamicFindings } from '../../config/validation/dynamic-findings.ts'
import { groupOf } from '../dcs/snapshot.ts'
import { setupObstacle, withBackups } from './setup-plan.ts'

const WANTED = { storageId: 'a1', file: '/etc/x.conf', stanza: 'orders', replicasFromBackup: false }
const obstacle = (document: JsonObject): string | null =>
  setupObstacle(groupOf(null, { ...EMPTY_VIEW, config: { version: version('1'), valid: true, document } }))

test('the configuration from backups --setup has a retention and a restore test, and edit-config finds no fault with it', () => {
  const made = withBackups({}, { ...WANTED, replicasFromBackup: true })
  assert.deepEqual([at(made, ['backup', 'keep_full']), at(made, ['backup', 'test_restore'])], [4, 'sunday 06:00'])
  assert.deepEqual(at(made, ['postgresql', 'create_replica_methods']), ['pgbackrest', 'basebackup'])
  assert.deepEqual(dynamicFindings(made), [])
})

test('running backups --setup again keeps the settings that the user has changed or removed since the first run', () => {
  const first = withBackups({}, { ...WANTED, replicasFromBackup: true })
  const changed = mergePatch(first, { backup: { keep_full: null, full: 'daily 01:00' } })
  assert.deepEqual(withBackups(changed, WANTED), changed)
  assert.equal(obstacle(changed), null)
})

test('the set-up is refused if backups were configured by hand, in a pause, and in a standby cluster', () => {
  for (const backup of [{ tool: 'wal-g' }, { command: 'sudo pgbackrest' }, { external: true }, { repository: 2 }])
    assert.match(obstacle({ backup }) ?? '', /configured by hand/)
  assert.match(obstacle({ pause: true }) ?? '', /paused/)
  assert.match(obstacle({ standby_cluster: { host: 'a' } }) ?? '', /standby cluster/)
  assert.equal(obstacle({ backup: { full: 'daily 01:00' } }), null)
})
