import assert from 'node:assert/strict'
import {
  mkdirSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  renameSync,
  symlinkSync,
  unlinkSync,
  writeFileSync,
} from 'node:fs'
import { dirname, join } from 'node:path'
import { after, before } from 'node:test'
import { Cluster } from '../../harness/cluster.ts'
import { ctl } from '../../harness/ctl.ts'
import { reigns } from '../../harness/ledger.ts'
import type { Member } from '../../harness/member.ts'
import { until } from '../../harness/wait.ts'
import { Writer } from '../../harness/writer.ts'
import { assertLeads, assertNoBug, assertNothingLost } from '../../support/looks.ts'
import { testStore } from '../../support/store.ts'
import { story } from '../../support/story.ts'

const LIMIT_MS = 120_000

let cluster: Cluster
let update: { readonly binDir: string; readonly version: string }
const told = (title: string, tell: () => Promise<void>): void => story(title, () => cluster, tell, 4 * LIMIT_MS)
const rolling = (options: { readonly killAt?: RegExp } = {}) =>
  ctl(cluster, ['restart', '--rolling', '--force'], { limitMs: 2 * LIMIT_MS, ...options })

before(async () => {
  cluster = await Cluster.create({
    checkout: process.cwd(),
    store: testStore(),
    scope: 'minor',
    members: ['n1', 'n2', 'n3'],
    timing: { ttl: 30, loopWait: 1, retryTimeout: 10 },
    purpose: 'minor-update',
    dcs: { synchronous_mode: true, synchronous_mode_strict: true },
  })
  for (const member of cluster.members) {
    Object.assign(member.config['postgresql'] as object, { bin_dir: join(member.folder, 'bin') })
    member.writeConfig()
    install(member, cluster.programs.postgresBin)
  }
  await cluster.bootstrap(LIMIT_MS)
  update = await laterRelease(await cluster.healthy(LIMIT_MS))
})

after(() => cluster?.destroy())

function install({ folder }: Member, binDir: string): void {
  symlinkSync(binDir, join(folder, 'bin.new'))
  renameSync(join(folder, 'bin.new'), join(folder, 'bin'))
}

/** Simulates a newer minor release, since only one is installed: mirrors the installation, with another version string in `postgres`. */
async function laterRelease(member: Member): Promise<typeof update> {
  const root = join(cluster.folder, 'update')
  const rows = await member.sql(
    "SELECT setting FROM pg_config WHERE name IN ('BINDIR', 'PKGLIBDIR', 'SHAREDIR') ORDER BY name",
  )
  const [bin = '', ...others] = rows.map((row) => String(row['setting']))
  mkdirSync(join(root, bin), { recursive: true })
  for (const path of [...others, ...readdirSync(bin).map((name) => join(bin, name))]) {
    mkdirSync(dirname(join(root, path)), { recursive: true })
    if (path !== join(bin, 'postgres')) symlinkSync(path, join(root, path))
  }
  const old = await versionOf(member)
  const version = `${Number.parseInt(old, 10)}.99`.slice(0, old.length)
  const program = readFileSync(join(bin, 'postgres'), 'latin1').replaceAll(old, version.padEnd(old.length))
  writeFileSync(join(root, bin, 'postgres'), program, { encoding: 'latin1', mode: 0o755 })
  return { binDir: join(root, bin), version }
}

async function versionOf(member: Member): Promise<string> {
  return String((await member.sql('SHOW server_version'))[0]?.['server_version']).trim()
}

async function updateHost(member: Member): Promise<void> {
  install(member, update.binDir)
  await until(`${member.name} shows as pending`, LIMIT_MS, async () =>
    (await member.rest('GET', '/patroni'))?.text.includes(`"new_value": "${update.version}"`),
  )
}

