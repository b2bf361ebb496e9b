import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isObject } from '../../cluster/text/json.ts'
import { withNamesAsText } from './texts.ts'
import { parseYaml } from './yaml.ts'

function read(text: string) {
  const yaml = parseYaml(text)
  assert.ok(yaml.kind === 'document' && isObject(yaml.value))
  return withNamesAsText(yaml.value, yaml)
}

test('an unquoted name or password such as 0123 is read as Patroni reads it, and is reported if the result differs from what is written', () => {
  const table: readonly (readonly [written: string, text: string | null, isAmbiguous: boolean])[] = [
    ['0123', '83', true],
    ['1_000', '1000', true],
    ['12:30', '750', true],
    ['1.10', '1.1', true],
    ['yes', 'True', true],
    ['0x1F', '31', true],
    ['12345', '12345', false],
    ['2020-01-01', '2020-01-01', false],
    ['"0123"', '0123', false],
    ['~', null, false],
    ['', null, false],
  ]
  for (const [written, text, isAmbiguous] of table)
    for (const key of ['name', 'password']) {
      const { document, ambiguous } = read(`a:\n- {b: {${key}: ${written}}}`)
      assert.deepEqual(document, { a: [{ b: { [key]: text } }] }, written)
      assert.deepEqual(ambiguous, isAmbiguous ? [['a', 0, 'b', key]] : [], written)
    }
})

test('a numeric password becomes text at an anchor, at its alias and through a merge key, while a port stays a number', () => {
  const { document } = read('x: &x {password: 0123, port: 0123}\na: *x\nb: {<<: *x, ttl: 10}')
  const section = { password: '83', port: 83 }
  assert.deepEqual(document, { x: section, a: section, b: { ...section, ttl: 10 } })
})
