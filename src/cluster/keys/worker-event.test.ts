import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseWorkerEvent, printWorkerEvent } from './worker-event.ts'

const BODY = { type: 'before_demote', group: 1, leader: 'w1', timeout: 30, cooldown: 10 }

test('a worker event is read and written in the format that Patroni sends', () => {
  const event = parseWorkerEvent(BODY)
  assert.deepEqual(event, { type: 'before_demote', group: 1, leader: 'w1', timeoutMs: 30_000, cooldownMs: 10_000 })
  assert.ok(typeof event === 'object')
  assert.deepEqual(printWorkerEvent(event), BODY)
})

test('a malformed event is refused with the name of the wrong field', () => {
  for (const [key, value] of [
    ['type', 'x'],
    ['group', -1],
    ['group', '1'],
    ['leader', ''],
    ['timeout', 1e9],
    ['cooldown', null],
  ] as const) {
    const answer = parseWorkerEvent({ ...BODY, [key]: value })
    assert.ok(typeof answer === 'string' && answer.startsWith(`${key}: expected`), `${key} ${value}`)
  }
  assert.equal(parseWorkerEvent([]), 'expected a JSON object')
})
