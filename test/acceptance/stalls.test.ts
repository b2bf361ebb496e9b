import assert from 'node:assert/strict'
import { after, before } from 'node:test'
import { Cluster } from '../harness/cluster.ts'
import { ctl } from '../harness/ctl.ts'
import type { Member } from '../harness/member.ts'
import { signalAll, worksIn } from '../harness/processes.ts'
import { Session } from '../harness/sql.ts'
import { until } from '../harness/wait.ts'
import { testStore } from '../support/store.ts'
import { story } from '../support/story.ts'

const LIMIT_MS = 90_000

let cluster: Cluster
const told = (title: string, tell: () => Promise<void>): void => story(title, () => cluster, tell)

before(async () => {
  cluster = await Cluster.create({
    checkout: process.cwd(),
    store: testStore(),
    witnesses: 1,
    scope: 'stalls',
    members: ['n1', 'n2'],
    timing: { ttl: 20, loopWait: 1, retryTimeout: 5 },
    purpose: 'stalls',
    dcs: { postgresql: { use_pg_rewind: true, parameters: { max_connections: 25 } } },
  })
  await cluster.bootstrap(LIMIT_MS)
})

after(() => cluster?.destroy())

function reports(member: Member, cause: string): Promise<unknown> {
  const metric = new RegExp(`^matriarch_stall_seconds\\{.*cause="${cause}"`, 'm')
  return until(`${member.name} reports ${cause}`, LIMIT_MS, async () =>
    metric.test((await member.rest('GET', '/metrics'))?.text ?? ''),
  )
}

told(
  'a primary_stall_timeout that is too short or not a number is refused with a message that names the minimum',
  async () => {
    const leader = await cluster.healthy(LIMIT_MS)
    for (const value of [19, -1, 'soon', false]) {
      const answer = await leader.rest('PATCH', '/config', { primary_stall_timeout: value })
      assert.equal(answer?.status, 400, String(value))
      assert.match(answer.text, /primary_stall_timeout.*at least 20/)
    }
  },
)

told('a primary whose connection slots are all in use reports that, and does not plan a failover', async () => {
  const leader = await cluster.healthy(LIMIT_MS)
  // Opening is retried, because a short session of an agent, or a backend that is about to exit, may hold one of the last connection slots.
  const open = (): Promise<Session> => until('a session is open', LIMIT_MS, () => Session.open(leader.server, LIMIT_MS))
  const sessions = await Promise.all(Array.from({ length: 22 }, open))
  try {
    await reports(leader, 'connections_full')
    assert.doesNotMatch((await leader.rest('GET', '/patroni'))?.text ?? '"failover"', /"failover"/)
  } finally {
    for (const session of sessions) session.destroy()
  }
})

told(
  "when the primary's postmaster is suspended with SIGSTOP, the server is fenced together with its open sessions, and the standby takes over",
  async () => {
    const leader = await cluster.healthy(LIMIT_MS)
    const standby = cluster.members.find((member) => member !== leader)
    const postmaster = leader.postmasterPid()
    assert.ok(standby && postmaster)
    const session = await Session.open(leader.server, LIMIT_MS)
    const probe = (of: string, result: string): Promise<unknown> =>
      until(`the probe of the ${of} has ${result}`, LIMIT_MS, async () =>
        (await standby.rest('GET', `/probe?of=${of}`))?.text.includes(`"${result}"`),
      )
    await Promise.all([probe('leader', 'passed'), probe('candidate', 'passed')])
    signalAll([postmaster], 'SIGSTOP')
    try {
      await session.query('CREATE TABLE during_stall AS SELECT 1')
      await reports(leader, 'not_responding')
      await probe('leader', 'failed')
      assert.equal((await leader.rest('GET', '/primary?writable=true'))?.status, 503)
      assert.equal((await leader.rest('GET', '/primary'))?.status, 200)
      await until(
        'the standby is writable',
        LIMIT_MS,
        async () => (await standby.rest('GET', '/primary?writable=true'))?.status === 200,
      )
      await assert.rejects(session.query('INSERT INTO during_stall VALUES (2)'))
    } finally {
      session.destroy()
      if (worksIn(postmaster, leader.dataDir)) signalAll([postmaster], 'SIGCONT')
    }
    assert.equal((await standby.sql('SELECT FROM during_stall')).length, 1)
    assert.match((await ctl(cluster, ['why'])).stdout, /state T/)
  },
)
