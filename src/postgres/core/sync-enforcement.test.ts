import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Observation } from '../../ports/postgres-sql.ts'
import { SyncEnforcement } from './sync-enforcement.ts'

function server(isAsleep = true, postmaster = 'S') {
  const checkpointer = isAsleep ? 'S' : 'T'
  const enforcement = new SyncEnforcement((pid) => ({ parent: 1, state: pid === 1 ? postmaster : checkpointer }))
  return (at: number, names: string, checkpointerWait: string, { pid = 7, commitsWaitFor = '' } = {}) => {
    const activity = { checkpointerPid: pid, checkpointerWait }
    const seen = { at, synchronousStandbyNames: names, commitsWaitFor, activity } as Observation
    return enforcement.mark(seen, seen.at).syncDoubt
  }
}

test('new names count when the checkpointer has been idle since the reload, and later ones at once', () => {
  const doubt = server()
  doubt(0, '', 'CheckpointerMain')
  assert.equal(doubt(1000, 'b', 'CheckpointerMain'), 'reload pending')
  assert.equal(doubt(9000, 'b', 'DataFileSync'), 'reload pending')
  assert.equal(doubt(9100, 'b', 'CheckpointWriteDelay'), undefined)
  assert.equal(doubt(9200, 'c', 'DataFileSync'), undefined)
  assert.equal(doubt(9300, 'c', 'DataFileSync', { pid: 8 }), 'unproven')
})

test('the wait event of a checkpointer that does not run proves nothing, but a waiting commit does', () => {
  const doubt = server(false)
  assert.equal(doubt(1000, 'b', 'CheckpointerMain'), 'unproven')
  assert.equal(doubt(2000, 'b', 'CheckpointerMain', { commitsWaitFor: 'standby' }), undefined)
})

test('an idle checkpointer proves nothing while the postmaster may still have to signal it', () => {
  for (const [postmaster, provenAt] of [
    ['S', 1010],
    ['R', 1100],
  ] as const) {
    const doubt = server(true, postmaster)
    doubt(0, '', 'CheckpointerMain')
    assert.equal(
      [1000, 1005, 1010, 1050, 1100].find((at) => !doubt(at, 'b', 'CheckpointerMain')),
      provenAt,
    )
  }
})
