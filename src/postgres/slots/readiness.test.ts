import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Readiness, readinessOf } from './readiness.ts'

type Xmin = number | null
type Look = readonly [copy: Xmin, original: Xmin, physical: Xmin]

const CASES: readonly (readonly [what: string, isReady: boolean, ...looks: Look[]])[] = [
  ['it has reached the original, and an older need is held', true, [900, 900, 700]],
  ['it is behind the original', false, [899, 900, 700]],
  ['its rows are not held', false, [900, 900, 901]],
  ['transaction IDs have wrapped', true, [5, 4294967290, 5]],
  ['the original has no horizon', false, [900, null, 700]],
  ['the copy has none', false, [null, 900, 700]],
  ['the physical slot has none', false, [900, 900, null]],
  ['a busy original has moved on during the hold', true, [800, 900, 800], [900, 950, 800]],
  ['the original has moved on before the hold', false, [800, 900, 940], [900, 950, 800]],
  ['the hold had a gap', false, [800, 900, 800], [800, 920, null], [900, 950, 800]],
]

for (const [what, isReady, ...looks] of CASES)
  test(`a copy is ${isReady ? 'ready' : 'unverified'} if ${what}`, () => {
    const last = looks.reduce<Readiness>(
      (before, look) => {
        const [copy = null, original = null, physical = null] = look.map((xmin) => xmin?.toString())
        return before === 'ready' ? before : readinessOf({ copy, original, physical }, before.goal)
      },
      { goal: null },
    )
    assert.equal(last === 'ready', isReady)
  })
