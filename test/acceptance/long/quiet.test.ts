import assert from 'node:assert/strict'
import { availableParallelism, loadavg } from 'node:os'
import { after, before } from 'node:test'
import { Cluster } from '../../harness/cluster.ts'
import { ctl } from '../../harness/ctl.ts'
import type { ConfigDocument, Member } from '../../harness/member.ts'
import { watchTheft } from '../../harness/stolen-time.ts'
import { sleep, until } from '../../harness/wait.ts'
import { Writer } from '../../harness/writer.ts'
import { assertNothingLost } from '../../support/looks.ts'
import { testStore } from '../../support/store.ts'
import { story, withLogs } from '../../support/story.ts'

// `loop_wait` is 2 s, because a member that is not allowed to take over waits half of it for a new leader. The other half must be enough
// for the rest of that cycle, even with four servers on two processors.
const TIMING = { ttl: 20, loopWait: 2, retryTimeout: 3 }
const LIMIT_MS = 60_000
/** How long a test watches the logs: enough cycles to reveal a message that a member repeats. */
const A_WHILE_MS = 8000

const theft = watchTheft()
let cluster: Cluster
const told = (title: string, tell: () => Promise<void>): void => story(title, () => cluster, tell)

before(async () => {
  cluster = await Cluster.create({
    checkout: process.cwd(),
    store: testStore(),
    scope: 'quiet',
    members: ['n1', 'n2', 'nosync', 'nofailover'],
    timing: TIMING,
    purpose: 'quiet',
    // Standbys retry quickly. With the default 5 s, a restarted primary would rightly warn that it refuses clients until they return.
    parameters: { log_line_prefix: '%m [%p] %h ', wal_retrieve_retry_interval: '100ms' },
    dcs: {
      synchronous_mode: true,
      slots: {
        fixed: { type: 'physical' },
        changes: { type: 'logical', database: 'postgres', plugin: 'test_decoding' },
      },
      postgresql: {
        use_pg_rewind: true,
        parameters: { wal_log_hints: 'on', shared_buffers: '16MB', wal_level: 'logical', hot_standby_feedback: 'on' },
      },
    },
  })
  for (const { config } of cluster.members) (config['postgresql'] as ConfigDocument)['use_unix_socket'] = true
  cluster.member('nosync').config['tags'] = { nosync: true }
  cluster.member('nofailover').config['tags'] = { nofailover: true }
  try {
    await cluster.bootstrap(LIMIT_MS)
  } catch (error) {
    throw withLogs(error, cluster)
  }
})

after(async () => {
  theft.end()
  await cluster?.destroy()
})

/**
 * The agent's log lines above INFO, and PostgreSQL's lines about a failure that an agent caused. Only the agent's sessions
 * use the Unix socket. It is no failure that they end when their server stops.
 */
function loudLines(member: Member): readonly string[] {
  return member
    .logSince()
    .split('\n')
    .filter((line) => / (WARNING|ERROR|CRITICAL): |\[local\] (WARNING|ERROR|FATAL|PANIC): {2}/.test(line))
    .filter((line) => !line.endsWith('terminating connection due to administrator command'))
    .filter((line) => !(overloaded() && /Loop time exceeded|The agent was starved/.test(line)))
    .filter((line) => !(isRobbed() && / Request to server \S+ failed: timed out$/.test(line)))
    .map((line) => `${member.name}: ${line}`)
}

/** Whether the machine is overloaded, or has lost CPU time to its hypervisor. A warning about a late cycle is then no fault of the agent. */
function overloaded(): boolean {
  const [lastMinute = 0] = loadavg()
  const isOverloaded = lastMinute > 4 * availableParallelism() || isRobbed()
  if (isOverloaded)
    process.stdout.write(`load ${lastMinute}, stolen ${theft.worst.toFixed(2)}: late cycles are not counted\n`)
  return isOverloaded
}

/** Whether the hypervisor has taken over 20% of the CPU time. That delays the DCS servers as well as the agents. */
function isRobbed(): boolean {
  return theft.worst > 0.2
}

