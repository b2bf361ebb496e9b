import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Instant, LONG_AGO, later } from '../cluster/time.ts'
import { ZERO_LSN } from '../cluster/wal/lsn.ts'
import type { ProbeReadings } from '../ports/postgres-probes.ts'
import { enroll } from './fast-failover/enrollment.ts'
import { TimeoutEvidence } from './fast-failover/evidence.ts'
import { extendLease } from './lease/lease.ts'
import { renewWithinLease } from './lock/remaining-lease.ts'
import { findStalls } from './progress/findings.ts'
import { NO_SIGNALS } from './progress/signals.ts'
import { isDiskStalled, testDiskDuringOutage } from './progress/watch.ts'
import { Scene } from './testing/scene.ts'

const { signal } = new AbortController()

function starvedFor(ms: number): Scene {
  const scene = new Scene().primary()
  scene.ha.clock.starvedMs = () => ms
  return scene
}

function openTestWrite(openSince: Instant, at: Instant): ProbeReadings {
  const idle = { openSince: null, settledAt: LONG_AGO, last: null }
  return { at, process: 'sleeping', connection: idle, disk: { ...idle, openSince } }
}

test("a slow enrollment is blamed on the network only if the agent's own waits do not explain it", async () => {
  const refusal = async (starvedMs: number): Promise<string> => {
    const scene = starvedFor(starvedMs)
    const send: Parameters<typeof enroll>[0]['send'] = async () => {
      scene.nowMs += 690
      return { kind: 'granted', ticket: 't' }
    }
    const c = { ...scene.ha, signal, send, evidence: new TimeoutEvidence() }
    return (await enroll(c, [{ name: 'b', url: 'http://b' }], 1500)).refusals.join()
  }
  assert.match(await refusal(680), /the agent of a was starved/)
  assert.match(await refusal(100), /the round trip exceeds/)
})

test('a test write is late only by the time in which the agent could run, so a starved agent still finds a hung disk', () => {
  const causes = (openMs: number): readonly string[] => {
    const since = 1000 as Instant
    const readings = openTestWrite(since, later(since, openMs))
    const sample = {
      ...readings,
      starvedMs: openMs * 0.9,
      isPrimary: true,
      askedAt: since,
      answer: null,
      leaderLsn: ZERO_LSN,
    }
    return findStalls({ ...NO_SIGNALS, io: { mark: '', since } }, sample, null).map(({ cause }) => cause)
  }
  assert.deepEqual(causes(5000), [])
  assert.deepEqual(causes(16_000), ['disk_stalled'])
})

test('during a DCS outage, a starved agent does not take its late test write for a hung disk', async () => {
  const blamesDisk = async (starvedMs: number): Promise<boolean> => {
    const { ha } = starvedFor(starvedMs)
    const since = ha.clock.now()
    const probes = { ...ha.probes, read: () => openTestWrite(since, ha.clock.now()), isDiskTestPending: () => true }
    await testDiskDuringOutage({ ...ha, probes, signal })
    return isDiskStalled(ha.memory)
  }
  assert.deepEqual([await blamesDisk(2600), await blamesDisk(100)], [false, true])
})

/** Retries with this much left of a lease of 30 s, whose fence fires 1 s before its end. */
async function retry(scene: Scene, leftMs: number): Promise<{ isRenewed: boolean; tookMs: number; gainedMs: number }> {
  const { ha, nowMs } = scene
  const until = later(ha.clock.now(), leftMs)
  extendLease(ha.memory, until, 30_000)
  ha.clock.deadline = (at) => ({
    signal: Object.defineProperty(new AbortController().signal, 'aborted', { get: () => scene.nowMs >= at }),
    done: () => {},
  })
  const isRenewed = await renewWithinLease({ ...ha, signal, fence: { ...ha.fence, firesAt: later(until, -1000) } })
  return { isRenewed, tookMs: scene.nowMs - nowMs, gainedMs: ha.memory.lease.until - until }
}

test('a starved primary whose time for retries is over asks the DCS again, unless its fence is due', async () => {
  assert.equal((await retry(starvedFor(20_000), 5000)).isRenewed, true)
  assert.equal((await retry(starvedFor(20_000), 1000)).isRenewed, false)
  assert.equal((await retry(starvedFor(0), 5000)).isRenewed, false)
})

test('if the DCS stays away, that attempt takes a quarter of the time until the fence fires, and the lease is no longer', async () => {
  const scene = starvedFor(20_000)
  scene.answers.load = 'unknown'
  assert.deepEqual(await retry(scene, 5000), { isRenewed: false, tookMs: 1000, gainedMs: 0 })
})

test('a starved primary does not ask again after the DCS has refused its renewal', async () => {
  const scene = starvedFor(20_000)
  scene.answers.renew = 'refused'
  assert.equal((await retry(scene, 10_000)).isRenewed, false)
  assert.equal(scene.calls.filter((call) => call.startsWith('renew')).length, 1)
})
