import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Target } from '../dcs/snapshot.ts'
import type { MemberCall, Session } from '../session.ts'
import { answered } from '../testing/world.ts'
import { backUpRestoredData } from './work.ts'

const LEADER = { name: 'db1', member: { data: { apiUrl: 'http://127.0.0.1:1/patroni' } } } as Target

/** The leader refuses the request, and reports `work` as running. */
async function failsBeside(work: string | null, wasRequested: boolean): Promise<boolean> {
  let hasFailed = false
  const call = async (_url: string, { method }: MemberCall) =>
    method === 'POST' ? answered(503, 'refused') : answered(200, JSON.stringify({ running: work && { work } }))
  const session = {
    members: { call },
    terminal: { write() {} },
    log: { warning() {} },
    recordFailure: () => {
      hasFailed = true
    },
  }
  await backUpRestoredData(session as unknown as Session, LEADER, wasRequested)
  return hasFailed
}

test('a repeated restore accepts the backup that the interrupted run has begun', async () => {
  assert.equal(await failsBeside('incremental', true), false)
})

test('a restore fails if its backup is refused beside an earlier backup, a restore test or no work', async () => {
  assert.equal(await failsBeside('full', false), true)
  assert.equal(await failsBeside('test', true), true)
  assert.equal(await failsBeside(null, true), true)
})
