import assert from 'node:assert/strict'
import { after, before } from 'node:test'
import { Cluster } from '../../harness/cluster.ts'
import { ctl } from '../../harness/ctl.ts'
import type { Member } from '../../harness/member.ts'
import { until } from '../../harness/wait.ts'
import { assertLeads, assertNoBug } from '../../support/looks.ts'
import { testStore } from '../../support/store.ts'
import { story } from '../../support/story.ts'

const LIMIT_MS = 60_000

type Change = Readonly<Record<string, string | number | null>>

/** Each change is paired with a part of PostgreSQL's error message. */
const CHANGES: readonly (readonly [Change, RegExp])[] = [
  [{ shared_preload_libraries: '/dev/null' }, /could not load library/],
  [{ logging_collector: 'on', log_directory: '/dev/null/log' }, /could not open log file/],
]

let cluster: Cluster
/** The parameters with which the cluster was created. On PostgreSQL 19 they include `max_locks_per_transaction`. */
let original: Change
const told = (title: string, tell: () => Promise<void>): void => story(title, () => cluster, tell)

before(async () => {
  cluster = await Cluster.create({
    checkout: process.cwd(),
    store: testStore(),
    scope: 'bad',
    members: ['n1', 'n2', 'n3'],
    timing: { ttl: 30, loopWait: 1, retryTimeout: 10 },
    purpose: 'bad-parameters',
    dcs: { synchronous_mode: true, postgresql: { parameters: { shared_buffers: '16MB' } } },
  })
  await cluster.bootstrap(LIMIT_MS)
  original = JSON.parse((await cluster.member('n1').rest('GET', '/config'))?.text ?? '').postgresql.parameters
})

after(() => cluster?.destroy())

async function problems(member: Member): Promise<string> {
  const report = (await member.report()) ?? assert.fail(`${member.name} does not answer`)
  return JSON.stringify((report as { readonly problems?: unknown }).problems ?? [])
}

async function configure(parameters: Change, isPending: boolean): Promise<void> {
  const stdin = JSON.stringify({ postgresql: { parameters } })
  assert.equal((await ctl(cluster, ['edit-config', '--force', '-q', '--apply', '-'], { stdin })).code, 0)
  await until(`all members have published the change (pending: ${isPending})`, LIMIT_MS, async () => {
    const answer = await cluster.member('n1').rest('GET', '/cluster')
    const { members } = JSON.parse(answer?.text ?? '') as { readonly members: readonly object[] }
    return members.every((member) => 'pending_restart' in member === isPending)
  })
}

async function undo(change: Change): Promise<void> {
  const unset = Object.fromEntries(Object.keys(change).map((name) => [name, null]))
  await configure({ ...unset, ...original }, false)
  for (const member of cluster.members)
    await until(`${member.name} has no problem`, LIMIT_MS, async () => (await problems(member)) === '[]')
}

for (const [change, reason] of CHANGES)
  told(
    `with the bad parameters ${JSON.stringify(change)}, restart --pending fails on one replica, which goes back to the last good values, and no other member is restarted`,
    async () => {
      const leader = await cluster.healthy(LIMIT_MS)
      const pids = cluster.members.map((member) => member.postmasterPid())
      await configure(change, true)
      const [{ code, stderr }] = await Promise.all([
        ctl(cluster, ['restart', 'bad', '--pending', '--force']),
        until('a replica has fallen back, and all members run', LIMIT_MS, async () => {
          const states = (await Promise.all(cluster.members.map(problems))).join()
          return states.includes('parameters_reverted') && (await cluster.healthy(LIMIT_MS)) === leader
        }),
      ])
      assert.equal(code, 1, stderr)
      assert.match(/keeps the last good values: (.*)/.exec(stderr)?.[1] ?? stderr, reason)
      const restarted = cluster.members.filter((member, i) => member.postmasterPid() !== pids[i])
      assert.equal(restarted.length, 1)
      assert.notEqual(restarted[0], leader)
      assert.match((await ctl(cluster, ['status'])).stdout, /does not start with the changed/)
      await undo(change)
    },
  )

told(
  'a primary that cannot restart with a changed parameter goes back to the last good values, and keeps the lock',
  async () => {
    const leader = await cluster.healthy(LIMIT_MS)
    const change = { superuser_reserved_connections: 500 }
    await configure(change, true)
    assert.match((await ctl(cluster, ['restart', 'bad', leader.name, '--force'])).stderr, /must be less than/)
    assert.equal(await cluster.healthy(LIMIT_MS), leader)
    await assertLeads(cluster, leader)
    await undo(change)
  },
)

told('all members come back from a crash while a parameter change that prevents a start is pending', async () => {
  const leader = await cluster.healthy(LIMIT_MS)
  const change = { shared_buffers: '8000GB' }
  await configure(change, true)
  for (const member of cluster.members) member.killPostmaster()
  await until('all members have fallen back', LIMIT_MS, async () =>
    (await Promise.all(cluster.members.map(problems))).every((text) => text.includes('parameters_reverted')),
  )
  assert.equal(await cluster.healthy(LIMIT_MS), leader)
  assert.notDeepEqual(await leader.sql('SHOW synchronous_standby_names'), [{ synchronous_standby_names: '' }])
  await undo(change)
})

told(
  'one restart --pending applies both a lowered max_connections and a new shared_buffers on all members',
  async () => {
    await configure({ max_connections: 50, shared_buffers: '20MB' }, true)
    const { code, stderr } = await ctl(cluster, ['restart', 'bad', '--pending', '--force', '--wait'])
    assert.equal(code, 0, stderr)
    for (const member of cluster.members)
      assert.deepEqual(
        await member.sql("SELECT current_setting('max_connections') c, current_setting('shared_buffers') b"),
        [{ c: '50', b: '20MB' }],
      )
    assertNoBug(cluster)
  },
)
