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
  'as soon as a crashed primary is a primary again, its health checks and metrics show its timeline',
  () => cluster,
  async () => {
    const primary = cluster.member('n1')
    const paths = ['/', '/health', '/metrics', '/patroni']
    const rounds = [true, false].flatMap((isSettled) => paths.map((path) => ({ path, isSettled })))
    const lacking: string[] = []
    for (const { path, isSettled } of rounds) {
      const killed = primary.postmasterPid()
      primary.killPostmaster()
      const [wal] = await until('the server is a primary again', LIMIT_MS, async () => {
        // This request stands for a load balancer, which also asks while the server starts.
        await primary.rest('GET', '/')
        return primary.postmasterPid() !== killed && primary.sql('SELECT pg_walfile_name(pg_current_wal_lsn()) AS name')
      })
      const text = (await primary.rest('GET', path))?.text ?? ''
      const shown = /(?:"timeline":|^patroni_postgres_timeline\S*) (\w+)/m.exec(text)?.[1]
      if (Number(shown) !== Number.parseInt(String(wal?.['name']).slice(0, 8), 16))
        lacking.push(`${path} shows ${shown}: ${text.slice(0, 120)}`)
      const from = primary.logSize()
      // Kills in quick succession can make the agent start a standby and promote it, so the test has both kinds.
      if (isSettled) await until('a quiet cycle', LIMIT_MS, () => primary.logSince(from).includes('no action'))
    }
    assert.deepEqual(lacking, [])
  },
  300_000,
)

story(
  'a standby cluster that begins with existing data or a file copy drops their slots without waiting for ttl, but keeps its slots when it finds the DCS empty',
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

    await copy.stop(LIMIT_MS)
    const made = await cluster.addMember('n3')
    made.config['scope'] = 'made'
    const standby = { host, port, create_replica_methods: ['files'] }
    Object.assign((made.config['bootstrap'] as { dcs: object }).dcs, { standby_cluster: standby })
    const files = { command: `cp -aT ${copy.dataDir} ${made.dataDir}`, no_params: true }
    Object.assign(made.config['postgresql'] as object, { files })
    await made.start()
    await until('the copied slot is dropped', LIMIT_MS, () => made.logSince().includes("Dropping slot 'inherited'"))
  },
  300_000,
)
