import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp } from 'node:fs/promises'
import { join } from 'node:path'
import { after, before } from 'node:test'
import { configure, statusMatches } from '../harness/cdc.ts'
import { Cluster } from '../harness/cluster.ts'
import { type Member, REPLICATION } from '../harness/member.ts'
import { postgresBin } from '../harness/programs.ts'
import { until } from '../harness/wait.ts'
import { story } from '../support/story.ts'

const LIMIT_MS = 90_000
let cluster: Cluster

before(async () => {
  cluster = await Cluster.create({
    checkout: process.cwd(),
    scope: 'foreign',
    purpose: 'foreign',
    members: ['n1', 'n2'],
    timing: { ttl: 30, loopWait: 1, retryTimeout: 10 },
  })
  await cluster.bootstrap(LIMIT_MS)
  await configure(cluster, { synchronous_mode: true, synchronous_mode_strict: true })
})
after(() => cluster?.destroy())

async function syncKeyNames(name: string | null): Promise<void> {
  await until(`the sync key names ${name ?? 'nobody'}`, LIMIT_MS, async () => {
    const key = JSON.parse((await cluster.store.get(cluster.key('sync'))) ?? '{}')
    return key.leader !== undefined && (key.sync_standby || null) === name
  })
}

async function whileForeignStreams(leader: Member, name: string, act: () => Promise<void>): Promise<void> {
  const source = `host=${leader.server.host} port=${leader.pgPort} user=${REPLICATION.username} application_name=${name}`
  const args = ['--synchronous', '-D', await mkdtemp(join(cluster.folder, 'wal-')), '-d', source]
  const env = { PGPASSWORD: REPLICATION.password }
  const receiver = spawn(join(postgresBin(), 'pg_receivewal'), args, { env, stdio: 'ignore' })
  const ended = once(receiver, 'exit')
  try {
    await act()
  } finally {
    receiver.kill('SIGKILL')
    await ended
  }
}

story(
  'a foreign standby that streams under the name of the lost synchronous standby is reported, and cannot confirm commits in its place',
  () => cluster,
  async () => {
    const leader = await cluster.healthy(LIMIT_MS)
    const standby = cluster.members.find((one) => one !== leader) as Member
    await syncKeyNames(standby.name)
    await standby.killHost()
    let commit: Promise<unknown> = Promise.resolve()
    await whileForeignStreams(leader, standby.name, async () => {
      await syncKeyNames(null)
      await statusMatches(cluster, /uses the application_name of n\d, and nothing shows that it is that member/)
      commit = leader.sql('CREATE TABLE waits ()').catch(() => null)
      await until('the commit waits although the foreign client has its WAL', LIMIT_MS, async () => {
        const rows = await leader.sql(`SELECT FROM pg_stat_activity a, pg_stat_replication r
          WHERE a.wait_event = 'SyncRep' AND r.sync_state = 'async' AND r.flush_lsn = pg_current_wal_flush_lsn()`)
        return rows.length > 0
      })
    })
    await standby.start()
    await syncKeyNames(standby.name)
    await commit
  },
  300_000,
)

story(
  'with use_slots off, a standby is left out of the sync key for as long as a foreign standby streams under the same application_name',
  () => cluster,
  async () => {
    await cluster.revive()
    await configure(cluster, { postgresql: { use_slots: false } })
    const leader = await cluster.healthy(LIMIT_MS)
    const standby = cluster.members.find((one) => one !== leader) as Member
    await until('no slot is left', LIMIT_MS, async () => (await leader.sql('TABLE pg_replication_slots')).length === 0)
    await syncKeyNames(standby.name)
    await whileForeignStreams(leader, standby.name, async () => {
      await syncKeyNames(null)
      await statusMatches(cluster, /2 replication connections, from .* use the application_name of n\d/)
    })
    await syncKeyNames(standby.name)
    assert.doesNotMatch(JSON.stringify(await leader.report()), /foreign_sender/)
  },
  300_000,
)
