import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Claim, wrongClaims } from './claims.ts'
import type { Write } from './history.ts'

/** Writes ten times a second from `from` to `to`, in seconds. */
function written(node: string, from: number, to: number): readonly Write[] {
  return Array.from({ length: (to - from) * 10 }, (_, i) => {
    const at = from * 1000 + i * 100
    return { client: 'rows1', node, id: at, sentAt: at, at, position: at, timeline: 1 }
  })
}

/**
 * Checks a history in which the status of n2 has the verdict `code` at these seconds, and that of n3 says "writable" once.
 * @returns the periods in which n2 was wrong
 */
function wrong(rows: readonly Write[], code: string, atSeconds: readonly number[]): readonly string[] {
  const claim = (teller: string, s: number, said: string): Claim => {
    return { teller, askedAt: s * 1000, answeredAt: s * 1000 + 100, code: said, sentence: 'x', problems: [] }
  }
  const claims = [claim('n3', 1, 'writable'), ...atSeconds.map((s) => claim('n2', s, code))]
  const found = wrongClaims(claims, { rows, transfers: [], appends: [], totals: [], streams: [] })
  return found.map(({ text }) => /from .* s(?=:)/.exec(text)?.[0] ?? text)
}

test('a status that says "writable" is judged wrong when no write has succeeded for three seconds', () => {
  const rows = [...written('n1', 0, 10), ...written('n3', 20, 30)]
  assert.deepEqual(wrong(rows, 'writable', [5, 12, 14, 14.5, 15, 21]), ['from 14.0 s to 15.1 s'])
})

test('a status that says "no primary" is judged wrong while one member takes writes all the time', () => {
  const rows = [...written('n1', 0, 10), ...written('n3', 10, 20)]
  assert.deepEqual(wrong(rows, 'no-primary', [5, 10.5, 15]), ['from 5.0 s to 5.1 s', 'from 15.0 s to 15.1 s'])
  assert.deepEqual(wrong(written('n1', 0, 10), 'no-primary', [10, 10.7, 13]), [])
  assert.deepEqual(wrong(rows, 'not-known', [5]), [])
})
