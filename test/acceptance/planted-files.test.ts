import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { chmodSync, existsSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, dirname, join } from 'node:path'
import { after, before, test } from 'node:test'
import { leaseFilePath } from '../../src/fence/lease-place.ts'
import { Cluster } from '../harness/cluster.ts'
import type { ConfigDocument, Member } from '../harness/member.ts'
import { asUser, serverUser } from '../harness/server-user.ts'
import { until } from '../harness/wait.ts'
import { needsRoot } from '../support/other-user.ts'
import { withLogs } from '../support/story.ts'

const TIMING = { ttl: 10, loopWait: 2, retryTimeout: 3 }
const LIMIT_MS = 60_000
const NOBODY = { name: 'nobody', uid: 65534, gid: 65534 }

let cluster: Cluster
/** A directory that every user can write to, like `/tmp`. */
let shared = ''
/** The directory in `/dev/shm` for the lease files of the servers' user. */
let leases = ''
const pgpass = (member: Member): string => join(shared, `pgpass-${member.name}`)

/** The files are planted before the first start, because the user that creates a file first controls its contents. */
before(async () => {
  if (needsRoot !== false) return
  // No other test runs servers as this user, so this test can occupy that user's directory of lease files.
  process.env['MATRIARCH_SERVER_USER'] = 'daemon'
  cluster = await Cluster.create({
    checkout: process.cwd(),
    scope: 'planted',
    members: ['n1', 'n2'],
    timing: TIMING,
    purpose: 'planted',
  })
  shared = join(cluster.folder, 'tmp')
  mkdirSync(shared)
  chmodSync(shared, 0o1777)
  leases = dirname(leaseFilePath('/', serverUser()?.uid))
  asUser(NOBODY, () => {
    mkdirSync(leases)
    chmodSync(leases, 0o777)
    for (const member of cluster.members) {
      writeFileSync(pgpass(member), '')
      chmodSync(pgpass(member), 0o666)
      execFileSync('mkfifo', ['-m', '666', join(leases, basename(leaseFilePath(member.dataDir)))])
      const order = JSON.stringify({ kind: 'copy', data_dir: member.dataDir })
      writeFileSync(join(shared, `.${basename(member.dataDir)}.unfinished`), order)
    }
  })
  for (const member of cluster.members) {
    const postgresql = member.config['postgresql'] as ConfigDocument
    postgresql['pgpass'] = pgpass(member)
  }
  try {
    await cluster.bootstrap(LIMIT_MS)
  } catch (error) {
    throw withLogs(error, cluster)
  }
})

after(async () => {
  await cluster?.destroy()
  if (leases === '') return
  for (const folder of ['/dev/shm', tmpdir()])
    for (const name of readdirSync(folder))
      if (name === basename(leases) || name.startsWith(`${basename(leases)}-`))
        rmSync(join(folder, name), { recursive: true, force: true })
})

test('files that another user planted before the first start do not keep a member from starting, and receive no password', {
  skip: needsRoot,
}, async () => {
  await cluster.healthy(LIMIT_MS)
  for (const member of cluster.members) assert.equal(readFileSync(pgpass(member), 'utf8'), '')
  const log = cluster.members.map((member) => member.logSince()).join('')
  assert.match(log, /postgresql\.pgpass cannot be written, so \S+ is used: \S+ belongs to another user/)
  assert.match(log, /Another user of this machine may be trying to disarm the lease guard/)
})

test('a marker that another user has planted, which says that the data directory is an unfinished copy, does not get that directory replaced when PostgreSQL restarts', {
  skip: needsRoot,
}, async () => {
  const leader = await cluster.healthy(LIMIT_MS)
  const { ino } = statSync(leader.dataDir)
  const postmaster = leader.postmasterPid()
  assert.equal((await leader.rest('POST', '/restart', {}, LIMIT_MS))?.status, 200)
  assert.notEqual(leader.postmasterPid(), postmaster)
  assert.equal(await cluster.healthy(LIMIT_MS), leader)
  assert.equal(statSync(leader.dataDir).ino, ino)
  assert.equal(existsSync(`${leader.dataDir}.failed`), false)
})

test('the server of a frozen agent is fenced before another member takes writes, although another user has occupied the path of its lease file', {
  skip: needsRoot,
}, async () => {
  const leader = await cluster.healthy(LIMIT_MS)
  leader.signalAgent('SIGSTOP')
  await cluster.writable(LIMIT_MS, { otherThan: leader })
  assert.equal(leader.postmasterPid(), null)
  leader.signalAgent('SIGCONT')
  await until('both are well again', LIMIT_MS, async () => (await cluster.healthy(LIMIT_MS)) !== leader)
})
