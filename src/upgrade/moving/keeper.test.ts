import assert from 'node:assert/strict'
import { test } from 'node:test'
import { version } from '../../cluster/keys/stored.ts'
import { EMPTY_VIEW } from '../../cluster/keys/view.ts'
import type { JsonObject } from '../../cluster/text/json.ts'
import type { Instant } from '../../cluster/time.ts'
import type { Clock } from '../../ports/clock.ts'
import { DONE } from '../../ports/dcs.ts'
import { moveBegun, moveCalledOff, moveDone, printUpgradeRecord, type UpgradeRecord } from '../core/record.ts'
import { UpgradeKeeper } from './keeper.ts'
import { sideServer } from './side-server.ts'

const { signal } = new AbortController()
const RECORD: UpgradeRecord = {
  peer: 'orders-17',
  step: 1,
  clients: 'old',
  isMoving: false,
  slots: { shop: 'matriarch_upgrade_1' },
  isFinished: false,
}

/** Sets up the upgrade task (`keeper`) of one leader's agent, with a fake server that remembers its state. */
function agent(section: JsonObject, scope: string) {
  const time = { ms: 0 }
  const clock: Clock = {
    now: () => time.ms as Instant,
    wallMs: () => time.ms,
    sleep: async () => {},
    deadline: () => ({ signal, done: () => {} }),
  }
  const done: string[] = []
  const world = {
    record: RECORD,
    storeAnswers: true,
    leads: true,
    isOpen: scope === 'orders',
    step: 1,
    follows: true,
    transactions: 0,
    routers: 1,
    held: 1,
    longTransactions: 0,
  }
  const keeper = new UpgradeKeeper({
    clock,
    log: { debug: () => {}, info: () => {}, warning: () => {}, error: () => {}, critical: () => {} },
    facts: () => ({ scope, section, leads: world.leads }),
    tree: async () => ({
      load: async () =>
        world.storeAnswers
          ? {
              kind: 'done',
              value: {
                ...EMPTY_VIEW,
                config: { version: version('1'), valid: true, document: { upgrade: printUpgradeRecord(world.record) } },
              },
            }
          : { kind: 'unknown', reason: 'timed out' },
      writeConfig: async (document) => {
        done.push(`write ${JSON.stringify(document['upgrade'])}`)
        world.record = { ...world.record, step: world.record.step + 1, isMoving: false }
        return DONE
      },
    }),
    routers: {
      hold: async () => {
        done.push('hold')
        return { routers: world.routers, held: world.held, open: world.transactions, tookMs: 1, unheld: [] }
      },
      release: () => void done.push('release'),
    },
    server: sideServer({
      rows: async (_database, sql) => {
        if (sql.includes('AS enabled'))
          return [[JSON.stringify({ step: world.step, open: world.isOpen }), String(world.follows)]]
        if (sql.includes('AS transactions')) return [[String(world.longTransactions)]]
        const told = /'step', (\d+), 'open', (true|false)/.exec(sql)
        if (told) {
          Object.assign(world, { step: Number(told[1]), isOpen: told[2] === 'true' })
          done.push(told[2] === 'true' ? 'open' : 'close')
        }
        if (sql.includes('ENABLE')) done.push('follow')
        return [['0/1']]
      },
    }),
    onChange: () => {},
  })
  return { keeper, world, time, done }
}

test('in a cutover the old cluster holds its clients before it closes to them, and subscribes to the new cluster once they have moved', async () => {
  const { keeper, world, done } = agent(printUpgradeRecord(RECORD), 'orders')
  world.record = moveBegun(RECORD)
  assert.deepEqual(await keeper.applyRecord(signal), { ok: true, text: 'step 2: this cluster is closed' })
  assert.deepEqual(done, ['hold', 'close'])
  world.record = moveDone(world.record)
  world.follows = false
  await keeper.applyRecord(signal)
  assert.deepEqual(done.slice(2), ['close', 'follow', 'release'])
  assert.deepEqual([keeper.routed?.isOpen, keeper.routed?.step], [false, 3])
})

test("the new cluster opens to clients when the upgrade record says that they have moved, and reports the old cluster's name to routers", async () => {
  const { keeper, world, done } = agent({ of: 'orders' }, 'orders-17')
  await keeper.applyRecord(signal)
  assert.equal(keeper.routed?.isOpen, false)
  world.record = moveDone(moveBegun(RECORD))
  await keeper.applyRecord(signal)
  assert.ok(done.includes('open'))
  assert.deepEqual([keeper.routed?.scope, keeper.routed?.isOpen], ['orders', true])
})

test('if a cutover makes no progress for 10 s, the agent calls it off and opens the old cluster to clients again, but no sooner', async () => {
  const { keeper, world, time, done } = agent(printUpgradeRecord(RECORD), 'orders')
  world.record = moveBegun(RECORD)
  await keeper.applyRecord(signal)
  time.ms += 9000
  await keeper.applyRecord(signal)
  assert.equal(world.isOpen, false)
  time.ms += 1000
  await keeper.applyRecord(signal)
  assert.match(done.find((one) => one.startsWith('write')) ?? '', /"step":3,"clients":"old","moving":false/)
  assert.equal(world.isOpen, true)
})

test('an agent changes nothing if it cannot read the upgrade record or is not the leader', async () => {
  const { keeper, world, done } = agent(printUpgradeRecord(RECORD), 'orders')
  world.record = moveBegun(RECORD)
  world.storeAnswers = false
  assert.deepEqual(await keeper.applyRecord(signal), { ok: false, text: 'the DCS does not answer: timed out' })
  world.storeAnswers = true
  world.leads = false
  assert.equal((await keeper.applyRecord(signal)).ok, true)
  assert.deepEqual(done, [])
})

