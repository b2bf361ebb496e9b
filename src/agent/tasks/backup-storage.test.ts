import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { JsonObject } from '../../cluster/text/json.ts'
import { archivingConflict } from './backup-storage.ts'

const FILE = '/var/lib/matriarch/pgbackrest-orders.conf'

function conflict(name: string, value: string, local: JsonObject = {}, isAltered = false): string {
  const config = { local: { postgresql: local }, document: { postgresql: local } }
  return archivingConflict([{ name, value, isAltered }], config, FILE) ?? ''
}

test("archive settings that the user has made conflict with setting up backups, but an archive_command that does nothing or is the agent's own does not", () => {
  assert.match(conflict('archive_command', 'PASSWORD=x push %p'), /^archive_command is set already[^=]*$/)
  assert.match(conflict('archive_library', 'basic_archive'), /^archive_library is set already/)
  assert.match(conflict('archive_mode', 'on', { recovery_conf: { restore_command: 'cp' } }), /^restore_command is set/)
  for (const value of ['', '/bin/true', `pgbackrest --config=${FILE} archive-push`])
    assert.equal(conflict('archive_command', value), '')
})

test('an archive setting from ALTER SYSTEM or the local file is reported if it would override the one that backups need', () => {
  assert.match(conflict('archive_mode', 'off', {}, true), /ALTER SYSTEM RESET archive_mode/)
  assert.match(
    conflict('archive_command', 'true', { parameters: { archive_command: 'true' } }),
    /its configuration file/,
  )
  assert.equal(conflict('archive_mode', 'on', { parameters: { archive_mode: 'on' } }), '')
})
