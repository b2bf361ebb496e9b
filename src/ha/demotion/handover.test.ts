import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { type JsonObject, printJson } from '../../cluster/text/json.ts'
import { lsn } from '../../cluster/wal/lsn.ts'
import { Scene } from '../testing/scene.ts'

const SWITCHOVER = { leader: 'a', member: 'b' }
/** A WAL position past the scene's shutdown checkpoint, which starts at LSN 1000. */
const ALL = 1120

async function asked(
  request: JsonObject,
  candidateAt: number,
  change: (s: Scene) => unknown = () => {},
): Promise<Scene> {
  const s = new Scene()
    .primary()
    .request(request)
    .peer('b', { lsn: lsn(candidateAt) })
  change(s)
  assert.equal((await s.cycle()).rule, 'demoting-for-request')
  await setImmediate()
  return s
}

const steps = (s: Scene): readonly string[] => s.calls.filter((call) => /^(stop|release|failover|start as)/.test(call))
const RESUMED = ['stop fast', 'failover', 'start as primary']

const WAYS: Readonly<Record<string, readonly [JsonObject, ((s: Scene) => unknown)?]>> = {
  'to a candidate': [SWITCHOVER],
  'without a candidate': [{ leader: 'a' }],
  'that was scheduled': [{ ...SWITCHOVER, scheduled_at: '2026-01-02T12:00:00+00:00' }],
  'in pause': [SWITCHOVER, (s) => s.config({ pause: true })],
  'of a Citus worker': [SWITCHOVER, (s) => Object.assign(s.coordinator, { isThere: true })],
}

for (const [way, [request, change]] of Object.entries(WAYS)) {
  test(`a switchover ${way} releases the lock only once another member has received the shutdown checkpoint`, async () => {
    assert.deepEqual(steps(await asked(request, 900, change)), ['failover'])
    assert.deepEqual(steps(await asked(request, 1000, change)), RESUMED)
    assert.deepEqual(steps(await asked(request, ALL, change)), ['release', 'stop fast'])
  })
}

test('in a switchover the old primary starts again as the primary if the candidate dies during the stop', async () => {
  const s = await asked(SWITCHOVER, ALL, (scene) =>
    Object.assign(scene.coordinator, { hold: async () => scene.peers.clear() }),
  )
  assert.deepEqual(steps(s), RESUMED)
  assert.ok(s.said('(b: unreachable)'))
})

test('in a switchover the old primary starts again as the primary if its last WAL position cannot be written to the DCS', async () => {
  const writeStatus = async (): Promise<object> => ({ kind: 'unknown', reason: 'no answer' })
  assert.deepEqual(steps(await asked(SWITCHOVER, ALL, (s) => Object.assign(s.ha.dcs, { writeStatus }))), RESUMED)
})

test("if the old primary's WAL cannot be read in a switchover, the lock is released only if pg_control shows a clean shutdown", async () => {
  const ending = (state: string) => (s: Scene) => {
    Object.assign(s.ha.dataDirectory, { shutdownPositions: async () => null })
    const stop = async (): Promise<string> => {
      s.stopped(state)
      return 'stopped'
    }
    Object.assign(s.ha.lifecycle, { stop })
  }
  assert.deepEqual(steps(await asked(SWITCHOVER, ALL, ending('shut down'))), ['release'])
  assert.deepEqual(steps(await asked(SWITCHOVER, ALL, ending('shutting down'))), ['failover', 'start as primary'])
})

test('a switchover that is given up after the stop says that a failover may follow, and one that is refused before does not', async () => {
  const warns = async (candidateAt: number): Promise<boolean> =>
    (await asked(SWITCHOVER, candidateAt)).said('a failover may follow')
  assert.deepEqual([await warns(1000), await warns(900)], [true, false])
})

test('a manual failover waits neither for a lagging candidate nor for a required router', async () => {
  const s = await asked({ member: 'b' }, 900, (scene) => scene.config({ routing: { required: ['gone'] } }))
  assert.deepEqual(steps(s), ['stop fast', 'release'])
})

test("a replica that lacks WAL up to the old primary's clean shutdown takes the lock only as the candidate of a manual failover", async () => {
  const takesLock = async (request: JsonObject, config: JsonObject = {}): Promise<boolean> => {
    const s = new Scene().leader(null).config(config).request(request)
    s.keys.set('status', printJson({ optime: 1008, shutdown_lsn: 1008 }))
    await s.cycle()
    return s.did('acquire')
  }
  for (const request of [
    {},
    { leader: 'b' },
    { leader: 'b', member: 'a' },
    { leader: 'b', member: 'c' },
    { member: 'c' },
  ])
    assert.equal(await takesLock(request), false, printJson(request))
  assert.equal(await takesLock({}, { standby_cluster: { host: 'far' } }), false)
  assert.equal(await takesLock({ member: 'a' }), true)
})

test('a primary that does not come back from a restart publishes its shutdown position before it releases the lock', async () => {
  const s = new Scene()
    .primary()
    .stopped('shut down')
    .remembers('start', { order: { grantedMs: null } })
  assert.equal((await s.cycle()).rule, 'lock-removed-start-failed')
  assert.deepEqual(s.calls.slice(-2), ['status 1000', 'release'])
})
