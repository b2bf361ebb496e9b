import assert from 'node:assert/strict'
import { test } from 'node:test'
import { later } from '../../../src/cluster/time.ts'
import type { Budget } from '../../../src/ports/clock.ts'
import { LogBook } from '../../support/real.ts'
import { HostClock, ProcessClock } from '../engine/clock.ts'
import { Process } from '../engine/process.ts'
import { Rng } from '../engine/random.ts'
import { Scheduler } from '../engine/scheduler.ts'
import { Network } from '../net/network.ts'
import { createSimDcs } from './dcs.ts'
import { StoreService } from './service.ts'
import { REAL_STORES, type RealStore } from './styles.ts'

const TTL_MS = 30_000

/**
 * Sets up a simulated DCS for agents that are all named `a`. In each cycle, an agent takes the lock if it is free, renews it if it names `a`, and
 * publishes its member key.
 */
function namesakes(kind: RealStore) {
  const scheduler = new Scheduler()
  const rng = new Rng(kind)
  const host = new HostClock(scheduler, 0, -1000)
  const clock = new ProcessClock(host, new Process(scheduler, { wakesCode: true }))
  const style = { ...REAL_STORES[kind], tellsAll: true, watchDelayMs: 5 }
  const store = new StoreService(scheduler, new Network(scheduler, rng.fork('network')), rng.fork('store'), style)
  const { signal } = new AbortController()
  const budget = (): Budget => ({ deadline: later(clock.now(), 5000), signal })
  let started = 0
  const agent = (address: string) => {
    const process = new Process(scheduler, { wakesCode: true })
    const dcs = createSimDcs({ name: 'a', incarnation: `a#${++started}`, store, process, clock: host }, new LogBook())
    const data = { conn_url: `postgres://${address}:5432/postgres`, api_url: `http://${address}:8008/patroni` }
    return {
      dcs,
      /** @returns whether this agent has the leader lock after the cycle */
      async cycle(): Promise<boolean> {
        await clock.sleep(1000, signal)
        const read = await dcs.load(budget())
        assert.ok(read.kind === 'done')
        const { leader } = read.value
        const lock = !leader
          ? await dcs.acquire(budget())
          : leader.name === 'a'
            ? await dcs.renew(read.value, budget())
            : null
        await dcs.touchMember(data, budget())
        return lock?.kind === 'done'
      },
    }
  }
  const run = async (story: () => Promise<void>): Promise<void> => {
    const state = { isOver: false }
    const told = story().finally(() => (state.isOver = true))
    told.catch(() => {})
    while (!state.isOver) await scheduler.run(scheduler.now + 100, () => state.isOver)
    await told
  }
  return { agent, budget, run, pass: (ms: number) => clock.sleep(ms, signal) }
}

for (const kind of ['etcd3', 'raft', 'etcd', 'consul', 'zookeeper'] as const) {
  test(`${kind}: when a second agent with the same name starts at another address, the first agent does not lead until the second is gone`, async () => {
    const { agent, budget, run, pass } = namesakes(kind)
    await run(async () => {
      const [first, second] = [agent('192.0.2.1'), agent('192.0.2.2')]
      assert.ok(await first.cycle())
      for (let round = 0; round < 4; round++)
        assert.deepEqual([await second.cycle(), await first.cycle()], [true, false])
      assert.deepEqual(await first.dcs.release(budget()), {
        kind: 'refused',
        reason: "another agent named 'a' runs at 192.0.2.2:8008: stop one of the two, or give it another name",
      })
      await pass(2 * TTL_MS)
      assert.ok(await first.cycle())
    })
  })

  test(`${kind}: a restarted agent keeps the lock of its predecessor`, async () => {
    const { agent, run } = namesakes(kind)
    await run(async () => {
      for (let life = 0; life < 3; life++) {
        const next = agent('192.0.2.1')
        for (let round = 0; round < 3; round++) assert.ok(await next.cycle())
      }
    })
  })
}

/** `etcd` (API version 2) is left out, because it has no sessions that could tell two agents with the same name and addresses apart. */
for (const kind of ['etcd3', 'raft', 'consul', 'zookeeper'] as const) {
  test(`${kind}: of two agents with the same name and addresses, the one that started later stops leading in its second cycle`, async () => {
    const { agent, run } = namesakes(kind)
    await run(async () => {
      const [original, clone] = [agent('192.0.2.1'), agent('192.0.2.1')]
      assert.ok(await original.cycle())
      await clone.cycle()
      for (let round = 0; round < 4; round++)
        assert.deepEqual([await original.cycle(), await clone.cycle()], [true, false])
    })
  })
}
