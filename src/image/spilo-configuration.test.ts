import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Json } from '../cluster/text/json.ts'
import { initdbOptions } from './bootstrap-defaults.ts'
import { withImageDefaults } from './spilo-configuration.ts'
import { type Environment, Variables } from './variables.ts'

function options(initdb: readonly Json[], env: Environment = {}): unknown {
  const variables = new Variables({ ADD_IMAGE_DEFAULTS: 'true', LC_ALL: 'C.UTF-8', ...env })
  return withImageDefaults({ bootstrap: { initdb } }, variables, initdbOptions(variables))['bootstrap']
}

test("the image's default locale and checksums are added to the user's initdb options only if ADD_IMAGE_DEFAULTS is set", () => {
  const own = { 'auth-local': 'trust' }
  assert.deepEqual(options([own], { INITDB_LOCALE: 'de_DE' }), {
    initdb: [{ encoding: 'UTF8' }, { locale: 'de_DE.UTF-8' }, 'data-checksums', own],
  })
  assert.deepEqual(options([own], { ADD_IMAGE_DEFAULTS: '' }), { initdb: [own] })
})

test("a locale in the user's initdb options overrides the image's, and data-checksums: false switches checksums off", () => {
  const off = { 'data-checksums': 'false' }
  assert.deepEqual(options([{ locale: 'C' }, off]), { initdb: [{ locale: 'C' }, 'no-data-checksums'] })
  assert.deepEqual(options([off], { LC_ALL: 'de_DE.UTF-8' }), { initdb: ['no-data-checksums'] })
})
