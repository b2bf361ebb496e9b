import assert from 'node:assert/strict'
import { test } from 'node:test'
import { toJsonSchema } from '@valibot/to-json-schema'
import * as v from 'valibot'
import { goodItems, lazy, listOf, mapOf, object, or, orAbsent, orNull, own, read } from './schema.ts'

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
