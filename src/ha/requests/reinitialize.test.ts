import assert from 'node:assert/strict'
import { test } from 'node:test'
import { longAction } from '../../cluster/reports/long-action.ts'
import { type JsonObject, printJson } from '../../cluster/text/json.ts'
import { memberData } from '../member-key.ts'
import { reinitializeFrom } from '../recovery/replace-data.ts'
import { Scene } from '../testing/scene.ts'
import { reinitialize } from './reinitialize.ts'

const never = new AbortController().signal
const PLAIN = { force: false, fromLeader: false }

/** Begins a long action that runs until it is cancelled. */
function busyWith(s: Scene, action: 'restart' | 'promote'): void {
  s.ha.actions.begin(
    longAction(action),
    (signal) => new Promise((end) => signal.addEventListener('abort', () => end(undefined))),
  )
}

test('a replica discards its data and copies them anew, from the source that the request asks for', async () => {
  for (const [fromLeader, source] of [
    [false, "bootstrapped from replica 'c'"],
    [true, "bootstrapped from leader 'b'"],
  ] as const) {
    const s = new Scene().leader('b').member('c', { tags: { clonefrom: true } })
    await s.cycle()
    assert.deepEqual(await reinitialize(s.ha, { force: false, fromLeader }, never), {
      ok: true,
      text: 'reinitialize started',
    })
    for (let i = 0; i < 50; i++) await Promise.resolve()
    assert.deepEqual(s.calls.slice(-4), [
      'stop immediate',
      'set data aside as replaced',
      'clone',
      'start following b as replica',
    ])
    assert.ok(s.said(source))
  }
})

test('reinit is refused on the leader and without a leader, and cancels no action even with force', async () => {
  for (const force of [false, true]) {
    const leader = new Scene().primary()
    await leader.cycle()
    busyWith(leader, 'restart')
    const answer = await reinitialize(leader.ha, { ...PLAIN, force }, never)
    assert.deepEqual(answer, { ok: false, text: 'I am the leader, can not reinitialize' })
    assert.equal(leader.ha.actions.running?.kind, 'restart')
    const alone = new Scene().leader(null)
    busyWith(alone, 'promote')
    assert.deepEqual(await reinitialize(alone.ha, { ...PLAIN, force }, never), {
      ok: false,
      text: 'Cluster has no leader, can not reinitialize',
    })
    assert.equal(alone.ha.actions.running?.kind, 'promote')
  }
})

test('a long action blocks reinit, unless force cancels it', async () => {
  const s = new Scene().leader('b')
  await s.cycle()
  busyWith(s, 'restart')
  assert.deepEqual(await reinitialize(s.ha, PLAIN, never), { ok: false, text: 'restart already in progress' })
  assert.equal((await reinitialize(s.ha, { ...PLAIN, force: true }, never)).text, 'reinitialize started')
  assert.equal(s.ha.actions.running?.kind, 'reinitialize')
})

test('reinit with force also cancels a second long action that begins while the first one is being cancelled', async () => {
  const s = new Scene().leader('b')
  await s.cycle()
  busyWith(s, 'restart')
  const { actions } = s.ha
  const cancel = actions.cancel.bind(actions)
  actions.cancel = async () => {
    await cancel()
    actions.cancel = cancel
    busyWith(s, 'restart')
  }
  assert.equal((await reinitialize(s.ha, { ...PLAIN, force: true }, never)).text, 'reinitialize started')
})

test('reinit keeps the data as long as the source of the copy does not answer, because they may be the last copy (seed 20051424)', async () => {
  for (const force of [false, true]) {
    const s = new Scene().leader('b')
    await s.cycle()
    busyWith(s, 'restart')
    s.server.copyObstacle = 'connection refused'
    assert.deepEqual(await reinitialize(s.ha, { ...PLAIN, force }, never), {
      ok: false,
      text: 'Can not reinitialize: no copy can be made from b now: connection refused',
    })
    assert.equal(s.ha.actions.running?.kind, 'restart')
    assert.ok(!s.calls.includes('clone'))
  }
})

