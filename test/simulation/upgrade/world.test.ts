import assert from 'node:assert/strict'
import { test } from 'node:test'
import { useLightAbortSignals } from '../engine/light-abort.ts'
import { type Plant, UpgradeWorld } from './world.ts'

useLightAbortSignals()

test('in ten simulated hours of cutovers and faults, the old and the new cluster never both accept writes, no row is missing, and every outage ends within its time limit', async () => {
  let moves = 0
  for (let seed = 1; seed <= 60; seed += 1) {
    const { checks } = await new UpgradeWorld(String(seed)).run()
    assert.deepEqual([...checks.violations], [], `seed ${seed}`)
    moves += checks.moves
  }
  assert.ok(moves > 200, `${moves} moves`)
})

/**
 * Each row removes one safeguard and names the violation that must follow. A "side" is the old or the new cluster, and is "open" while it accepts
 * clients. "Rows come back" means that replication applies rows to a cluster that already has them.
 */
const PLANTS: readonly (readonly [without: string, violation: string, Plant])[] = [
  ['the compare-and-set on the upgrade record', 'both sides are open', { ignoresVersions: true }],
  [
    "the agents' own check for a cutover that matriarchctl has abandoned",
    'no side is open in time',
    { agentsOnlyAnswer: true },
  ],
  ['the wait for the subscriber to catch up', 'rows are missing', { server: { laggards: async () => null } }],
  [
    'the check that neither cluster has had a failover',
    'rows are missing',
    { server: { hasNewLeader: async () => false } },
  ],
  ['the start position of the reverse replication', 'rows come back', { server: { followFrom: async () => {} } }],
  ['the copy of sequences', 'a number is drawn twice', { server: { setSequences: async () => {} } }],
]

for (const [without, violation, plant] of PLANTS)
  test(`without ${without}, the upgrade simulation reports the violation "${violation}"`, async () => {
    for (let seed = 1; seed <= 2000; seed += 1)
      if ((await new UpgradeWorld(String(seed), plant).run()).checks.violations.has(violation)) return
    assert.fail('the checks do not notice it')
  })