told(
  'restart --rolling brings a minor update to all members with one switchover and no lost commit, although the command is killed twice and repeated',
  async () => {
    const leader = await cluster.healthy(LIMIT_MS)
    const writer = await Writer.start(cluster, { everyMs: 50 })
    const pids = (): unknown[] => cluster.members.map((member) => member.postmasterPid())
    const atFirst = pids()
    assert.match((await rolling()).stderr, /No member has a pending restart/)
    await updateHost(leader)
    assert.match((await rolling()).stderr, /no replica runs PostgreSQL \S+ yet/)
    assert.match((await ctl(cluster, ['status'])).stdout, /matriarchctl restart minor --rolling/)
    assert.deepEqual(pids(), atFirst)

    for (const member of cluster.members) await updateHost(member)
    for (const killAt of [/Waiting for members/, /Successfully switched over/])
      assert.match((await rolling({ killAt })).stdout, killAt)
    const { code, stderr } = await rolling()
    assert.equal(code, 0, stderr)

    const next = await cluster.healthy(LIMIT_MS)
    await assertLeads(cluster, next)
    for (const member of cluster.members) {
      assert.equal(await versionOf(member), update.version)
      assert.equal(member.logSince().split(`starting PostgreSQL ${update.version}`).length - 1, 1, member.name)
    }
    await until('the new leader takes writes', LIMIT_MS, () => writer.firstWrite(next.name, 0))
    await writer.stop()
    assertNothingLost(await writer.account())
    assert.deepEqual(reigns(writer.acknowledged, 0), [leader.name, next.name])
  },
)

/** The running servers of the update can start no WAL receiver from now on, as when a package has replaced that library. */
async function breakWalReceiver(member: Member): Promise<void> {
  const [row] = await member.sql("SELECT setting FROM pg_config WHERE name = 'PKGLIBDIR'")
  const link = String(row?.['setting'])
  assert.ok(link.startsWith(cluster.folder), link)
  const libraries = readlinkSync(link)
  unlinkSync(link)
  mkdirSync(link)
  for (const name of readdirSync(libraries))
    if (name !== 'libpqwalreceiver.so') symlinkSync(join(libraries, name), join(link, name))
}

told(
  'after a rollback on all hosts, standbys that cannot reconnect are restarted by their agents, and restart --rolling finishes the rollback',
  async () => {
    const leader = await cluster.healthy(LIMIT_MS)
    const standbys = cluster.members.filter((member) => member !== leader)
    const postmaster = leader.postmasterPid()
    const writer = await Writer.start(cluster, { everyMs: 50 })
    await breakWalReceiver(leader)
    for (const member of cluster.members) install(member, cluster.programs.postgresBin)
    await leader.sql('SELECT pg_terminate_backend(pid) FROM pg_stat_replication')
    for (const member of standbys)
      await until(`${member.name} is restarted`, LIMIT_MS, async () => {
        const version = await versionOf(member).catch(() => update.version)
        return version !== update.version
      })
    const restartedAt = performance.now()
    await until('commits resume', LIMIT_MS, () => writer.firstWrite(leader.name, restartedAt))
    assert.equal(leader.postmasterPid(), postmaster)
    for (const member of standbys) assert.equal(member.logSince().split('Restarting PostgreSQL: it runs').length, 2)

    const { code, stderr } = await rolling()
    assert.equal(code, 0, stderr)
    await cluster.healthy(LIMIT_MS)
    assert.notEqual(await versionOf(leader), update.version)
    await writer.stop()
    assertNothingLost(await writer.account())
  },
)

told('a rolling restart stops at the first replica if a changed parameter keeps PostgreSQL from starting', async () => {
  const leader = await cluster.healthy(LIMIT_MS)
  const postmaster = leader.postmasterPid()
  await leader.rest('PATCH', '/config', { postgresql: { parameters: { superuser_reserved_connections: 500 } } })
  for (const member of cluster.members)
    await until(`${member.name} shows as pending`, LIMIT_MS, async () =>
      (await member.rest('GET', '/patroni'))?.text.includes('superuser_reserved_connections'),
    )
  const { code, stderr } = await rolling()
  assert.equal(code, 1)
  assert.match(stderr, /must be less than.*Stopped because n\d failed to restart/s)
  assert.deepEqual([await cluster.healthy(LIMIT_MS), leader.postmasterPid()], [leader, postmaster])
  assertNoBug(cluster)
})
