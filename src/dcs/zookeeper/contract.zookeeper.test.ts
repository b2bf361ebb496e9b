import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, describe } from 'node:test'
import { storeContract } from '../../../test/support/dcs-contract.ts'
import { groupsContract } from '../../../test/support/groups-contract.ts'
import { budget, LogBook, systemClock, systemRandom } from '../../../test/support/real.ts'
import { ZooKeeperServer, zooKeeperJars } from '../../../test/support/zookeeper.ts'
import type { Store } from '../tree/store.ts'
import { createZooKeeper, parseZooKeeperOptions } from './index.ts'

const TTL_MS = 3000
const jars = zooKeeperJars()
const skip = jars === null ? 'ZooKeeper is not there: ./check --only zookeeper says why' : false

describe('zookeeper', { skip }, () => {
  const folder = mkdtempSync(join(tmpdir(), 'zookeeper-test-'))
  let server: ZooKeeperServer
  const log = new LogBook()
  before(async () => {
    const [first] = await ZooKeeperServer.create({ jars: jars ?? '', folder })
    assert.ok(first)
    server = first
    await server.start()
  })
  after(async () => {
    await server.stop()
    rmSync(folder, { recursive: true, force: true })
  })

  const open = async (tree: string, name: string, ttlMs: number): Promise<Store> => {
    const parsed = parseZooKeeperOptions({ hosts: `127.0.0.1:${server.port}` }, 'zookeeper')
    assert.ok(parsed.kind === 'options')
    const prefix = `/service/${tree}/`
    const timing = { ttlMs, loopWaitMs: 600, retryTimeoutMs: 3000 }
    const identity = { name, scope: tree, group: null, prefix, mode: 'member', timing } as const
    const deps = { clock: systemClock, random: systemRandom, log, userAgent: 'test' }
    const store = createZooKeeper(parsed.options, identity, deps)
    assert.deepEqual(await store.start(budget(10_000).signal), { kind: 'ready' }, log.lines.join('\n'))
    return store
  }

  groupsContract('zookeeper', open)
  storeContract('zookeeper', async () => ({
    clock: systemClock,
    ttlMs: TTL_MS,
    pass: (ms) => systemClock.sleep(ms, budget(ms + 1000).signal),
    open,
  }))
})
