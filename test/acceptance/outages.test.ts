import assert from 'node:assert/strict'
import { after, before } from 'node:test'
import { Cluster } from '../harness/cluster.ts'
import { ctl } from '../harness/ctl.ts'
import { sleep, until } from '../harness/wait.ts'
import { Writer } from '../harness/writer.ts'
import { assertLeads, assertNoBug, assertNothingLost, timeline } from '../support/looks.ts'
import { testStore } from '../support/store.ts'
import { story, withLogs } from '../support/story.ts'
import { backElsewhere, whileWriting, writesGoOn } from '../support/writing.ts'

const TIMING = { ttl: 20, loopWait: 1, retryTimeout: 3 }
const HEAL_MS = 60_000
const STEP_MS = 30_000
/** A scheduled switchover or restart is dropped if no cycle runs within 1.5 times `loop_wait` of its time. */
const SCHEDULING_LOOP_WAIT = 4

let cluster: Cluster
const told = (title: string, tell: (cluster: Cluster) => Promise<void>): void => story(title, () => cluster, tell)

async function configure(change: Record<string, unknown>): Promise<void> {
  const leader = await cluster.healthy(HEAL_MS)
  assert.equal((await leader.rest('PATCH', '/config', change))?.status, 200)
  await sleep(TIMING.loopWait * 1000 + 500)
}

async function maintenance(command: 'pause' | 'resume'): Promise<void> {
  const { code, stdout, stderr } = await ctl(cluster, [command, cluster.scope, '--wait'])
  assert.equal(code, 0, `${stdout}${stderr}`)
  // The member keys are checked too, because `--wait` gives up after `loop_wait` plus one second, and exits with 0 all the same.
  for (const { name } of cluster.members.filter(({ isRunning }) => isRunning))
    await until(`${name} has seen the ${command}`, STEP_MS, async () => {
      const key = await cluster.store.get(cluster.key(`members/${name}`))
      return key !== null && ((JSON.parse(key) as { pause?: boolean }).pause ?? false) === (command === 'pause')
    })
}

before(async () => {
  cluster = await Cluster.create({
    checkout: process.cwd(),
    store: testStore(),
    storeOutages: true,
    scope: 'outages',
    members: ['n1', 'n2', 'n3'],
    timing: TIMING,
    purpose: 'outages',
    dcs: { failsafe_mode: true },
  })
  try {
    await cluster.bootstrap(HEAL_MS)
  } catch (error) {
    throw withLogs(error, cluster)
  }
})

after(() => cluster?.destroy())

told(
  'in failsafe mode, members that were just started take over from a leader that shuts down, without waiting for ttl',
  async () => {
    const leader = await cluster.healthy(HEAL_MS)
    const others = cluster.members.filter((member) => member !== leader)
    // The leader is stopped as in a rolling update. The ttl is so long that the test would time out if a member waited for the lease to expire.
    await configure({ ttl: 120 })
    await until('the failsafe record names all', STEP_MS, async () => {
      const record = (await cluster.store.get(cluster.key('failsafe'))) ?? ''
      return others.every(({ name }) => record.includes(`"${name}"`))
    })
    await leader.stop(STEP_MS)
    assert.notEqual(await cluster.writable(STEP_MS), leader)
    await leader.start()
    await configure({ ttl: TIMING.ttl })
  },
)

told(
  'in failsafe mode, the primary keeps taking writes through a DCS outage that is longer than its lease, because every member consents',
  async () => {
    const leader = await cluster.healthy(HEAL_MS)
    const before = { postmaster: leader.postmasterPid(), timeline: await timeline(leader) }
    const failsafe = JSON.parse((await cluster.store.get(cluster.key('failsafe'))) ?? '{}') as Record<string, string>
    assert.deepEqual(Object.keys(failsafe).sort(), ['n1', 'n2', 'n3'])
    const { writer } = await whileWriting(
      cluster,
      async () => cluster.store.stop(),
      async (writing) => {
        await sleep((TIMING.ttl + 8) * 1000)
        await writesGoOn(writing, STEP_MS)
      },
    )
    assert.deepEqual(writer.interruptions, [])
    assert.equal(leader.postmasterPid(), before.postmaster)
    assert.equal((await leader.rest('GET', '/primary'))?.status, 200)
    const report = (await leader.report()) as { failsafe_mode_is_active?: boolean } | null
    assert.equal(report?.failsafe_mode_is_active, true)
    await cluster.store.start()
    await until(
      'the store has the leader again',
      STEP_MS,
      async () => (await cluster.store.get(cluster.key('leader'))) === leader.name,
    )
    assert.equal(await cluster.healthy(HEAL_MS), leader)
    assert.equal(await timeline(leader), before.timeline)
    assertNothingLost(await writer.account())
  },
)

