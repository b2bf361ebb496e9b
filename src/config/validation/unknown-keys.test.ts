import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { JsonObject } from '../../cluster/text/json.ts'
import { unknownKeys } from './unknown-keys.ts'

const warnings = (document: JsonObject): readonly string[] =>
  unknownKeys(document).map(({ path, message }) => `${path.join('.')} ${message}`)

test('a section of the top level that is indented into another section gets a warning', () => {
  for (const parent of ['postgresql', 'bootstrap'])
    for (const key of ['watchdog', 'tags'])
      assert.deepEqual(warnings({ [parent]: { [key]: { mode: 'required' } } }), [
        `${parent}.${key} has no effect here: it belongs at the top level of the file`,
      ])
})

test('a section under postgresql that may configure a method of creating replicas gets no warning, even if it has the name of a top-level section', () => {
  assert.deepEqual(warnings({ postgresql: { barman: { retries: 2 }, kubernetes: { command: 'copy' } } }), [])
})
