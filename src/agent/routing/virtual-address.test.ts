import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ManualClock, settle } from '../../api/testing/clocks.ts'
import { keptLog } from '../../api/testing/fake-agent.ts'
import { later } from '../../cluster/time.ts'
import { neighbour } from './network-tools.ts'
import { VirtualAddress } from './virtual-address.ts'

const ADDRESS = { ip: '192.0.2.100', prefix: 24, device: 'eth0' }

function address(failures = 0) {
  const done: string[] = []
  const clock = new ManualClock()
  const log = keptLog()
  const act = (what: string) => async (): Promise<void> => {
    done.push(what)
    if (done.length <= failures) throw new Error('Operation not permitted')
  }
  const limit = (_: unknown, seconds: number): void => void done.push(`limit ${seconds}`)
  const tools = { add: act('add'), remove: act('remove'), announce: act('announce'), setLifetime: limit }
  return { done, clock, log, virtual: new VirtualAddress(ADDRESS, tools, { clock, log }) }
}

test('the address is added on the primary, announced three times, and removed when the server is no longer writable', async () => {
  const { virtual, done, clock } = address()
  await virtual.setWanted(false)
  assert.deepEqual(done, ['remove'], 'what an earlier agent left behind')
  await virtual.setWanted(true)
  for (let i = 0; i < 5; i += 1) await clock.advance(1000)
  await virtual.setWanted(true)
  await virtual.setWanted(false)
  assert.deepEqual(done, ['remove', 'add', 'announce', 'announce', 'announce', 'remove'])
})

test('during a peer lease the address has a lifetime that covers the lease, and afterwards it is permanent again', async () => {
  const { virtual, done, clock } = address()
  virtual.expireAfterLease(later(clock.now(), 1250))
  assert.deepEqual(done, [], 'a lease alone does not bring the address')
  await virtual.setWanted(true)
  for (let i = 0; i < 3; i += 1) await clock.advance(1000)
  done.length = 0
  for (let beat = 0; beat < 8; beat += 1) {
    virtual.expireAfterLease(later(clock.now(), 1250))
    await clock.advance(250)
  }
  await virtual.makePermanent()
  assert.deepEqual(done.splice(0), ['limit 2', 'limit 2', 'add'])
  virtual.expireAfterLease(later(clock.now(), 1250))
  await clock.advance(3000)
  await virtual.makePermanent()
  assert.deepEqual(done.splice(0), ['limit 2', 'add', 'announce'], 'it had expired')
  virtual.expireAfterLease(later(clock.now(), 1250))
  await virtual.setWanted(false)
  await virtual.makePermanent()
  assert.deepEqual(done, ['limit 2', 'remove'])
})

test("if the server's state changes several times in quick succession, the virtual address ends up matching the last state", async () => {
  const { virtual, done } = address()
  void virtual.setWanted(true)
  void virtual.setWanted(false)
  await virtual.setWanted(true)
  await settle()
  assert.equal(
    done.findLast((what) => what !== 'announce'),
    'add',
  )
})

test('if the agent lacks the privilege to add the virtual address, the error is logged once and not in every cycle', async () => {
  const { virtual, log } = address(Infinity)
  await virtual.setWanted(true)
  await virtual.setWanted(true)
  assert.equal(log.lines.filter((line) => line.includes('cannot be added to eth0: Operation not permitted')).length, 1)
})

for (const [isWanted, change] of [
  [true, 'add'],
  [false, 'remove'],
] as const)
  test(`a failure to ${change} the address is repeated with a backoff until it works, and logged once`, async () => {
    const { virtual, done, clock, log } = address(3)
    await virtual.setWanted(isWanted)
    const attempts: number[] = []
    for (let second = 1; second <= 30; second += 1) {
      await clock.advance(1000)
      await virtual.retry()
      if (done.filter((one) => one === change).length > attempts.length + 1) attempts.push(second)
    }
    assert.deepEqual(attempts, [1, 3, 7])
    assert.equal(done.includes('announce'), isWanted)
    assert.equal(log.lines.filter((line) => line.includes('Operation not permitted')).length, 1)
  })

test('the target of an ARP announcement is another address of the subnet, whatever the random number is', () => {
  for (const at of [0, 0.3, 0.4, 0.99999])
    for (const [ip, prefix] of [
      ['192.0.2.100', 24],
      ['192.0.2.1', 30],
      ['192.0.2.2', 30],
    ] as const) {
      const found = neighbour({ ip, prefix }, { next: () => at })
      assert.notEqual(found, ip)
      assert.match(found, prefix === 30 ? /^192\.0\.2\.[12]$/ : /^192\.0\.2\.([1-9]|[1-9]\d|1\d\d|2[0-4]\d|25[0-4])$/)
    }
})
