import assert from 'node:assert/strict'
import { test } from 'node:test'
import { STRICT_PLACEHOLDER } from '../../cluster/connections/standby-names.ts'
import type { Observation, WalSender } from '../../ports/postgres-sql.ts'
import { SyncEnforcement } from './sync-enforcement.ts'

interface Facts {
  pid?: number | null
  commitsWaitFor?: string
  /** When the waiting commit's statement began. By default it has just begun. */
  began?: number
  walSenders?: readonly Partial<WalSender>[]
}

function watched(isAsleep = true, postmaster = 'S') {
  const checkpointer = isAsleep ? 'S' : 'T'
  const enforcement = new SyncEnforcement((pid) => ({ parent: 1, state: pid === 1 ? postmaster : checkpointer }))
  const mark = (at: number, names: string, checkpointerWait: string | null, facts: Facts = {}) => {
    const { pid = 7, commitsWaitFor = '', began = at - 1, walSenders = [] } = facts
    const newestWaitingCommit = commitsWaitFor === 'standby' ? began : null
    const activity = { checkpointerPid: pid, checkpointerWait, serverTime: at, newestWaitingCommit }
    const seen = { at, synchronousStandbyNames: names, commitsWaitFor, activity, walSenders } as Observation
    return enforcement.annotate(seen, seen.at)
  }
  return { enforcement, mark }
}

function server(isAsleep = true, postmaster = 'S') {
  const { mark } = watched(isAsleep, postmaster)
  return (...look: Parameters<typeof mark>) => mark(...look).syncDoubt
}

test('standby names count as enforced once the checkpointer has been idle since the reload, and a change to other names counts at once', () => {
  const doubt = server()
  doubt(0, '', 'CheckpointerMain')
  assert.equal(doubt(1000, 'b', 'CheckpointerMain'), 'reload pending')
  assert.equal(doubt(9000, 'b', 'DataFileSync'), 'reload pending')
  assert.equal(doubt(9100, 'b', 'CheckpointWriteDelay'), undefined)
  assert.equal(doubt(9200, 'c', 'DataFileSync'), undefined)
  assert.equal(doubt(9300, 'c', 'DataFileSync', { pid: 8 }), 'unproven')
})

test('the wait event of a checkpointer that gets no CPU does not prove that standby names are enforced, but a waiting commit does', () => {
  const doubt = server(false)
  assert.equal(doubt(1000, 'b', 'CheckpointerMain'), 'unproven')
  assert.equal(doubt(2000, 'b', 'CheckpointerMain', { commitsWaitFor: 'standby' }), undefined)
})

test('a waiting commit does not prove that standby names are enforced while the checkpointer may be about to apply an earlier empty value', () => {
  const waits = { commitsWaitFor: 'standby' }
  for (const inReload of [null, 'SyncRep', 'SyncRepLock']) {
    const doubt = server(false)
    assert.equal(doubt(0, 'a', inReload, waits), 'unproven', 'an earlier agent may have emptied the names')
    doubt(100, 'a', 'DataFileSync')
    assert.equal(doubt(200, 'a', 'DataFileSync', waits), undefined)
    doubt(1000, '', 'DataFileSync', waits)
    assert.equal(doubt(2000, 'b', inReload, waits), 'reload pending')
    assert.equal(doubt(3000, 'b', inReload, waits), 'reload pending')
    assert.equal(doubt(4000, 'b', 'DataFileWrite', waits), 'reload pending', 'the commit may have been read first')
    assert.equal(doubt(3990, 'b', null, waits), 'reload pending', 'an earlier query of another connection')
    for (const at of [4005, 4900])
      assert.equal(
        doubt(at, 'b', null, { ...waits, began: 900 }),
        'reload pending',
        'a released commit has not run yet',
      )
    assert.equal(doubt(5000, 'b', null, waits), undefined)
  }
})

test('if a server does not show its checkpointer, only a waiting commit proves that standby names are enforced', () => {
  const doubt = server()
  doubt(0, '', null, { pid: null })
  assert.equal(doubt(1000, 'b', null, { pid: null, commitsWaitFor: 'standby' }), undefined)
})

test('an idle checkpointer is no evidence that commits wait for the new standby names while the postmaster may not yet have signalled the reload to it', () => {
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

test('after the agent has emptied synchronous_standby_names and set it again, the names count as enforced only on new evidence, even if no observation showed them empty', () => {
  const { enforcement, mark } = watched()
  assert.equal(mark(0, 'b', 'CheckpointerMain').syncDoubt, undefined)
  enforcement.recordNamesEmptied()
  assert.equal(mark(1000, 'b', 'DataFileSync').syncDoubt, 'reload pending')
  assert.equal(mark(2000, 'b', 'CheckpointerMain').syncDoubt, undefined)
})

test('after synchronous_standby_names is emptied, the agent assumes that commits can still wait until it has seen the checkpointer idle', () => {
  const { mark } = watched()
  mark(0, 'b', 'CheckpointerMain')
  assert.equal(mark(1000, '', 'CheckpointerMain').mayWaitWithoutNames, true, 'it may not have the signal yet')
  assert.equal(mark(2000, '', 'DataFileSync').mayWaitWithoutNames, true)
  assert.equal(mark(3000, '', 'CheckpointerMain').mayWaitWithoutNames, undefined)
  assert.equal(mark(4000, '', 'DataFileSync').mayWaitWithoutNames, undefined)
})

test('a new agent concludes from a waiting commit that the checkpointer has not yet applied an empty synchronous_standby_names', () => {
  const { mark } = watched()
  assert.equal(mark(0, '', 'DataFileSync').mayWaitWithoutNames, undefined)
  assert.equal(mark(1000, '', 'DataFileSync', { commitsWaitFor: 'standby' }).mayWaitWithoutNames, true)
  assert.equal(mark(2000, '', 'DataFileSync').mayWaitWithoutNames, true, 'the agent has released that commit')
})

test('the replication connection that the agent opens to release waiting commits is not listed as a standby, and synchronous_standby_names does not count as enforced while that connection can confirm commits', () => {
  const { mark } = watched()
  const standby = { applicationName: 'b', syncPriority: 1 }
  const walSenders = [standby, { applicationName: STRICT_PLACEHOLDER, syncPriority: 1 }]
  const seen = mark(0, 'b', 'CheckpointerMain', { walSenders })
  assert.deepEqual([seen.walSenders, seen.syncDoubt], [[standby], 'reload pending'])
  assert.equal(mark(1000, 'b', 'CheckpointerMain', { walSenders: [standby] }).syncDoubt, undefined)
})
