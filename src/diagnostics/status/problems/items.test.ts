import assert from 'node:assert/strict'
import { test } from 'node:test'
import { describe, type Found, found, unknownCircumstances } from '../../../cluster/problems/table.ts'
import { memberProblem } from '../../../cluster/reports/member-problem.ts'
import type { Problem } from '../../../cluster/reports/problem.ts'
import { itemsOf } from './items.ts'

const on = (member: string | null, one: Found): Problem => describe(one, unknownCircumstances('orders', member))
const noCopy = (error: string): Found => memberProblem('cannot_copy', { case: 'failed', error, oldData: null })

const shown = (...problems: Problem[]): unknown =>
  itemsOf(problems).map(({ members, headline, details }) => [members.join(), headline, ...details])

test('the headline of a problem says what is wrong, and the evidence and the advice are shown beneath it', () => {
  const failure = { case: 'initdb_failed', error: 'FATAL: no space. Really' } as const
  assert.deepEqual(shown(on('n1', memberProblem('cannot_start', failure))), [
    ['n1', 'initdb failed', 'FATAL: no space. Really. Correct bootstrap.initdb or the host, and start the agent again'],
  ])
})

test('a text without facts is shown as it came', () => {
  assert.deepEqual(shown(on('n1', { code: 'cannot_start', text: 'no start: FATAL: x. Retrying' })), [
    ['n1', 'no start: FATAL: x. Retrying'],
  ])
})

test('a long headline is truncated, and continues beneath it', () => {
  for (const text of ['word '.repeat(60).trim(), 'x'.repeat(300)]) {
    const [item] = itemsOf([on('n1', { code: 'cannot_start', text })])
    assert.ok(item && item.headline.length <= 102)
    assert.equal([item.headline, ...item.details].join('').replaceAll(/[ …]/g, ''), text.replaceAll(' ', ''))
  }
})

test('the same problem on several members is one item, with each command once', () => {
  const facts = { changes: ['a: 1 -> 2'], mayNotReconnect: false, hasFailed: false, revertedOn: null }
  const pending = (name: string, how: 'alone' | 'rolling'): Problem =>
    on(name, found('restart_pending', { ...facts, name, how }))
  const all = [pending('n1', 'alone'), pending('n2', 'rolling'), pending('n3', 'rolling')]
  assert.deepEqual(shown(...all), [['n1,n2,n3', 'a restart of PostgreSQL is pending', 'for a: 1 -> 2']])
  assert.deepEqual(
    itemsOf(all)[0]?.ways.map(({ commands }) => commands.map(({ command }) => command)),
    [['matriarchctl restart orders n1 --pending', 'matriarchctl restart orders --rolling']],
  )
})

test('details that differ between the members are shown for each member', () => {
  assert.deepEqual(shown(on('n1', noCopy('refused')), on('n2', noCopy('timeout'))), [
    ['n1,n2', "no copy of the cluster's data could be made", 'n1: refused', 'n2: timeout'],
  ])
})

test('problems that differ in their figures get a whole sentence as their headline', () => {
  const disk = (freeBytes: number): Found =>
    found('disk_space', { of: 'data', freeBytes, totalBytes: 1e10, fullInMs: 3.6e6 })
  assert.deepEqual(shown(on('n1', disk(2e8)), on('n2', disk(3e8))), [
    [
      'n1,n2',
      'the disk of its data is running out of space',
      'n1: the disk of its data has 200 MB free of 10 GB, and is full in 60 min at this rate',
      'n2: the disk of its data has 300 MB free of 10 GB, and is full in 60 min at this rate',
    ],
  ])
})

test('problems stay separate items if their advice or severity differs, or if they belong to the same member', () => {
  const first = on('n1', noCopy('a'))
  for (const other of [{ member: 'n2', ways: [] }, { member: 'n2', severity: 'note' }, on('n1', noCopy('b'))] as const)
    assert.equal(new Set(itemsOf([first, { ...first, ...other }]).map(({ key }) => key)).size, 2)
})

test('a consequence that several members have is listed once, beneath their shared cause', () => {
  const caused = (member: string): Problem => ({
    ...on(member, noCopy('x')),
    consequences: [on(member, found('no_answer', null))],
  })
  const [item] = itemsOf([caused('n1'), caused('n2')])
  assert.deepEqual(
    item?.consequences.map(({ members, headline }) => [members, headline]),
    [[['n1', 'n2'], 'its PostgreSQL does not answer its agent']],
  )
})
