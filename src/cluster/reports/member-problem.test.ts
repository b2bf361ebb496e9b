import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MemberProblems, PROBLEM_CODES, parseProblems, problemsJson } from './member-problem.ts'

test('a problem is listed once, a newer text replaces it, and it disappears when it is resolved', () => {
  const problems = new MemberProblems()
  problems.report('dcs_outdated', { objection: 'the DCS is older' })
  problems.report('certificate_unusable', { faults: ['key 3'] })
  problems.report('certificate_unusable', { faults: ['key 4'] })
  assert.deepEqual(problems.list, [
    { code: 'certificate_unusable', text: 'key 4', facts: { faults: ['key 4'] } },
    { code: 'dcs_outdated', text: 'the DCS is older', facts: { objection: 'the DCS is older' } },
  ])
  const before = problems.list
  problems.report('dcs_outdated', { objection: 'the DCS is older' })
  assert.equal(problems.list, before, 'nothing new: the same list')
  problems.report('dcs_outdated', null)
  problems.report('certificate_unusable', null)
  assert.deepEqual(problemsJson(problems.list), {})
})

test('published problems are parsed back unchanged', () => {
  const problems = new MemberProblems()
  problems.report('backup_fails', { case: 'upkeep', error: 'expire\nfailed' })
  assert.deepEqual(problemsJson(problems.list), {
    problems: [{ code: 'backup_fails', text: 'expire failed', reasons: [] }],
  })
  assert.deepEqual(parseProblems(problemsJson(problems.list, { withFacts: true })['problems']), problems.list)
})

test('problems from the DCS are limited in number and length, and malformed ones are ignored', () => {
  for (const odd of [undefined, null, 'text', 5, {}, [null, 1, 'x', [], { code: 'x' }, { text: 7 }]])
    assert.deepEqual(parseProblems(odd), [])
  const many = Array.from({ length: 1000 }, () => ({ code: 'tomorrow', text: `\u001b[31m${'x'.repeat(10_000)}` }))
  const read = parseProblems(many)
  assert.equal(read.length, PROBLEM_CODES.length)
  assert.equal(read[0]?.code, 'other')
  assert.match(read[0]?.text ?? '', /^ \[31mx{295}…$/)
})

function received(...report: Parameters<MemberProblems['report']>): readonly string[] {
  const problems = new MemberProblems()
  problems.report(...report)
  return parseProblems(problemsJson(problems.list)['problems']).flatMap(({ reasons = [] }) => reasons)
}

test('a problem has only the reasons that it publishes, whatever its text says', () => {
  assert.deepEqual(received('cannot_rewind', { case: 'paused', reasons: ['new_copy_helps'] }), ['new_copy_helps'])
  const advisesReinit = { case: 'cannot_follow', error: 'x', risk: null, hasCopySource: true } as const
  assert.deepEqual(received('cannot_rewind', advisesReinit), [])
})

test('a reason that is unknown, malformed or of another code is left out', () => {
  const reasons = ['of_a_later_release', 5, 'new_copy_helps', 'no_space']
  assert.deepEqual(parseProblems([{ code: 'disk_full', text: 'x', reasons }])[0]?.reasons, ['no_space'])
})
