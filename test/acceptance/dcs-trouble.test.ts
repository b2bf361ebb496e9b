import assert from 'node:assert/strict'
import { rmSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { after, before } from 'node:test'
import { Cluster } from '../harness/cluster.ts'
import { ctl } from '../harness/ctl.ts'
import type { Etcd } from '../harness/etcd.ts'
import { ask } from '../harness/http.ts'
import type { Member } from '../harness/member.ts'
import { command } from '../harness/shell.ts'
import { sleep, until } from '../harness/wait.ts'
import { assertNoBug } from '../support/looks.ts'
import { story, withLogs } from '../support/story.ts'

const TIMING = { ttl: 20, loopWait: 2, retryTimeout: 3 }
const LIMIT_MS = 60_000

let cluster: Cluster
let etcd: Etcd
const told = (title: string, tell: () => Promise<void>): void => story(title, () => cluster, tell)

before(async () => {
  cluster = await Cluster.create({
    checkout: process.cwd(),
    scope: 'trouble',
    members: ['n1', 'n2'],
    timing: TIMING,
    purpose: 'dcs-trouble',
    dcs: { synchronous_mode: true },
  })
  try {
    await cluster.bootstrap(LIMIT_MS)
    etcd = cluster.stores[0] ?? assert.fail('no etcd')
    await (await cluster.healthy(LIMIT_MS)).sql('CREATE TABLE orders (id int)')
  } catch (error) {
    throw withLogs(error, cluster)
  }
})

after(() => cluster?.destroy())

function etcdctl(...words: readonly string[]): Promise<string> {
  return command(['env', 'ETCDCTL_API=3', 'etcdctl', '--endpoints', etcd.url, ...words])
}

async function statusSays(pattern: RegExp): Promise<void> {
  await until(`status says ${pattern}`, LIMIT_MS, async () => {
    const { stdout, code } = await ctl(cluster, ['status'])
    return code !== 0 && pattern.test(stdout.replace(/\s+/g, ' '))
  })
}

async function synchronousPair(): Promise<readonly [leader: Member, standby: Member]> {
  const leader = await cluster.healthy(LIMIT_MS)
  const standby = cluster.member(leader.name === 'n1' ? 'n2' : 'n1')
  await until(
    `${standby.name} is synchronous`,
    LIMIT_MS,
    async () => (await standby.rest('GET', '/sync'))?.status === 200,
  )
  return [leader, standby]
}

async function restore(snapshot: string): Promise<void> {
  const peerUrl = (await etcdctl('member', 'list')).split(', ')[3] ?? ''
  const directory = join(dirname(etcd.logFile), etcd.name)
  await etcd.stop()
  rmSync(directory, { recursive: true })
  const identity = [
    `--name=${etcd.name}`,
    `--initial-cluster=${etcd.name}=${peerUrl}`,
    `--initial-advertise-peer-urls=${peerUrl}`,
  ]
  await etcdctl('snapshot', 'restore', snapshot, `--data-dir=${directory}`, ...identity)
  await command(['chown', '-R', `--reference=${dirname(directory)}`, directory])
  await etcd.start()
}

told('the primary takes writes and stays in the load balancer while the DCS stalls for 8 s', async () => {
  const [leader] = await synchronousPair()
  const pid = leader.postmasterPid()
  const from = leader.logSize()
  etcd.freeze()
  const thawed = sleep(8000).then(() => etcd.thaw())
  try {
    while (!/Error communicating.*the leader with the lock/s.test(leader.logSince(from))) {
      await leader.sql('INSERT INTO orders VALUES (0)')
      assert.equal((await leader.rest('GET', '/primary'))?.status, 200)
      await sleep(200)
    }
  } finally {
    await thawed
  }
  assert.equal(leader.postmasterPid(), pid)
})

told("a full etcd is reported with etcd's own reason, in the log and by status, until it has space again", async () => {
  const [leader] = await synchronousPair()
  const alarm = async (action: 'ACTIVATE' | 'DEACTIVATE'): Promise<void> => {
    const body = { action, alarm: 'NOSPACE', memberID: '1' }
    assert.equal((await ask('POST', `${etcd.url}/v3/maintenance/alarm`, { body }))?.status, 200)
  }
  await alarm('ACTIVATE')
  try {
    await leader.sql('INSERT INTO orders VALUES (0)')
    await statusSays(/database space exceeded/)
    // `status` may have got the reason from the standby, before the leader has run its own cycle.
    await until('the leader logs the reason', LIMIT_MS, () => /ERROR.*database space exceeded/.test(leader.logSince()))
  } finally {
    await alarm('DEACTIVATE')
  }
  await until('status is clean', LIMIT_MS, async () => !(await ctl(cluster, ['status'])).stdout.includes('space'))
})

told(
  'after the DCS is restored from a snapshot taken before a switchover, the former leader, which lacks later commits, is not promoted',
  async () => {
    const [behind, ahead] = await synchronousPair()
    const snapshot = join(cluster.folder, 'etcd.snapshot')
    await etcdctl('snapshot', 'save', snapshot)
    const switched = await ctl(cluster, ['switchover', '--candidate', ahead.name, '--force'])
    assert.equal(switched.code, 0, switched.stderr)
    await synchronousPair()
    await behind.stop(LIMIT_MS)
    await ahead.sql('INSERT INTO orders SELECT generate_series(1, 500)')
    await ahead.stop(LIMIT_MS)
    await restore(snapshot)

    const from = behind.logSize()
    await behind.start()
    await until(`${behind.name} has decided`, LIMIT_MS, () =>
      /Not taking the lock|promoted self/.test(behind.logSince(from)),
    )
    assert.doesNotMatch(behind.logSince(from), /promoted self/)
    await statusSays(new RegExp(`DCS is older than the data .* position of ${ahead.name} is unknown`))
    await ahead.start()
    const leader = await cluster.healthy(LIMIT_MS)
    assert.deepEqual(await leader.sql('SELECT count(*)::int AS n FROM orders WHERE id > 0'), [{ n: 500 }])
    assertNoBug(cluster)
  },
)
