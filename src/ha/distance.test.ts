import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ManualClock } from '../../test/support/manual-clock.ts'
import { probeSuspectedPrimary } from './leadership/gathering/unattended-server.ts'
import { Witness } from './progress/witness.ts'
import { Scene } from './testing/scene.ts'

/** A standby whose leader's PostgreSQL answers after `answerMs`. */
async function standby(roundTripMs: number, answerMs: number) {
  const s = new Scene().leader('b')
  await s.cycle()
  const clock = new ManualClock()
  const answers = (signal: AbortSignal) => clock.sleep(answerMs, signal).then(() => !signal.aborted)
  const ha: typeof s.ha = {
    ...s.ha,
    clock,
    peers: { ...s.ha.peers, roundTripMs: () => roundTripMs },
    probes: { ...s.ha.probes, reaches: (_, { signal }) => answers(signal) },
    recovery: { ...s.ha.recovery, roleOf: async (_, signal) => ((await answers(signal)) ? 'primary' : 'unknown') },
  }
  const timed = async <T>(work: Promise<T>) =>
    (await Promise.all([work.then((result) => [result, clock.now()]), clock.advance(60_000)]))[0]
  return { ha, timed }
}

test("a witness gives the leader's PostgreSQL five round trips more than on a LAN, but answers within retry_timeout", async () => {
  const probe = async (roundTripMs: number, answerMs: number, retryTimeoutMs = 10_000) => {
    const { ha, timed } = await standby(roundTripMs, answerMs)
    const memory = { ...ha.memory, settings: { ...ha.memory.settings, retryTimeoutMs } }
    return timed(new Witness({ ...ha, memory }).answer('leader'))
  }
  assert.deepEqual(await probe(200, 1020), ['passed', 1020])
  assert.deepEqual(await probe(0, Infinity), ['failed', 700])
  assert.deepEqual(await probe(200, Infinity), ['failed', 1700])
  assert.deepEqual(await probe(900, Infinity), ['failed', 3200])
  assert.deepEqual(await probe(200, Infinity, 2000), ['failed', 1100])
})

test('an election finds a distant former leader that still runs, and waits only 0.7 s for a silent one on a LAN', async (t) => {
  const role = async (roundTripMs: number, answerMs: number) => {
    const { ha, timed } = await standby(roundTripMs, answerMs)
    const { settings, store } = ha.memory
    const view = { ...(store.view ?? assert.fail()), leader: null }
    return timed(probeSuspectedPrimary({ ...ha, view, settings, signal: t.signal }).then((found) => found?.role))
  }
  assert.deepEqual(await role(200, 1650), ['primary', 1650])
  assert.deepEqual(await role(0, Infinity), ['unknown', 700])
})

test('a standby connects to the other members as soon as a switchover is due, and its cycle does not wait for them', async () => {
  const askedIn = async (s: Scene) => {
    const asked: string[] = []
    const statuses: typeof s.ha.peers.statuses = (members) => {
      asked.push(...members.map(({ name }) => name))
      return new Promise(() => {})
    }
    Object.assign(s.ha.peers, { statuses })
    assert.equal((await s.cycle()).rule, 'following-leader')
    return asked
  }
  const request = { leader: 'b', member: 'c' }
  const following = () => new Scene().leader('b')
  assert.deepEqual(await askedIn(following().request(request)), ['b', 'c'])
  assert.deepEqual(await askedIn(following()), [])
  assert.deepEqual(await askedIn(following().request({ ...request, scheduled_at: '2026-01-03T12:00:00+00:00' })), [])
  assert.deepEqual(await askedIn(following().request(request).member('b', { state: 'stopping' })), [])
})

test('a standby that leaves the lock to a distant candidate also waits for the two round trips of its write', async () => {
  const waitedMs = async (roundTripMs: number) => {
    const s = new Scene().leader('b')
    await s.cycle()
    s.leader(null).request({ leader: 'b', member: 'c' }).peer('b').peer('c')
    Object.assign(s.ha.peers, { roundTripMs: () => roundTripMs })
    const since = s.nowMs
    assert.equal((await s.cycle()).rule, 'follow-not-healthiest')
    return s.nowMs - since
  }
  assert.equal(await waitedMs(0), 250)
  assert.equal(await waitedMs(200), 650)
})

test('a standby that stands back turns to the winner after the first read that shows its lock', async () => {
  for (const lockedFrom of [2, 3]) {
    const s = new Scene().leader('b')
    await s.cycle()
    s.leader(null).request({ leader: 'b', member: 'c' }).peer('b').peer('c')
    const { dcs } = s.ha
    const load = dcs.load.bind(dcs)
    let reads = 0
    dcs.load = (budget) => {
      reads += 1
      if (reads === lockedFrom) s.leader('c')
      return load(budget)
    }
    await s.cycle()
    assert.deepEqual([reads, s.ha.memory.store.owner], [lockedFrom, 'c'])
  }
})
