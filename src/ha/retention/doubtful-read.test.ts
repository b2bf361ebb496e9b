import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Status } from '../../cluster/keys/status.ts'
import { version } from '../../cluster/keys/stored.ts'
import type { ClusterView } from '../../cluster/keys/view.ts'
import { printJson } from '../../cluster/text/json.ts'
import { Scene } from '../testing/scene.ts'

/** @returns a function that runs a cycle `ms` later, and says whether that cycle was allowed to drop slots */
function cycles(s: Scene): (ms?: number) => Promise<boolean> {
  let mayDrop: boolean | null = null
  s.ha.slots.sync = async (_view, _settings, _signal, keepsAll) => {
    mayDrop = !keepsAll
    return []
  }
  return async (ms = 0) => {
    s.nowMs += ms
    mayDrop = null
    await s.cycle()
    return mayDrop ?? assert.fail('the slots were not looked after')
  }
}

/** A replica that stays out of elections. Its leader retains the slot of an absent member. */
function replica(): Scene {
  const s = new Scene().config({ failsafe_mode: true }).leader('b')
  s.tags = { nofailover: true }
  s.keys.set('status', printJson({ optime: 1000, retain_slots: ['a', 'b', 'c', 'absent'] }))
  return s
}

/** From now on the DCS shows this key in an earlier version. */
function rollBack(s: Scene, key: 'status' | 'config'): void {
  const load = s.ha.dcs.load.bind(s.ha.dcs)
  s.ha.dcs.load = async (budget) => {
    const read = await load(budget)
    if (read.kind !== 'done') return read
    const value: ClusterView = { ...read.value, [key]: { ...read.value[key], version: version('0') } }
    return { ...read, value }
  }
}

const LOSSES: Readonly<Record<string, (s: Scene) => unknown>> = {
  'lacks the status key': (s) => s.keys.delete('status'),
  'lacks the config key': (s) => s.keys.delete('config'),
  'lacks the member keys': (s) => ['a', 'b', 'c'].map((name) => s.keys.delete(`members/${name}`)),
  'has an older status key': (s) => rollBack(s, 'status'),
  'has an older config key': (s) => rollBack(s, 'config'),
}

for (const [loss, arrange] of Object.entries(LOSSES)) {
  test(`after a read of the DCS that ${loss}, a member drops no slot for ttl, and may drop slots again afterwards`, async () => {
    const s = replica()
    const mayDrop = cycles(s)
    assert.equal(await mayDrop(), true)
    arrange(s)
    assert.deepEqual([await mayDrop(), await mayDrop(29_999), await mayDrop(1)], [false, false, true])
  })
}

test('a member drops no slot while the cluster has no leader to say which slots to retain', async () => {
  const s = replica().leader(null)
  const mayDrop = cycles(s)
  assert.deepEqual([await mayDrop(), await mayDrop(60_000)], [false, false])
  s.leader('b')
  assert.equal(await mayDrop(), true)
})

test('the expiry of a single member key does not keep a member from dropping slots', async () => {
  const s = replica()
  const mayDrop = cycles(s)
  await mayDrop()
  s.keys.delete('members/c')
  assert.equal(await mayDrop(), true)
})

test('after a read that lacked the status key, a member drops no slot while the DCS is unreachable, even after ttl', async () => {
  const s = replica()
  const mayDrop = cycles(s)
  await mayDrop()
  s.keys.delete('status')
  await mayDrop()
  s.answers.load = 'unknown'
  assert.equal(await mayDrop(60_000), false)
})

test('a primary whose restarted agent finds an empty DCS drops no slot for ttl, so that the other members can write their keys', async () => {
  const s = new Scene().primary()
  s.keys.clear()
  const mayDrop = cycles(s)
  assert.deepEqual([await mayDrop(), await mayDrop(15_000), await mayDrop(15_000)], [false, false, true])
})

test('a primary retains the slot of an absent member again after the DCS has lost all keys, and only for member_slots_ttl', async () => {
  const s = new Scene().config({ member_slots_ttl: 100 }).primary()
  let retained: Status['retainSlots'] = ['absent']
  const publish = (): unknown => s.keys.set('status', printJson({ optime: 1000, retain_slots: retained }))
  s.ha.dcs.writeStatus = async (status) => {
    retained = status.retainSlots
    publish()
    return { kind: 'done', value: undefined }
  }
  publish()
  await s.cycle()
  s.keys.clear()
  const kept: boolean[] = []
  for (let i = 0; i < 14; i++, s.nowMs += 10_000) {
    await s.cycle()
    kept.push(retained.includes('absent'))
  }
  assert.deepEqual(kept, [...Array<boolean>(11).fill(true), false, false, false])
})

test('a standby cluster that begins with the data of another server may drop their slots at once, but one whose DCS was emptied waits for ttl', async () => {
  for (const wasInCluster of [false, true]) {
    const s = new Scene().config({ standby_cluster: { host: 'source' } })
    for (const key of [...s.keys.keys()].filter((one) => one !== 'config')) s.keys.delete(key)
    Object.defineProperty(s.ha.callbacks, 'attempted', { value: true })
    Object.assign(s.ha.dataDirectory, { hasSavedConfiguration: wasInCluster })
    const mayDrop = cycles(s)
    await s.cycle()
    while (s.ha.actions.running) await Promise.resolve()
    assert.deepEqual([await mayDrop(15_000), await mayDrop(15_000)], [!wasInCluster, true])
  }
})
