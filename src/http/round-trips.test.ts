import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import { test } from 'node:test'
import { ManualClock } from '../../test/support/manual-clock.ts'
import { RoundTrips, timeHandshake } from './round-trips.ts'

const { signal } = new AbortController()
type Sample = Awaited<ReturnType<typeof timeHandshake>> | number

function setUp() {
  const clock = new ManualClock()
  let left: Sample[] = []
  const trips = new RoundTrips(clock, async () => {
    assert.notEqual(left.length, 0, 'one handshake too many')
    const next = left.shift() ?? null
    return typeof next === 'number' ? { ms: next, starvedMs: 0 } : next
  })
  const after = async (...samples: Sample[]): Promise<number> => {
    left = samples
    await trips.measure([{ name: 'b', host: 'b', port: 5432 }], signal)
    assert.deepEqual(left, [])
    return trips.longestMs
  }
  return { clock, trips, after }
}

test('a round trip rises only after three slow handshakes, falls with one quick one, and ignores jitter', async () => {
  const { after } = setUp()
  assert.equal(await after(0.4), 0)
  assert.equal(await after(300, 0.4), 0)
  assert.equal(await after(95, 80.6, 400), 80)
  assert.equal(await after(84, 85, 83), 80)
  assert.equal(await after(82, 30, 81), 30)
  assert.equal(await after(29, 0.4), 0)
})

test('a silent member, a lost packet and a starved agent leave the round trip as it was', async () => {
  const { after } = setUp()
  await after(30, 30, 30)
  assert.equal(await after(null), 30)
  assert.equal(await after(1030, 1030, 1030, null), 30)
  assert.equal(await after(...Array.from({ length: 6 }, () => ({ ms: 690, starvedMs: 650 }))), 30)
})

test('on a starved host one short handshake shows that a member is near, and none raises its round trip', async () => {
  const { trips, after } = setUp()
  const starved = (...times: number[]) => times.map((ms) => ({ ms, starvedMs: ms - 0.5 }))
  await after(...starved(28, 24, 36, 17, 15, 11))
  assert.deepEqual(trips.byMember, {})
  assert.equal(await after(...starved(22, 8.6, 23, 18, 19, 4.6)), 4)
  assert.equal(await after(...starved(9, 9, 9, 9, 9, 9)), 4)
  assert.equal(await after(26, 26, 26), 26)
  assert.equal(await after(...starved(22, 8.6, 23, 18, 19, 20)), 8)
})

test('the round trip to a member whose key is gone counts for ten more minutes', async () => {
  const { clock, trips, after } = setUp()
  await after(80, 80, 80)
  for (const expected of [{ b: 80 }, {}]) {
    await clock.advance(360_000)
    await trips.measure([], signal)
    assert.deepEqual(trips.byMember, expected)
  }
})

test('an open and a closed port both show the round trip, and an attempt that is given up does not', async () => {
  const server = createServer().listen(0, '127.0.0.1')
  await once(server, 'listening')
  const address = { host: '127.0.0.1', port: (server.address() as AddressInfo).port }
  const time = (until = signal) => timeHandshake(address, new ManualClock(), until)
  const open = await time()
  await once(server.close(), 'close')
  const answered = { ms: 0, starvedMs: 0 }
  assert.deepEqual([open, await time(), await time(AbortSignal.abort())], [answered, answered, null])
})
