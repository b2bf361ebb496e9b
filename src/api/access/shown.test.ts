import assert from 'node:assert/strict'
import { test } from 'node:test'
import { PROBLEM_CODES } from '../../cluster/reports/member-problem.ts'
import { ask } from '../testing/ask.ts'
import { fakeAgent, HEALTHY_KEYS, statusOf, viewOf } from '../testing/fake-agent.ts'
import { shownReport } from './shown.ts'

const ANONYMOUS = { mayWrite: async () => false }
const secrets = { facts: { case: 'fatal', error: 's3cret' }, subjects: ['s3cret'] }
const problems = PROBLEM_CODES.map((code) => ({ code, text: `curl -u user:s3cret for ${code}`, ...secrets }))
const tags = { nofailover: true, zone: 'east' }
const pending = {
  'app.key': { old_value: 's3cret', new_value: 's3cret' },
  max_connections: { old_value: '100', new_value: '200' },
}
const quoted = { problems, tags, pending_restart: true, pending_restart_reason: pending }
const RECORD = {
  number: 1,
  at: 1,
  until: 1,
  times: 1,
  tookMs: 1,
  rule: 'cannot-start',
  text: 's3cret',
  entries: [
    { at: 1, kind: 'saw', what: 'problems', detail: { texts: ['s3cret'], codes: ['archive_fails'] } },
    { at: 1, kind: 'did', what: 'pg_rewind', detail: { source: 'n2', outcome: 'failed', reason: 's3cret' } },
    { at: 1, kind: 'did', what: 'of a later release', detail: { output: ['s3cret'] } },
  ],
} as const

/** This member and `n2`, which answers everything to every caller as release 5.6 does, quote a secret wherever they can. */
function talkativeAgent() {
  const view = viewOf({
    ...HEALTHY_KEYS,
    config: { postgresql: { parameters: { archive_command: 's3cret' } } },
    'members/n2': { api_url: 'http://10.0.0.2:8008/patroni', state: 'running', role: 'replica', ...quoted },
  })
  const agent = fakeAgent(
    statusOf({ view, problems, effectiveTags: tags, pendingRestart: pending, ignoredSettings: 's3cret' }),
  )
  const dashboard = {
    stream_error: { text: 's3cret' },
    replication_logins: [{ member: 'n1', outcome: 'refused', error: 's3cret' }],
  }
  const answer = { state: 'running', role: 'replica', patroni: { name: 'n2' }, ...quoted, dashboard, records: [RECORD] }
  agent.insight.ask = async () => ({ kind: 'answered', status: 200, body: JSON.stringify(answer) })
  const backups = { report: async () => ({ tool: 'wal-g', failure: { work: 'full', reason: 's3cret' } }) }
  return Object.assign(agent, { journal: () => [RECORD], backups, loadView: async () => view })
}

for (const path of [
  'config',
  'patroni',
  'primary',
  'health',
  'cluster',
  'journal',
  'backups',
  'dashboard/member',
  'dashboard/state',
  'dashboard/journal?member=n2',
])
  test(`GET /${path} shows secrets only to a caller that may write`, async () => {
    assert.match((await ask(`GET /${path}`, undefined, { agent: talkativeAgent() })).body, /s3cret/)
    const { status, body } = await ask(`GET /${path}`, undefined, { agent: talkativeAgent(), caller: ANONYMOUS })
    assert.equal(status, 200)
    assert.doesNotMatch(body, /s3cret/)
  })

test("a health check without credentials keeps its status and all of Patroni's fields", async () => {
  const agent = fakeAgent(
    statusOf({
      effectiveTags: tags,
      pendingRestart: { max_connections: pending.max_connections },
      scheduledRestart: {
        schedule: '2030-01-01T00:00:00+00:00',
        role: 'primary',
        postgres_version: '17.1',
        timeout: '1min',
      },
    }),
  )
  for (const path of ['primary', 'replica', 'patroni', 'primary?tag_zone=east'])
    assert.deepEqual(
      await ask(`GET /${path}`, undefined, { agent, caller: ANONYMOUS }),
      await ask(`GET /${path}`, undefined, { agent }),
    )
})

test('metrics and the history show no secret to any caller', async () => {
  for (const path of ['metrics', 'history', 'routing-status'])
    assert.doesNotMatch((await ask(`GET /${path}`, undefined, { agent: talkativeAgent() })).body, /s3cret/)
})

test("a hidden problem keeps its code and reasons, and gets the manual's sentence", () => {
  const problem = { code: 'archive_fails', text: 's3cret', reasons: ['cause_in_log'] }
  const text =
    "WAL archiving fails, so pg_wal grows and PITR cannot reach recent commits. The details need the REST API's credentials."
  assert.deepEqual(shownReport({ problems: [problem] }), { problems: [{ ...problem, text }] })
})

test('an election reads the same from a status document with and without credentials', () => {
  const document = {
    state: 'running',
    role: 'replica',
    xlog: { received_location: 9, replayed_location: 8 },
    tags: { nofailover: 'true', failover_priority: '2', replicatefrom: 'n3' },
    patroni: { name: 'n2', scope: 'demo' },
    vote: { wal_end: 9, follows: 'n1', sees_primary: 'n1' },
    partner_record: { timeline: 2, promotions: ['2 0/3000000'], forks: [], errors: ['db1:5432 too many clients'] },
  }
  assert.deepEqual(shownReport(document), document)
})
