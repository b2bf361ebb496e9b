import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Target } from '../dcs/snapshot.ts'
import type { MemberCall, Session } from '../session.ts'
import { answered } from '../testing/world.ts'
import { backUpRestoredData } from './work.ts'

const LEADER = { name: 'db1', member: { data: { apiUrl: 'http://127.0.0.1:1/patroni' } } } as Target

const STATUS = { state: 'running', postmaster_start_time: '2030-05-01 12:00:00.123456+02:00' }
const [BEFORE_START, AFTER_START] = ['2030-05-01T09:59:50Z', '2030-05-01T10:00:05Z']

/** The leader refuses the request, and reports `work` as running. */
async function failsBeside(work: string | null, since: string): Promise<boolean> {
  let hasFailed = false
  const call = async (_url: string, { method, endpoint }: MemberCall) =>
    method === 'POST'
      ? answered(503, 'refused')
      : answered(200, JSON.stringify(endpoint === 'patroni' ? STATUS : { running: work && { work, since } }))
  const session = {
    members: { call },
    terminal: { write() {} },
    log: { warning() {} },
    recordFailure: () => {
      hasFailed = true
    },
  }
  await backUpRestoredData(session as unknown as Session, LEADER)
  return hasFailed
}

test('a repeated restore accepts the backup that the interrupted run has begun', async () => {
  assert.equal(await failsBeside('incremental', AFTER_START), false)
})

test('a restore fails if its backup is refused beside an earlier backup, a restore test or no work', async () => {
  assert.equal(await failsBeside('full', BEFORE_START), true)
  assert.equal(await failsBeside('test', AFTER_START), true)
  assert.equal(await failsBeside(null, AFTER_START), true)
})
