import assert from 'node:assert/strict'
import { after, before } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { Cluster } from '../../harness/cluster.ts'
import { ctl } from '../../harness/ctl.ts'
import { cutReplication } from '../../harness/divergence.ts'
import type { Member } from '../../harness/member.ts'
import { Session } from '../../harness/sql.ts'
import { until } from '../../harness/wait.ts'
import { loseLeader } from '../../support/lost-host.ts'
import { testStore } from '../../support/store.ts'
import { story, withLogs } from '../../support/story.ts'

const LIMIT_MS = 90_000
const WAITING = "FROM pg_stat_activity WHERE wait_event = 'SyncRep'"

let cluster: Cluster
const told = (title: string, tell: () => Promise<void>): void => story(title, () => cluster, tell)

before(async () => {
  cluster = await Cluster.create({
    checkout: process.cwd(),
    store: testStore(),
    scope: 'cancelled',
    members: ['n1', 'n2', 'n3'],
    timing: { ttl: 20, loopWait: 1, retryTimeout: 3 },
    purpose: 'cancelled',
    // Without fsync, status promises nothing.
    parameters: { fsync: 'on' },
    dcs: { synchronous_mode: 'quorum', synchronous_mode_strict: true },
  })
  await cluster.bootstrap(LIMIT_MS).catch((error: unknown) => {
    throw withLogs(error, cluster)
  })
  await (await ready()).sql('CREATE TABLE orders (client text, n int)')
})
after(() => cluster?.destroy())

/** @returns the leader, once every member gives new sessions the library, and both standbys vote */
async function ready(): Promise<Member> {
  const leader = await cluster.healthy(LIMIT_MS)
  await until('the library is loaded', LIMIT_MS, async () => {
    const loaded = "SELECT WHERE current_setting('session_preload_libraries') ~ 'matriarch_commit_wait'"
    return (await Promise.all(cluster.members.map((one) => one.sql(loaded)))).every((rows) => rows.length === 1)
  })
  const voters = "SELECT FROM pg_stat_replication WHERE sync_state = 'quorum'"
  await until('two voters', LIMIT_MS, async () => (await leader.sql(voters)).length === 2)
  return leader
}

const statusSays = (text: RegExp) =>
  until(`status says ${text}`, LIMIT_MS, async () => {
    assert.match((await ctl(cluster, ['status'])).stdout.replaceAll(/\s+/g, ' '), text)
    return true
  })

/** Inserts rows until its connection ends, and cancels each statement after a second, as a driver with a query timeout does. */
async function impatientClient(member: Member, name: string, settings = {}) {
  const session = await Session.open({ ...member.server, settings }, LIMIT_MS)
  const [own] = await session.query('SELECT pg_backend_pid() AS pid')
  const client = { acknowledged: 0, cancels: 0 }
  const cancel = () => member.sql('SELECT pg_cancel_backend($1)', [own?.['pid']]).then(() => client.cancels++, String)
  const write = async (): Promise<void> => {
    for (let n = 0; session.isOpen; n++) {
      const timer = setInterval(() => void cancel(), 1000)
      const insert = session.query('INSERT INTO orders VALUES ($1, $2)', [name, n], LIMIT_MS)
      await insert.then(() => client.acknowledged++, String)
      clearInterval(timer)
      await sleep(20)
    }
  }
  const ended = write()
  const lostOn = async (leader: Member): Promise<number> => {
    await ended
    return Math.max(0, client.acknowledged - (await leader.sql('SELECT FROM orders WHERE client = $1', [name])).length)
  }
  return { client, lostOn }
}

told(
  'a failover loses acknowledged commits of a client that cancels only if its session lacks the library',
  async () => {
    const old = await ready()
    await statusSays(/no commit is lost/)
    const guarded = await impatientClient(old, 'guarded')
    const bare = await impatientClient(old, 'bare', { session_preload_libraries: '' })
    await until('both write', LIMIT_MS, () => [guarded, bare].every(({ client }) => client.acknowledged > 20))
    cutReplication(cluster, old)
    await until('both cancel', LIMIT_MS, () => [guarded, bare].every(({ client }) => client.cancels >= 5))
    await loseLeader(cluster, old)
    const next = await cluster.writable(LIMIT_MS, { otherThan: old })
    const lost = { guarded: await guarded.lostOn(next), bare: await bare.lostOn(next) }
    assert.ok(lost.guarded === 0 && lost.bare > 0, JSON.stringify(lost))
    await old.start()
  },
)

told('a switchover under writes loses nothing, and the first session on the new primary has the library', async () => {
  const old = await ready()
  const writer = await impatientClient(old, 'switchover')
  const { code, stderr } = await ctl(cluster, ['switchover', '--force'], { limitMs: LIMIT_MS })
  assert.equal(code, 0, stderr)
  const next = await cluster.writable(LIMIT_MS, { otherThan: old })
  assert.match(JSON.stringify(await next.sql('SHOW session_preload_libraries')), /matriarch_commit_wait/)
  assert.equal(await writer.lostOn(next), 0)
})

told(
  'the agent stops a primary on which a terminated session still waits, and its client gets no success',
  async () => {
    const old = await ready()
    const standbys = cluster.members.filter((one) => one !== old)
    for (const standby of standbys) await standby.stop(LIMIT_MS)
    const outcome = old
      .sql("INSERT INTO orders VALUES ('terminated', 0)", [], LIMIT_MS)
      .then(() => 'acknowledged', String)
    await until(
      'it waits',
      LIMIT_MS,
      async () => (await old.sql(`SELECT pg_terminate_backend(pid) ${WAITING}`)).length > 0,
    )
    await sleep(500)
    assert.notEqual((await old.sql(`SELECT ${WAITING}`)).length, 0)
    await old.stop(LIMIT_MS)
    assert.match(old.logSince().slice(-20_000), /database system is shut down/)
    assert.match(await outcome, /terminat/i)
    for (const member of [old, ...standbys]) await member.start()
    await ready()
  },
)

told('status promises nothing while a role has a list of session libraries of its own', async () => {
  const leader = await ready()
  await leader.sql('CREATE ROLE app; ALTER ROLE app SET session_preload_libraries = auto_explain')
  await statusSays(/has cancelled may be lost, because ALTER ROLE app sets session_preload_libraries/)
})

told("status and a switchover count the user's own synchronous_standby_names", async () => {
  const leader = await ready()
  const named = cluster.members.find((one) => one !== leader) ?? assert.fail()
  const parameters = { synchronous_standby_names: named.name }
  await leader.rest('PATCH', '/config', {
    synchronous_mode: false,
    synchronous_mode_strict: false,
    postgresql: { parameters },
  })
  await statusSays(/as the primary its commits would block/i)
  await statusSays(new RegExp(`is '${named.name}' on ${leader.name} by the configuration`))
  await until('the leader knows', LIMIT_MS, async () =>
    (await leader.rest('GET', '/cluster'))?.text.includes('named_standby_missing'),
  )
  const { code, stdout, stderr } = await ctl(cluster, ['switchover', '--force', '--candidate', named.name])
  assert.match(`${code} ${stdout}${stderr}`, /^1 .*is unfit: as the primary its commits would block/s)
  await named.stop(LIMIT_MS)
  void leader.sql("INSERT INTO orders VALUES ('stuck', 0)", [], LIMIT_MS).catch(String)
  await statusSays(/no agent replaces a standby that it names/)
})
