import assert from 'node:assert/strict'
import { test } from 'node:test'
import { archiverFindings, archiverIn } from './check.ts'

test('pgBackRest or WAL-G is recognised in an archive_command only if the command runs that tool to push WAL', () => {
  const program = (command: string): string | undefined => archiverIn(command)?.program
  assert.equal(program('test ! -e x && pgbackrest --config=/etc/pgbackrest --stanza=a archive-push %p'), 'pgbackrest')
  assert.equal(program('envdir /etc/env "/opt/bin/wal-g" wal-push %p'), '/opt/bin/wal-g')
  for (const command of ['', '/bin/true', 'cp %p /srv/pgbackrest /%f']) assert.equal(program(command), undefined)
})

test('a backup tool that is too old for the new PostgreSQL version blocks the upgrade, and one whose support is unknown gives a warning', () => {
  const verdict = (tool: 'pgbackrest' | 'wal-g', version: string | null, major: number): string =>
    archiverFindings({ tool, program: tool }, version, major)
      .map(({ severity, text, todo }) => `${severity} ${text} ${todo[0]}`)
      .join()
  assert.match(verdict('pgbackrest', '2.45', 18), /^error pgBackRest 2.45 .* at least 2.55,/)
  assert.match(verdict('pgbackrest', '2.53', 17), /^error .* at least 2.53.1,/)
  assert.match(verdict('pgbackrest', '2.45', 99), /^error /)
  assert.match(verdict('wal-g', '2.0.0', 15), /^error WAL-G 2.0.0 /)
  assert.deepEqual([verdict('pgbackrest', '2.55.0', 18), verdict('wal-g', '3.0.7', 15)], ['', ''])
  for (const version of ['2.55.1', '2.59.1'])
    assert.match(verdict('pgbackrest', version, 19), /^error .* at least 2.59.2,/)
  assert.equal(verdict('pgbackrest', '2.60.0', 19), '')
  for (const major of [16, 17, 18]) assert.equal(verdict('wal-g', '3.0.9', major), '')
  assert.match(verdict('wal-g', '3.0.8', 18), /^warning It is unknown whether WAL-G 3.0.8 supports/)
  assert.match(verdict('wal-g', '3.0.9', 19), /^warning It is unknown whether WAL-G 3.0.9 supports/)
  assert.match(verdict('pgbackrest', '2.60', 99), /^warning It is unknown whether pgBackRest 2.60 supports/)
  assert.match(verdict('pgbackrest', null, 17), /^warning .* tells no version on this host/)
})