told(
  'in failsafe mode, the primary is demoted during a DCS outage if one member is unreachable, and the cluster heals when the DCS is back',
  async () => {
    const leader = await cluster.healthy(HEAL_MS)
    const other = cluster.members.find((member) => member !== leader)
    assert.ok(other)
    const from = leader.logSize()
    await cluster.store.stop()
    await other.killHost()
    await until('the primary gives up', STEP_MS, () =>
      leader.logSince(from).includes('demoted self because DCS is not accessible and I was a leader'),
    )
    await until('nobody says that it is the primary', STEP_MS, async () => {
      const answers = await Promise.all(
        cluster.members.map(async (member) => (member.isRunning ? await member.rest('GET', '/primary') : null)),
      )
      return answers.every((answer) => answer?.status !== 200)
    })
    await cluster.store.start()
    await other.start()
    await assertLeads(cluster, await cluster.healthy(HEAL_MS))
  },
)

told(
  'without failsafe mode, a primary that cannot reach the DCS stops taking writes before its lease expires',
  async () => {
    await configure({ failsafe_mode: false })
    const leader = await cluster.healthy(HEAL_MS)
    const writer = await Writer.start(cluster)
    await writesGoOn(writer, STEP_MS)
    cluster.store.freeze()
    const leaseEnd = performance.now() + TIMING.ttl * 1000
    await until('the primary is read-only', HEAL_MS, async () => {
      const rows = await leader.sql('SELECT pg_is_in_recovery() AS standby').catch(() => [])
      return rows[0]?.['standby'] === true
    })
    await writer.stop()
    assert.equal(writer.firstWrite(null, leaseEnd), null)
    cluster.store.thaw()
    await assertLeads(cluster, await cluster.healthy(HEAL_MS))
  },
)

told(
  'in a paused cluster a killed primary is neither restarted nor replaced, and after a resume the cluster has a primary again',
  async () => {
    const leader = await cluster.healthy(HEAL_MS)
    await maintenance('pause')
    const before = await timeline(leader)
    leader.killPostmaster()
    await until(
      'the leader key is given back',
      STEP_MS,
      async () => (await cluster.store.get(cluster.key('leader'))) === null,
    )
    await sleep(3 * TIMING.loopWait * 1000)
    assert.equal(leader.postmasterPid() === null || (await leader.report())?.state === 'stopped', true)
    assert.equal(await cluster.store.get(cluster.key('leader')), null)
    await maintenance('resume')
    const next = await cluster.healthy(HEAL_MS)
    assert.equal(await timeline(next), before + 1)
  },
)

told(
  'in a paused cluster the primary keeps running while its agent is stopped for longer than ttl, and is still the leader when the agent is back',
  async () => {
    const leader = await cluster.healthy(HEAL_MS)
    await maintenance('pause')
    const before = leader.postmasterPid()
    const exit = await leader.stop(STEP_MS)
    assert.equal(exit?.code, 0)
    assert.equal(leader.postmasterPid(), before)
    await sleep((TIMING.ttl + 3) * 1000)
    assert.equal(leader.postmasterPid(), before, 'the lease guard leaves a paused primary alone')
    await leader.start()
    assert.equal(await cluster.healthy(HEAL_MS), leader)
    assert.equal(leader.postmasterPid(), before)
    await maintenance('resume')
    await assertLeads(cluster, leader)
  },
)

told(
  "if the primary's agent is stopped in a pause and the cluster is then resumed, no other member takes over while that primary runs",
  async () => {
    const leader = await cluster.healthy(HEAL_MS)
    await maintenance('pause')
    const before = { postmaster: leader.postmasterPid(), timeline: await timeline(leader) }
    assert.equal((await leader.stop(STEP_MS))?.code, 0)
    await sleep((TIMING.ttl + 3) * 1000)
    assert.equal(await cluster.store.get(cluster.key('leader')), null)
    await maintenance('resume')
    const others = cluster.members.filter((member) => member !== leader)
    const postmaster = before.postmaster ?? assert.fail('no postmaster')
    const allSay = (text: string, limitMs: number): Promise<unknown> =>
      until(`the others log "${text}"`, limitMs, () => others.every((other) => other.logSince(0).includes(text)))
    await sleep(3 * TIMING.loopWait * 1000)
    await allSay(`Primary (${leader.name}) is still alive without an agent: it was left in pause`, STEP_MS)
    // No member takes over even if that primary does not answer for a short time.
    process.kill(postmaster, 'SIGSTOP')
    try {
      await sleep(4 * TIMING.loopWait * 1000)
      await allSay('does not answer, but was alive less than ttl ago', (TIMING.ttl / 2) * 1000)
    } finally {
      process.kill(postmaster, 'SIGCONT')
    }
    await sleep(3 * TIMING.loopWait * 1000)
    assert.equal(leader.postmasterPid(), before.postmaster)
    assert.equal(await cluster.store.get(cluster.key('leader')), null, 'no replica replaces a primary that runs')
    for (const other of others) assert.equal((await other.rest('GET', '/primary'))?.status, 503)
    await leader.start()
    assert.equal(await cluster.healthy(HEAL_MS), leader)
    assert.equal(leader.postmasterPid(), before.postmaster)
    assert.equal(await timeline(leader), before.timeline)
    await assertLeads(cluster, leader)
  },
)

