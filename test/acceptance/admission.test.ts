import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before } from 'node:test'
import { Cluster } from '../harness/cluster.ts'
import type { Member } from '../harness/member.ts'
import { query } from '../harness/sql.ts'
import { until } from '../harness/wait.ts'
import { testStore } from '../support/store.ts'
import { story, withLogs } from '../support/story.ts'

const LIMIT_MS = 90_000
const PASSWORD = 'of-the-application'

let cluster: Cluster
const told = (title: string, tell: () => Promise<void>): void => story(title, () => cluster, tell)

const value = async (member: Member, sql: string) => Object.values((await member.sql(sql))[0] ?? {})[0]
const code = async (member: Member, path: string) => (await member.rest('GET', path))?.status
const hba = (member: Member) => readFileSync(join(member.dataDir, 'pg_hba.conf'), 'utf8')
const asClient = (member: Member) =>
  query({ ...member.server, user: 'app', password: PASSWORD }, 'SELECT count(*)::int AS n FROM orders').then(
    ([row]) => `sees ${String(row?.['n'])}`,
    (error: Error) => error.message,
  )
const admitted = (member: Member) =>
  until(
    'clients get in',
    LIMIT_MS,
    async () => (await asClient(member)).startsWith('sees') && (await code(member, '/')) === 200,
  )

/** A frozen WAL receiver confirms nothing and does not connect again, while its agent goes on. */
async function freezeReceiver(standby: Member): Promise<() => void> {
  const pid = Number(await value(standby, 'SELECT pid FROM pg_stat_wal_receiver'))
  process.kill(pid, 'SIGSTOP')
  return () => process.kill(pid, 'SIGCONT')
}

async function pair(): Promise<readonly [leader: Member, standby: Member]> {
  const leader = await cluster.healthy(LIMIT_MS)
  const standby = cluster.members.find((one) => one !== leader) as Member
  await until('a synchronous standby', LIMIT_MS, async () => (await code(standby, '/sync')) === 200)
  return [leader, standby]
}

/** Kills the backend of a commit that waits for the standby, and waits for the end of crash recovery. */
async function crashDuringCommit(leader: Member): Promise<void> {
  const commit = leader.sql('INSERT INTO orders DEFAULT VALUES').catch(() => null)
  const waiting = "SELECT pid FROM pg_stat_activity WHERE wait_event = 'SyncRep'"
  process.kill(Number(await until('the commit waits', LIMIT_MS, () => value(leader, waiting))), 'SIGKILL')
  await commit
  await until(
    'recovery ends',
    LIMIT_MS,
    async () => await value(leader, `SELECT NOT EXISTS (${waiting})`).catch(() => null),
  )
}

before(async () => {
  cluster = await Cluster.create({
    checkout: process.cwd(),
    store: testStore(),
    witnesses: 1,
    scope: 'admission',
    members: ['n1', 'n2'],
    timing: { ttl: 30, loopWait: 1, retryTimeout: 8 },
    purpose: 'admission',
    dcs: { synchronous_mode: true, synchronous_mode_strict: true },
    parameters: { wal_retrieve_retry_interval: '200ms' },
  })
  try {
    await cluster.bootstrap(LIMIT_MS)
    const [leader] = await pair()
    await leader.sql(`CREATE ROLE app LOGIN PASSWORD '${PASSWORD}'; CREATE TABLE orders (); GRANT ALL ON orders TO app`)
  } catch (error) {
    throw withLogs(error, cluster)
  }
})

after(() => cluster?.destroy())

told('after a backend crash no client sees a commit that the standby lacks, also across a killed agent', async () => {
  const [leader, standby] = await pair()
  const rules = hba(leader)
  const thaw = await freezeReceiver(standby)
  try {
    await crashDuringCommit(leader)
    assert.match(await asClient(leader), /pg_hba.conf rejects/)
    leader.signalAgent('SIGKILL')
    await leader.agentEnd()
    await leader.start()
    await until('the reason is shown', LIMIT_MS, async () =>
      /clients_not_admitted.*0 of 1 synchronous standbys/.test((await leader.rest('GET', '/patroni'))?.text ?? ''),
    )
    assert.match(await asClient(leader), /pg_hba.conf rejects/)
    assert.match((await leader.rest('GET', '/dashboard/member'))?.text ?? '', /"commit_settings": ?\{"fsync": ?false/)
    assert.deepEqual([await code(leader, '/primary'), await code(leader, '/leader')], [503, 200])
  } finally {
    thaw()
  }
  await admitted(leader)
  assert.equal(await asClient(leader), 'sees 1')
  assert.equal(hba(leader), rules)
})

told('without strict mode a primary admits clients after a bounded wait; its own pg_hba.conf is kept', async () => {
  const [leader, standby] = await pair()
  for (const member of cluster.members) {
    delete (member.config['postgresql'] as Record<string, unknown>)['pg_hba']
    member.writeConfig()
    await member.rest('POST', '/reload')
  }
  await leader.rest('PATCH', '/config', { synchronous_mode_strict: false })
  const rules = hba(leader)
  const thaw = await freezeReceiver(standby)
  try {
    await crashDuringCommit(leader)
    assert.match(await asClient(leader), /pg_hba.conf rejects/)
    await admitted(leader)
    assert.equal(await value(leader, 'SHOW synchronous_standby_names'), '')
    assert.equal(hba(leader), rules)
  } finally {
    thaw()
  }
})

told('after a switchover no commit is acknowledged without a standby', async () => {
  const [leader, standby] = await pair()
  const switchover = leader.rest('POST', '/switchover', { leader: leader.name, candidate: standby.name }, LIMIT_MS)
  const names = await until('the promotion', LIMIT_MS, async () => {
    const sql = "SELECT current_setting('synchronous_standby_names') AS names WHERE NOT pg_is_in_recovery()"
    return (await standby.sql(sql))[0]
  })
  assert.equal(names['names'], leader.name)
  await switchover
  await admitted(standby)
})
