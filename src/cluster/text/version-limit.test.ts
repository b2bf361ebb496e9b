import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseVersionLimit } from './version-limit.ts'

test('a release becomes its server_version_num, in both of the numberings of PostgreSQL', () => {
  const releases = { '9.6.24': 90_624, '10.0': 100_000, '16.10': 160_010, '16.1.2': 160_001, '016.04': 160_004 }
  for (const [text, number] of Object.entries(releases))
    assert.deepEqual(parseVersionLimit(text), { kind: 'version', number })
})

test('a major version alone, a JSON number and other texts name no release', () => {
  for (const value of ['16', '9.6', '09.6', '1.2.3.4', '16.10000', '', '16.4 ', '18beta1', 16.4, null])
    assert.equal(parseVersionLimit(value).kind, 'refused', String(value))
})
