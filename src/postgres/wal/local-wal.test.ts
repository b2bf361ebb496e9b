import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { lsn } from '../../cluster/wal/lsn.ts'
import { timeline } from '../../cluster/wal/timeline.ts'
import { endOfRecords } from './local-wal.ts'

const [PAGE, SEGMENT] = [128, 256]
const path = mkdtempSync(join(tmpdir(), 'record-chain-'))
after(() => rmSync(path, { recursive: true }))

/** @param rest the bytes of a record that began on an earlier page */
function page(address: number, rest: number, ...records: readonly (number | 'switch')[]): Buffer {
  const bytes = Buffer.alloc(PAGE)
  const isFirst = address % SEGMENT === 0
  bytes.writeUInt16LE((rest > 0 ? 1 : 0) | (isFirst ? 2 : 0), 2)
  bytes.writeBigUInt64LE(BigInt(address), 8)
  bytes.writeUInt32LE(rest, 16)
  let at = (isFirst ? 40 : 24) + rest
  for (const record of records) {
    const length = record === 'switch' ? 24 : record
    bytes.writeUInt32LE(length, at)
    if (record === 'switch') bytes[at + 16] = 0x40
    at += Math.ceil(length / 8) * 8
  }
  return bytes
}

/** The last position that these pages, which begin at 256, are found to reach. */
async function endOf(...pages: readonly Buffer[]): Promise<number> {
  const segments = [0, 1].flatMap((n) => {
    const data = Buffer.concat(pages.slice(2 * n, 2 * n + 2))
    writeFileSync(join(path, String(n)), data)
    return data.length === 0 ? [] : [{ name: String(n), timeline: timeline(1), begin: lsn((n + 1) * SEGMENT) }]
  })
  const sizes = { pageBytes: PAGE, segmentBytes: SEGMENT, knownEnd: lsn(296) }
  const wal = { timeline: timeline(1), history: [], historyFiles: [], path, segments, ...sizes }
  return endOfRecords(wal, new AbortController().signal)
}

test('the chain of records ends after the last one, across pages, segments and a switch', async () => {
  assert.equal(await endOf(page(256, 0, 30), Buffer.alloc(PAGE)), 328)
  assert.equal(await endOf(page(256, 0, 104), page(384, 16, 96), page(512, 8, 24), Buffer.alloc(PAGE)), 584)
  assert.equal(await endOf(page(256, 0, 30, 'switch'), Buffer.alloc(PAGE), page(512, 0, 24), Buffer.alloc(PAGE)), 576)
})

test('it ends at a recycled page, at an older version of a page, and at a missing segment', async () => {
  assert.equal(await endOf(page(256, 0, 104), page(128, 16, 96), page(512, 8, 24), Buffer.alloc(PAGE)), 384)
  assert.equal(await endOf(page(256, 0, 30), page(384, 16, 96), page(512, 8, 24), Buffer.alloc(PAGE)), 328)
  assert.equal(await endOf(page(256, 0, 104), page(384, 16, 96)), 512)
})
