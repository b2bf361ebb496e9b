import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LONG_AGO } from '../cluster/time.ts'
import { Scene } from '../ha/testing/scene.ts'
import { withOwnRehearsal } from './member-peers.ts'

test('a member tries its own login although no REST server answers it', async () => {
  const login = { member: 'b', outcome: 'refused', error: 'bad password', ageMs: 0, isStreaming: false } as const
  const peers = withOwnRehearsal(new Scene().ha.peers, 'a', () => ({ logins: [], tryNow: async () => [login] }))
  const budget = { deadline: LONG_AGO, signal: new AbortController().signal }
  const tried = await Promise.all(['a', 'c'].map((name) => peers.rehearse({ name, apiUrl: name }, 'b', budget)))
  assert.deepEqual(tried, [login, null])
})
