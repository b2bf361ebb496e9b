import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { JsonObject } from '../../cluster/text/json.ts'
import type { Config } from '../../config/types.ts'
import { bootstrapRefusal } from './refusal.ts'

function refusal(local: JsonObject, method: string, isStandbyCluster = false): string | null {
  const config = {
    local,
    bootstrap: { method, pgHba: [] },
    postgresql: { superuser: { password: 'x' }, parameters: {}, section: {} },
  }
  return bootstrapRefusal(config as unknown as Config, isStandbyCluster)
}

const SHARED = {
  postgresql: { authentication: { superuser: { password: 'change-me-3' } } },
  restapi: { routers: { password: 'secret' } },
}

test('published passwords stop initdb and a custom bootstrap, but not the second cluster of an upgrade', () => {
  for (const method of ['initdb', 'from_backup'])
    assert.match(refusal(SHARED, method) ?? '', /superuser.password and restapi.routers.password/)
  assert.equal(refusal(SHARED, 'upgrade'), null)
})

test('a standby cluster may have only those published passwords that it must share with its source', () => {
  assert.equal(refusal(SHARED, 'initdb', true), null)
  const own = { ...SHARED, restapi: { authentication: { password: 'change-me-1' } } }
  assert.match(refusal(own, 'initdb', true) ?? '', /value of restapi.authentication.password\./)
})
