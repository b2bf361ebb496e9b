import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseMember } from '../../cluster/keys/member.ts'
import { version } from '../../cluster/keys/stored.ts'
import { lsn } from '../../cluster/wal/lsn.ts'
import { standbyAtTornRecord } from './torn-record.ts'

const SEGMENT = 2 ** 24
const END = 5 * SEGMENT - 4000

function waits(received: number, replayed: number, end = END): boolean {
  const key = JSON.stringify({ receive_lsn: received, replay_lsn: replayed })
  return standbyAtTornRecord([parseMember('n2', key, version('1'), null)], lsn(end)) !== null
}

test("a standby is recognized as waiting for the rest of a torn WAL record if it has received WAL up to a segment boundary beyond the end of the primary's WAL", () => {
  assert.ok(waits(5 * SEGMENT, END - 200))
  assert.ok(waits(7 * SEGMENT, END - 200))
})

test("a standby that streams, lags, or has replayed beyond the end of the primary's WAL is not mistaken for one that waits for the rest of a torn WAL record", () => {
  assert.ok(!waits(5 * SEGMENT, 5 * SEGMENT, 5 * SEGMENT))
  assert.ok(!waits(4 * SEGMENT, 3 * SEGMENT))
  assert.ok(!waits(END + 100, END))
  assert.ok(!waits(5 * SEGMENT, END + 100))
  assert.ok(!waits(500 * SEGMENT, END))
})
