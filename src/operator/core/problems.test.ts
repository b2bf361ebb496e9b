import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseOverload } from '../../cluster/reports/overload.ts'
import type { Json, JsonObject } from '../../cluster/text/json.ts'
import { statusEvents } from './events.ts'
import { type HealthFacts, healthConditions } from './health.ts'
import { listedProblems } from './problems.ts'

const item = (code: string, more: JsonObject = {}): JsonObject => ({
  code,
  severity: 'warning',
  member: 'db-0',
  text: code,
  ...more,
})
const LOST = item('status', {
  reason: 'diverged_commits',
  text: '127 commits are missing',
  ways: [{ text: 'Check them.', loses: null }],
})

function statusWith(problems: Json, word = 'Running'): JsonObject {
  const pods = [
    { name: 'db-0', isCurrent: true, isEnding: false, problems: [{ code: 'cannot_start', text: 'published' }] },
  ] as const
  const conditions = healthConditions({ pods, listed: listedProblems({ problems }) }, { PostgresClusterStatus: word })
  return { PostgresClusterStatus: word, conditions: conditions.map((one) => ({ ...one })) }
}

function said(problems: Json, word?: string): string {
  return (
    /"ProblemFree","status":"False","reason":"\w+","message":"(.*?)"/.exec(
      JSON.stringify(statusWith(problems, word)),
    )?.[1] ?? ''
  )
}

test('lost commits are a Warning, even while an older problem persists and during an update', () => {
  const standing = [item('disk_full')]
  assert.deepEqual(statusEvents(statusWith(standing), statusWith([...standing, LOST]), null), [
    {
      type: 'Warning',
      reason: 'DivergedCommits',
      message: 'db-0: 127 commits are missing. Check them.; db-0: disk_full',
    },
  ])
  assert.match(said([LOST], 'Updating'), /127 commits/)
})

test('ProblemFree ignores notes, the failover forecast, and a member that is silent during an update', () => {
  assert.equal(
    said([{ ...LOST, severity: 'note' }, item('no_successor'), item('status', { reason: 'no_redundancy' })]),
    '',
  )
  assert.equal(said([item('member_silent')], 'Updating'), '')
  assert.equal(said([item('member_silent')], 'SyncFailed'), 'db-0: member_silent')
})

test('ProblemFree hides a problem that another problem has caused, unless that cause is reported by a different condition', () => {
  const full = (code: string): JsonObject => item('disk_full', { causedBy: { code, member: 'db-0' } })
  assert.equal(said([item('retained_wal'), full('retained_wal')]), 'db-0: retained_wal')
  assert.equal(said([item('archive_fails'), full('archive_fails')]), 'db-0: disk_full')
})

test('a suggested command that loses data is shown with a sentence about the loss, and is left out if the message has no room for both', () => {
  const way = (text: string): JsonObject => ({ ways: [{ text, command: 'reinit', loses: { what: 'its data' } }] })
  assert.equal(
    said([item('cannot_rewind', way('Copy it.'))]),
    'db-0: cannot_rewind. Copy it. That gives up its data. `reinit`',
  )
  assert.equal(said([item('cannot_rewind', way('x'.repeat(990)))]), 'db-0: cannot_rewind')
})

function messageWith(facts: HealthFacts, word = 'Running'): string {
  const found = healthConditions(facts, { PostgresClusterStatus: word }).find(({ type }) => type === 'ProblemFree')
  return found?.status === 'False' ? found.message : ''
}
const POD = { name: 'db-0', isCurrent: true, isEnding: false, problems: [] }

test('overload in a member key makes ProblemFree false with its advice, also if no agent answers, and is told only once', () => {
  const pods = (key: JsonObject) => [{ ...POD, overload: parseOverload(key['overload']) }]
  const starved = /^db-0: its agent is starved of CPU or memory.*Lower the load, or raise .*spec\.resources\.$/
  assert.match(messageWith({ pods: pods({ overload: ['starved', 'later'] }), listed: null, members: null }), starved)
  const slow = pods({ overload: ['connections_slow'] })
  assert.match(messageWith({ pods: slow, listed: [] }), /^db-0: new connections are slow\. Check DNS/)
  assert.equal(
    messageWith({ pods: slow, listed: listedProblems({ problems: [item('connections_slow')] }) }),
    'db-0: connections_slow',
  )
})

test('a shutdown that waits is no problem at the end of a restore, but is one in a cluster that has run', () => {
  assert.equal(said([item('shutdown_waits')], 'Creating'), '')
  for (const word of ['Updating', 'Running']) assert.equal(said([item('shutdown_waits')], word), 'db-0: shutdown_waits')
})

test('the problems come from the member keys if the agent gives no list of problems', () => {
  assert.equal(said(null), 'db-0: published')
})
