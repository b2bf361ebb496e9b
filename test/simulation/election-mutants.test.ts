import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Edit, importMutated } from './mutated.ts'
import * as Run from './run.ts'

/**
 * How many seeds are tried for each mutant. The search begins at `firstSeed`, which found the mutant last time, and goes on because a change of the
 * simulator can alter which seed finds it.
 */
const SEEDS = 400

/** Each mutant removes one safeguard of the election. A run with random faults, not a scripted scenario, must then break the named invariant. */
const MUTANTS: readonly (readonly [name: string, firstSeed: number, invariant: RegExp, Edit])[] = [
  [
    'a standby reports its received or replayed LSN as the end of its WAL, although it may have more WAL on disk',
    354,
    /no acknowledged row lost/,
    [
      'src/cluster/wal/wal-end.js',
      'if (proof?.run === runOf(seen))',
      'return maxLsn(seen.receivedLsn, seen.replayedLsn); if (false)',
    ],
  ],
  [
    'the winner of a quorum election is promoted without checking its voters again',
    45,
    /no acknowledged row lost/,
    ['src/ha/leadership/promises.js', 'hasWonByOrder(memory)', 'true'],
  ],
  [
    'a member that catches up from another replica asks for a replication slot that this replica lacks',
    52,
    /fails over/,
    ['src/ha/upstream.js', 'withoutSlot: true', ''],
  ],
  [
    'a crashed member runs crash recovery, which writes WAL, before its WAL has been compared with that of the other members',
    5,
    /no acknowledged row lost|no mixed histories|fails over/,
    ['src/ha/recovery/wal-check.js', 'if (wal === null)', 'return { mayRecover: true, wal }; if (false)'],
  ],
]

function request(seed: number): Run.RunRequest {
  return { seed: String(seed), hours: 0.5, without: new Set(), traceLines: 0, pardoned: new Set(), store: null }
}

for (const [name, firstSeed, invariant, edit] of MUTANTS) {
  test(`the simulator finds the mutant in which ${name}`, async (t) => {
    const mutant = await importMutated<typeof Run>('run.js', [edit])
    for (let seed = firstSeed; seed < firstSeed + SEEDS; seed++) {
      const { violation } = await mutant.runSeed(request(seed))
      if (!violation || !invariant.test(violation.invariant)) continue
      t.diagnostic(`seed ${seed}: ${violation.text}`)
      assert.equal((await Run.runSeed(request(seed))).violation, null, 'the same seed passes without the mutation')
      return
    }
    assert.fail(`no seed from ${firstSeed} to ${firstSeed + SEEDS - 1} finds it`)
  })
}
