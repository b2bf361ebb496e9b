import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { JsonObject } from '../cluster/json.ts'
import { answered, ORDERS, testWorld } from './testing/world.ts'

const REPORT: JsonObject = {
  stanza: 'orders',
  makes_backups: true,
  asked_at: '2030-05-01T10:14:00Z',
  running: null,
  failure: { work: 'incremental', at: '2030-05-01T10:13:36Z', reason: 'the disk is full' },
  due: { type: 'incremental', at: '2030-05-01T02:00:00Z', is_due: true },
  archiving: { state: 'failing', last_archived_at: '2030-05-01T09:00:00Z' },
  restorable_from: '2030-04-28T02:10:00Z',
  backups: [
    {
      label: '20300428-020000F',
      type: 'full',
      started_at: '2030-04-28T02:00:00Z',
      finished_at: '2030-04-28T02:10:00Z',
      size: 23_000_000_000,
      stored_size: 2_800_000,
      timeline: 4,
      has_errors: false,
      test: { at: '2030-04-28T06:00:00Z', problem: null },
    },
  ],
}

test('backups shows what there is, what is due, what can be restored, and what went wrong', async () => {
  const world = testWorld({ orders: ORDERS })
  world.answer = () => answered(200, JSON.stringify(REPORT))
  const { code, out } = await world.run('backups')
  assert.equal(code, 0)
  assert.match(
    out,
    /20300428-020000F \| full \| 2030-04-28 02:10:00 UTC \| +23 GB \| 2.8 MB \| +4 \| good, 2030-04-28 06:00:00 UTC/,
  )
  assert.match(out, / Last backup: 3 days ago\n Due since 2030-05-01 02:00:00 UTC: incremental\n/)
  assert.match(out, /from 2030-04-28 02:10:00 UTC on, until 2030-05-01 09:00:00 UTC: WAL is not archived any more\n/)
  assert.match(out, / Failed 60 s ago: incremental: the disk is full\n$/)
})

test('backups orders a backup from the leader, a test restore from a replica, and tells why nothing is known', async () => {
  const world = testWorld({ orders: ORDERS })
  world.answer = ({ method }) =>
    method === 'POST' ? answered(202, 'it has begun') : answered(404, 'no section backup')
  assert.match((await world.run('backups', '--make', 'full')).out, /^Success: it has begun on db1/)
  assert.match((await world.run('backups', '--test')).out, /^Success: it has begun on db2/)
  assert.deepEqual(
    world.sent.map(({ body }) => body),
    [{ work: 'full' }, { work: 'test' }],
  )
  assert.match((await world.run('backups')).err, /No member reports backups \(db\d: no section backup\)/)
})
