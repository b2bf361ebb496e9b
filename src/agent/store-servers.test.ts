import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { ManualClock } from '../api/testing/clocks.ts'
import { parseMember } from '../cluster/keys/member.ts'
import { version } from '../cluster/keys/stored.ts'
import { StoreServers } from './store-servers.ts'

const ADDRESSES: Record<string, string> = { db1: '10.0.0.1', db2: '10.0.0.2', 'etcd-a': '10.0.0.1' }

/** The servers as n1 sees them. n1 is at db1, and n2 at db2. */
function scene(hosts: string[]) {
  const clock = new ManualClock()
  const rounds = { count: 0 }
  const servers = new StoreServers({
    clock,
    members: () => [1, 2].map((i) => parseMember(`n${i}`, `{"api_url":"http://db${i}:8008"}`, version('1'), null)),
    resolveAll: (name) =>
      name === 'hangs' ? new Promise(() => {}) : Promise.resolve([{ address: ADDRESSES[name] ?? name, family: 4 }]),
    voters: {
      async ask() {
        rounds.count += 1
        return hosts.map((host) => ({ address: `${host}:2379`, hosts: [host], isUp: true }))
      },
    },
  })
  return { clock, rounds, servers }
}

test('a server is placed on the host of a member whose name has its address, and a lookup that hangs is given up', async () => {
  const { clock, servers } = scene(['etcd-a', '10.0.0.2', 'hangs'])
  const asked = servers.ask()
  await setImmediate()
  await clock.advance(300)
  assert.deepEqual(
    (await asked)?.map(({ host }) => host),
    ['db1', 'db2', 'hangs'],
  )
})

test('requests that come together share one round of questions', async () => {
  const { rounds, servers } = scene(['db1'])
  await Promise.all([servers.ask(), servers.ask()])
  assert.equal(rounds.count, 1)
})
