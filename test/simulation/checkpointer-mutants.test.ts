import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Invariant } from './checks/violations.ts'
import { Rng } from './engine/random.ts'
import { swarm } from './faults/swarm.ts'
import { type Edit, importMutated } from './mutated.ts'
import * as Run from './run.ts'

const SEEDS = 1000
const NAMES = 'src/postgres/core/sync-names.js'
const STRICT_ONLY = "!== 'off' && settings.synchronousModeStrict"
const NO_PROOF: Edit = ['src/postgres/core/sync-enforcement.js', '!isProven', 'false']

const MUTANTS: readonly (readonly [name: string, isStrict: boolean, Invariant, readonly Edit[]])[] = [
  ['names count as soon as the server shows them', false, 'no acknowledged row lost', [NO_PROOF]],
  [
    'a strict standby is promoted with neither placeholder nor proof',
    true,
    'no acknowledged row lost',
    [NO_PROOF, [NAMES, STRICT_ONLY, '&& false']],
  ],
  ['standbys have the placeholder without strict mode', false, 'no commit held', [[NAMES, STRICT_ONLY, "!== 'off'"]]],
]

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

for (const [name, isStrict, invariant, edits] of MUTANTS) {
  test(`the simulator finds the mutant in which ${name}`, async (t) => {
    const mutant = await importMutated<typeof Run>('run.js', edits)
    const requests = Array.from({ length: SEEDS }, (_, i) => request(i + 1)).filter((one) => hasMode(one, isStrict))
    for (const [tried, asked] of requests.entries()) {
      const { violation } = await mutant.runSeed(asked)
      if (violation?.invariant !== invariant) continue
      t.diagnostic(`seed ${asked.seed}, after ${tried} others: ${violation.text}`)
      assert.equal((await Run.runSeed(asked)).violation, null, 'the same seed passes without the mutation')
      return
    }
    assert.fail(`no seed up to ${SEEDS} finds it`)
  })
}
