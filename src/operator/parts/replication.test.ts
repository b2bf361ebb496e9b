import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { JsonObject } from '../../cluster/text/json.ts'
import { patchedConfig } from '../../config/stored-state.ts'
import { managedPaths } from '../core/steps/configuration-patch.ts'
import { followSize, patchWithMode, type SizeFacts } from '../core/steps/replication.ts'

const DEFAULT = { synchronous_mode: 'quorum', synchronous_default: 'new' }
const STRICT = { ...DEFAULT, synchronous_mode_strict: true }
const OFF = { synchronous_mode: false, synchronous_mode_strict: false }

/** A leader, `voters` synchronous standbys, and `others` that only stream. */
const running = (voters: number, others = 0): SizeFacts['members'] =>
  Array.from({ length: 1 + voters + others }, (_, i) => ({
    isLeader: i === 0,
    isHealthy: true,
    isSynchronous: i > 0 && i <= voters,
  }))

/** The configuration after a manifest that wanted `earlier` has come to want `wanted`. */
function changed(configuration: JsonObject, earlier: JsonObject, wanted: JsonObject, voters = 1): JsonObject {
  const patch = patchWithMode({ wanted, configuration, members: running(voters) }, managedPaths(earlier))
  return patchedConfig(configuration, patch ?? {})
}

const sized = (instances: number, configuration: JsonObject, more: Partial<SizeFacts> = {}) =>
  followSize({
    instances,
    configuration,
    wanted: {},
    members: running(0),
    recorded: null,
    areAgentsCurrent: true,
    ...more,
  })

test('the false that an earlier operator wrote becomes a request for the default, once', () => {
  const requested = changed(OFF, OFF, {})
  assert.deepEqual(requested, { synchronous_default: 'requested' })
  for (const since of [requested, { ...DEFAULT, synchronous_default: 'converted' }])
    assert.deepEqual(changed(since, OFF, {}), since)
})

test('the false that an earlier operator wrote after a rollback becomes a request again, unless a DBA has chosen it', () => {
  for (const synchronous_default of ['new', 'requested', 'converted'])
    assert.deepEqual(changed({ ...OFF, synchronous_default }, OFF, {}), { synchronous_default: 'requested' })
  const chosen = patchedConfig(DEFAULT, { synchronous_mode: false })
  assert.deepEqual(changed(chosen, OFF, {}), chosen)
  // Patroni's patronictl writes to the DCS itself, and leaves the origin behind.
  const edited = { ...DEFAULT, synchronous_mode: false }
  assert.deepEqual(changed(edited, {}, {}), edited)
})

test("a DBA's mode stays while the manifest names none", () => {
  for (const synchronous_mode of [false, true, null]) {
    const edited = patchedConfig(DEFAULT, { synchronous_mode })
    assert.deepEqual(changed(edited, {}, {}), edited)
    assert.equal(sized(3, edited, { members: running(2), recorded: 1 }).patch, null)
  }
  assert.deepEqual(changed({ synchronous_mode: false }, {}, {}), { synchronous_mode: false })
})

test('a manifest that names a mode gets exactly that mode, and the default again without it', () => {
  const large = { ...STRICT, synchronous_node_count: 2 }
  for (const synchronous_mode of [false, true, 'quorum']) {
    const named = { ...OFF, synchronous_mode }
    assert.deepEqual(changed(large, {}, named), named)
    assert.deepEqual(changed(named, named, {}), synchronous_mode ? DEFAULT : { synchronous_default: 'requested' })
  }
})

test("after a conversion, the manifest's strict mode returns only with a synchronous standby", () => {
  const [converted, wanted] = [{ ...DEFAULT, synchronous_default: 'converted' }, { synchronous_mode_strict: true }]
  assert.deepEqual(changed(converted, wanted, wanted, 0), converted)
  assert.deepEqual(changed(converted, wanted, wanted, 1), { ...converted, ...wanted })
})

test('a cluster of three becomes strict only when both standbys are synchronous, and stays so without them', () => {
  assert.deepEqual(sized(3, DEFAULT), { patch: null, size: 1, isGrowing: false })
  assert.deepEqual(sized(3, DEFAULT, { members: running(1, 1), recorded: 1 }), {
    patch: null,
    size: 2,
    isGrowing: true,
  })
  const whole = sized(3, DEFAULT, { members: running(2), recorded: 2 })
  assert.deepEqual(whole, { patch: { synchronous_mode_strict: true }, size: 3, isGrowing: false })
  for (const recorded of [3, null]) assert.deepEqual(sized(3, STRICT, { recorded }), { ...whole, patch: null })
})

test('a standby that only its site keeps from voting counts', () => {
  const zoned = { ...DEFAULT, synchronous_cross_site: 'prefer_remote' }
  assert.deepEqual(sized(3, zoned, { members: running(1, 1) }).patch, { synchronous_mode_strict: true })
})

test('strict mode ends as soon as the manifest wants fewer than three members, and hibernation changes nothing', () => {
  for (const recorded of [3, null])
    for (const instances of [2, 1])
      assert.deepEqual(sized(instances, STRICT, { members: running(2), recorded }).patch, {
        synchronous_mode_strict: false,
      })
  assert.deepEqual(sized(0, STRICT, { recorded: 3 }), { patch: null, size: 3, isGrowing: false })
})

test("a DBA's choice of strict mode stays, unless one member is left", () => {
  const eased = { ...DEFAULT, synchronous_mode_strict: false }
  assert.equal(sized(3, eased, { members: running(2), recorded: 3 }).patch, null)
  assert.deepEqual(sized(5, eased, { members: running(4), recorded: 3 }).patch, { synchronous_node_count: 2 })
  assert.equal(sized(2, STRICT, { members: running(1), recorded: 2 }).patch, null)
  assert.deepEqual(sized(1, STRICT, { recorded: 2 }).patch, { synchronous_mode_strict: false })
})

test('what the manifest names does not follow the size', () => {
  const whole = { members: running(4), recorded: 1 }
  assert.deepEqual(sized(5, DEFAULT, { ...whole, wanted: { synchronous_mode_strict: false } }).patch, {
    synchronous_node_count: 2,
  })
  assert.deepEqual(sized(5, OFF, { ...whole, wanted: OFF }), { patch: null, size: null, isGrowing: false })
})

test('the operator awaits a conversion only from agents that can make it', () => {
  const awaits = (areAgentsCurrent: boolean) =>
    sized(3, { synchronous_default: 'requested' }, { members: running(0, 2), areAgentsCurrent }).isGrowing
  assert.deepEqual([awaits(true), awaits(false)], [true, false])
})

test('the operator awaits no synchronous standby in a standby cluster', () => {
  const standby = { ...DEFAULT, standby_cluster: { host: 'source' } }
  assert.equal(sized(3, standby, { members: running(0, 2) }).isGrowing, false)
})

test('strict mode returns when the manifest no longer turns it off, as soon as a standby is synchronous', () => {
  const off = { synchronous_mode_strict: false }
  const released = changed({ ...DEFAULT, ...off }, off, {})
  assert.equal(sized(3, released, { recorded: 3 }).patch, null)
  assert.deepEqual(sized(3, released, { members: running(2), recorded: 3 }).patch, { synchronous_mode_strict: true })
})
