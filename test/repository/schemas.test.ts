/** Feeds each schema that a source file exports with arbitrary JSON, and with documents of its own shape that are damaged in places. */
import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { extname } from 'node:path'
import { test } from 'node:test'
import fc from 'fast-check'
import { isObject } from '../../src/cluster/text/json.ts'
import { read, type Schema } from '../../src/cluster/text/schema.ts'

/** The parts of valibot's schemas that say what a document looks like. */
interface Shape extends Schema {
  readonly getter?: () => Shape
  readonly wrapped?: Shape
  readonly entries?: Readonly<Record<string, Shape>>
  readonly item?: Shape
  readonly value?: Shape
  readonly options?: readonly unknown[]
  readonly literal?: unknown
}

const SEED = { seed: 600, numRuns: 60 }
const DEPTH_MAX = 8
const NAMES = fc.constantFrom('n1', 'slot_a', '__proto__', 'constructor', 'toString')
const TEXTS = fc.oneof(NAMES, fc.constantFrom('2026-01-01T00:00:00Z', '/data', 'matriarch_upgrade_1'))
const JUNK = fc.oneof(fc.jsonValue({ maxDepth: 2 }), fc.constantFrom<unknown>('', -1, 0.5, 1e308, [], {}, '\u001b\n'))

/** Values of the schema's shape, of which about one part in ten is junk. */
function nearly(shape: Shape, depth = 0): fc.Arbitrary<unknown> {
  return depth > DEPTH_MAX ? JUNK : fc.oneof({ arbitrary: shaped(shape, depth), weight: 9 }, JUNK)
}

function shaped(shape: Shape, depth: number): fc.Arbitrary<unknown> {
  const { type, getter, wrapped, entries, item, value, options, literal } = shape
  const inner = getter?.() ?? wrapped
  const part = (one: Shape): fc.Arbitrary<unknown> => nearly(one, depth + 1)
  if (inner) return shaped(inner, depth)
  if (entries) return fc.record(Object.fromEntries(Object.entries(entries).map(([key, one]) => [key, part(one)])))
  if (item) return fc.array(part(item), { maxLength: 2 })
  if (value) return fc.dictionary(NAMES, part(value), { maxKeys: 2 })
  if (options) return fc.oneof(...options.map((one) => (isSchema(one) ? part(one) : fc.constant(one))))
  if (type === 'literal') return fc.constant(literal)
  if (type === 'number') return fc.constantFrom(1, 2, 2000, 8192)
  return type === 'boolean' ? fc.boolean() : TEXTS
}

const isSchema = (value: unknown): value is Shape => isObject(value) && value['kind'] === 'schema'

const files = readdirSync('src', { recursive: true, encoding: 'utf8' })
  .filter((file) => file.endsWith('.ts') && !file.endsWith('.test.ts'))
  .filter((file) =>
    /^export const \w+[^=\n]* = (s\.)?(lazy|object|snakeCase)\(/m.test(readFileSync(`src/${file}`, 'utf8')),
  )

test('the schemas are found', () => {
  assert.ok(files.includes('cluster/keys/member.ts') && files.includes('raft/core/types.ts'))
})

for (const file of files)
  test(`no JSON makes a schema of src/${file} throw, and an unknown field changes nothing`, async () => {
    const exported: object = await import(`../../src/${file.replace(/\.ts$/, extname(import.meta.url))}`)
    for (const schema of Object.values(exported).filter(isSchema))
      fc.assert(
        fc.property(nearly(schema), JUNK, (document, junk) => {
          read(schema, junk)
          const text = JSON.stringify(document)
          const json: unknown = JSON.parse(text)
          const result = read(schema, json)
          assert.equal(JSON.stringify(json), text, 'the input was changed')
          const { type, entries } = schema.getter?.() ?? schema
          if (!isObject(json) || type !== 'object' || !entries) return
          assert.deepEqual(read(schema, { ...json, of_a_later_release: junk }), result)
          if (result === null) return
          for (const key of Object.keys(entries).filter((one) => 'fallback' in (entries[one] ?? {}))) {
            const { [key]: _, ...without } = json
            assert.notEqual(read(schema, without), null, `it is unreadable without ${key}`)
            assert.notEqual(read(schema, { ...json, [key]: junk }), null, `it is unreadable with a damaged ${key}`)
          }
        }),
        SEED,
      )
  })
