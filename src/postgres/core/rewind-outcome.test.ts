import assert from 'node:assert/strict'
import { test } from 'node:test'
import { lsn } from '../../cluster/wal/lsn.ts'
import { timeline } from '../../cluster/wal/timeline.ts'
import { type FailedRewind, judgeCompletion, judgeFailure, judgeResumption, judgeSource } from './rewind-outcome.ts'

const OFF = { removeOnRewindFailure: false, removeOnDivergedTimelines: false }
const source = { kind: 'primary', timeline: timeline(3), lsn: lsn(900), history: [], systemIdentifier: '71' } as const
const FAILED: FailedRewind = {
  reason: 'code=1',
  timeline: 3,
  source,
  isHalfDone: true,
  isCancelled: false,
  isRewindable: true,
}

test('a rewind is postponed unless its source is a primary with the same system identifier', () => {
  assert.equal(judgeSource(source, '71'), source)
  assert.equal(judgeSource(source, '72').kind, 'postponed')
  assert.equal(judgeSource({ kind: 'in-recovery' }, '71').kind, 'postponed')
})

test('an interrupted rewind is resumed only if a second pg_rewind can finish it, and the source is still on the same timeline', () => {
  assert.equal(judgeResumption({ timeline: 3, isLost: false }, 3, OFF), null)
  assert.equal(judgeResumption({ timeline: 3, isLost: true }, 3, OFF)?.data, 'move aside')
  assert.equal(judgeResumption({ timeline: 3, isLost: false }, 4, OFF)?.data, 'move aside')
})

test('a failed pg_rewind makes the agent abandon the data only if it had already changed them, was not cancelled, and its source is healthy', () => {
  assert.equal(judgeFailure(FAILED, OFF).data, 'move aside')
  for (const name of Object.keys(OFF)) assert.equal(judgeFailure(FAILED, { ...OFF, [name]: true }).data, 'give up')
  const excuses: Partial<FailedRewind>[] = [
    { isHalfDone: false },
    { isCancelled: true },
    { timeline: 2 },
    { source: { kind: 'unreachable', reason: 'timeout' } },
    { source: { kind: 'outage', reason: 'the archive does not answer' } },
  ]
  for (const excuse of excuses) assert.equal(judgeFailure({ ...FAILED, ...excuse }, OFF).data, 'keep')
})

test('half-rewound data are moved aside if a second pg_rewind succeeds without writing backup_label, which shows that it did nothing', () => {
  assert.equal(judgeCompletion({ wasHalfDone: true, hasBackupLabel: false }, OFF)?.data, 'move aside')
  assert.equal(judgeCompletion({ wasHalfDone: true, hasBackupLabel: true }, OFF), null)
  assert.equal(judgeCompletion({ wasHalfDone: false, hasBackupLabel: false }, OFF), null)
})

test('if pg_rewind fails while its source is unreachable, the failure is final only if it was not cancelled and a second pg_rewind could not run on the data', () => {
  const lost: FailedRewind = { ...FAILED, source: { kind: 'unreachable', reason: 'timeout' } }
  const isFinal = (changes: Partial<FailedRewind>) => 'isFinal' in judgeFailure({ ...lost, ...changes }, OFF).outcome
  assert.deepEqual([{}, { isRewindable: false }, { isRewindable: false, isCancelled: true }].map(isFinal), [
    false,
    true,
    false,
  ])
})
