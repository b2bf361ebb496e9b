import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ManualClock } from '../api/testing/clocks.ts'
import { EMPTY_VIEW } from '../cluster/keys/view.ts'
import { leastTryMs, splitTimeIntoAttempts, timeLeftMs } from '../http/budget.ts'
import { budgetOf } from '../ports/clock.ts'
import { StoreProbe } from './store-probe.ts'

function scene() {
  const clock = new ManualClock()
  const store = { hangs: false, connections: 0, reads: 0 }
  const probe = new StoreProbe({
    clock,
    log: { error: (text) => assert.fail(text) },
    signal: new AbortController().signal,
    open: () => ({
      async start() {
        store.connections += 1
        return { kind: 'ready' }
      },
      async load(budget) {
        // The adapters for etcd, Consul and Kubernetes decide in this way whether a request is worth sending.
        if (!splitTimeIntoAttempts(timeLeftMs(clock, budget), 1, leastTryMs(10_000)))
          return { kind: 'unknown', reason: 'no time left' }
        store.reads += 1
        if (!store.hangs) return { kind: 'done', value: EMPTY_VIEW }
        await clock.sleep(60_000, budget.signal)
        return { kind: 'unknown', reason: 'timed out' }
      },
      async close() {
        store.connections -= 1
      },
    }),
  })
  const ask = async (times: number, everyMs: number): Promise<void> => {
    for (let i = 0; i < times; i += 1) {
      probe.onStatusRequest()
      await clock.advance(everyMs)
    }
  }
  return { clock, store, probe, ask }
}

test("while clients ask for the cluster's status, a DCS that hangs is reported as silent after 3 s, until it answers again", async () => {
  const { store, probe, ask } = scene()
  await ask(5, 1000)
  assert.equal(probe.silentForMs, null)
  store.hangs = true
  await ask(3, 1000)
  assert.equal(probe.silentForMs, 3000)
  store.hangs = false
  await ask(3, 1000)
  assert.equal(probe.silentForMs, null)
})

test("many clients that ask for the cluster's status cause one DCS read a second in total, and the reads stop soon after the last request", async () => {
  const { clock, store, probe, ask } = scene()
  await ask(100, 50)
  assert.deepEqual([store.connections, store.reads], [1, 5])
  await clock.advance(60_000)
  assert.deepEqual([store.connections, store.reads, probe.silentForMs], [0, 10, null])
})

test('Prometheus scrapes cause no reads of the DCS', async () => {
  const { store, ask } = scene()
  await ask(10, 5000)
  assert.equal(store.reads, 0)
})

test('the DCS is not reported as silent if the separate connection that probes it has never had an answer', async () => {
  const { store, probe, ask } = scene()
  store.hangs = true
  await ask(20, 1000)
  assert.equal(probe.silentForMs, null)
})

test('if the connection that probes the DCS keeps failing, as after a change of password, it is replaced after a minute', async () => {
  const { store, probe, ask } = scene()
  await ask(5, 1000)
  store.hangs = true
  await ask(70, 1000)
  assert.deepEqual([probe.silentForMs, store.connections], [null, 1])
})

test('readOnce opens its own connection to the DCS, and closes it after the read', async () => {
  const { clock, store, probe } = scene()
  const view = await probe.readOnce({ deadline: clock.now(), signal: new AbortController().signal })
  assert.deepEqual([view, store.reads, store.connections], [EMPTY_VIEW, 1, 0])
})

test('readOnce sends its request although the caller waits for less than a second, and ends when the caller does', async () => {
  const { clock, store, probe } = scene()
  const caller = new AbortController()
  assert.equal(await probe.readOnce(budgetOf(clock, 800, caller.signal)), EMPTY_VIEW)
  store.hangs = true
  const read = probe.readOnce(budgetOf(clock, 800, caller.signal))
  await clock.advance(800)
  caller.abort()
  assert.deepEqual([await read, store.reads], [null, 2])
})