/** Messages that are correct and expected when servers are stopped and started on purpose. */
const OF_PLANNED_STOPS: readonly RegExp[] = [
  /WARNING: Postgresql is not running\.$/,
  /WARNING: failover: candidates list is empty$/,
  // An agent that closes its port resets the connections that it has not accepted yet. The caller may have sent its request by then.
  /WARNING: Request failed to \S+ GET \S+ \((connect ECONNREFUSED|(connect|read) ECONNRESET)/,
  // An agent that stops does not wait for the result of its last query.
  /FATAL: {2}connection to client lost$/,
  // PostgreSQL logs this when it stops while a client is logging in.
  /FATAL: {2}canceling authentication due to timeout$/,
  // With the built-in Raft the members themselves are the DCS, so the DCS is unavailable while two of them are down.
  ...(testStore() === 'raft'
    ? [/ERROR: Error communicating with DCS$/, /WARNING: This standby may still be synchronous/]
    : []),
]

/** A line of `loudLines` with what its member logged around it. */
function withContext(line: string): string {
  const name = line.slice(0, line.indexOf(': '))
  const lines = cluster.member(name).logSince().split('\n')
  const at = lines.indexOf(line.slice(name.length + 2))
  return [line, ...lines.slice(Math.max(0, at - 15), at + 5)].join('\n')
}

function assertQuiet(): void {
  assert.deepEqual(cluster.members.flatMap(loudLines).map(withContext), [])
}

async function synchronous(leader: Member): Promise<Member> {
  return until('a synchronous standby', LIMIT_MS, async () => {
    const sync = JSON.parse((await cluster.store.get(cluster.key('sync'))) ?? '{}') as { sync_standby?: string }
    const [row] = await leader.sql("SELECT application_name FROM pg_stat_replication WHERE sync_state = 'sync'")
    const name = row?.['application_name']
    return sync.sync_standby === name ? cluster.members.find((member) => member.name === name) : null
  })
}

/** Waits until there is a synchronous standby that is eligible to take over. */
async function electable(leader: Member): Promise<void> {
  await until('a synchronous standby that may take over', LIMIT_MS, async () => {
    const sync = JSON.parse((await cluster.store.get(cluster.key('sync'))) ?? '{}') as { sync_standby?: string | null }
    return ['n1', 'n2'].some((name) => name !== leader.name && sync.sync_standby?.split(',').includes(name))
  })
}

/**
 * Waits until the members have their copies of the logical slot. To get its copy, a replica reads the slot from the leader and restarts. If a
 * test stopped the replica or the leader during that, an error would rightly be logged.
 */
async function settled(): Promise<Member> {
  await cluster.healthy(LIMIT_MS)
  for (const { name } of cluster.members.filter((member) => member.name !== 'nofailover'))
    await until(`${name} has a usable logical slot`, LIMIT_MS, async () => {
      const key = (await cluster.store.get(cluster.key(`members/${name}`))) ?? '{}'
      return (JSON.parse(key) as { logical_slots?: Record<string, string> }).logical_slots?.['changes'] === 'ready'
    })
  return cluster.healthy(LIMIT_MS)
}

told('a cluster logs nothing above INFO while it is created and runs', async () => {
  await synchronous(await cluster.healthy(LIMIT_MS))
  await sleep(A_WHILE_MS)
  assertQuiet()
})

told('a switchover logs nothing above INFO', async () => {
  const writer = await Writer.start(cluster, { everyMs: 50 })
  for (let turn = 0; turn < 2; turn += 1) {
    const from = await settled()
    const to = await synchronous(from)
    const answer = await from.rest('POST', '/switchover', { leader: from.name, candidate: to.name }, 30_000)
    assert.deepEqual([answer?.status, answer?.text], [200, `Successfully switched over to "${to.name}"`])
    assert.equal(await cluster.healthy(LIMIT_MS), to)
    await sleep(A_WHILE_MS)
  }
  await writer.stop()
  assertNothingLost(await writer.account())
  assertQuiet()
})

told('a reload, a configuration change and a restart log nothing above INFO', async () => {
  const leader = await settled()
  for (const member of cluster.members) member.signalAgent('SIGHUP')
  const change = { postgresql: { parameters: { work_mem: '5MB', max_connections: 110 } }, synchronous_mode: 'quorum' }
  assert.equal((await leader.rest('PATCH', '/config', change))?.status, 200)
  for (const member of cluster.members)
    await until(`${member.name} waits for a restart`, LIMIT_MS, async () => {
      const report = (await member.report()) as { pending_restart?: boolean } | null
      return report?.pending_restart === true
    })
  for (const member of [...cluster.members.filter((one) => one !== leader), leader]) {
    const answer = await member.rest('POST', '/restart', { restart_pending: true }, LIMIT_MS)
    assert.deepEqual([answer?.status, answer?.text], [200, 'restarted successfully'], member.name)
    await settled()
  }
  await sleep(A_WHILE_MS)
  assertQuiet()
})

told('a pause, a resume and the reinitialization of a replica log nothing above INFO', async () => {
  assert.equal((await ctl(cluster, ['pause', cluster.scope, '--wait'])).code, 0)
  await sleep(A_WHILE_MS)
  assert.equal((await ctl(cluster, ['resume', cluster.scope, '--wait'])).code, 0)
  const leader = await cluster.healthy(LIMIT_MS)
  const replica = cluster.members.find((member) => member !== leader)
  assert.ok(replica)
  const from = replica.logSize()
  assert.equal((await replica.rest('POST', '/reinitialize', {}))?.status, 200)
  await until('it was copied', LIMIT_MS, () => replica.logSince(from).includes('bootstrapped from'))
  await cluster.healthy(LIMIT_MS)
  await sleep(A_WHILE_MS)
  assertQuiet()
})

told('a cluster that is stopped and started member by member warns only about the stopped servers', async () => {
  for (const member of cluster.members) {
    await electable(await settled())
    assert.deepEqual(await member.stop(LIMIT_MS), { code: 0, signal: null }, member.name)
    await cluster.writable(LIMIT_MS)
    await member.start()
    await cluster.healthy(LIMIT_MS)
  }
  await sleep(A_WHILE_MS)
  const leader = await settled()
  for (const member of cluster.members.filter((one) => one !== leader)) await member.stop(LIMIT_MS)
  await leader.stop(LIMIT_MS)
  const lines = cluster.members.flatMap(loudLines)
  const unexpected = lines.filter((line) => !OF_PLANNED_STOPS.some((expected) => expected.test(line)))
  assert.deepEqual(unexpected.map(withContext), [])
})
