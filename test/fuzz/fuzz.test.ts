import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fuzzRound, type Target } from './fuzz.ts'
import { TARGETS } from './targets.ts'

const json: Target = { parse: JSON.parse, samples: ['{"a": [1]}'] }

test('a throw is a finding unless it is the declared refusal, and a seed repeats it', () => {
  assert.equal(fuzzRound(json, 1, 0)?.kind, 'throw')
  assert.deepEqual(fuzzRound(json, 1, 0), fuzzRound(json, 1, 0))
  assert.equal(fuzzRound({ ...json, refusal: SyntaxError }, 1, 0), null)
})

test('a parser that never returns is interrupted', () => {
  const parse = (): unknown => /^(a+)+$/.test(`${'a'.repeat(99)}b`)
  assert.equal(fuzzRound({ parse, samples: ['a'] }, 1, 0, 100)?.kind, 'hang')
})

test('each parser accepts its samples', () => {
  for (const [name, { parse, samples }] of Object.entries(TARGETS))
    for (const sample of samples) assert.notEqual(parse(sample) ?? null, null, `${name}: ${sample}`)
})
