import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { memberProblem, PROBLEM_CODES, parseProblems, problemsJson } from '../reports/member-problem.ts'
import { PROBLEM } from '../reports/problem.ts'
import type { Json } from '../text/json.ts'
import { read } from '../text/schema.ts'
import { DOCTOR } from './doctor.ts'
import { REPORTED } from './reported/index.ts'
import { CONCLUDED, causesOf, describe, unknownCircumstances } from './table.ts'

const ENTRIES = [REPORTED, CONCLUDED, DOCTOR].flatMap((part) => Object.entries(part))
const NAMES = ENTRIES.map(([name]) => name)
const AROUND = unknownCircumstances('orders', 'n1')

test('each code has one entry, with a meaning and a remedy in whole sentences, and causes that exist', () => {
  assert.equal(new Set(NAMES).size, NAMES.length)
  for (const [name, { meaning, remedy }] of ENTRIES) {
    for (const text of [meaning, remedy]) assert.match(text, /^\S.+\.$/, name)
    const { own = [], replica = [], any = [] } = causesOf(name)
    for (const cause of [...own, ...replica, ...any]) assert.ok(NAMES.includes(cause), `${name}: ${cause}`)
  }
})

test('a member key has a short text that keeps the advice, and only the REST answer has the whole error', () => {
  const detail = 'error '.repeat(100).trim()
  const list = [
    memberProblem('cannot_rewind', { case: 'cannot_follow', error: detail, risk: null, hasCopySource: true }),
  ]
  const [inKey] = parseProblems(problemsJson(list)['problems'])
  assert.deepEqual(Object.keys(inKey ?? {}), ['code', 'text', 'reasons'])
  assert.match(inKey?.text ?? '', /^(?=.{1,300}$)it cannot follow the leader: error .*matriarchctl reinit$/)
  const [answered = assert.fail()] = parseProblems(problemsJson(list, { withFacts: true })['problems'])
  assert.equal(
    describe(answered, AROUND).text,
    `it cannot follow the leader: ${detail}. Reinitialize it: matriarchctl reinit`,
  )
})

test('a problem without facts, or with facts of another form, is shown as it came', () => {
  const text = 'WAL retained by x. Do this: now'
  for (const more of [{}, { facts: { slots: 7 } }]) {
    const [problem = assert.fail()] = parseProblems([{ code: 'slot_unmanaged', text, ...more }])
    assert.equal(describe(problem, AROUND).text, text)
  }
})

test('whatever facts a member sends, its problem can be described, sent and read back', () => {
  const names = ['error', 'faults', 'file', 'sinceMs', 'noticedMs', 'names', 'count', 'slots', 'limit', 'of', 'lack']
  const cases = fc.constantFrom('fatal', 'error', 'stalled', 'paused', 'broken_files', 'upkeep', 'constructor')
  const fields = fc.dictionary(fc.constantFrom(...names), fc.oneof(fc.string(), fc.double(), fc.jsonValue()))
  const facts = fc.tuple(cases, fields).map(([name, others]) => ({ case: name, ...others }))
  const published = fc.record({ code: fc.constantFrom(...PROBLEM_CODES), facts, subjects: fc.jsonValue() })
  fc.assert(
    fc.property(published, (sent) => {
      const [problem = assert.fail()] = parseProblems([{ ...sent, text: 'x' }] as Json)
      const described = describe(problem, AROUND)
      assert.equal(read(PROBLEM, JSON.parse(JSON.stringify(described)))?.reason, sent.code)
    }),
    { seed: 1, numRuns: 2000 },
  )
})
