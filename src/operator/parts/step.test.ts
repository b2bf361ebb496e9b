import assert from 'node:assert/strict'
import { test } from 'node:test'
import { performRolloutStep } from './step.ts'

type Arguments = Parameters<typeof performRolloutStep>

const MISMATCH = [{ code: 'collation_mismatch', text: 'differ (1): default (2.36, here 2.41)' }]

/** Moves the leader off its outdated pod. An agent without `problems` gives no checkup. */
async function switchOver(problems: Readonly<Record<string, readonly object[]>>): Promise<string> {
  let outcome = 'nothing'
  const agentOf = (name: string) => ({
    checkup: async () => (problems[name] ? { checkup: { problems: problems[name] } } : assert.fail('501')),
    switchover: async () => (outcome = 'switched'),
  })
  const agents = new Map(['db-0', 'db-1'].map((name) => [name, agentOf(name)]))
  const seen = { agents, pods: [{ name: 'db-0', isCurrent: false }] } as unknown as Arguments[2]
  const scope = { budget: { signal: new AbortController().signal } } as Arguments[0]
  return (
    (await performRolloutStep(scope, { kind: 'switchover', from: 'db-0', to: 'db-1', reason: '' }, seen)) ?? outcome
  )
}

test('a rolling update has the new pod check itself before it takes over, and refuses a defect that the leader lacks', async () => {
  assert.match(await switchOver({ 'db-0': [], 'db-1': MISMATCH }), /promote db db-1 --allow-unfit.*here 2.41/)
  assert.equal(await switchOver({ 'db-0': MISMATCH, 'db-1': MISMATCH }), 'switched')
  assert.equal(await switchOver({ 'db-0': [], 'db-1': [] }), 'switched')
  assert.equal(await switchOver({}), 'switched')
})
