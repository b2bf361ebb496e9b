import assert from 'node:assert/strict'
import { test } from 'node:test'
import { childEnvironment, scriptEnvironment, serverEnvironment } from './child-environment.ts'

const OWN = {
  PATH: '/bin',
  PATRONI_SUPERUSER_PASSWORD: 'secret',
  KUBERNETES_SERVICE_HOST: '10.0.0.1',
  NOTIFY_SOCKET: '/run/notify',
  PG_MALLOC_ARENA_MAX: '2',
}

test('9.1 child processes do not inherit the environment variables that configure the agent', () => {
  assert.deepEqual(childEnvironment(OWN, { PGPASSFILE: '/p' }), {
    PATH: '/bin',
    KUBERNETES_SERVICE_HOST: '10.0.0.1',
    NOTIFY_SOCKET: '/run/notify',
    PG_MALLOC_ARENA_MAX: '2',
    PGPASSFILE: '/p',
  })
})

test('1.5 PostgreSQL inherits no variables of the agent or of Kubernetes, nor NOTIFY_SOCKET, and gets PG_MALLOC_ARENA_MAX as MALLOC_ARENA_MAX', () => {
  assert.deepEqual(serverEnvironment(OWN), { PATH: '/bin', MALLOC_ARENA_MAX: '2' })
})

test('9.1 the variables that an administrator set for psql do not change how PostgreSQL and its programs log in', () => {
  const shell = { PATH: '/bin', PGPASSWORD: 'of the DBA', PGHOSTADDR: '10.0.0.9', PGOPTIONS: '-c statement_timeout=1' }
  const kept = { PATH: '/bin', PGHOST: '/run/postgresql', PGSSLROOTCERT: '/ca', PGPASSFILE: '/pgpass', PGDATA: '/data' }
  assert.deepEqual(childEnvironment({ ...shell, ...kept }), kept)
  assert.deepEqual(serverEnvironment({ ...shell, ...kept }), kept)
  assert.deepEqual(childEnvironment(shell, { PGOPTIONS: '-c x=1' }), { PATH: '/bin', PGOPTIONS: '-c x=1' })
  assert.deepEqual(scriptEnvironment({ ...shell, PATRONI_NAME: 'a' }), shell, "callbacks are the administrator's own")
})
