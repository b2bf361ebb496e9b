import assert from 'node:assert/strict'
import { Readable } from 'node:stream'
import { test } from 'node:test'
import { readAtMost } from './read.ts'

test('input of exactly the limit is read, and one byte more is refused', async () => {
  const input = (): Readable => Readable.from([Buffer.from('ab'), Buffer.from('ä')])
  assert.equal(String(await readAtMost(input(), 4)), 'abä')
  await assert.rejects(readAtMost(input(), 3), { message: 'The input is larger than 3 bytes' })
})

test('a file without an end is refused with its name and the limit', () =>
  assert.rejects(readAtMost('/dev/zero'), { message: '/dev/zero is larger than 2 MiB' }))
