import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, rmSync, truncateSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import fc from 'fast-check'
import type { Instant } from '../../cluster/time.ts'
import { systemClock } from '../../system/clock.ts'
import { type HotBlocks, parseHotBlocks, runsOf, subtractBlocks } from './hot-blocks.ts'
import { type LoadOptions, NORMAL_PACE, PageCache } from './page-cache.ts'

const BLOCK = 8192
const dataDir = mkdtempSync(join(tmpdir(), 'matriarch-warm-'))
mkdirSync(join(dataDir, 'base/5/9'), { recursive: true })
for (const name of ['1', '2']) {
  writeFileSync(join(dataDir, 'base/5', name), '')
  truncateSync(join(dataDir, 'base/5', name), 1024 * BLOCK)
}
after(() => rmSync(dataDir, { recursive: true }))

const range = (length: number, step = 1): number[] => Array.from({ length }, (_, i) => i * step)

function entriesOf(blocks: readonly number[]): Buffer {
  const stretches = [...new Set(blocks.map((block) => block >> 5))].sort((a, b) => a - b)
  const entries = Buffer.alloc(8 * stretches.length)
  for (const [i, stretch] of stretches.entries()) {
    entries.writeInt32BE(stretch, 8 * i)
    entries.writeInt32BE(
      blocks.reduce((bits, block) => (block >> 5 === stretch ? bits | (1 << (block % 32)) : bits), 0),
      8 * i + 4,
    )
  }
  return entries
}

function hot(files: Readonly<Record<string, readonly number[]>>): HotBlocks {
  const listed = Object.entries(files).map(([name, blocks]) => ({ path: `base/5/${name}`, entries: entriesOf(blocks) }))
  return { blockBytes: BLOCK, blocks: Object.values(files).flat().length, files: listed }
}

/** A page cache with a fake clock and a fake I/O counter. Each batch of reads appears to take `batchMs` and to read `batchBytes` from the disk. */
function standby(batchBytes = 0, batchMs = 0) {
  const seen = { pausedMs: 0, looks: 0, nows: 0 }
  const now = (): Instant => (seen.nows++ * batchMs) as Instant
  const sleep = async (ms: number): Promise<void> => void (seen.pausedMs += ms)
  const cache = new PageCache({ ...systemClock, now, sleep }, () => seen.looks++ * batchBytes)
  const { signal } = new AbortController()
  /** Runs one round of loading `blocks` into the page cache. @returns the number of batches of reads */
  const load = async (blocks: HotBlocks, changes: Partial<LoadOptions> = {}): Promise<number> => {
    const before = seen.looks
    await cache.load(blocks, {
      dataDir,
      roomBytes: 1e9,
      pace: NORMAL_PACE,
      shouldContinue: () => true,
      signal,
      ...changes,
    })
    return (seen.looks - before) / 2
  }
  return { cache, seen, load }
}

test('the block ranges to read are sorted, cover exactly the wanted blocks, and bridge only short gaps', () => {
  const blocks = fc.uniqueArray(fc.nat(200), { size: 'medium' })
  const property = fc.property(blocks, blocks, (now, before) => {
    const wanted = now.filter((block) => !before.includes(block))
    const runs = [...runsOf(subtractBlocks(entriesOf(now), entriesOf(before)))]
    let [end, covered] = [0, 0]
    for (const { first, length, hot } of runs) {
      assert.ok(first >= end && length <= 32 && length <= 4 * hot - 3)
      end = first + length
      assert.ok(wanted.includes(first) && wanted.includes(end - 1))
      assert.equal(hot, wanted.filter((block) => block >= first && block < end).length)
      covered += hot
    }
    assert.equal(covered, wanted.length)
  })
  fc.assert(property, { seed: 1 })
  assert.deepEqual(
    [...runsOf(entriesOf([0, 4, 9]))],
    [
      { first: 0, length: 5, hot: 2 },
      { first: 9, length: 1, hot: 1 },
    ],
  )
})

