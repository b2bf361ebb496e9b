import assert from 'node:assert/strict'
import { test } from 'node:test'
import { whyTimelineIsAmbiguous } from './target-timeline.ts'

const FAILOVER = '9\t0/3000000\tno recovery target specified\n'

/**
 * Returns why a clone to the target time 12:00 is ambiguous, or `null`. The backup is on timeline `first`. Timeline 10 began with a failover, and
 * the history file of timeline 11 gives `reason` for its start.
 */
function judged(reason: string, first = 9): Promise<string | null> {
  const files = new Map([
    ['0000000A.history', FAILOVER],
    ['0000000B.history', `${FAILOVER}\n10\t0/5000000\t${reason}\n\n`],
  ])
  return whyTimelineIsAmbiguous(first, Date.parse('2026-12-17T12:00:00Z'), async (name) => files.get(name) ?? null)
}

test('a clone to a time after the target of an earlier PITR is ambiguous, and the error asks for CLONE_TARGET_TIMELINE', async () => {
  for (const reason of ['reached consistency', 'before 2026-12-17 11:59:00.5+00', 'after transaction 731'])
    assert.match((await judged(reason)) ?? '', /CLONE_TARGET_TIMELINE to 10 /)
})

test('the target time of a clone is not made ambiguous by a failover, by a PITR to a later time, or by a PITR that happened before the backup', async () => {
  assert.equal(await judged('no recovery target specified'), null)
  assert.equal(await judged('before 2026-12-17 12:01:00.5+00'), null)
  assert.equal(await judged('reached consistency', 11), null)
})
