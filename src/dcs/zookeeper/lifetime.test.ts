import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Instant } from '../../cluster/time.ts'
import { SessionLifetime } from './lifetime.ts'

const at = (ms: number): Instant => ms as Instant

test('5.1 the session timeout is counted from the last request of which the ZooKeeper leader has certainly heard', () => {
  const lifetime = new SessionLifetime(20_000, at(0))
  assert.equal(lifetime.lease(at(100)).lastsMs, 19_900, 'the session was made by the leader itself')
  for (let sentAt = 1000; sentAt <= 9000; sentAt += 1000) lifetime.answered(at(sentAt), at(sentAt + 10))
  // The connected server may not have reported the requests sent at 8000 and 9000 to the ZooKeeper leader yet.
  assert.deepEqual(lifetime.lease(at(9500)), { sentAt: at(9500), lastsMs: 17_500, termMs: 20_000 })
  assert.equal(lifetime.lease(at(11_500)).lastsMs, 17_500)
})

test('a request prolongs the lease only once its answer has arrived and the ZooKeeper leader has had time to hear of it', () => {
  const lifetime = new SessionLifetime(20_000, at(0))
  lifetime.answered(at(1000), at(6000))
  assert.equal(lifetime.lease(at(7000)).lastsMs, 13_000)
  assert.equal(lifetime.lease(at(8000)).lastsMs, 13_000)
})

test('a session of which the servers have heard nothing for its whole timeout gives a lease of length 0', () => {
  assert.equal(new SessionLifetime(4000, at(0)).lease(at(5000)).lastsMs, 0)
})
