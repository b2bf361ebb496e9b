import assert from 'node:assert/strict'
import { test } from 'node:test'
import { lsn } from '../../cluster/wal/lsn.ts'
import { timeline } from '../../cluster/wal/timeline.ts'
import type { Backup } from './repository.ts'
import { backupForPoint, positionPoint, type RecoveryPoint, timelineAbandonedBefore } from './restorable.ts'

const at = (text: string): RecoveryPoint => positionPoint(text) ?? assert.fail(text)
const backup = (label: string, stop: number, problem: string | null = null): Backup =>
  ({ label, stopLsn: lsn(stop), hasErrors: false, test: { atMs: 0, problem } }) as Backup

test('a recovery to an LSN starts from the newest good backup that ends before that LSN, and a recovery to a named restore point from the oldest good backup', () => {
  const backups = [backup('bad', 0x10, 'damaged'), backup('old', 0x20), backup('new', 0x30)]
  const chosen = (point: RecoveryPoint): string => {
    const found = backupForPoint(backups, point)
    return typeof found === 'string' ? found : found.label
  }
  assert.deepEqual(['0/30', '0/2F', '0/1F', '0/F'].map(at).map(chosen), [
    'new',
    'old',
    'bad',
    'no backup ends before LSN 0/F',
  ])
  assert.equal(chosen({ kind: 'name', name: 'any' }), 'old')
  assert.equal(positionPoint('4711'), null)
})

test('a target LSN after the point where a PITR forked the timeline is ambiguous, but an LSN after the fork of a failover is not', () => {
  const history = '1\t0/10\tno recovery target specified\n2\t0/30\tat restore point "x"\n'
  const facts = { histories: new Map([[timeline(3), history]]) }
  assert.equal(timelineAbandonedBefore(facts, timeline(3), at('0/20')), null)
  assert.equal(timelineAbandonedBefore(facts, timeline(3), at('0/40')), 2)
})
