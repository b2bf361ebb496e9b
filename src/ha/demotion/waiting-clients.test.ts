import assert from 'node:assert/strict'
import { test } from 'node:test'
import { beginRestart } from '../requests/restart.ts'
import { Scene } from '../testing/scene.ts'
import { letClientsWaitForShutdown } from './waiting-clients.ts'

const NEVER = new AbortController().signal

test('clients are held while a primary is restarted in place, but not for the restart of a replica', async () => {
  for (const [scene, calls] of [
    [new Scene().primary(), ['let clients wait: restart', 'restart', 'end the handover']],
    [new Scene().leader('b'), ['restart']],
  ] as const) {
    await scene.cycle()
    scene.calls.length = 0
    const begun = beginRestart(scene.ha, null)
    assert.ok(begun.kind === 'begun')
    await begun.ended
    assert.deepEqual(scene.calls, calls)
  }
})

test('when an agent exits, the routers hold clients only if it is the leader, another member can take over, and the cluster is not paused', async () => {
  const cases: readonly (readonly [string, (s: Scene) => Scene, boolean])[] = [
    ['leader', (s) => s.primary(), true],
    ['replica', (s) => s.leader('b'), false],
    ['paused', (s) => s.config({ pause: true }).primary(), false],
    ['alone', (s) => s.primary().member('b', { state: 'stopped' }).member('c', { state: 'stopped' }), false],
  ]
  for (const [name, scene, waits] of cases) {
    const s = scene(new Scene())
    await s.cycle()
    await letClientsWaitForShutdown(s.ha, NEVER)
    assert.equal(s.did('let clients wait: shutdown'), waits, name)
  }
})

test('a leader whose agent exits stops waiting for the routers to hold their clients as soon as it has lost its lock', async () => {
  const s = new Scene().primary()
  await s.cycle()
  const ended: boolean[] = []
  const routers = {
    ...s.ha.routers,
    hold: async (_because: unknown, _limitMs: number, signal: AbortSignal) => {
      s.leader(null)
      for (let turn = 0; turn < 100 && !signal.aborted; turn += 1) await Promise.resolve()
      ended.push(signal.aborted)
      return s.held
    },
  }
  await letClientsWaitForShutdown({ ...s.ha, routers }, NEVER)
  assert.deepEqual(ended, [true])
  assert.ok(s.said('WARNING The lock was lost while clients were asked to wait'))
})

test('when an agent exits, clients are not held if the initialize key has a foreign system identifier, because no member could take over', async () => {
  const s = new Scene().primary()
  await s.cycle()
  s.keys.set('initialize', '7999999999999999999')
  await s.cycle()
  await letClientsWaitForShutdown(s.ha, NEVER)
  assert.equal(s.did('let clients wait: shutdown'), false)
})

/** A leader of a worker group of a Citus formation. */
function worker(s: Scene): Scene {
  s.coordinator.isWorker = true
  return s
}

test('the Citus coordinator holds its queries before a worker stops, and is told of the new primary before the promotion', async () => {
  const order = (s: Scene): readonly string[] =>
    s.calls.filter((call) => /^(hold|announce|stop|restart|promote)/.test(call))
  const restarted = worker(new Scene().primary())
  await restarted.cycle()
  const begun = beginRestart(restarted.ha, null)
  assert.ok(begun.kind === 'begun')
  await begun.ended
  assert.deepEqual(order(restarted), ['hold queries at the coordinator', 'restart'])

  const ended = worker(new Scene().primary())
  await ended.cycle()
  Object.assign(ended.ha.routers, { present: [] })
  await letClientsWaitForShutdown(ended.ha, NEVER)
  assert.deepEqual(order(ended), ['hold queries at the coordinator'])

  const promoted = worker(new Scene().leader(null))
  await promoted.cycle()
  assert.deepEqual(order(promoted), ['announce the promotion', 'promote'])
})

test('when the agent of a Citus worker without a running replica exits, the coordinator holds its queries, but no pooler holds clients', async () => {
  const s = worker(new Scene().primary().member('b', { state: 'stopped' }).member('c', { state: 'stopped' }))
  await s.cycle()
  await letClientsWaitForShutdown(s.ha, NEVER)
  assert.deepEqual([s.did('hold queries at the coordinator'), s.did('let clients wait: shutdown')], [true, false])
})
