import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, describe } from 'node:test'
import { Consul, consulBinary } from '../../../test/support/consul.ts'
import { storeContract } from '../../../test/support/dcs-contract.ts'
import { groupsContract } from '../../../test/support/groups-contract.ts'
import { budget, LogBook, systemClock, systemRandom } from '../../../test/support/real.ts'
import type { Store } from '../tree/store.ts'
import { createConsul, parseConsulOptions } from './index.ts'

const TTL_MS = 3000
const binary = consulBinary()

describe('consul', { skip: binary === null ? 'Consul is not there: node scripts/consul.mjs says why' : false }, () => {
  const folder = mkdtempSync(join(tmpdir(), 'consul-test-'))
  let server: Consul
  const log = new LogBook()
  before(async () => {
    const [first] = await Consul.create({ binary: binary ?? '', folder })
    assert.ok(first)
    server = first
    await server.start()
  })
  after(async () => {
    await server.stop()
    rmSync(folder, { recursive: true, force: true })
  })

  const open = async (tree: string, name: string, ttlMs: number): Promise<Store> => {
    const parsed = parseConsulOptions({ host: `127.0.0.1:${server.port}` })
    assert.ok(parsed.kind === 'options')
    const timing = { ttlMs, loopWaitMs: 600, retryTimeoutMs: 3000 }
    const identity = { name, scope: tree, group: null, prefix: `/service/${tree}/`, mode: 'member', timing } as const
    const deps = { clock: systemClock, random: systemRandom, log, userAgent: 'test' }
    const store = createConsul(parsed.options, identity, deps)
    assert.deepEqual(await store.start(budget(10_000).signal), { kind: 'ready' })
    return store
  }

  groupsContract('consul', open)
  storeContract('consul', async () => ({
    clock: systemClock,
    ttlMs: TTL_MS,
    pass: (ms) => systemClock.sleep(ms, budget(ms + 1000).signal),
    open,
  }))
})
