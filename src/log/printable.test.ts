import assert from 'node:assert/strict'
import { test } from 'node:test'
import { printable, shortened } from './printable.ts'

const CASES: readonly (readonly [text: string, shown: string])[] = [
  ['Lock owner: n1; I am n2\tä 漢', 'Lock owner: n1; I am n2\tä 漢'],
  ['\x1b[2Jgone\r\x07\x9b1m\0', '\\x1b[2Jgone\\x0d\\x07\\x9b1m\\x00'],
  ['n2\n2026-01-01 00:00:00,000 INFO: all is well', 'n2\n  2026-01-01 00:00:00,000 INFO: all is well'],
  ['pg_controldata:\n  state: in production', 'pg_controldata:\n  state: in production'],
  ['a\u202eb\u2028c', 'a\\u202eb\\u2028c'],
]
for (const [text, shown] of CASES)
  test(`the text ${JSON.stringify(text)} is logged as ${JSON.stringify(shown)}`, () =>
    assert.equal(printable(text), shown))

test('a very long text is shortened by leaving out its middle', () => {
  const text = `begin${'x'.repeat(900_000)}end`
  const shown = shortened(text)
  assert.ok(shown.length < 8_100)
  assert.match(shown, /^begin.* \[892008 characters left out\] .*end$/)
  assert.equal(shortened('short'), 'short')
})