test('in a second upgrade, the new cluster reports the original cluster name to routers, not the name of the cluster that it replaces', async () => {
  const { keeper, world } = agent({ of: 'orders-17' }, 'orders-17-18')
  world.record = { ...RECORD, routedAs: 'orders' }
  await keeper.applyRecord(signal)
  assert.equal(keeper.routed?.scope, 'orders')
})

test('an agent that starts after the upgrade record is gone routes no clients to a cluster that is closed to them', async () => {
  const { keeper, world } = agent({ of: 'orders' }, 'orders-17')
  world.record = { ...RECORD, peer: '' }
  await keeper.applyRecord(signal)
  assert.equal(keeper.routed?.isOpen, false)
})

test('an open transaction keeps the old cluster from being closed to clients, unless the cutover is forced', async () => {
  for (const endsThem of [false, true]) {
    const { keeper, world, done } = agent(printUpgradeRecord(RECORD), 'orders')
    world.record = { ...moveBegun(RECORD), patience: { waitMs: 500, endsThem } }
    world.transactions = 1
    keeper.afterCycle()
    assert.equal((await keeper.applyRecord(signal)).ok, endsThem)
    assert.deepEqual(done, endsThem ? ['hold', 'close'] : ['hold'])
  }
})

test('a router that does not hold its clients stops a cutover only if the server shows a long transaction, and not a forced one', async () => {
  for (const [longTransactions, endsThem, closes] of [
    [0, false, true],
    [2, false, false],
    [2, true, true],
  ] as const) {
    const { keeper, world, done } = agent(printUpgradeRecord(RECORD), 'orders')
    world.record = { ...moveBegun(RECORD), patience: { waitMs: 1000, endsThem } }
    Object.assign(world, { held: 0, longTransactions })
    const { ok, text } = await keeper.applyRecord(signal)
    assert.equal(ok, closes)
    assert.match(text, closes ? /is closed/ : /still open \(2\), and clients wait at only 0 of 1 routers/)
    assert.deepEqual(done, closes ? ['hold', 'close'] : ['hold'])
  }
})

test('a long transaction also stops the next try, when its silent router counts as gone, but not a cluster without routers', async () => {
  for (const routersAtFirst of [1, 0]) {
    const { keeper, world } = agent(printUpgradeRecord(RECORD), 'orders')
    Object.assign(world, { record: moveBegun(RECORD), routers: routersAtFirst, held: 0, longTransactions: 1 })
    assert.equal((await keeper.applyRecord(signal)).ok, routersAtFirst === 0)
    Object.assign(world, { record: moveBegun(moveCalledOff(world.record)), routers: 0 })
    assert.equal((await keeper.applyRecord(signal)).ok, routersAtFirst === 0)
  }
})

test('a standby of the old cluster that has missed the cutover is not promoted until it has replayed the closing of its cluster to clients', async () => {
  const { keeper, world } = agent(printUpgradeRecord(RECORD), 'orders')
  assert.equal(await keeper.allowsPromotion(signal), true)
  world.record = moveDone(moveBegun(RECORD))
  assert.equal(await keeper.allowsPromotion(signal), false)
  Object.assign(world, { isOpen: false, step: 2 })
  assert.equal(await keeper.allowsPromotion(signal), true)
  world.record = moveCalledOff(moveBegun(world.record))
  assert.equal(await keeper.allowsPromotion(signal), true, 'a move that was called off has not opened it')
})

test('a standby that has replayed only an earlier closing of its cluster to clients is not promoted, because later WAL may have opened the cluster again', async () => {
  const { keeper, world } = agent({ of: 'orders' }, 'orders-17')
  const ofEarlierRelease = { ...RECORD, step: 5 }
  for (const record of [moveDone(moveBegun(moveDone(moveBegun(RECORD)))), ofEarlierRelease])
    for (const step of [1, 2, 4, 5]) {
      Object.assign(world, { record, step })
      assert.equal(await keeper.allowsPromotion(signal), step >= 4, `step ${step}`)
    }
})

test('if a standby of the old cluster is to be promoted during a cutover, the cutover is called off first', async () => {
  const { keeper, world } = agent(printUpgradeRecord(RECORD), 'orders')
  world.record = moveBegun(RECORD)
  assert.equal(await keeper.allowsPromotion(signal), true)
  assert.equal(world.record.isMoving, false)
})

test("the old cluster's agent does not hold clients merely because the upgrade record shows that a cutover has begun; it waits for matriarchctl's request", async () => {
  const { keeper, world, time, done } = agent(printUpgradeRecord(RECORD), 'orders')
  await keeper.applyRecord(signal)
  world.record = moveBegun(RECORD)
  time.ms += 1000
  keeper.afterCycle()
  await new Promise(setImmediate)
  assert.deepEqual([done.includes('hold'), keeper.routed?.isOpen], [false, true])
})

test('the leader reports a problem when a subscription has been disconnected for a minute', async () => {
  const { keeper, world, time } = agent(printUpgradeRecord(RECORD), 'orders')
  for (const ms of [0, 59_000, 60_000]) {
    time.ms = ms
    keeper.afterCycle()
    await new Promise(setImmediate)
    assert.equal(keeper.problem !== null, ms === 60_000)
  }
  world.leads = false
  assert.equal(keeper.problem, null)
})
