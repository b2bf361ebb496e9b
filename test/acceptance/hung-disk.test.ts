import assert from 'node:assert/strict'
import { existsSync, mkdirSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { test } from 'node:test'
import { Cluster } from '../harness/cluster.ts'
import { Disk } from '../harness/disk.ts'
import { reigns } from '../harness/ledger.ts'
import { giveTo, serverUser } from '../harness/server-user.ts'
import { until } from '../harness/wait.ts'
import { Writer } from '../harness/writer.ts'
import { withLogs } from '../support/story.ts'

const LIMIT_MS = 60_000
const skip = (process.getuid?.() !== 0 || !existsSync('/dev/loop-control')) && 'needs root and loop devices'

test('a manual failover replaces a primary whose disk is frozen, and that member rejoins only once its killed PostgreSQL processes have exited', {
  skip,
  timeout: 4 * LIMIT_MS,
}, async () => {
  const cluster = await Cluster.create({
    checkout: process.cwd(),
    scope: 'hung',
    members: ['n1', 'n2'],
    timing: { ttl: 30, loopWait: 2, retryTimeout: 3 },
    purpose: 'hung',
    placeOf: (name, folder) => (name === 'n1' ? { dataDir: join(folder, 'disk', 'data') } : {}),
  })
  const old = cluster.member('n1')
  const mountPoint = dirname(old.dataDir)
  let disk: Disk | null = null
  let thaw: (() => Promise<void>) | null = null
  try {
    mkdirSync(mountPoint, { recursive: true })
    disk = await Disk.mount(mountPoint, 400)
    giveTo(serverUser(), mountPoint, old.folder)
    await cluster.bootstrap(LIMIT_MS)
    const writer = await Writer.start(cluster, { everyMs: 50 })
    await until('n1 takes writes', LIMIT_MS, () => writer.firstWrite('n1', 0))
    const from = old.logSize()
    thaw = await disk.freeze()
    const answer = await old.rest('POST', '/failover', { candidate: 'n2' }, LIMIT_MS)
    assert.equal(answer?.text, 'Successfully failed over to "n2"')
    const first = await until('n2 takes writes', LIMIT_MS, () => writer.firstWrite('n2', 0))
    await until('n1 reports its processes', LIMIT_MS, async () =>
      (await old.rest('GET', '/patroni'))?.text.includes('processes_hang'),
    )
    await until('n1 waits', LIMIT_MS, () => old.logSince(from).includes('waiting for killed PostgreSQL processes'))
    assert.doesNotMatch(old.logSince(from), /postmaster pid=|pg_rewind|crash recovery/)
    await thaw()
    thaw = null
    assert.equal((await cluster.healthy(LIMIT_MS)).name, 'n2')
    await writer.stop()
    assert.deepEqual(
      reigns(
        writer.acknowledged.filter(({ at }) => at >= first.at),
        0,
      ),
      ['n2'],
    )
  } catch (error) {
    throw withLogs(error, cluster)
  } finally {
    await thaw?.()
    await cluster.kill()
    await disk?.close()
    await cluster.destroy()
  }
})
