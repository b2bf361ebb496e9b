import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isLive } from '../api/monitoring/probes.ts'
import { Loop } from '../ha/loop.ts'
import { Scene } from '../ha/testing/scene.ts'
import { haControl } from './control.ts'
import { SharedStatusQuery } from './status-query.ts'

/** Starts an agent whose second cycle hangs. Returns a function that advances the clock and reads the health checks. */
async function hanging(scene: (s: Scene) => void) {
  const s = new Scene()
  scene(s)
  const loop = new Loop()
  const { clock, dcs, sql } = s.ha
  const load = dcs.load.bind(dcs)
  let reads = 0
  Object.assign(dcs, {
    load: (...args: Parameters<typeof load>) => (++reads > 1 ? new Promise(() => {}) : load(...args)),
  })
  const control = haControl({
    ha: s.ha,
    loop,
    statusQuery: new SharedStatusQuery(sql, clock),
    scope: 'demo',
    configuredTags: () => ({}),
    isClosedByUpgrade: () => false,
    cloneProgress: () => null,
    divergedWal: () => [],
    logQueue: () => ({ size: 0, lost: 0 }),
    cycles: { cycles: 0, tookMs: 0 },
    backups: { figures: () => null },
  })
  void loop.run(s.ha, { beforeCycle: async () => {}, afterCycle: async () => {} }, new AbortController().signal)
  for (let i = 0; i < 300; i++) await Promise.resolve()
  assert.equal(reads, 2)
  return (laterMs: number) => {
    s.nowMs += laterMs
    const status = control.status()
    return { live: isLive(status, clock.now()), leader: status.holdsLock, view: status.view !== null }
  }
}

test('rest-api.md 6.4 a primary whose cycle has hung for one ttl fails the liveness check and the leader check', async () => {
  const after = await hanging((s) => s.primary())
  assert.deepEqual(after(0), { live: true, leader: true, view: true })
  assert.deepEqual(after(19_000), { live: true, leader: true, view: true })
  assert.deepEqual(after(11_000), { live: false, leader: false, view: false })
})

test('rest-api.md 6.4 a replica whose cycle hangs discards its view of the DCS after one ttl, and fails the liveness check after two', async () => {
  const after = await hanging((s) => s.leader('b'))
  assert.deepEqual(after(0), { live: true, leader: false, view: true })
  assert.deepEqual(after(31_000), { live: true, leader: false, view: false })
  assert.deepEqual(after(30_000), { live: false, leader: false, view: false })
})