test('a list of hot blocks is rejected if it has a path that is not a relation file, a malformed bitmap or an invalid block size', () => {
  const parse = (path: string, bitmap = 'AAAAAAAAAAE=', size = BLOCK) =>
    parseHotBlocks(JSON.stringify({ block_size: size, blocks: 1, files: [[path, bitmap]] }))
  assert.deepEqual(parse('base/5/1'), hot({ 1: [0] }))
  for (const path of ['../base/5/1', 'base/5/../../PG_VERSION', '/base/5/1', 'base/5/1\n'])
    assert.equal(parse(path), null)
  assert.equal(parse('base/5/1', 'AAAA'), null)
  assert.equal(parse('base/5/1', '', 2 ** 30), null)
  assert.equal(parseHotBlocks('{"state": "running"}'), null)
})

test('loading pauses to limit the bytes and reads per second from the disk; for blocks that are already cached it only limits the share of time spent reading', async () => {
  const pausedMs = async (blocks: readonly number[], batchBytes: number, batchMs: number): Promise<number> => {
    const { seen, load } = standby(batchBytes, batchMs)
    await load(hot({ 1: blocks }))
    return Math.round(seen.pausedMs)
  }
  assert.equal(await pausedMs(range(1024), 512 * BLOCK, 0), 262)
  assert.equal(await pausedMs(range(128, 8), 16 * BLOCK, 0), 256)
  assert.equal(await pausedMs(range(1024), 0, 100), 400)
  assert.equal(await pausedMs(range(1024), 0, 0), 0)
})

test('when the list of hot blocks grows, the added blocks are read before those that were loaded earlier are read again', async () => {
  const { cache, seen, load } = standby()
  assert.equal(await load(hot({ 1: range(1024) })), 2)
  const more = hot({ 1: range(1024), 2: range(512) })
  await load(more, { shouldContinue: () => seen.looks < 8 })
  assert.deepEqual(cache.warmth, { ratio: 1, obstacle: null })
  assert.equal(await load(more), 3)
  assert.equal(cache.activeBytes, 1024 * BLOCK)
})

test('if blocks that were loaded earlier have to be read from the disk again, those not yet read again no longer count as cached', async () => {
  const { cache, seen, load } = standby(512 * BLOCK)
  await load(hot({ 1: range(1024) }))
  await load(hot({ 1: range(1024) }), { shouldContinue: () => seen.looks < 6 })
  assert.equal(cache.warmth.ratio, 0.5)
})

test('a round of loading that is stopped reads no further, and reports the share of the hot blocks that it has loaded', async () => {
  const { cache, seen, load } = standby()
  assert.equal(cache.warmth.ratio, null)
  assert.equal(await load(hot({ 1: range(1024), 2: range(1024) }), { shouldContinue: () => seen.looks === 0 }), 1)
  assert.equal(cache.warmth.ratio, 0.25)
})

test('if the hot blocks do not fit into the spare memory, only the most used files are loaded, and the shortage is reported', async () => {
  const { cache, load } = standby()
  assert.equal(await load(hot({ 2: range(512), 1: range(1024), 3: range(512) }), { roomBytes: 1024 * BLOCK }), 2)
  assert.deepEqual(cache.warmth, {
    ratio: 0.5,
    obstacle: "it has too little spare memory for the primary's 17 MB of hot blocks",
  })
})

test('hot blocks of dropped or truncated tables are skipped, and any other read error is thrown with its original message', async () => {
  const { cache, load } = standby()
  await load(hot({ 3: range(512), 1: [0, 5000] }))
  assert.equal(cache.warmth.ratio, 1)
  assert.match(cache.warmth.obstacle ?? '', /^4.2 MB of hot blocks belong to tables that are dropped/)
  await assert.rejects(load(hot({ 9: [0] })), /EISDIR/)
})
