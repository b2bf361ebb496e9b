import assert from 'node:assert/strict'
import { test } from 'node:test'
import { waitingAnswer } from '../api/server/waiting.ts'
import { readPeerStatus } from '../peers/status.ts'
import type { RaftGroup } from '../ports/insight.ts'

const voters = (...connected: readonly boolean[]): RaftGroup['members'] =>
  connected.map((isConnected, i) => ({ address: `db${i + 1}:2380`, isVoter: true, isConnected }))

async function ask(path: string, group: Omit<RaftGroup, 'self'>): Promise<string> {
  const agent = {
    name: 'db1',
    scope: 's',
    version: '1',
    waitedMs: () => 0,
    group: () => ({ self: 'db1:2380', ...group }),
  }
  const request = { method: 'GET', path, segment: path.split('/')[1] ?? '', query: new Map<string, string>() }
  return String((await waitingAnswer(agent, request, { wallMs: 0, page: async () => null })).body)
}

test('the answer to GET /patroni of an agent that waits for a Raft majority makes an election treat that member as unreachable, not as stopped', async () => {
  const body = await ask('/patroni', { members: voters(true, false, false) })
  assert.deepEqual(readPeerStatus('db1', body), { kind: 'unreachable', name: 'db1' })
})

test("an agent that waits for a Raft majority answers a router's GET /routing with that reason as plain text", async () => {
  assert.match(await ask('/routing', { members: voters(true, false, false) }), /^its agent waits for a Raft majority/)
})

test('the status of an agent that waits for a Raft majority names the agents to start, unless starting them would not help, as after its removal from the group', async () => {
  const members = voters(true, false, false, false, false)
  assert.match(await ask('/dashboard/state', { members }), /Start 2 of the agents at db2:2380, .* db5:2380/)
  const leaderless = { members, waiting: { because: 'no leader', lacksOnlyLeader: true } } as const
  assert.match(await ask('/dashboard/state', leaderless), /Start 2 of the agents/)
  const removed = await ask('/dashboard/state', { members, waiting: { because: 'this member was removed' } })
  assert.match(removed, /waits for the Raft group: this member was removed/)
  assert.doesNotMatch(removed, /Start|matriarchctl recover/)
  const fresh = { members: [], configured: ['db1:2380', 'db2:2380'], waiting: { because: 'too few for a new group' } }
  assert.match(await ask('/dashboard/state', fresh), /the agents at db2:2380 run/)
})
