import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isUserBackend } from './watched-server.ts'

const AUXILIARY = [
  'postgres: checkpointer',
  'postgres: demo: checkpointer ',
  'postgres: demo: logger ',
  'postgres: demo: walsender replicator 10.0.0.2(41234) streaming 0/3000060',
  'postgres: demo: walreceiver streaming 0/3000060',
  'postgres: demo: startup recovering 000000010000000000000003',
  'postgres: demo: logical replication launcher',
  'postgres: demo: logical replication apply worker for subscription 16390',
  'postgres: demo: io worker 0',
  'postgres: bgworker: something  ',
  'postgres: archiver process   last was 000000010000000000000003',
]
const USERS = [
  'postgres: demo: app shop 10.0.0.9(40000) idle',
  'postgres: app shop [local] INSERT',
  'postgres: demo: writer shop 10.0.0.9(40000) COMMIT',
  'postgres: logger shop ::1(40000) idle',
  '/usr/lib/postgresql/15/bin/postgres -D /pgdata',
  'postgres: writers shop [local] idle',
]

for (const title of AUXILIARY)
  test(`1.7 a process with the title '${title}' is not taken for a client backend`, () => {
    assert.equal(isUserBackend(title), false)
  })
for (const title of USERS)
  test(`1.7 a process with the title '${title}' is recognized as a client backend`, () => {
    assert.equal(isUserBackend(title), true)
  })
