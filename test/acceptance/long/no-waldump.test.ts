import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { existsSync, mkdirSync, readdirSync, renameSync, rmSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { after, before } from 'node:test'
import { Cluster } from '../../harness/cluster.ts'
import { agentCommand, ctl } from '../../harness/ctl.ts'
import type { Member } from '../../harness/member.ts'
import { Session } from '../../harness/sql.ts'
import { until } from '../../harness/wait.ts'
import { story } from '../../support/story.ts'

const LIMIT_MS = 90_000

let cluster: Cluster

before(async () => {
  cluster = await Cluster.create({
    checkout: process.cwd(),
    scope: 'bare',
    members: ['n1', 'n2'],
    timing: { ttl: 30, loopWait: 1, retryTimeout: 5 },
    dcs: { synchronous_mode: 'quorum' },
    purpose: 'no-waldump',
  })
  for (const { config, name: member } of cluster.members) {
    const postgresql = config['postgresql'] as { bin_dir: string }
    const bin = join(cluster.folder, `bin-${member}`)
    mkdirSync(bin)
    for (const name of readdirSync(postgresql.bin_dir).filter((one) => !['pg_waldump', 'pg_amcheck'].includes(one)))
      symlinkSync(join(postgresql.bin_dir, name), join(bin, name))
    postgresql.bin_dir = bin
  }
  await cluster.bootstrap(LIMIT_MS)
  await (await cluster.writable(LIMIT_MS)).sql('CREATE TABLE kept (n int)')
})

after(() => cluster?.destroy())

async function synchronousLeader(): Promise<Member> {
  const leader = await cluster.healthy(LIMIT_MS)
  const sql = "SELECT FROM pg_stat_replication WHERE sync_state = 'quorum'"
  await until('a synchronous standby', LIMIT_MS, async () => (await leader.sql(sql)).length > 0)
  return leader
}

/** Until the killed postmaster is reaped, its socket's lock file would fail a start, as it does not after a reboot. */
async function powerOff(member: Member): Promise<void> {
  const postmaster = member.postmasterPid()
  await member.killHost()
  await until('the postmaster is reaped', LIMIT_MS, () => !existsSync(`/proc/${postmaster}`))
}

const rowsKept = async (): Promise<number> => (await (await cluster.writable(LIMIT_MS)).sql('SELECT FROM kept')).length

story(
  'a primary without pg_waldump that starts from an older copy loses no commit',
  () => cluster,
  async () => {
    const old = await synchronousLeader()
    const copy = `${old.dataDir}.older`
    await old.sql('CHECKPOINT')
    execFileSync('cp', ['-a', old.dataDir, copy])
    for (let n = 0; n < 40; n++) await old.sql('INSERT INTO kept VALUES ($1)', [n])
    await powerOff(old)
    rmSync(old.dataDir, { recursive: true })
    renameSync(copy, old.dataDir)
    await old.start()
    assert.equal(await rowsKept(), 40)
    await cluster.healthy(LIMIT_MS)
  },
)

story(
  'with all its WAL it leads again after a crash, also while its standby is down',
  () => cluster,
  async () => {
    const leader = await synchronousLeader()
    const standby = cluster.member(leader.name === 'n1' ? 'n2' : 'n1')
    const crashes = [
      async () => leader.killPostmaster(),
      () => powerOff(leader).then(() => leader.start()),
      () => Promise.all([powerOff(leader), powerOff(standby)]).then(() => leader.start()),
    ]
    for (const crash of crashes) {
      await (await synchronousLeader()).sql('INSERT INTO kept VALUES (0)')
      const [rows, postmaster] = [await rowsKept(), leader.postmasterPid()]
      await crash()
      await until('a new postmaster', LIMIT_MS, () => (leader.postmasterPid() ?? postmaster) !== postmaster)
      assert.equal(await cluster.writable(LIMIT_MS), leader)
      assert.equal(await rowsKept(), rows)
    }
    await standby.start()
    await cluster.healthy(LIMIT_MS)
  },
)

story(
  'in a pause it starts as the primary after a crash',
  () => cluster,
  async () => {
    const leader = await synchronousLeader()
    await leader.sql('INSERT INTO kept VALUES (0)')
    const rows = await rowsKept()
    assert.equal((await ctl(cluster, ['pause', '--wait'])).code, 0)
    leader.killPostmaster()
    await until('the agent has noticed', LIMIT_MS, async () => (await leader.report())?.state !== 'running')
    assert.equal((await ctl(cluster, ['restart', 'bare', leader.name, '--force'])).code, 0)
    assert.equal(await cluster.writable(LIMIT_MS), leader)
    assert.equal(await rowsKept(), rows)
    assert.equal((await ctl(cluster, ['resume', '--wait'])).code, 0)
  },
)

story(
  'writes come back if it would accept no connections as a standby, because of a transaction with many savepoints',
  () => cluster,
  async () => {
    const leader = await synchronousLeader()
    const session = await Session.open(leader.server, LIMIT_MS)
    await session.query(`BEGIN; ${'SAVEPOINT s; INSERT INTO kept VALUES (0); '.repeat(80)}`)
    await leader.sql('CHECKPOINT')
    await leader.sql('SELECT pg_switch_wal()')
    await leader.sql('INSERT INTO kept SELECT generate_series(1, 5000)')
    const rows = await rowsKept()
    await powerOff(leader)
    session.destroy()
    await leader.start()
    assert.equal(await cluster.writable(LIMIT_MS), leader)
    assert.equal(await rowsKept(), rows)
    await cluster.healthy(LIMIT_MS)
  },
)

story(
  'the validation, status and doctor name the missing program and its package',
  () => cluster,
  async () => {
    const named = /no\s+pg_waldump[^]*postgresql-contrib/
    const validated = await agentCommand(cluster, ['--validate-config', '-i', cluster.member('n1').configFile])
    assert.match(validated.stdout + validated.stderr, named)
    assert.match(validated.stdout + validated.stderr, /no pg_amcheck/)
    // The agents check about every ten minutes, and at once for `doctor`.
    assert.match((await ctl(cluster, ['doctor'])).stdout, named)
    await until('status names it', LIMIT_MS, async () => named.test((await ctl(cluster, ['status'])).stdout))
  },
)
