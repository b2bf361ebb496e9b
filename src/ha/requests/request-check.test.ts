import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { JsonObject } from '../../cluster/text/json.ts'
import { Scene } from '../testing/scene.ts'
import { switchoverObstacle } from './request-check.ts'

const never = new AbortController().signal

async function obstacle(
  scene: (s: Scene) => void,
  { leader = 'a', candidate = null }: { leader?: string | null; candidate?: string | null } = {},
  settings: JsonObject = {},
): Promise<string | null> {
  const s = new Scene().config(settings).leader('a')
  scene(s)
  await s.cycle()
  const view = s.ha.memory.store.lastLeaderView
  assert.ok(view)
  return switchoverObstacle(s.ha, view, { leader, candidate, scheduledAt: null }, never)
}

const NO_GOOD = 'is not possible: no good candidates have been found'

test('a switchover or manual failover is possible only if a candidate answers, has no nofailover tag and has no failed watchdog', async () => {
  assert.equal(await obstacle((s) => s.peer('b')), null)
  assert.equal(await obstacle(() => {}), `switchover ${NO_GOOD}`)
  assert.equal(await obstacle((s) => s.peer('b', { tags: { nofailover: true } })), `switchover ${NO_GOOD}`)
  assert.equal(await obstacle((s) => s.peer('b', { watchdogFailed: true }).peer('c')), null)
  assert.equal(await obstacle((s) => s.peer('b'), { candidate: 'c' }), `switchover ${NO_GOOD}`)
  assert.equal(await obstacle((s) => s.peer('b'), { leader: null, candidate: 'c' }), `failover ${NO_GOOD}`)
})

test('a switchover with a wrong leader name, an unknown candidate or no other member is refused without asking any member', async () => {
  const asked = (s: Scene): void => {
    Object.assign(s.ha.peers, { statuses: () => assert.fail('nobody is to be asked') })
  }
  assert.equal(await obstacle(asked, { leader: 'b' }), 'leader name does not match')
  assert.equal(await obstacle(asked, { candidate: 'x' }), 'candidate does not exists')
  const alone = (s: Scene): void => {
    for (const name of ['b', 'c']) s.keys.delete(`members/${name}`)
  }
  assert.equal(await obstacle(alone), 'switchover is not possible: cluster does not have members except leader')
})

test('a member that is asked to fail over to itself checks its own fitness by the same rules as any other candidate', async () => {
  const toMe = { leader: null, candidate: 'a' }
  const asReplica = (more: (s: Scene) => void) => (s: Scene) => more(s.leader('b').peer('b'))
  assert.equal(
    await obstacle(
      asReplica(() => {}),
      toMe,
    ),
    null,
  )
  assert.equal(
    await obstacle(
      asReplica((s) => Object.assign(s, { tags: { nofailover: true } })),
      toMe,
    ),
    `failover ${NO_GOOD}`,
  )
  assert.equal(
    await obstacle(
      asReplica((s) => Object.assign(s, { fenceHealthy: false })),
      toMe,
    ),
    `failover ${NO_GOOD}`,
  )
  const stopped = (s: Scene): unknown =>
    Object.assign(s.server, { alive: false, directory: { kind: 'inaccessible', reason: 'no disk' } })
  assert.equal(await obstacle(asReplica(stopped), toMe), `failover ${NO_GOOD}`)
  const others = asReplica((s) => Object.assign(s, { tags: { nofailover: true } }).peer('c'))
  assert.equal(await obstacle(others, { leader: 'b' }), null, 'another member can')
})
