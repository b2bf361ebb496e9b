import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Invariant } from './checks/violations.ts'
import { Rng } from './engine/random.ts'
import { swarm } from './faults/swarm.ts'
import { type Edit, importMutated } from './mutated.ts'
import * as Run from './run.ts'

const SEEDS = 1000
const NAMES = 'src/postgres/core/sync-names.js'
const NO_PROOF: Edit = ['src/postgres/core/sync-enforcement.js', 'this.#isProven(evidence, seen, now)', 'true']
const NO_PLACEHOLDER: Edit = [NAMES, '&& mayHaveToWait', '&& false']
const STRICT_ONLY: Edit = [NAMES, 'Strict || hasOtherStandbys', 'Strict']
const NO_PATIENCE: Edit = ['src/ha/sync/step.js', 'isPatient && needs', 'isStrict && needs']
const NO_RELEASE: Edit = [NAMES, 'return !seen.inRecovery &&', 'return false &&']

/**
 * Each mutant is a bug that the simulator must find. The search begins at `firstSeed` only to save time, and goes on to later seeds if a code change
 * has altered the order of simulated events.
 */
const MUTANTS: readonly (readonly [name: string, firstSeed: number, isStrict: boolean, Invariant, readonly Edit[]])[] =
  [
    [
      'the agent assumes that commits wait for a standby as soon as the server shows synchronous_standby_names, although the checkpointer may not have applied it yet',
      63,
      false,
      'no acknowledged row lost',
      [NO_PROOF, STRICT_ONLY],
    ],
    [
      'a standby is promoted in strict mode without a placeholder in synchronous_standby_names, and the agent does not verify that commits wait',
      40,
      true,
      'no acknowledged row lost',
      [NO_PROOF, NO_PLACEHOLDER],
    ],
    [
      'a standby in strict mode has no placeholder in synchronous_standby_names',
      5,
      true,
      'no wait for a checkpoint',
      [NO_PLACEHOLDER],
    ],
    [
      'a newly promoted primary makes its first commits wait for a standby only in strict mode, as in release 5.3',
      14,
      false,
      'a second copy',
      [STRICT_ONLY, NO_PATIENCE],
    ],
    [
      'waiting commits stay blocked until the checkpointer has reloaded an empty synchronous_standby_names, as in release 5.3',
      3,
      false,
      'no commit held',
      [STRICT_ONLY, NO_PATIENCE, NO_RELEASE],
    ],
  ]

/**
 * A mutant may break these invariants first, which would end the run before the expected violation. So each is checked only for the mutant that is
 * expected to break it.
 */
const EARLY: readonly Invariant[] = ['a second copy', 'no wait for a checkpoint']

function request(seed: number): Run.RunRequest {
  return {
    seed: String(seed),
    hours: 0,
    recoveries: 20,
    without: new Set(),
    traceLines: 0,
    pardoned: new Set(),
    store: null,
  }
}

function hasMode(asked: Run.RunRequest, isStrict: boolean): boolean {
  const { dynamicConfig } = swarm(new Rng(`swarm/${asked.seed}`), asked.seed, asked).options
  return 'synchronous_mode' in dynamicConfig && 'synchronous_mode_strict' in dynamicConfig === isStrict
}

for (const [name, firstSeed, isStrict, invariant, edits] of MUTANTS) {
  test(`the simulator finds the mutant in which ${name}`, async (t) => {
    const mutant = await importMutated<typeof Run>('run.js', edits)
    const requests = Array.from({ length: SEEDS }, (_, i) => request(firstSeed + i)).filter((one) =>
      hasMode(one, isStrict),
    )
    for (const [tried, asked] of requests.entries()) {
      const { violation } = await mutant.runSeed({
        ...asked,
        pardoned: new Set(EARLY.filter((one) => one !== invariant)),
      })
      if (violation?.invariant !== invariant) continue
      t.diagnostic(`seed ${asked.seed}, after ${tried} others: ${violation.text}`)
      assert.equal((await Run.runSeed(asked)).violation, null, 'the same seed passes without the mutation')
      return
    }
    assert.fail(`no seed from ${firstSeed} to ${firstSeed + SEEDS - 1} finds it`)
  })
}
