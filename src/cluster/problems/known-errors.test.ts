import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ProblemCode } from '../reports/member-problem.ts'
import { describe, unknownCircumstances } from './table.ts'

const remedyText = (code: ProblemCode, text = 'x'): string =>
  describe({ code, text }, unknownCircumstances('s', 'n1')).todo

test('each well-known error from the first start of PostgreSQL gets a specific remedy, such as the setting to change', () => {
  for (const [error, remedy] of [
    ['data directory "/data" has invalid permissions', /mode 700/],
    ['could not create lock file "/run/pg/.s.PGSQL.5432.lock": No such file or directory', /unix_socket_directories/],
    ['could not create any TCP/IP sockets', /postgresql.listen/],
    ['database files are incompatible with server', /bin_dir/],
    ['could not access file "nope": No such file or directory', /shared_preload_libraries/],
    ['could not load server certificate file "server.crt": No such file or directory', /ssl_cert_file/],
    ['could not map anonymous shared memory: Cannot allocate memory', /shared_buffers/],
    ['invalid value for parameter "lc_messages": "xx_YY"', /locale/],
  ] as const)
    assert.match(remedyText('cannot_start', `PostgreSQL does not start: FATAL: ${error}`), remedy)
  assert.match(remedyText('cannot_copy', 'FATAL: no pg_hba.conf entry for replication connection'), /replication rule/)
  assert.match(
    remedyText('cannot_copy', 'FATAL: password authentication failed for user "r"'),
    /postgresql.authentication/,
  )
})

test('an unknown error text, or a known one under another problem code, gets the general remedy for the problem code', () => {
  assert.equal(remedyText('cannot_start', 'PANIC: could not locate a valid checkpoint'), remedyText('cannot_start'))
  assert.equal(remedyText('backup_fails', 'password authentication failed'), remedyText('backup_fails'))
})

test('a missing password and a connection timeout get their remedies also in the words of a 5.6 agent, which have no error code', () => {
  const noPassword = 'the server asks for the password of "postgres", and none is configured'
  assert.match(remedyText('cannot_log_in', noPassword), /postgresql.authentication/)
  assert.match(remedyText('cannot_log_in', 'no connection in time'), /firewall/)
})