told('a scheduled switchover happens, and not before its scheduled time', async () => {
  await configure({ loop_wait: SCHEDULING_LOOP_WAIT })
  const leader = await cluster.healthy(HEAL_MS)
  const other = cluster.members.find((member) => member !== leader)
  assert.ok(other)
  const aheadMs = 5000
  const { writer, result, since } = await whileWriting(
    cluster,
    () =>
      leader.rest('POST', '/switchover', {
        leader: leader.name,
        candidate: other.name,
        scheduled_at: new Date(Date.now() + aheadMs).toISOString(),
      }),
    backElsewhere(leader.name, STEP_MS),
  )
  assert.deepEqual([result?.status, result?.text], [202, 'Switchover scheduled'])
  assert.ok(writer.acknowledged.every((row) => row.node === leader.name || row.at > since + aheadMs))
  assert.equal(await cluster.healthy(HEAL_MS), other)
  assertNothingLost(await writer.account())
  await configure({ loop_wait: TIMING.loopWait })
})

told('a scheduled switchover that is cancelled does not happen', async () => {
  const leader = await cluster.healthy(HEAL_MS)
  const scheduled_at = new Date(Date.now() + 5000).toISOString()
  assert.equal((await leader.rest('POST', '/switchover', { leader: leader.name, scheduled_at }))?.status, 202)
  const cancelled = await leader.rest('DELETE', '/switchover')
  assert.deepEqual([cancelled?.status, cancelled?.text], [200, 'scheduled switchover deleted'])
  await sleep(7000)
  assert.equal(await cluster.healthy(HEAL_MS), leader)
})

told(
  'a scheduled restart is shown in the member key and then happens, and a second one cannot be scheduled meanwhile',
  async () => {
    await configure({ loop_wait: SCHEDULING_LOOP_WAIT })
    const leader = await cluster.healthy(HEAL_MS)
    const replica = cluster.members.find((member) => member !== leader)
    assert.ok(replica)
    const before = replica.postmasterPid()
    const schedule = new Date(Date.now() + 4000).toISOString()
    const answer = await replica.rest('POST', '/restart', { schedule })
    assert.deepEqual([answer?.status, answer?.text], [202, 'Restart scheduled'])
    const again = await replica.rest('POST', '/restart', { schedule })
    assert.equal(again?.status, 409)
    const key = JSON.parse((await cluster.store.get(cluster.key(`members/${replica.name}`))) ?? '{}') as {
      scheduled_restart?: { schedule: string }
    }
    assert.ok(key.scheduled_restart)
    await until('it was restarted', STEP_MS, () => {
      const now = replica.postmasterPid()
      return now !== null && now !== before
    })
    await cluster.healthy(HEAL_MS)
    await configure({ loop_wait: TIMING.loopWait })
  },
)

told(
  'POST /reinitialize with from_leader gives a replica a new copy of the data, and is refused on the leader',
  async () => {
    const leader = await cluster.healthy(HEAL_MS)
    const replica = cluster.members.find((member) => member !== leader)
    assert.ok(replica)
    const refused = await leader.rest('POST', '/reinitialize', {}, STEP_MS)
    assert.deepEqual([refused?.status, refused?.text], [503, 'I am the leader, can not reinitialize'])
    const from = replica.logSize()
    const answer = await replica.rest('POST', '/reinitialize', { from_leader: true }, STEP_MS)
    assert.deepEqual([answer?.status, answer?.text], [200, 'reinitialize started'])
    await until('it was copied', STEP_MS, () =>
      replica.logSince(from).includes('replica has been created using basebackup'),
    )
    await assertLeads(cluster, await cluster.healthy(HEAL_MS))
  },
)

told('a parameter that needs a restart is reported as pending, and a restart applies it', async () => {
  const leader = await cluster.healthy(HEAL_MS)
  await configure({ postgresql: { parameters: { max_connections: 120 } } })
  for (const member of cluster.members) {
    await until(`${member.name} waits for a restart`, STEP_MS, async () => {
      const report = (await member.report()) as { pending_restart_reason?: Record<string, unknown> } | null
      return report?.pending_restart_reason?.['max_connections'] !== undefined
    })
  }
  // The primary restarts last, because a standby with a lower setting than its primary would have to stop.
  const order = [...cluster.members.filter((member) => member !== leader), leader]
  for (const member of order) {
    const answer = await member.rest('POST', '/restart', { restart_pending: true }, 60_000)
    assert.deepEqual([answer?.status, answer?.text], [200, 'restarted successfully'], member.name)
    await cluster.healthy(HEAL_MS)
  }
  for (const member of cluster.members) {
    const [row] = await member.sql('SHOW max_connections')
    assert.equal(row?.['max_connections'], '120')
  }
})

told('no agent has logged a bug report or a stack trace', async () => assertNoBug(cluster))
