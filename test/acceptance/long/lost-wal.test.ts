import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { existsSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach } from 'node:test'
import { Cluster, type ClusterOptions } from '../../harness/cluster.ts'
import type { Member } from '../../harness/member.ts'
import { processTree, signalAll } from '../../harness/processes.ts'
import { until } from '../../harness/wait.ts'
import { assertNoBug } from '../../support/looks.ts'
import { story } from '../../support/story.ts'

const STEP_MS = 90_000
const ROWS = 50

let cluster: Cluster
const told = (title: string, tell: () => Promise<void>): void => story(title, () => cluster, tell, 400_000)

afterEach(() => cluster?.destroy())

async function pair(dcs: NonNullable<ClusterOptions['dcs']>): Promise<readonly [Member, Member]> {
  const timing = { ttl: 30, loopWait: 1, retryTimeout: 10 }
  const members = ['a', 'b']
  cluster = await Cluster.create({ checkout: process.cwd(), scope: 'lost', purpose: 'lost', members, timing, dcs })
  await cluster.bootstrap(STEP_MS)
  await cluster.member('a').sql('CREATE TABLE orders (id int)')
  return [cluster.member('a'), cluster.member('b')]
}

async function stored<T>(key: string): Promise<Partial<T>> {
  return JSON.parse((await cluster.store.get(cluster.key(key))) ?? '{}') as Partial<T>
}

async function valueOn(member: Member, sql: string): Promise<unknown> {
  return (await member.sql(`SELECT (${sql}) AS value`))[0]?.['value']
}

told(
  'a synchronous standby that returns with an older snapshot of its data directory does not take over, and waits for the primary that has all commits',
  async () => {
    const [a, b] = await pair({ synchronous_mode: true, synchronous_mode_strict: true })
    await until(
      'b is synchronous',
      STEP_MS,
      async () => (await stored<{ sync_standby: string }>('sync')).sync_standby === 'b',
    )
    const server = processTree(b.postmasterPid() ?? assert.fail('b does not run'))
    signalAll(server, 'SIGSTOP')
    execFileSync('cp', ['-a', b.dataDir, `${b.dataDir}.snapshot`])
    signalAll(server, 'SIGCONT')
    for (let id = 1; id <= ROWS; id += 1) await a.sql('INSERT INTO orders VALUES ($1)', [id])
    const confirmed = Number(await valueOn(b, "pg_last_wal_receive_lsn() - '0/0'"))
    const published = async () => (await stored<{ slots: { b: number } }>('status')).slots?.b ?? 0
    await until('the DCS has the position of its slot', STEP_MS, async () => (await published()) >= confirmed)
    await a.killHost()
    await b.killHost()
    execFileSync('mv', [b.dataDir, `${b.dataDir}.lost`])
    execFileSync('mv', [`${b.dataDir}.snapshot`, b.dataDir])
    await cluster.store.delete(cluster.key('leader'))
    const from = b.logSize()
    await b.start()
    await until('b has raced', STEP_MS, async () => /not the healthiest|promoted self/.test(b.logSince(from)))
    await a.start()
    assert.equal(await valueOn(await cluster.writable(STEP_MS), 'SELECT count(*)::int FROM orders'), ROWS)
    assert.equal(await cluster.healthy(STEP_MS), a)
    await until('b counts again', STEP_MS, async () => !existsSync(join(b.dataDir, 'matriarch.incomplete')))
    assertNoBug(cluster)
  },
)

told(
  'a former primary that lacks a segment in the middle of its WAL is not rewound, and keeps the segments after the missing one',
  async () => {
    const [a, b] = await pair({})
    await a.sql('CHECKPOINT')
    await b.killHost()
    const segments: string[] = []
    for (let id = 1; id <= 3; id += 1) {
      await a.sql('INSERT INTO orders VALUES ($1)', [id])
      segments.push(join(a.dataDir, 'pg_wal', String(await valueOn(a, 'pg_walfile_name(pg_current_wal_lsn())'))))
      if (id === 1) a.signalAgent('SIGSTOP')
      if (id < 3) await a.sql('SELECT pg_switch_wal()')
    }
    const [, missing = '', last = ''] = segments
    await a.killHost()
    rmSync(missing)
    await cluster.store.delete(cluster.key('leader'))
    await b.start()
    assert.equal(await cluster.writable(STEP_MS), b)
    const from = a.logSize()
    await a.start()
    await until('a has compared its history', STEP_MS, async () => a.logSince(from).includes('not in the history of b'))
    const compared = a.logSize()
    await until(
      'a has gone on',
      STEP_MS,
      async () =>
        (a.logSince(compared).match(/Lock owner|following|secondary/g) ?? []).length > 2 ||
        /pg_rewind from/.test(a.logSince(from)),
    )
    assert.doesNotMatch(a.logSince(from), /running pg_rewind/)
    assert.ok(existsSync(last) && existsSync(join(a.dataDir, 'matriarch.incomplete')))
    assertNoBug(cluster)
  },
)
