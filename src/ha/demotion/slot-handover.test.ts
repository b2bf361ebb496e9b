import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { type JsonObject, printJson } from '../../cluster/text/json.ts'
import { lsn } from '../../cluster/wal/lsn.ts'
import { Scene } from '../testing/scene.ts'

const RECORD = { lsn: 900, timeline: 1, database: 'd', plugin: 'p' }

/** Asks leader `a`, which has the logical slot `cdc`, for a switchover. @param members what each member's key says about its logical slots */
async function asked(request: JsonObject, members: JsonObject, record: JsonObject = RECORD): Promise<Scene> {
  const s = new Scene().primary().request({ leader: 'a', ...request })
  s.keys.set('status', printJson({ optime: 1000, logical_slots: { cdc: record } }))
  for (const [name, states] of Object.entries(members))
    s.member(name, { logical_slots: states }).peer(name, { lsn: lsn(1120) })
  assert.equal((await s.cycle()).rule, 'demoting-for-request')
  await setImmediate()
  return s
}

const stops = (s: Scene): boolean => s.calls.includes('stop fast')

test('a switchover to a member whose copy of a logical slot is missing or unverified is refused before the primary stops', async () => {
  const missing = await asked({ member: 'b' }, { b: {} })
  assert.ok(!stops(missing) && missing.said('b lacks logical slot cdc; try again later, or use --allow-slot-loss'))
  const unverified = await asked({ member: 'b' }, { b: { cdc: 'unverified' } })
  assert.ok(!stops(unverified) && unverified.said('b has not yet verified its copy of logical slot cdc'))
})

test('a switchover goes ahead if the candidate has the logical slot or runs Patroni, the request allows slot loss, or the slot has a gap already', async () => {
  assert.ok(stops(await asked({ member: 'b' }, { b: { cdc: 'ready' } })))
  assert.ok(stops(await asked({ member: 'b', allow_slot_loss: true }, { b: {} })))
  assert.ok(stops(await asked({ member: 'b' }, { b: null })))
  assert.ok(stops(await asked({ member: 'b' }, { b: {} }, { ...RECORD, gap: 'lost' })))
})

test('for a switchover without a candidate, the leader chooses a member that has the logical slot', async () => {
  const s = await asked({}, { b: {}, c: { cdc: 'ready' } })
  assert.ok(!stops(s) && s.said('Switching over to c: it has the logical slots'))
})
