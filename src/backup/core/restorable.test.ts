import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseMoment } from './restorable.ts'

test('the error for a time without a zone suggests a valid time, which is the typed one in UTC', () => {
  const now = Date.UTC(2030, 0, 1)
  const hint = /like '(.*)'/.exec(String(parseMoment('2026-12-25 08:25:56.5', now)))?.[1] ?? ''
  assert.equal(parseMoment(hint, now), Date.UTC(2026, 11, 25, 8, 25, 56, 500))
})
