import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Tags } from '../cluster/keys/tags.ts'
import type { JsonObject } from '../cluster/text/json.ts'
import { Scene } from './testing/scene.ts'
import { chooseUpstream, divergenceSource } from './upstream.ts'
import { newCycle } from './view-loading.ts'

interface Situation {
  readonly leader: string | null
  readonly tags?: Tags
  readonly settings?: JsonObject
}

async function upstreams({ leader, tags = {}, settings = {} }: Situation) {
  const s = new Scene().config(settings).leader(leader)
  s.tags = tags
  await s.cycle()
  const view = s.ha.memory.store.lastLeaderView
  assert.ok(view)
  const c = newCycle(s.ha, leader === null ? { ...view, leader: null } : view, new AbortController().signal)
  const name = (upstream: ReturnType<typeof chooseUpstream>): string =>
    upstream === null ? 'no server' : upstream.kind === 'remote' ? 'remote' : upstream.member.name
  const upstream = chooseUpstream(c)
  return { follows: name(upstream), rewindsTo: name(divergenceSource(c)), upstream }
}

const STANDBY = { standby_cluster: { host: 'far', restore_command: 'fetch %f', archive_cleanup_command: 'clean %r' } }

const CASES: readonly (readonly [title: string, situation: Situation, follows: string, rewindsTo: string])[] = [
  ['the leader', { leader: 'b' }, 'b', 'b'],
  ['the member that its tag replicatefrom names', { leader: 'b', tags: { replicatefrom: 'c' } }, 'c', 'b'],
  [
    'the leader if its tag replicatefrom names a member without a member key',
    { leader: 'b', tags: { replicatefrom: 'x' } },
    'b',
    'b',
  ],
  [
    'the leader if its tag replicatefrom names the standby itself',
    { leader: 'b', tags: { replicatefrom: 'a' } },
    'b',
    'b',
  ],
  ['no server if it has the tag nostream', { leader: 'b', tags: { nostream: true } }, 'no server', 'b'],
  ['no server if it holds the lock itself', { leader: 'a' }, 'no server', 'no server'],
  ['no server if there is no leader', { leader: null }, 'no server', 'no server'],
  [
    'the remote primary if it is the leader of a standby cluster',
    { leader: 'a', settings: STANDBY },
    'remote',
    'remote',
  ],
  ['the standby leader if it is a replica in a standby cluster', { leader: 'b', settings: STANDBY }, 'b', 'remote'],
  ['the remote primary if its standby cluster has no leader', { leader: null, settings: STANDBY }, 'remote', 'remote'],
  [
    'no server if its standby cluster is paused and has no leader',
    { leader: null, settings: { ...STANDBY, pause: true } },
    'no server',
    'remote',
  ],
]
for (const [title, situation, follows, rewindsTo] of CASES)
  test(`a standby follows ${title}`, async () => {
    const found = await upstreams(situation)
    assert.equal(found.follows, follows)
    assert.equal(found.rewindsTo, rewindsTo)
  })

test('a replica in a standby cluster uses the restore_command and archive_cleanup_command of standby_cluster', async () => {
  const { upstream } = await upstreams({ leader: 'b', settings: STANDBY })
  assert.ok(upstream?.kind === 'member')
  assert.deepEqual([upstream.restoreCommand, upstream.archiveCleanupCommand], ['fetch %f', 'clean %r'])
})
