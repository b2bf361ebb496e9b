import assert from 'node:assert/strict'
import { test } from 'node:test'
import { nearestMs, parseCron } from './cron.ts'

for (const [text, now, last, next] of [
  ['30 1 * * *', '2027-03-28T01:30:00Z', '2027-03-28T01:30Z', '2027-03-29T01:30Z'],
  ['30 1 * * *', '2027-03-28T01:29:59.999Z', '2027-03-27T01:30Z', '2027-03-28T01:30Z'],
  ['30 1 * * *', '2027-03-28T01:30:00.500Z', '2027-03-28T01:30Z', '2027-03-29T01:30Z'],
  ['0 0 13 * fri', '2027-01-09T00:00Z', '2027-01-08T00:00Z', '2027-01-13T00:00Z'],
  ['0 0 */2 * fri', '2027-01-09T00:00Z', '2027-01-01T00:00Z', '2027-01-15T00:00Z'],
  ['0 0 29 2 *', '2097-01-01T00:00Z', '2096-02-29T00:00Z', '2104-02-29T00:00Z'],
  ['0 16 */7 9 6', '2029-09-01T00:00Z', '2018-09-29T16:00Z', '2029-09-01T16:00Z'],
  ['@weekly', '2027-01-05T00:00Z', '2027-01-03T00:00Z', '2027-01-10T00:00Z'],
] as const)
  test(`at ${now}, "${text}" was last due at ${last}, and is next due at ${next}`, () => {
    const cron = parseCron(text) ?? assert.fail('refused')
    const found = [nearestMs(cron, Date.parse(now), -1), nearestMs(cron, Date.parse(now), 1)]
    assert.deepEqual(found, [Date.parse(last), Date.parse(next)])
  })

test('a date that never comes, several seconds and the extensions of other crons are refused', () => {
  for (const text of ['0 0 30 2 *', '*/5 * * * * *', '0 0 L * *', '@reboot', '0 0 0 1 1 * 2030', ''])
    assert.equal(parseCron(text), null, text)
})
