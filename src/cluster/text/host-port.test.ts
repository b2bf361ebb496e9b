import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isOneHost, splitHostPort } from './host-port.ts'

const CASES: readonly (readonly [string, string, string | null])[] = [
  ['db.example,[2001:db8::7], ::1:6432', 'db.example,2001:db8::7,::1', '6432'],
  [':5432', '', '5432'],
  ['db', 'db', '5432'],
  ['0.0.0.0:6000', '0.0.0.0', '6000'],
  ['[::1]:6000', '::1', '6000'],
]

for (const [text, host, port] of CASES)
  test(`configuration.md 1.5: '${text}' is host '${host}' and port ${port}`, () => {
    assert.deepEqual(splitHostPort(text, 5432), { host, port })
  })

test('an advertised address must name exactly one host', () => {
  for (const good of ['db1:5432', 'db1', '10.0.0.1:5432', '[::1]:5432', 'db_1.example.org:1'])
    assert.equal(isOneHost(good), true, good)
  for (const bad of ['10.0.0.1 10.0.0.2:5432', 'a,b:5432', 'http://a:8008', '', ' db1:5432', 'user@db1:5432'])
    assert.equal(isOneHost(bad), false, bad)
})
