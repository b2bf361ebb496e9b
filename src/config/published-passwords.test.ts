import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isPublishedPassword, publishedPasswordKeys } from './published-passwords.ts'

test('placeholders and the passwords of the manual are published, and those that resemble them are not', () => {
  for (const one of ['change-me', 'change-me-12', '#FIXME', 'secret']) assert.ok(isPublishedPassword(one), one)
  for (const one of ['', 'change-me-3-times', 'top secret']) assert.ok(!isPublishedPassword(one), one)
})

test('the keys with a published password are named, except those of an external DCS', () => {
  const document = {
    restapi: { auth: 'admin:change-me-1', routers: { password: 'secret' } },
    raft: { password: 83 },
    etcd3: { password: 'secret' },
    postgresql: { authentication: { superuser: { password: 'kX3v' }, rewind: { password: '#FIXME' } } },
  }
  assert.deepEqual(publishedPasswordKeys(document), [
    'postgresql.authentication.rewind.password',
    'restapi.auth',
    'restapi.routers.password',
    'raft.password',
  ])
})
