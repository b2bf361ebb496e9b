import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Instant } from '../../cluster/time.ts'
import { lsn } from '../../cluster/wal/lsn.ts'
import { conditionOf, judgeStandbys, type ReplicationProgress } from './standby-progress.ts'

/**
 * Returns how the synchronous standby `b` is rated after the samples. `replaced`: another standby is preferred. `removed`: it counts as
 * disconnected. `probation`: it has recovered, but is still second choice.
 * @param samples separated by commas; each has the time in seconds and the LSNs of the primary, `b` and `c`, with `-` for a standby that is not
 * connected
 */
function conditionAfter(samples: string): string {
  let progress: ReplicationProgress | null = null
  for (const sample of samples.split(', ')) {
    const [second = 0, primary = 0, ...positions] = sample.split(' ').map(Number)
    progress = judgeStandbys(progress, {
      now: (second * 1000) as Instant,
      primaryLsn: lsn(primary),
      standbys: positions.flatMap((at, i) =>
        Number.isNaN(at) ? [] : [{ name: i === 0 ? 'b' : 'c', lsn: lsn(at), isListed: i === 0 }],
      ),
      members: ['a', 'b', 'c'],
      replaceAfterMs: 3000,
      removeAfterMs: 20_000,
    })
  }
  return conditionOf(progress, 'b').kind
}

const STALL = '0 20 10 20, 2 20 10 20, 3 30 10 30'
const CASES: readonly (readonly [title: string, samples: string, condition: string])[] = [
  ['confirms no new WAL while another standby does', STALL, 'replaced'],
  [
    'lags more and more but still confirms new WAL',
    '0 20 10 20, 10 90 11 90, 20 900 12 900, 30 9000 13 9000',
    'healthy',
  ],
  [
    'falls behind at the first write after a long idle time',
    '0 10 10 10, 30 10 10 10, 60 10 10 10, 90 20 10 20',
    'healthy',
  ],
  ['has made no progress in only two samples, a minute apart,', '0 20 10 20, 60 30 10 30', 'healthy'],
  ['stalls while the primary writes no WAL either', '0 20 10 15, 2 20 10 15, 30 20 10 20', 'healthy'],
  ['stalls together with the other standby', '0 20 10 15, 2 30 10 15, 10 40 10 15', 'healthy'],
  ['is the only standby and stalls for less than ttl', '0 20 10, 2 30 10, 19 40 10', 'healthy'],
  ['is the only standby and stalls for ttl', '0 20 10, 2 30 10, 20 40 10', 'removed'],
  [
    'was removed after a stall and confirms WAL again, far behind the primary,',
    '0 20 10, 2 30 10, 20 40 10, 22 90 11',
    'replaced',
  ],
  ['reconnects after a stall and is still behind', `${STALL}, 5 40 - 40, 70 50 20 50`, 'replaced'],
  ['has stalled and caught up less than a minute ago', `${STALL}, 10 40 30 40, 69 50 50 50`, 'probation'],
  ['has stalled and caught up a minute ago', `${STALL}, 10 40 30 40, 70 50 50 50`, 'healthy'],
]
for (const [title, samples, condition] of CASES)
  test(`a synchronous standby that ${title} is rated "${condition}"`, () =>
    assert.equal(conditionAfter(samples), condition))
