import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { RestartRecord } from '../kinds/status.ts'
import { judgeRestarts, withRestart } from './futile-restarts.ts'
import { nextRestart, type WaitingMember } from './restart-order.ts'

const reasons = [{ parameter: 'max_connections', from: '200', to: '100' }]
const leader = { name: 'db-0', isLeader: true, reasons }
const replica = { name: 'db-1', isLeader: false, reasons }

/** Simulates five minutes of reconciles in which no restart has any effect. */
function run(waiting: readonly WaitingMember[], stored: readonly RestartRecord[] = [], generation = 1) {
  const restarted: string[] = []
  let verdict = judgeRestarts(waiting, stored, { generation, nowMs: 0 })
  for (let nowMs = 0; nowMs < 300_000; nowMs += 2000) {
    const next = verdict.awaitsRestartReport ? undefined : nextRestart(verdict.restarts)
    if (next) restarted.push(next.name)
    const records = next ? withRestart(verdict.records, next, { generation, nowMs }) : verdict.records
    verdict = judgeRestarts(waiting, records, { generation, nowMs })
  }
  return { ...verdict, restarted }
}

test('a restart of the leader that leaves the changed parameter pending is not repeated until the manifest changes', () => {
  const { restarted, failure, records } = run([leader, replica])
  assert.deepEqual(restarted, ['db-0'])
  assert.match(failure ?? '', /source runs with max_connections 200/)
  assert.deepEqual(run([leader, replica], records).restarted, [])
  assert.deepEqual(run([leader, replica], records, 2).restarted, ['db-0'])
})

test('a replica whose restart leaves the changed parameter pending is restarted once more, and then no more', () => {
  assert.deepEqual(run([replica]).restarted, ['db-1', 'db-1'])
})
