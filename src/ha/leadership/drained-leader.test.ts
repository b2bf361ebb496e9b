/*
 * In a Kubernetes drain the leader `b` hands over, and its pod may be evicted before a successor has the lock. The record of its clean shutdown in
 * the DCS does not prove that `b` is still stopped. Only an answer from its agent proves that, so the agent stays up to answer.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import type { Status } from '../../cluster/keys/status.ts'
import { type JsonObject, printJson } from '../../cluster/text/json.ts'
import type { Instant } from '../../cluster/time.ts'
import { lsn } from '../../cluster/wal/lsn.ts'
import { shutdown, successorsMayAsk } from '../demotion/shutdown.ts'
import { receiveFailsafe } from '../lease/failsafe.ts'
import { Scene } from '../testing/scene.ts'
import { awaitFailsafeConsentEnd } from './rules/race-rules.ts'
import { noSecondPrimary } from './rules/request-rules.ts'

const TTL_MS = 30_000
const urls = (name: string): JsonObject => ({
  conn_url: `postgres://${name}:5432/postgres`,
  api_url: `http://${name}:8008/patroni`,
})

function inFailsafeMode(): Scene {
  const s = new Scene().config({ failsafe_mode: true })
  s.keys.set('failsafe', printJson({ a: 'http://a:8008', b: 'http://b:8008', c: 'http://c:8008' }))
  return s
}

/** The lock is free, `status` has the clean shutdown of `b`, and `b` is gone. */
function afterEviction(s: Scene, status: JsonObject = {}, leader: JsonObject = {}): Scene {
  const last_leader = { name: 'b', ...urls('b'), version: '5.3.0', lease_ms: TTL_MS, ...leader }
  s.keys.set('status', printJson({ optime: 900, shutdown_lsn: 900, last_leader, ...status }))
  s.keys.delete('members/b')
  s.peers.delete('b')
  return s.leader(null).peer('c').request({ leader: 'b', member: 'a' })
}

/** Scenes in which the member stands back in its next cycle, each with the rule that makes it do so. */
const WAITS: readonly (readonly [rule: string, before: () => Promise<Scene>])[] = [
  [
    awaitFailsafeConsentEnd.name,
    async () => {
      const s = inFailsafeMode()
      return s.remembers('consent', { agentStartedAt: s.nowMs as Instant })
    },
  ],
  [
    noSecondPrimary.name,
    async () => {
      const s = inFailsafeMode().peer('b', { inRecovery: false }).peer('c').request({ leader: 'b', member: 'a' })
      await s.cycle()
      return s
    },
  ],
]

/** @returns the rule by which the member stands back in one more cycle; `null`: it takes the lock */
async function obstacle(s: Scene): Promise<unknown> {
  let rule: unknown
  s.ha.journal.record = (event) => {
    if (event.kind === 'decided' && event.what === 'stand back') rule = event.detail.rule
  }
  await s.cycle()
  return s.did('acquire') ? null : rule
}

/** For each way in which `b` may be an unreachable primary again: what the `status` key then shows beside the outdated record of its shutdown. */
const OUTDATED_RECORDS: Readonly<Record<string, readonly [status: JsonObject, leader: JsonObject]>> = {
  'it has started again on its old timeline, or the DCS was restored': [{}, {}],
  'it has won the lock again, and lost the DCS during its promotion': [{ timeline: 2 }, {}],
  'it was started by hand in a pause': [{}, { pause: true }],
  'it was started by an agent, such as Patroni, that does not remove the record': [{}, { version: '4.1.0' }],
}

for (const [rule, before] of WAITS) {
  test(`${rule}: a member waits ttl for an evicted leader that does not answer, and then takes the lock`, async () => {
    const s = await before()
    const since = s.nowMs
    afterEviction(s).nowMs = since + TTL_MS - 2000
    assert.equal(await obstacle(s), rule)
    s.nowMs = since + TTL_MS
    assert.equal(await obstacle(s), null)
  })

  test(`${rule}: a member stops waiting for the old leader when that leader's agent says that its server is stopped`, async () => {
    const s = afterEviction(await before())
    s.peers.set('b', { kind: 'unreachable', name: 'b', stopped: true })
    assert.equal(await obstacle(s), null)
  })

  for (const [how, [status, leader]] of Object.entries(OUTDATED_RECORDS)) {
    test(`${rule}: a member waits for an evicted leader despite the record of its shutdown, because that leader may be a primary again if ${how}`, async () => {
      assert.equal(await obstacle(afterEviction(await before(), status, leader)), rule)
    })
  }
}

/** The primary `a` has been asked for a switchover to `b`, and has stopped. */
async function afterSwitchover(s: Scene): Promise<Scene> {
  s.primary().request({ leader: 'a', member: 'b' })
  s.peer('b', { lsn: lsn(1120) }).peer('c')
  assert.equal((await s.cycle()).rule, 'demoting-for-request')
  await setImmediate()
  return s
}

test('if the write of its shutdown record gets no answer in a switchover, a primary starts again and goes on in failsafe mode, although the DCS has stored that record', async () => {
  const s = inFailsafeMode()
  let stored: Status | undefined
  s.ha.dcs.writeStatus = async (status) => {
    stored = status
    return { kind: 'unknown', reason: 'no answer' }
  }
  await afterSwitchover(s)
  assert.ok(s.did('start as primary'))
  s.answers.load = 'unknown'
  assert.equal((await s.cycle()).rule, 'failsafe-primary')
  assert.equal(stored?.shutdownLsn, 1000)
})

/**
 * Shuts the agent down. The member `b` takes the lock just before the agent's DCS read number `takenBefore`.
 * @returns how often the agent has read the DCS after it stopped its server
 */
async function readsAtExit(s: Scene, takenBefore: number): Promise<number> {
  const { dcs } = s.ha
  const load = dcs.load.bind(dcs)
  let reads = 0
  dcs.load = (budget) => {
    assert.equal(s.server.alive, false)
    if (++reads === takenBefore) s.leader('b')
    return load(budget)
  }
  await shutdown(s.ha, new AbortController().signal)
  return reads
}

test("after a switchover, the old leader's agent delays its exit until a successor has the lock", async () => {
  const s = await afterSwitchover(inFailsafeMode())
  assert.equal(s.keys.has('leader'), false)
  assert.equal(successorsMayAsk(s.ha), true)
  assert.equal(await readsAtExit(s, 3), 3)
})

test("after a switchover, the old leader's agent delays its exit by at most 5 s", async () => {
  const s = await afterSwitchover(inFailsafeMode())
  const since = s.nowMs
  await readsAtExit(s, Infinity)
  assert.equal(s.nowMs - since, 5000)
})

const REASONS_TO_LEAVE: Readonly<Record<string, (s: Scene) => unknown>> = {
  'it has seen a successor': (s) => s.leader('b').cycle(),
  'the cluster is paused': (s) => s.remembers('settings', { paused: true }),
  'failsafe mode is off': (s) => s.remembers('settings', { failsafeMode: false }),
  'it has given failsafe consent to another primary': (s) =>
    assert.equal(receiveFailsafe(s.ha, { name: 'b', ...urls('b') }).status, 200),
}

for (const [reason, change] of Object.entries(REASONS_TO_LEAVE)) {
  test(`after a switchover, the old leader's agent exits without waiting for a successor if ${reason}`, async () => {
    const s = await afterSwitchover(inFailsafeMode())
    await change(s)
    assert.equal(successorsMayAsk(s.ha), false)
    assert.equal(await readsAtExit(s, Infinity), 0)
  })
}
