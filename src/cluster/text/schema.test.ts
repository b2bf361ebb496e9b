import assert from 'node:assert/strict'
import { test } from 'node:test'
import { toJsonSchema } from '@valibot/to-json-schema'
import * as v from 'valibot'
import * as s from './schema.ts'

const { goodItems, lazy, listOf, mapOf, object, or, orAbsent, orNull, own, read } = s

const Member = lazy(() =>
  object({
    name: v.string(),
    lag: orNull(v.number()),
    paused: or(v.boolean(), false),
    site: orAbsent(v.string()),
    slots: listOf(v.string()),
    positions: mapOf(v.number()),
  }),
)
const BARE = { name: 'a', lag: null, paused: false, slots: [], positions: {} }

test('a missing or damaged field falls back, and an unknown one is dropped', () => {
  assert.deepEqual(read(Member, { name: 'a' }), BARE)
  assert.deepEqual(read(Member, { name: 'a', lag: '1', paused: 1, site: 2, slots: {}, positions: [1], x: 1 }), BARE)
})

test('a document without a field that has no fallback is unreadable, and so is a list', () => {
  for (const json of [undefined, null, 'a', {}, { name: 1 }]) assert.equal(read(Member, json), null)
  assert.equal(read(object({ lag: orNull(v.number()) }), []), null)
  assert.equal(read(goodItems(v.string()), {}), null)
})

test('a list and a map lose only their bad items', () => {
  const member = read(Member, { name: 'a', site: 'x', slots: ['s', 1, 't'], positions: { b: 1, c: null } })
  assert.deepEqual(member, { ...BARE, site: 'x', slots: ['s', 't'], positions: { b: 1 } })
})

test('a member may have the name of something that every object inherits', () => {
  const text = '{"__proto__":1,"constructor":2,"prototype":3}'
  const map = read(mapOf(v.number()), JSON.parse(text)) ?? {}
  assert.equal(JSON.stringify(map), text)
  assert.deepEqual([own(map, '__proto__'), own(map, 'toString')], [1, undefined])
})

test('a lazy schema is built once, at its first use', () => {
  let builds = 0
  const schema = lazy(() => {
    builds += 1
    return v.string()
  })
  assert.equal(builds, 0)
  assert.deepEqual([read(schema, 'a'), read(schema, 'b'), builds], ['a', 'b', 1])
})

test('the schemas convert to JSON Schema', () => {
  const { properties, required } = toJsonSchema(Member.getter(undefined))
  assert.deepEqual(required, ['name', 'lag', 'paused', 'slots', 'positions'])
  assert.deepEqual(properties?.['slots'], { type: 'array', items: { type: 'string' } })
})

const Leader = s.snakeCase({
  connUrl: s.text,
  isPaused: s.named('pause', s.sparse(s.flag)),
  renewal: s.orAbsent(s.count),
  stalls: s.listOf(s.snakeCase({ forMs: s.orNull(s.number) })),
})

test('one declaration reads a document and prints it again, with its own keys in its own order', () => {
  const value = { stalls: [{ forMs: null }], renewal: 0, isPaused: true, connUrl: 'u' }
  const printed = s.print(Leader, value)
  assert.equal(JSON.stringify(printed), '{"conn_url":"u","pause":true,"renewal":0,"stalls":[{"for_ms":null}]}')
  assert.deepEqual(read(Leader, printed), value)
  assert.deepEqual(s.print(Leader, { connUrl: '', isPaused: false, stalls: [] }), { conn_url: '', stalls: [] })
})

test('a tagged object has the fields of its kind, and an unknown kind is unreadable', () => {
  const Message = s.tagged('kind', { stop: {}, read: { index: s.count } })
  assert.deepEqual(read(Message, { index: 1, kind: 'stop' }), { kind: 'stop' })
  assert.deepEqual(read(Message, { index: 1, kind: 'read' }), { kind: 'read', index: 1 })
  for (const json of [{ kind: 'read' }, { kind: 'constructor' }, {}, [], null]) assert.equal(read(Message, json), null)
})

test('a refusal names the first bad field', () => {
  const expected = { conn_url: 'a URL' }
  assert.equal(s.readOrRefuse(Leader, {}, expected), 'conn_url: expected a URL')
  assert.equal(s.readOrRefuse(Leader, [], expected), 'expected a JSON object')
})
