import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Readiness, readinessOf } from './copy-limits.ts'

type Xmin = number | null
type Look = readonly [copy: Xmin, original: Xmin, physical: Xmin]

const CASES: readonly (readonly [what: string, isReady: boolean, ...looks: Look[]])[] = [
  [
    'it has reached the catalog_xmin of the original slot, and the physical slot retains its catalog rows',
    true,
    [900, 900, 700],
  ],
  ['its catalog_xmin is behind that of the original slot', false, [899, 900, 700]],
  ['the physical slot does not retain its catalog rows', false, [900, 900, 901]],
  ['transaction IDs have wrapped around since the catalog_xmin of the original slot', true, [5, 4294967290, 5]],
  ['the original slot has no catalog_xmin', false, [900, null, 700]],
  ['it has no catalog_xmin', false, [null, 900, 700]],
  ['the physical slot has no catalog_xmin', false, [900, 900, null]],
  [
    'it has reached an earlier catalog_xmin of the original slot, whose catalog rows the physical slot has retained since then',
    true,
    [800, 900, 800],
    [900, 950, 800],
  ],
  [
    'it has reached only an earlier catalog_xmin of the original slot, whose catalog rows the physical slot did not retain at that time',
    false,
    [800, 900, 940],
    [900, 950, 800],
  ],
  [
    'it has reached only an earlier catalog_xmin of the original slot, and the physical slot had no catalog_xmin in between',
    false,
    [800, 900, 800],
    [800, 920, null],
    [900, 950, 800],
  ],
]

for (const [what, isReady, ...looks] of CASES)
  test(`a standby's copy of a logical slot is ${isReady ? 'ready' : 'not yet known to be usable'} for a failover if ${what}`, () => {
    const last = looks.reduce<Readiness>(
      (before, look) => {
        const [copy = null, original = null, physical = null] = look.map((xmin) => xmin?.toString())
        return before === 'ready' ? before : readinessOf({ copy, original, physical }, before.goal)
      },
      { goal: null },
    )
    assert.equal(last === 'ready', isReady)
  })
