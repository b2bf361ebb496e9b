import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { Consul, consulBinary } from '../../../test/support/consul.ts'
import { budget, LogBook, systemClock, systemRandom } from '../../../test/support/real.ts'
import { createConsul, parseConsulOptions } from './index.ts'

const TIMING = { ttlMs: 300_000, loopWaitMs: 100_000, retryTimeoutMs: 30_000 }
/** A restarted Consul server replays its log in a moment, so it takes many members for one of them to read during the replay. */
const MEMBERS = 30
const binary = consulBinary()

test('no member reads outdated keys or an empty listing from a restarted Consul server that is still applying its Raft log', {
  skip: binary === null ? 'Consul is not there' : false,
}, async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'consul-test-'))
  const [server] = await Consul.create({ binary: binary ?? '', folder })
  const parsed = parseConsulOptions({ host: `127.0.0.1:${server?.port}` })
  assert.ok(server && parsed.kind === 'options')
  const stores = Array.from({ length: MEMBERS }, (_, i) =>
    createConsul(
      parsed.options,
      { name: `m${i}`, scope: 'b', group: null, prefix: '/service/b/', mode: 'member', timing: TIMING },
      { clock: systemClock, random: systemRandom, log: new LogBook(), userAgent: 'test' },
    ),
  )
  t.after(async () => {
    await Promise.all(stores.map((store) => store.close()))
    await server.stop()
    rmSync(folder, { recursive: true, force: true })
  })
  await server.start()
  for (let i = 0; i < 40; i++)
    await Promise.all(Array.from({ length: 50 }, (_, n) => server.call('PUT', `/v1/kv/other/${n}`, i)))
  await server.call('PUT', '/v1/kv/service/b/config', { ttl: 300 })
  for (const store of stores) assert.deepEqual(await store.start(budget(30_000).signal), { kind: 'ready' })

  await server.stop()
  const limit = budget(60_000)
  for (const store of stores)
    while ((await store.load(budget(10))).kind === 'done') await systemClock.sleep(10, limit.signal)
  const firstReads = stores.map(async (store) => {
    const read = await store.load(limit)
    return read.kind === 'done' ? read.value.config?.document : read.reason
  })
  await server.start()
  assert.deepEqual(
    await Promise.all(firstReads),
    stores.map(() => ({ ttl: 300 })),
  )
})
