import assert from 'node:assert/strict'
import { test } from 'node:test'
import { importMutated } from '../../mutated.ts'
import type { RaftWorld } from '../world.ts'
import { PLANTS } from './plants.ts'

/** How long each seed injects faults. It equals the default of `npm run lab -- sim-raft`. */
const TURBULENT_MS = 60_000

async function firstViolation(World: typeof RaftWorld, seeds: number) {
  for (let seed = 1; seed <= seeds; seed += 1) {
    const result = await new World(String(seed)).run(TURBULENT_MS)
    if (result.violation) return result
  }
  return null
}

for (const plant of PLANTS) {
  test(`the Raft simulation finds this deliberate bug within ${plant.seeds} seeds: ${plant.name}`, async (t) => {
    const edits = plant.edits.map((edit) => [plant.file, ...edit] as const)
    const mutant = await importMutated<{ RaftWorld: typeof RaftWorld }>('raft/world.js', edits)
    const found = await firstViolation(mutant.RaftWorld, plant.seeds)
    assert.ok(found, `seeds 1 to ${plant.seeds} broke nothing`)
    t.diagnostic(`seed ${found.seed}: ${found.violation?.invariant}`)
  })
}
