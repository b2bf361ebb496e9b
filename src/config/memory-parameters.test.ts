import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { JsonObject } from '../cluster/text/json.ts'
import { parseInteger } from '../cluster/text/values.ts'
import { at } from './document-path.ts'
import { readDynamic } from './dynamic.ts'
import { MB, memoryParameters } from './memory-parameters.ts'
import { mergedDocument } from './merged-document.ts'

test('hosts with the same nominal memory size get the same settings, although their usable memory differs', () => {
  for (const mb of [15_500, 15_990, 16_384])
    assert.deepEqual(memoryParameters(mb * MB), {
      shared_buffers: '4GB',
      effective_cache_size: '12GB',
      maintenance_work_mem: '512MB',
      work_mem: '16MB',
    })
})

test('on a host of any size, shared_buffers and four maintenance jobs take at most half of the memory', () => {
  for (let mb = 256; mb < 8e6; mb *= 1.013) {
    const size = (name: string): number => parseInteger(memoryParameters(mb * MB)[name], 'MB') ?? Number.NaN
    assert.ok(size('shared_buffers') > mb / 4 - 1, `${mb} MB`)
    assert.ok(size('shared_buffers') + 4 * size('maintenance_work_mem') <= mb / 2, `${mb} MB`)
  }
})

test("size_memory derives shared_buffers from the memory of each member's own host, unless shared_buffers is set explicitly", () => {
  const buffers = (gb: number, dynamic: JsonObject, local: JsonObject = {}) =>
    at(mergedDocument({ postgresql: local }, readDynamic({ postgresql: dynamic }), gb * 1024 * MB), [
      'postgresql',
      'parameters',
      'shared_buffers',
    ])
  const on = { size_memory: true }
  assert.deepEqual([buffers(256, on), buffers(1, on)], ['64GB', '256MB'])
  assert.equal(buffers(256, { ...on, parameters: { shared_buffers: '1GB' } }), '1GB')
  assert.equal(buffers(256, on, { parameters: { shared_buffers: '2GB' } }), '2GB')
  assert.deepEqual([buffers(256, {}), buffers(256, on, { size_memory: false })], [undefined, undefined])
})
