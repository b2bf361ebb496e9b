import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MemberProblems, PROBLEM_CODES, parseProblems, problemsJson } from './member-problem.ts'

test('a problem is listed once, a newer text replaces it, and it disappears when it is resolved', () => {
  const problems = new MemberProblems()
  problems.report('cannot_rewind', 'pg_rewind is missing')
  problems.report('access_file_refused', 'line 3')
  problems.report('access_file_refused', 'line 4')
  assert.deepEqual(problems.list, [
    { code: 'access_file_refused', text: 'line 4' },
    { code: 'cannot_rewind', text: 'pg_rewind is missing', reasons: [] },
  ])
  const before = problems.list
  problems.report('cannot_rewind', 'pg_rewind is missing')
  assert.equal(problems.list, before, 'nothing new: the same list')
  problems.report('cannot_rewind', null)
  problems.report('access_file_refused', null)
  assert.deepEqual(problemsJson(problems.list), {})
})

test('published problems are parsed back unchanged', () => {
  const problems = new MemberProblems()
  problems.report('parameter_refused', 'work_mem\n= many')
  const published = problemsJson(problems.list)
  assert.deepEqual(published, { problems: [{ code: 'parameter_refused', text: 'work_mem = many', reasons: [] }] })
  assert.deepEqual(parseProblems(published['problems']), problems.list)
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
  assert.deepEqual(received('cannot_rewind', { headline: 'other words', reasons: ['new_copy_helps'] }), [
    'new_copy_helps',
  ])
  assert.deepEqual(received('cannot_rewind', 'A new copy helps: matriarchctl reinit'), [])
})

test('a reason that is unknown, malformed or of another code is left out', () => {
  const reasons = ['of_a_later_release', 5, 'new_copy_helps', 'no_space']
  assert.deepEqual(parseProblems([{ code: 'disk_full', text: 'x', reasons }])[0]?.reasons, ['no_space'])
})
