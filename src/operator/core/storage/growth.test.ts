import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Claim, sizeInForce, whyWalVolumeStays } from './claims.ts'
import { type Disk, judgeGrowth } from './growth.ts'
import type { ClaimSpec } from './spec.ts'

const GI = 2 ** 30
const SPEC: ClaimSpec = { size: '10Gi', maxSize: '100Gi', growAtPercent: 80, storageClass: null, selector: null }

function claim(requested: string, capacity: string | null = requested, more: Partial<Claim> = {}): Claim {
  const idle = { isGrown: false, expansionError: '', expansionWait: '' }
  return { name: 'pgdata-shop-0', kind: 'data', pod: 'shop-0', requested, capacity, ...idle, ...more }
}

function disk(totalGi: number, usedPercent: number, fullInMs: number | null = null): Disk {
  return { totalBytes: totalGi * GI, freeBytes: (totalGi * GI * (100 - usedPercent)) / 100, fullInMs, retained: null }
}

const CASES: readonly (readonly [string, Claim, Disk, string, RegExp])[] = [
  ['a volume with enough free space does not grow', claim('10Gi'), disk(9.8, 78), '10Gi', /^$/],
  ['a filling volume grows by half', claim('10Gi'), disk(9.8, 81), '15Gi', /^$/],
  ['a volume that fills fast doubles early', claim('10Gi'), disk(9.8, 55, 600_000), '20Gi', /^$/],
  ['an expansion that would end near maxSize goes to maxSize', claim('62Gi'), disk(61, 81), '100Gi', /^$/],
  [
    'a volume that fills up at maxSize causes a warning',
    claim('100Gi'),
    disk(98, 81),
    '100Gi',
    /reached spec.volume.maxSize/,
  ],
  [
    'no expansion begins while the previous one is unfinished',
    claim('15Gi', '10Gi'),
    disk(9.8, 99, 1000),
    '15Gi',
    /not finished/,
  ],
  [
    'a measurement from before an expansion causes no second expansion',
    claim('15Gi'),
    disk(9.8, 81),
    '15Gi',
    /not finished/,
  ],
  [
    "a claim does not grow if the full disk is the node's own, larger file system",
    claim('10Gi'),
    disk(500, 90),
    '10Gi',
    /shares a larger file system/,
  ],
]

for (const [title, given, measured, size, warning] of CASES)
  test(title, () => {
    const verdict = judgeGrowth(SPEC, [given], new Map([['shop-0', measured]]))
    assert.equal(verdict.size, size)
    assert.match(verdict.warnings.join(), warning)
  })

test('after maxSize is removed, a volume that has grown keeps its larger size, and an expansion that was only requested is dropped', () => {
  const fixed = { ...SPEC, maxSize: null }
  assert.equal(sizeInForce(fixed, [claim('15Gi', '15Gi', { isGrown: true })]), '15Gi')
  assert.equal(sizeInForce(fixed, [claim('15Gi', '10Gi', { isGrown: true })]), '10Gi')
})

test('a WAL volume can be removed only while none of its claims is bound', () => {
  const without = { volume: SPEC, walVolume: null }
  const wal = { kind: 'wal', name: 'pgwal-shop-0' } as const
  assert.equal(whyWalVolumeStays(without, [claim('10Gi'), claim('1Gi', null, wal)]), null)
  assert.match(whyWalVolumeStays(without, [claim('1Gi', '1Gi', wal)]) ?? '', /pgwal-shop-0: put the section back/)
})
