import assert from 'node:assert/strict'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { after, before } from 'node:test'
import { Cluster } from '../../harness/cluster.ts'
import type { Member } from '../../harness/member.ts'
import { until } from '../../harness/wait.ts'
import { story } from '../../support/story.ts'

const LIMIT_MS = 60_000
let cluster: Cluster

before(async () => {
  cluster = await Cluster.create({
    checkout: process.cwd(),
    scope: 'started',
    purpose: 'started',
    members: ['n1'],
    // The `ttl` outlasts every wait of these tests.
    timing: { ttl: 300, loopWait: 1, retryTimeout: 10 },
  })
  await cluster.bootstrap(LIMIT_MS)
})
after(() => cluster?.destroy())

story(
  'as soon as a crashed primary answers queries again, its health checks and metrics show its timeline',
  () => cluster,
  async () => {
    const primary = cluster.member('n1')
    const lacking: string[] = []
    for (const path of ['/', '/health', '/metrics', '/patroni'].flatMap((one) => [one, one])) {
      const killed = primary.postmasterPid()
      primary.killPostmaster()
      await until('the server is back', LIMIT_MS, async () => {
        // This request stands for a load balancer, which also asks while the server starts.
        await primary.rest('GET', '/')
        return primary.postmasterPid() !== killed && primary.sql('SELECT 1')
      })
      const text = (await primary.rest('GET', path))?.text ?? ''
      if (!/"timeline": 1|^patroni_postgres_timeline\S* 1$/m.test(text)) lacking.push(`${path}: ${text.slice(0, 60)}`)
      await cluster.healthy(LIMIT_MS)
    }
    assert.deepEqual(lacking, [])
  },
  300_000,
)

story(
  'a standby cluster that begins with existing data drops their slots without waiting for ttl, but keeps its slots when it finds the DCS empty',
  () => cluster,
  async () => {
    const { host, port } = cluster.member('n1').server
    const copy = await cluster.addMember('n2')
    await copy.start()
    await cluster.healthy(LIMIT_MS)
    const hasSlot = async (member: Member): Promise<boolean> =>
      (await member.sql("SELECT FROM pg_replication_slots WHERE slot_name = 'inherited'")).length === 1
    const restartWithSlot = async (scope: string, meanwhile?: () => void): Promise<void> => {
      copy.signalAgent('SIGSTOP')
      await copy.sql("SELECT pg_create_physical_replication_slot('inherited', true)")
      await copy.killHost()
      meanwhile?.()
      copy.config['scope'] = scope
      const from = copy.logSize()
      await copy.start()
      await until('it leads', LIMIT_MS, () => copy.logSince(from).includes('the standby leader with the lock'))
    }
    Object.assign((copy.config['bootstrap'] as { dcs: object }).dcs, { standby_cluster: { host, port } })

    await restartWithSlot('standby', () => rmSync(join(copy.dataDir, 'patroni.dynamic.json')))
    await until('the slot is gone', LIMIT_MS, async () => !(await hasSlot(copy)))

    // Under a further scope, the agent finds none of its keys.
    await restartWithSlot('emptied')
    assert.ok(await hasSlot(copy))
  },
  300_000,
)