test('reinit checks the source again just before it stops the server, and keeps the data if the source refuses the connection', async () => {
  const s = new Scene().leader('b')
  await s.cycle()
  const leader = s.ha.memory.store.lastLeaderView?.members.find(({ name }) => name === 'b')
  assert.ok(leader)
  s.server.copyObstacle = 'connection refused'
  assert.equal(await reinitializeFrom(s.ha, { kind: 'member', member: leader }, never), false)
  assert.ok(s.said('Keeping the data directory: no copy can be made from b now: connection refused'))
  assert.ok(!s.calls.some((call) => call === 'clone' || call.startsWith('stop')))
})

test('reinit does not replace the files of a server that cannot be stopped', async () => {
  const s = new Scene().leader('b')
  await s.cycle()
  const leader = s.ha.memory.store.lastLeaderView?.members.find(({ name }) => name === 'b')
  assert.ok(leader)
  Object.assign(s.ha.copies, { fateOfOldData: async () => ({ kind: 'overwritten' }) })
  Object.assign(s.ha.lifecycle, { stop: async () => 'failed' })
  await reinitializeFrom(s.ha, { kind: 'member', member: leader }, never)
  assert.ok(!s.did('clone'))
  assert.ok(s.said('Keeping the data directory: PostgreSQL did not stop'))
})

/** Replica `a` has the logical slot `cdc`. @param record what the DCS says of that slot */
function withSlot(record: JsonObject | null, leaderSlots: JsonObject = {}): Scene {
  const s = new Scene().leader('b').member('b', { logical_slots: leaderSlots })
  const known = record && { cdc: { lsn: 900, timeline: 1, database: 'd', plugin: 'p', ...record } }
  s.keys.set('status', printJson({ optime: 1000, logical_slots: known }))
  Object.assign(s.ha.slots, { states: { cdc: 'ready' } })
  return s
}

test('a member with a logical slot that the primary lacks is reinitialized only by force', async () => {
  for (const s of [withSlot({ gap: 'missing' }), withSlot(null)]) {
    const { ok, text } = await reinitialize(s.ha, PLAIN, never)
    assert.match(text, /^Can not reinitialize: a has logical slot cdc, which the primary lacks/)
    assert.deepEqual([ok, s.ha.actions.running], [false, null])
    assert.equal((await reinitialize(s.ha, { ...PLAIN, force: true }, never)).text, 'reinitialize started')
    assert.ok(s.said('WARNING Reinitializing as requested, although a has logical slot cdc'))
  }
})

test('the reinit option allowSlotLoss does not cancel a running restart, and the option force does not permit the loss of a logical slot if allowSlotLoss is false', async () => {
  const s = withSlot({ gap: 'missing' })
  s.ha.actions.begin(longAction('restart'), () => new Promise(() => {}))
  assert.equal((await reinitialize(s.ha, { ...PLAIN, allowSlotLoss: true }, never)).text, 'restart already in progress')
  const { text } = await reinitialize(s.ha, { ...PLAIN, force: true, allowSlotLoss: false }, never)
  assert.match(text, /a has logical slot cdc, which the primary lacks/)
  assert.equal(s.ha.actions.running?.kind, 'restart')
})

test('a logical slot does not block reinit if the primary has it too, or if the member has diverged', async () => {
  const diverged = withSlot({ gap: 'missing' }).remembers('divergence', { lastRepair: 'failed' })
  for (const s of [withSlot({}), withSlot({ gap: 'ahead' }), withSlot(null, { cdc: 'ready' }), diverged])
    assert.equal((await reinitialize(s.ha, PLAIN, never)).text, 'reinitialize started')
})

test('a diverged member publishes no logical slot, so that status advises no switchover to it', async () => {
  const s = withSlot({ gap: 'missing' })
  assert.deepEqual((await memberData(s.ha, never))['logical_slots'], { cdc: 'ready' })
  s.remembers('divergence', { lastRepair: 'failed' })
  assert.deepEqual((await memberData(s.ha, never))['logical_slots'], {})
})
