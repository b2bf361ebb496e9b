import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ManualClock } from '../../api/testing/clocks.ts'
import { keptLog, viewOf } from '../../api/testing/fake-agent.ts'
import { budgetOf } from '../../ports/clock.ts'
import { formationOf } from './formation.ts'

const GROUPS = new Map([
  [0, viewOf({ 'members/c1': { api_url: 'http://c1/patroni' } })],
  [1, viewOf({ 'members/w1': { api_url: 'http://w1/patroni' }, 'members/w2': {} })],
])

function membersSeenBy(group: number, started: object): Promise<readonly string[]> {
  const clock = new ManualClock()
  const open = (opened: number | null) => ({
    start: async () => started,
    loadGroups: async () => ({ kind: 'done', value: opened === null ? GROUPS : new Map() }),
  })
  const parts = { config: { citus: { group, database: 'app' } }, clock, open, log: keptLog() }
  const formation = formationOf(parts as unknown as Parameters<typeof formationOf>[0])
  return formation.members(budgetOf(clock, 1000, new AbortController().signal))
}

test('a coordinator and a worker know the REST addresses in all groups, and none while the DCS does not answer', async () => {
  for (const group of [0, 1]) {
    assert.deepEqual(await membersSeenBy(group, { kind: 'ready' }), ['http://c1/patroni', 'http://w1/patroni'])
    assert.deepEqual(await membersSeenBy(group, { kind: 'stopped', reason: 'timeout' }), [])
  }
})
