import assert from 'node:assert/strict'
import { test } from 'node:test'
import { lsn } from '../../cluster/wal/lsn.ts'
import {
  hasGivenFailsafeConsent,
  isFailsafeActive,
  receiveFailsafe,
  receiveFailsafeRelease,
} from '../lease/failsafe.ts'
import { Scene } from '../testing/scene.ts'
import { loadView } from '../view-loading.ts'
import { shutdown } from './shutdown.ts'

const { signal } = new AbortController()
const request = (name: string, outage?: number) => ({ name, conn_url: 'c', api_url: 'u', ...(outage && { outage }) })

async function replicaAfter(...requests: readonly ReturnType<typeof request>[]): Promise<Scene> {
  const s = new Scene().leader('b').config({ failsafe_mode: true })
  await s.cycle()
  for (const one of requests) assert.equal(receiveFailsafe(s.ha, one).status, 200)
  return s
}

test('a farewell ends only a promise that was given for its sender and its outage alone', async () => {
  for (const [requests, isEnded] of [
    [[request('b', 7)], true],
    [[request('b', 7), request('b', 7)], true],
    [[request('b', 8)], false],
    [[request('c', 7)], false],
    [[request('b')], false],
    [[request('b', 7), request('b', 8)], false],
    [[request('b', 8), request('b', 7)], false],
    [[request('c', 5), request('b', 7)], false],
  ] as const) {
    const { ha } = await replicaAfter(...requests)
    const answers = [1, 2].map(() => receiveFailsafeRelease(ha, { name: 'b', outage: 7 }))
    assert.deepEqual([...answers, hasGivenFailsafeConsent(ha)], [isEnded, isEnded, !isEnded], JSON.stringify(requests))
  }
})

test('a request that the farewell has overtaken gets no consent, but one of a later outage does', async () => {
  const { ha } = await replicaAfter(request('b', 7))
  receiveFailsafeRelease(ha, { name: 'b', outage: 7 })
  assert.deepEqual([receiveFailsafe(ha, request('b', 7)).status, hasGivenFailsafeConsent(ha)], [409, false])
  assert.deepEqual([receiveFailsafe(ha, request('b', 8)).status, hasGivenFailsafeConsent(ha)], [200, true])
})

/** `a` leads by consent. `b` and `c` will have its shutdown checkpoint. */
async function failsafePrimary(): Promise<Scene> {
  const s = new Scene().primary().config({ failsafe_mode: true })
  for (const name of ['b', 'c']) s.peer(name, { lsn: lsn(s.server.lsn + 1) })
  await s.cycle()
  s.answers.load = 'unknown'
  assert.equal((await s.cycle()).rule, 'failsafe-primary')
  return s
}

async function farewellsOf(s: Scene): Promise<readonly string[]> {
  await shutdown(s.ha, signal)
  return s.calls.filter((call) => call.startsWith('farewell'))
}

const BOTH = ['farewell to b', 'farewell to c']

test('a failsafe primary that shuts down has ended failsafe mode when it releases the members', async () => {
  const s = await failsafePrimary()
  const wasActive: boolean[] = []
  const statuses = s.ha.peers.statuses.bind(s.ha.peers)
  s.ha.peers.statuses = (...given) => {
    wasActive.push(isFailsafeActive(s.ha))
    return statuses(...given)
  }
  assert.deepEqual(await farewellsOf(s), BOTH)
  assert.ok(wasActive.length > 0 && !wasActive.includes(true))
})

test('no member is released while one lacks the shutdown checkpoint, is silent, or is no standby', async () => {
  for (const change of [
    (s: Scene) => s.peer('c', { lsn: lsn(s.server.lsn) }),
    (s: Scene) => s.peers.delete('c'),
    (s: Scene) => s.peer('c', { lsn: lsn(s.server.lsn + 1), inRecovery: false }),
  ]) {
    const s = await failsafePrimary()
    change(s)
    assert.deepEqual(await farewellsOf(s), [])
    assert.ok(
      s.said(
        'WARNING The members may keep their failsafe consent for ttl, because the shutdown checkpoint was not seen on c',
      ),
    )
  }
})

test('if the server ends before its shutdown checkpoint is seen, the control file is the proof, unless processes were killed', async () => {
  for (const hasKilledProcesses of [false, true]) {
    const s = await failsafePrimary()
    Object.assign(s.ha.lifecycle, { stop: async () => 'stopped' })
    Object.defineProperty(s.ha.postgres, 'hasKilledProcesses', { value: hasKilledProcesses })
    assert.deepEqual(await farewellsOf(s), hasKilledProcesses ? [] : BOTH)
  }
})

test('a failsafe primary that has just found the lock free still releases the members, and writes no key of a leader', async () => {
  const s = await failsafePrimary()
  s.keys.delete('leader')
  s.answers.load = 'done'
  await loadView(s.ha, signal)
  s.calls.length = 0
  assert.deepEqual(await farewellsOf(s), BOTH)
  assert.ok(!s.did('release') && !s.did('status'), s.calls.join())
})

test('a primary that has the DCS again releases the members only while their promises may last', async () => {
  for (const [sinceMs, farewells] of [
    [20_000, BOTH],
    [40_000, []],
  ] as const) {
    const s = await failsafePrimary()
    s.answers.load = 'done'
    s.nowMs += sinceMs / 2
    await s.cycle()
    assert.equal(isFailsafeActive(s.ha), false)
    s.nowMs += sinceMs / 2
    assert.deepEqual(await farewellsOf(s), farewells)
  }
})

test('no member is released if the server does not stop, if its shutdown is not proven, or in a pause', async () => {
  const running = await failsafePrimary()
  Object.assign(running.ha.lifecycle, { stop: async () => 'failed' })
  assert.deepEqual(await farewellsOf(running), [])

  const unproven = await failsafePrimary()
  Object.assign(unproven.ha.lifecycle, { stop: async () => 'stopped' })
  Object.assign(unproven.ha.dataDirectory, { shutdownPositions: async () => null, controlData: async () => null })
  assert.deepEqual(await farewellsOf(unproven), [])

  const paused = await failsafePrimary()
  paused.answers.load = 'done'
  await paused.config({ failsafe_mode: true, pause: true }).cycle()
  assert.deepEqual(await farewellsOf(paused), [])
})
