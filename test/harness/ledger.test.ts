import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Acknowledged, accountFor, dualWriteMs, isLostTail, longestGap, reigns } from './ledger.ts'

/** Builds acknowledged rows from a text like `a1 a2 b3`, in which each word is a member and a row number. The rows are 10 ms apart. */
function rows(text: string, times: Readonly<Record<number, number>> = {}): Acknowledged[] {
  return text.split(' ').map((word) => {
    const seq = Number(word.slice(1))
    const at = times[seq] ?? seq * 10
    return { node: word.slice(0, 1), seq, sentAt: at - 1, at }
  })
}

test('longestGap returns the longest time between two consecutive acknowledged rows, even if different members acknowledged them', () => {
  const ledger = rows('a1 a2 b3 b4', { 3: 500, 4: 520 })
  assert.deepEqual(longestGap(ledger, 0), { ms: 480, from: 20, to: 500 })
})

test('longestGap ignores an acknowledgement that arrived after the client had stopped waiting for it', () => {
  const ledger = rows('a1 a2 b3', { 2: 300, 3: 500 }).map((row) => ({ ...row, isLate: row.seq === 2 }))
  assert.equal(longestGap(ledger, 0).ms, 490)
})

test('longestGap ignores a gap in the writes that ended before the given time', () => {
  assert.equal(longestGap(rows('a1 a2 a3', { 2: 400, 3: 410 }), 405).ms, 10)
})

test('reigns() lists the members that acknowledged writes in order, and names a member twice if two primaries took turns', () => {
  assert.deepEqual(reigns(rows('a1 a2 b3 b4'), 0), ['a', 'b'])
  assert.deepEqual(reigns(rows('a1 b2 a3 b4'), 0), ['a', 'b', 'a', 'b'])
})

test('dualWriteMs is the time from the first write on the new primary to the last write on the old one, or 0 if they do not overlap', () => {
  assert.equal(dualWriteMs(rows('a1 b2 a3 b4 a5'), 'a', 'b', 0), 50 - 19)
  assert.equal(dualWriteMs(rows('a1 a2 b3'), 'a', 'b', 0), 0)
})

test('accountFor counts the acknowledged rows that are in the database, lists the lost ones, and counts committed rows that were never acknowledged', () => {
  const ledger = rows('a1 a2 a4')
  const account = accountFor(ledger, new Set([1, 4, 5]))
  assert.deepEqual([account.acknowledged, account.found, account.unheard], [3, 2, 1])
  assert.deepEqual(
    account.lost.map((row) => row.seq),
    [2],
  )
})

test('isLostTail accepts the loss of the last rows that a primary acknowledged shortly before it died, but not of an older row or one in the middle', () => {
  const ledger = rows('a1 a2 a3 a4 b5 b6', { 5: 900, 6: 910 })
  const death = { node: 'a', at: 45, windowMs: 30 }
  const lost = (...seqs: number[]): boolean => {
    const present = new Set([1, 2, 3, 4, 5, 6].filter((seq) => !seqs.includes(seq)))
    return isLostTail(accountFor(ledger, present), ledger, death)
  }
  assert.ok(lost())
  assert.ok(lost(3, 4))
  assert.ok(!lost(3), 'row 4 came later and is there')
  assert.ok(!lost(5), 'a row of the new primary')
  assert.ok(!lost(1, 2, 3, 4), 'row 1 was older than the window')
})

test('isLostTail also accepts the loss of the last rows that a dying primary acknowledged after the fault began', () => {
  const ledger = rows('a1 a2 a3 a4 a5 a6 b7')
  const death = { node: 'a', at: 45, windowMs: 20 }
  const without = (...seqs: readonly number[]): boolean => {
    const present = new Set([1, 2, 3, 4, 5, 6, 7].filter((seq) => !seqs.includes(seq)))
    return isLostTail(accountFor(ledger, present), ledger, death)
  }
  assert.ok(without(5, 6))
  assert.ok(without(4, 5, 6))
  assert.ok(!without(4, 5), 'row 6 came later and is there')
})
