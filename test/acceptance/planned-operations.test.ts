import assert from 'node:assert/strict'
import { existsSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before } from 'node:test'
import { Cluster } from '../harness/cluster.ts'
import { ctl } from '../harness/ctl.ts'
import type { ConfigDocument, Member } from '../harness/member.ts'
import { ReplicationLinks } from '../harness/replication-links.ts'
import { until } from '../harness/wait.ts'
import { Writer } from '../harness/writer.ts'
import { story } from '../support/story.ts'

const LIMIT_MS = 40_000
const links = new ReplicationLinks()
let cluster: Cluster
const file = (name: string): string => join(cluster.folder, name)

before(async () => {
  cluster = await Cluster.create({
    checkout: process.cwd(),
    scope: 'planned',
    members: ['n1', 'n2', 'n3'],
    timing: { ttl: 20, loopWait: 2, retryTimeout: 3 },
    purpose: 'planned',
    parameters: { wal_retrieve_retry_interval: '200ms' },
  })
  await links.install(cluster)
  // While the file "hold" exists, this hook delays a stop of PostgreSQL just before the shutdown signal.
  const hook = `sh -c 'while [ -e ${file('hold')} ]; do touch ${file('held')}; sleep 0.05; done'`
  for (const { config } of cluster.members) (config['postgresql'] as ConfigDocument)['before_stop'] = hook
  await cluster.bootstrap(2 * LIMIT_MS)
})

after(() => cluster?.destroy())

interface Setting {
  readonly old: Member
  readonly next: Member
  /** Cuts both replicas off, and returns when the primary has acknowledged a row that they lack. */
  readonly cutReplication: () => Promise<void>
}

function losesNothing(title: string, play: (setting: Setting) => Promise<void>): void {
  const tell = async (): Promise<void> => {
    await cluster.revive()
    const old = await cluster.healthy(LIMIT_MS)
    const replicas = cluster.members.filter((member) => member !== old)
    for (const replica of replicas)
      await until('the replica has proven its position', LIMIT_MS, async () =>
        /"wal_end": \d/.test((await replica.rest('GET', '/patroni'))?.text ?? ''),
      )
    const writer = await Writer.start(cluster, { everyMs: 50 })
    const cutReplication = async (): Promise<void> => {
      for (const { name } of replicas) links.faults.set(name, 'cut')
      const since = performance.now()
      await until('a row is acknowledged', LIMIT_MS, () => writer.firstWrite(old.name, since))
    }
    try {
      await play({ old, next: replicas[0] as Member, cutReplication })
    } finally {
      links.faults.clear()
      for (const name of ['hold', 'held']) rmSync(file(name), { force: true })
      await writer.stop()
    }
    assert.deepEqual((await writer.account()).lost, [])
  }
  story(title, () => cluster, tell)
}

losesNothing(
  'a switchover to a replica that does not stream is refused without stopping the primary',
  async ({ old, next, cutReplication }) => {
    const pid = old.postmasterPid()
    await cutReplication()
    const answer = await next.rest('POST', '/switchover', { leader: old.name, candidate: next.name }, LIMIT_MS)
    assert.match(
      answer?.text ?? '',
      /^Switchover failed\. n\d stays the leader: no candidate caught up to .* \(n\d is at /,
    )
    assert.equal(answer?.status, 503)
    assert.equal(old.postmasterPid(), pid)
  },
)

losesNothing(
  'when replication breaks during a switchover, the old primary takes writes again, and matriarchctl switchover and matriarchctl why give the reason',
  async ({ old, cutReplication }) => {
    const timeline = (await old.report())?.timeline
    writeFileSync(file('hold'), '')
    const asked = ctl(cluster, ['--strict', 'switchover', '--force'])
    await until('the stop begins', LIMIT_MS, () => existsSync(file('held')))
    await cutReplication()
    rmSync(file('hold'))
    const { code, stdout } = await asked
    assert.match(stdout, /Switchover failed.*no candidate received the shutdown checkpoint/)
    assert.equal(code, 3)
    assert.equal((await cluster.writable(LIMIT_MS)).name, old.name)
    assert.equal((await old.report())?.timeline, timeline)
    await until('why gives the reason', LIMIT_MS, async () =>
      /received\s+the\s+shutdown\s+checkpoint/.test((await ctl(cluster, ['why'])).stdout),
    )
  },
)

losesNothing(
  "when the primary's agent is shut down, replicas that lack some of its WAL do not take over, and wait for the primary to return",
  async ({ old, next, cutReplication }) => {
    const from = next.logSize()
    await cutReplication()
    await old.stop(LIMIT_MS)
    await until(
      'the race is decided',
      LIMIT_MS,
      async () => /before its clean shutdown/.test(next.logSince(from)) || cluster.leader(),
    )
    assert.equal((await cluster.leader())?.name, undefined)
    await until('status gives the reason', LIMIT_MS, async () =>
      /was\s+shut\s+down\s+cleanly/.test((await ctl(cluster, ['status'])).stdout),
    )
    await old.start()
    assert.equal((await cluster.writable(LIMIT_MS)).name, old.name)
  },
)

story(
  'a manual failover cancels a switchover that hangs on a suspended postmaster',
  () => cluster,
  async () => {
    await cluster.revive()
    const old = await cluster.healthy(LIMIT_MS)
    const next = cluster.members.find((member) => member !== old) as Member
    const [from, pid] = [old.logSize(), old.postmasterPid()]
    assert.ok(pid)
    process.kill(pid, 'SIGSTOP')
    const switchover = old.rest('POST', '/switchover', { leader: old.name }, LIMIT_MS)
    await until('the switchover begins', LIMIT_MS, () => old.logSince(from).includes('Demoting self (graceful)'))
    const answer = await old.rest('POST', '/failover', { candidate: next.name }, LIMIT_MS)
    assert.equal(answer?.text, `Successfully failed over to "${next.name}"`)
    await switchover
    assert.equal((await cluster.healthy(LIMIT_MS)).name, next.name)
  },
)
