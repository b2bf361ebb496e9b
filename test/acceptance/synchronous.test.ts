import assert from 'node:assert/strict'
import { after, before } from 'node:test'
import { Cluster } from '../harness/cluster.ts'
import type { Member } from '../harness/member.ts'
import { query } from '../harness/sql.ts'
import { until } from '../harness/wait.ts'
import { assertLeads, assertNoBug, assertNothingLost } from '../support/looks.ts'
import { testStore } from '../support/store.ts'
import { story, withLogs } from '../support/story.ts'
import { backElsewhere, whileWriting } from '../support/writing.ts'

const TIMING = { ttl: 20, loopWait: 1, retryTimeout: 3 }
const HEAL_MS = 60_000
const STEP_MS = 20_000

let cluster: Cluster
const told = (title: string, tell: (cluster: Cluster) => Promise<void>): void => story(title, () => cluster, tell)

interface SyncKey {
  readonly leader: string
  readonly sync_standby: string | null
  readonly quorum: number
}

async function syncKey(): Promise<SyncKey | null> {
  const text = await cluster.store.get(cluster.key('sync'))
  return text === null ? null : (JSON.parse(text) as SyncKey)
}

async function names(leader: Member): Promise<string> {
  const [row] = await leader.sql("SELECT current_setting('synchronous_standby_names') AS names")
  return String(row?.['names'])
}

async function configure(change: Record<string, unknown>): Promise<Member> {
  const leader = await cluster.healthy(HEAL_MS)
  assert.equal((await leader.rest('PATCH', '/config', change))?.status, 200)
  return leader
}

/** Waits until the sync key lists this number of standbys and has this quorum. */
async function settled(standbys: number, quorum: number): Promise<SyncKey> {
  return until(`${standbys} synchronous standbys, quorum ${quorum}`, STEP_MS, async () => {
    const key = await syncKey()
    const listed = key?.sync_standby?.split(',') ?? []
    return key && listed.length === standbys && key.quorum === quorum ? key : null
  })
}

/** A member answers from its last read of the DCS, so it learns of a new key a moment after the leader has written it. */
async function answers(member: Member, wanted: Readonly<Record<string, number>>): Promise<void> {
  await until(`${member.name} answers ${JSON.stringify(wanted)}`, STEP_MS, async () => {
    const paths = Object.keys(wanted)
    const codes = await Promise.all(paths.map(async (path) => (await member.rest('GET', path))?.status))
    return codes.every((code, i) => code === wanted[paths[i] ?? ''])
  })
}

before(async () => {
  cluster = await Cluster.create({
    checkout: process.cwd(),
    store: testStore(),
    witnesses: 2,
    scope: 'synchronous',
    members: ['n1', 'n2', 'n3'],
    timing: TIMING,
    purpose: 'synchronous',
    dcs: { synchronous_mode: true },
  })
  try {
    await cluster.bootstrap(HEAL_MS)
  } catch (error) {
    throw withLogs(error, cluster)
  }
})

after(() => cluster?.destroy())

told(
  'one replica becomes the synchronous standby, and PostgreSQL, the sync key and the REST API agree on it',
  async () => {
    const leader = await cluster.healthy(HEAL_MS)
    const key = await settled(1, 0)
    assert.equal(key.leader, leader.name)
    assert.equal(await names(leader), String(key.sync_standby))
    for (const member of cluster.members.filter((one) => one !== leader)) {
      const sync = member.name === key.sync_standby
      await answers(member, sync ? { '/sync': 200, '/async': 503 } : { '/sync': 503, '/async': 200 })
    }
    const rows = await cluster.rows()
    assert.equal(rows.find((row) => row.name === key.sync_standby)?.role, 'sync_standby')
  },
)

told(
  'the host of the primary is lost: the synchronous standby takes over and no acknowledged row is missing',
  async () => {
    const leader = await cluster.healthy(HEAL_MS)
    const { sync_standby: standby } = await settled(1, 0)
    const { writer } = await whileWriting(cluster, () => leader.killHost(), backElsewhere(leader.name, HEAL_MS))
    assert.equal((await cluster.healthy(HEAL_MS)).name, standby)
    await leader.start()
    const next = await cluster.healthy(HEAL_MS)
    assertNothingLost(await writer.account())
    await assertLeads(cluster, next)
  },
)

