import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type JsonObject, printJson } from '../../cluster/text/json.ts'
import { lsn } from '../../cluster/wal/lsn.ts'
import { reinitialize } from '../requests/reinitialize.ts'
import { Scene } from '../testing/scene.ts'

const STRICT = { synchronous_mode: true, synchronous_mode_strict: true }

/** The former primary `a` has the lock and is not promoted yet. It has more WAL than its synchronous standby `b`. */
async function waitingLeader(): Promise<Scene> {
  const s = new Scene()
    .config(STRICT)
    .leader('a')
    .peer('b', { lsn: lsn(900) })
  s.keys.set('sync', printJson({ leader: 'a', sync_standby: 'b' }))
  for (let i = 0; i < 3; i++) assert.equal((await s.cycle()).rule, 'promotion-postponed-standbys')
  return s
}

const problems = (s: Scene) => s.ha.problems.list.map(({ text }) => text)

test('a leader reports the standby that lacks its WAL, and is promoted when the standby has caught up', async () => {
  const s = await waitingLeader()
  assert.deepEqual(problems(s), [
    'PostgreSQL stays read-only: 0 of 1 synchronous standbys have its WAL; it is missing on b',
  ])
  s.caughtUp = ['b']
  assert.equal((await s.cycle()).rule, 'promote-with-lock')
  assert.deepEqual(problems(s), [])
})

test("a new leader still waits for its standbys if the sync key's leader is a replica that won an election but was never promoted, and not if it is a former primary", async () => {
  for (const [timeline, rule] of [
    [null, 'promotion-postponed-standbys'],
    [1, 'promotion-postponed-standbys'],
    [2, 'promote-by-acquiring'],
  ] as const) {
    const s = new Scene()
      .config(STRICT)
      .leader(null)
      .member('b', { timeline })
      .peer('c', { lsn: lsn(900) })
    s.peers.delete('b')
    s.keys.set('sync', printJson({ leader: 'b', sync_standby: 'a,c' }))
    s.keys.set('status', printJson({ optime: 1000, timeline: 2 }))
    assert.equal((await s.cycle()).rule, rule)
  }
})

test('a leader that is waiting for its standbys is promoted when the cluster is paused', async () => {
  const s = (await waitingLeader()).config({ ...STRICT, pause: true })
  assert.equal((await s.cycle()).rule, 'promote-with-lock')
})

test('an empty member copies the leader only after the leader has been promoted', async () => {
  const s = new Scene().config(STRICT).leader('b').stopped('shut down')
  s.server.directory = { kind: 'empty' }
  assert.equal((await s.member('b', { role: 'replica' }).cycle()).rule, 'wait-for-leader')
  const { text } = await reinitialize(s.ha, { force: false, fromLeader: true }, new AbortController().signal)
  assert.match(text, /the leader is not promoted yet/)
  assert.equal((await s.member('b', { role: 'primary' }).cycle()).rule, 'clone')
})

test('a leader whose promotion was postponed until its checkpointer has read synchronous_standby_names does not wait for its standbys a second time', async () => {
  const s = await waitingLeader()
  const observe = s.ha.sql.observe.bind(s.ha.sql)
  s.ha.sql.observe = async (signal) => {
    const seen = await observe(signal)
    return seen.kind === 'observed'
      ? { ...seen, observation: { ...seen.observation, syncDoubt: 'reload pending' } }
      : seen
  }
  s.caughtUp = ['b']
  assert.match((await s.cycle()).text, /commits would not wait for a standby/)
  s.keys.set('status', printJson({ optime: 1000, timeline: 2 }))
  s.caughtUp = []
  s.ha.sql.observe = observe
  assert.equal((await s.cycle()).rule, 'promote-with-lock')
})

/** The primary b is gone, a was its synchronous standby, and c is a delayed replica. */
function withDelayedReplica(received: number, config: JsonObject = { synchronous_mode: true }): Scene {
  const s = new Scene().config(config).leader(null).member('b', { role: 'primary' })
  s.member('c', { receive_lsn: received, replay_lsn: 10 })
  s.peer('c', { lsn: lsn(received), replayWaits: true, tags: { nofailover: true } })
  s.keys.set('sync', printJson({ leader: 'b', sync_standby: 'a' }))
  return s
}

test('neither the promotion nor the first commits wait for a delayed replica', async () => {
  for (const role of ['primary', 'demoted'])
    for (const received of [900, 1000]) {
      const s = withDelayedReplica(received).member('b', { role })
      assert.equal((await s.cycle()).rule, 'promote-by-acquiring')
      assert.equal(s.ha.memory.sync.awaitingStandbysSince, null, `${role} ${received}`)
      assert.ok(s.said('the replay on c is delayed or paused'))
    }
})

test('in strict mode a leader is promoted if a delayed replica has its WAL, and reports the delay while that replica lacks WAL', async () => {
  assert.equal((await withDelayedReplica(1000, STRICT).cycle()).rule, 'promote-by-acquiring')
  assert.match((await withDelayedReplica(900, STRICT).cycle()).text, /the replay on c is delayed or paused/)
})
