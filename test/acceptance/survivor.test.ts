import assert from 'node:assert/strict'
import { existsSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { after, before } from 'node:test'
import { folderName } from '../../src/raft/node/options.ts'
import { Cluster } from '../harness/cluster.ts'
import { ctl, run } from '../harness/ctl.ts'
import type { ConfigDocument, Member } from '../harness/member.ts'
import { until } from '../harness/wait.ts'
import { assertNoBug } from '../support/looks.ts'
import { story, withLogs } from '../support/story.ts'

const NAMES = ['n1', 'n2', 'n3']
const LIMIT_MS = 120_000
const STORY_MS = 300_000

let cluster: Cluster
let rebuilt: readonly Member[]
let survivor: Member
const told = (title: string, tell: () => Promise<void>): void => story(title, () => cluster, tell, STORY_MS)

function raftFolder({ config }: Member): string {
  const raft = config['raft'] as { data_dir: string; self_addr: string }
  return join(raft.data_dir, folderName(raft.self_addr))
}

/** The site loses power, and two hosts are rebuilt from their configuration files before the third boots. */
async function loseTwoHosts(): Promise<void> {
  await Promise.all(cluster.members.map((member) => member.killHost()))
  for (const member of rebuilt) {
    for (const path of [member.dataDir, raftFolder(member)]) rmSync(path, { recursive: true, force: true })
    await member.start()
  }
}

/** @returns the output of `command` once it matches */
function shows(command: string, wanted: RegExp): Promise<string> {
  return until(`${command} shows ${wanted}`, LIMIT_MS, async () => {
    const text = (await ctl(cluster, [command])).stdout.replace(/\s+/g, ' ')
    return wanted.test(text) && text
  })
}

before(async () => {
  cluster = await Cluster.create({
    checkout: process.cwd(),
    scope: 'orders',
    members: NAMES,
    timing: { ttl: 20, loopWait: 1, retryTimeout: 8 },
    store: 'raft',
    purpose: 'survivor',
  })
  rebuilt = cluster.members.slice(0, 2)
  survivor = cluster.member('n3')
  try {
    survivor.config['tags'] = { nofailover: true }
    for (const member of cluster.members) {
      Object.assign(member.config['bootstrap'] as ConfigDocument, { members: NAMES })
      await member.start()
    }
    await (await cluster.healthy(LIMIT_MS)).sql("CREATE TABLE kept AS SELECT 'real' AS data")
    await until('the survivor has the table', LIMIT_MS, async () => (await survivor.sql('TABLE kept')).length === 1)
    // The tag `nofailover` was only needed to make this member start as a replica.
    survivor.config['tags'] = {}
  } catch (error) {
    throw withLogs(error, cluster)
  }
})

after(() => cluster?.destroy())

told(
  'two rebuilt hosts create no cluster while the third is absent, and report that the absent host may have the data',
  async () => {
    await loseTwoHosts()
    const reason = /n3 is absent and may hold the data of an earlier cluster/
    await shows('list', new RegExp(`${reason.source}|Leader`))
    for (const { dataDir } of rebuilt) assert.ok(!existsSync(join(dataDir, 'PG_VERSION')), 'initdb has run')
    assert.match(await shows('status', new RegExp(`${reason.source}.*matriarchctl bootstrap`)), /NO PRIMARY/)
    assert.match(rebuilt.map((member) => member.logSince()).join(''), reason)
  },
)

told(
  'the host that kept its data stays out of the Raft group of two rebuilt hosts while it has its old Raft log; once that log is deleted it leads, and they copy its data',
  async () => {
    await survivor.start()
    await shows('status', /stays out with the Raft log of another group, and may hold the real data/)
    await shows('list', /stays out with the Raft log of another group/)
    assert.match(survivor.logSince(), /this member stays out: its log is of another group/)
    const refused = await ctl(cluster, ['bootstrap', '--force'])
    assert.equal(refused.code, 1)
    assert.match(refused.stdout, /Raft log of an earlier group/)

    await survivor.stop(LIMIT_MS)
    rmSync(raftFolder(survivor), { recursive: true })
    await survivor.start()
    assert.equal((await cluster.healthy(LIMIT_MS)).name, survivor.name)
    for (const member of cluster.members) assert.deepEqual(await member.sql('TABLE kept'), [{ data: 'real' }])
  },
)

told(
  'if matriarchctl bootstrap creates a new cluster on two rebuilt hosts, the agent of the host with the old data exits and keeps them, and status reports the system ID mismatch',
  async () => {
    await loseTwoHosts()
    await shows('status', /n3 is absent/)
    const ordered = await ctl(cluster, ['bootstrap', '--force'])
    assert.equal(ordered.code, 0, ordered.stdout + ordered.stderr)
    await cluster.writable(LIMIT_MS)

    rmSync(raftFolder(survivor), { recursive: true })
    await survivor.start()
    assert.deepEqual(await survivor.agentEnd(), { code: 1, signal: null })
    const status = await shows('status', /n3: system ID mismatch.*may hold the real data/)
    assert.doesNotMatch(status, /rejoins automatically|no commit is lost|matriarchctl reinit/)
    assert.ok(existsSync(join(survivor.dataDir, 'global/pg_control')))
  },
)

told(
  'a host whose Raft log is deleted and whose partner_addrs lists only itself becomes writable alone with its data, and two rebuilt hosts then join it',
  async () => {
    for (const member of cluster.members) {
      await member.killHost()
      rmSync(raftFolder(member), { recursive: true })
    }
    for (const { dataDir } of rebuilt) rmSync(dataDir, { recursive: true, force: true })
    const raft = survivor.config['raft'] as ConfigDocument
    raft['partner_addrs'] = [raft['self_addr']]
    await survivor.start()
    await (await cluster.writable(LIMIT_MS)).sql("INSERT INTO kept VALUES ('alone')")
    for (const member of rebuilt) await member.start()
    await cluster.healthy(LIMIT_MS)
    for (const member of rebuilt) assert.equal((await member.sql('TABLE kept')).length, 2)
    assertNoBug(cluster)
  },
)

told(
  'after two of three hosts are lost, matriarchctl recover makes the third writable, and the two start no PostgreSQL when they return',
  async () => {
    await survivor.rest('PATCH', '/config', { ttl: 12, retry_timeout: 5 })
    await survivor.sql("INSERT INTO kept VALUES ('before')")
    for (const member of rebuilt) await member.killHost()
    const on = (...words: readonly string[]) =>
      run(cluster, cluster.programs.ctl, ['-c', survivor.configFile, ...words], { limitMs: LIMIT_MS })
    await until('list names the command', LIMIT_MS, async () => /matriarchctl recover/.test((await on('list')).stderr))
    const recovered = await on('recover', '--force')
    assert.equal(recovered.code, 0, recovered.stdout + recovered.stderr)
    assert.equal((await survivor.sql("INSERT INTO kept VALUES ('after') RETURNING data")).length, 1)
    for (const member of rebuilt) await member.start()
    for (const member of rebuilt) {
      await until('it stays out', LIMIT_MS, () =>
        /recover has replaced this member's Raft group/.test(member.logSince()),
      )
      assert.equal(member.postmasterPid(), null)
    }
  },
)
