import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { JsonObject } from '../../../cluster/text/json.ts'
import { clusterStateOf } from '../state.ts'
import { factsOf, replica } from '../testing/scenes.ts'
import { networkDelay } from './network-delay.ts'

const MB = 1024 * 1024
const at = (mb: number, trips: JsonObject = {}): JsonObject =>
  replica({ xlog: { received_location: mb * MB, replayed_location: mb * MB } }, { round_trips_ms: trips })
const delay = (members: Record<string, JsonObject>) =>
  networkDelay(factsOf({ config: { synchronous_mode: 'quorum' }, members }), 'n1', ['n2'])

test('the forecast grows with the round trip between the survivors, whichever of them reports it', () => {
  const forecast = (n2: JsonObject, n3: JsonObject): number => {
    const keys = { 'members/n1': { fast_failover: { armed: true, voters: ['n2', 'n3'] } } }
    const facts = factsOf({ config: { fast_failover: true }, keys, members: { n2: at(96, n2), n3: at(96, n3) } })
    return Number(/after about ([\d.]+) s/.exec(clusterStateOf(facts).ifLeaderIsLost ?? '')?.[1])
  }
  assert.equal(forecast({ n1: 200, n3: 0 }, { n1: 200, n2: 0 }), 2)
  assert.equal(forecast({ n3: 'far' }, { n2: -80 }), 2)
  assert.ok(forecast({ n3: 200 }, {}) > 3)
  assert.equal(forecast({ n3: 200 }, {}), forecast({}, { n2: 200 }))
})

test('distant members that neither the majority nor a commit needs add nothing', () => {
  const others = { n3: at(96), n4: at(96), n5: at(96) }
  assert.equal(delay({ ...others, n2: at(96, { n3: 0, n4: 0, n5: 200 }) }).ms, 0)
  assert.ok(delay({ ...others, n2: at(96, { n3: 0, n4: 200, n5: 200 }) }).ms > 1000)
})

test('the WAL that a standby must fetch counts from the start of its segment, and is named if a slow link would matter', () => {
  const far = (n2: number, n3: number) => delay({ n2: at(n2, { n3: 100 }), n3: at(n3) })
  assert.equal(far(111, 111).ms - far(96, 96).ms, 1400)
  assert.equal(far(97, 97).caveat, '')
  assert.match(far(130, 100).caveat, /slow to carry 36 MB of WAL to n3$/)
  assert.deepEqual(delay({ n2: at(111), n3: at(111) }), { ms: 0, caveat: '' })
})
