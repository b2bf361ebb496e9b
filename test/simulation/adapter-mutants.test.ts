import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Edit, importMutated } from './mutated.ts'
import * as Run from './run.ts'

/**
 * How many seeds are tried. Every seed runs the scripted faults that reach the mutated code, so a few seeds are enough, even if a code change alters
 * the order of simulated events.
 */
const SEEDS = 80
const HANDS_OFF = 'src/postgres/core/hands-off.js'
const CUT_SHORT = /the restore on \w+ ends without \d+ bytes/

const MUTANTS: readonly (readonly [name: string, consequence: RegExp, Edit])[] = [
  [
    'PostgreSQL may be started on a half-rewound data directory',
    /starts on half-rewound data/,
    ['src/postgres/core/start-verdict.js', "rewind === 'untouched'", 'true'],
  ],
  [
    'an agent in maintenance mode rewrites all configuration files, including postgresql.auto.conf',
    CUT_SHORT,
    [HANDS_OFF, "reason === 'takeover'", "reason === 'takeover' || facts.isPaused"],
  ],
  [
    'the agent does not recognize a restore that a DBA has started by hand',
    /the restore on|the DBA's server/,
    [HANDS_OFF, "signal === 'recovery'", 'false'],
  ],
]

function request(seed: number): Run.RunRequest {
  return {
    seed: String(seed),
    hours: 0,
    recoveries: 1,
    without: new Set(),
    traceLines: 0,
    pardoned: new Set(),
    store: null,
  }
}

for (const [name, consequence, edit] of MUTANTS) {
  test(`the simulator finds the mutant in which ${name}`, async (t) => {
    const mutant = await importMutated<typeof Run>('run.js', [edit])
    for (let seed = 1; seed <= SEEDS; seed++) {
      const { violation } = await mutant.runSeed(request(seed))
      if (!violation || !consequence.test(violation.text)) continue
      t.diagnostic(`seed ${seed}: ${violation.text}`)
      assert.equal((await Run.runSeed(request(seed))).violation, null, 'the same seed passes without the mutation')
      return
    }
    assert.fail(`no seed up to ${SEEDS} finds it`)
  })
}