told(
  'when the synchronous standby is lost, the sync key names the other replica instead, and no acknowledged row is missing',
  async () => {
    const leader = await cluster.healthy(HEAL_MS)
    const { sync_standby: standby } = await settled(1, 0)
    const lost = cluster.member(String(standby))
    const { writer } = await whileWriting(
      cluster,
      () => lost.killHost(),
      () =>
        until('another standby is synchronous', STEP_MS, async () => {
          const now = (await syncKey())?.sync_standby
          return now !== standby && now !== null
        }),
    )
    await lost.start()
    assert.equal(await cluster.healthy(HEAL_MS), leader)
    assertNothingLost(await writer.account())
  },
)

told(
  'in strict mode, when all standbys are lost the sync key keeps naming the last synchronous standby, and a waiting commit succeeds once they are back',
  async () => {
    const leader = await configure({ synchronous_mode_strict: true })
    await until('the leader has read the setting', STEP_MS, async () =>
      (await leader.rest('GET', '/config'))?.text.includes('synchronous_mode_strict'),
    )
    const before = await settled(1, 0)
    const others = cluster.members.filter((member) => member !== leader)
    const from = leader.logSize()
    // The synchronous standby is killed last, because the leader replaces it as long as another standby streams.
    others.sort((one, two) => Number(one.name === before.sync_standby) - Number(two.name === before.sync_standby))
    for (const member of others) {
      await member.killHost()
      await until(`the WAL sender of ${member.name} has ended`, STEP_MS, async () => {
        const sender = 'SELECT FROM pg_stat_replication WHERE application_name = $1'
        return (await leader.sql(sender, [member.name])).length === 0
      })
    }
    await until('the warning is printed', STEP_MS, () =>
      leader
        .logSince(from)
        .includes('No active replication connections from Patroni members and synchronous_mode_strict is requested'),
    )
    const waits = query(leader.server, 'CREATE TABLE waits_for_somebody (id int)', [], HEAL_MS)
    assert.equal((await syncKey())?.sync_standby, before.sync_standby)
    for (const member of others) await member.start()
    await waits
    await cluster.healthy(HEAL_MS)
    await configure({ synchronous_mode_strict: null })
  },
)

told('quorum commit: both replicas are listed in the sync key, and a commit waits for any one of them', async () => {
  const leader = await configure({ synchronous_mode: 'quorum' })
  const key = await settled(2, 1)
  // When voters are added, the sync key changes before `synchronous_standby_names` does.
  const wanted = `ANY 1 (${key.sync_standby})`
  await until('commits wait for any of the voters', STEP_MS, async () => (await names(leader)) === wanted)
  for (const member of cluster.members.filter((one) => one !== leader)) {
    await answers(member, { '/quorum': 200, '/sync': 503 })
  }
})

told('quorum commit: the host of the primary is lost, and no acknowledged row is missing', async () => {
  const leader = await cluster.healthy(HEAL_MS)
  await settled(2, 1)
  const { writer } = await whileWriting(cluster, () => leader.killHost(), backElsewhere(leader.name, HEAL_MS))
  await leader.start()
  const next = await cluster.healthy(HEAL_MS)
  assertNothingLost(await writer.account())
  await settled(2, 1)
  await assertLeads(cluster, next)
})

told(
  'quorum commit: with synchronous_node_count 2 both replicas confirm each commit, and a switchover loses nothing',
  async () => {
    const leader = await configure({ synchronous_node_count: 2 })
    await settled(2, 0)
    await until('PostgreSQL waits for both', STEP_MS, async () => (await names(leader)).startsWith('ANY 2 ('))
    const { writer, result } = await whileWriting(
      cluster,
      () => leader.rest('POST', '/switchover', { leader: leader.name }, 30_000),
      backElsewhere(leader.name, HEAL_MS),
    )
    assert.equal(result?.status, 200, result?.text)
    await cluster.healthy(HEAL_MS)
    assertNothingLost(await writer.account())
    await configure({ synchronous_node_count: null })
    await settled(2, 1)
  },
)

told('with synchronous mode switched off, the sync key is cleared and commits wait for no standby', async () => {
  const leader = await configure({ synchronous_mode: null })
  await until('there is no sync key', STEP_MS, async () => (await syncKey()) === null)
  await until('nobody is named', STEP_MS, async () => (await names(leader)) === '')
})

told('no agent has logged a bug report or a stack trace', async () => assertNoBug(cluster))
