import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Bounds, buildVerifier, ECHOING, EXACT, titleOf } from '../search.ts'

const search = buildVerifier('-O2')

const LARGE: readonly Bounds[] = [
  { part: 'both', members: 2, witness: true },
  { part: 'lease', members: 3, ticks: EXACT },
  { part: 'lease', members: 2, echoes: true, ticks: EXACT },
  { part: 'lease', members: 3, echoes: true, ticks: ECHOING },
  { part: 'lease', members: 4, changesTimeout: true },
  { part: 'lease', members: 4, witness: true },
  { part: 'lease', members: 5, witness: true },
  { part: 'election', members: 4 },
  { part: 'election', members: 5 },
]

for (const bounds of LARGE)
  test(`the model checker finds neither two writers nor a lost commit: ${titleOf(bounds)}`, (t) => {
    const { violated, states } = search({ ...bounds, limits: { hashBits: 24 } })
    t.diagnostic(`${states} states`)
    assert.equal(violated, null)
  })
