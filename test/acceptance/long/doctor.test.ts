import assert from 'node:assert/strict'
import { chmodSync, cpSync, mkdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { after, before, test } from 'node:test'
import { configure } from '../../harness/cdc.ts'
import { Cluster } from '../../harness/cluster.ts'
import { ctl } from '../../harness/ctl.ts'
import { Disk } from '../../harness/disk.ts'
import type { ConfigDocument, Member } from '../../harness/member.ts'
import { giveTo, serverUser } from '../../harness/server-user.ts'
import { command } from '../../harness/shell.ts'
import { query } from '../../harness/sql.ts'
import { until } from '../../harness/wait.ts'
import { Authority } from '../../support/certificates.ts'
import { doctor, installed, parametersOf } from '../../support/doctor.ts'
import { loseLeader } from '../../support/lost-host.ts'
import { backupFile, shareRepository, withoutPgBackRest } from '../../support/pgbackrest.ts'
import { testStore } from '../../support/store.ts'
import { story } from '../../support/story.ts'

const LIMIT_MS = 120_000
const skip = withoutPgBackRest(process.env['PGBIN'])
let cluster: Cluster
let disk: Disk | undefined
/** The primary, the replica that stays as it is, and the replica whose host is made to differ. */
let [leader, good, odd]: Member[] = []

const told = (title: string, tell: () => Promise<void>): void =>
  skip ? void test(title, { skip }, () => {}) : story(title, () => cluster, tell, 400_000)

before(async () => {
  if (skip) return
  cluster = await Cluster.create({
    checkout: process.cwd(),
    store: testStore(),
    scope: 'doctor',
    members: ['n1', 'n2', 'n3'],
    timing: { ttl: 20, loopWait: 1, retryTimeout: 8 },
    purpose: 'doctor',
    dcs: {
      synchronous_mode: 'quorum',
      synchronous_mode_strict: true,
      postgresql: { use_pg_rewind: true, parameters: { wal_level: 'logical', shared_buffers: '16MB' } },
    },
    parameters: { fsync: 'on' },
    placeOf: (_name, folder) => ({ env: { PGBACKREST_CONFIG: backupFile(folder) } }),
  })
  shareRepository(cluster)
  await cluster.bootstrap(LIMIT_MS)
  leader = await cluster.healthy(LIMIT_MS)
  ;[good, odd] = cluster.members.filter((one) => one !== leader)
})

after(async () => {
  await cluster?.kill()
  await disk?.close()
  await cluster?.destroy()
})

/** Waits until doctor's findings are these and no others. @returns its exit code */
async function finds(...expected: readonly string[]): Promise<number | null> {
  const { code } = await until('doctor finds what is expected', LIMIT_MS, async () => {
    const result = await doctor(cluster)
    const patterns = expected.map((one) => new RegExp(`^${one}`))
    const missing = patterns.filter((pattern) => !result.said.some((one) => pattern.test(one)))
    // These notes depend on the limits under which the tests run.
    const allowed = [...patterns, /^agent_(priority|pageable) /]
    const extra = result.said.filter((one) => !allowed.some((pattern) => pattern.test(one)))
    assert.deepEqual({ missing, extra }, { missing: [], extra: [] })
    return result
  })
  return code
}

/** A copy of the installation, without citext, whose server calls itself minor version 0. Returns that version. */
async function useOtherPostgres(member: Member): Promise<string> {
  const [bin = '', lib = '', share = ''] = await Promise.all(
    ['BINDIR', 'PKGLIBDIR', 'SHAREDIR'].map((name) => installed(member, name)),
  )
  const root = join(member.folder, 'root')
  for (const folder of [bin, lib])
    cpSync(folder, root + folder, { recursive: true, filter: (path) => !/bitcode/.test(path) })
  mkdirSync(dirname(root + share), { recursive: true })
  symlinkSync(share, root + share)
  rmSync(`${root}${lib}/citext.so`)
  const version = String((await member.sql('SHOW server_version'))[0]?.['server_version'])
  const other = version.replace(/(?<=\.|beta|rc)\d+/, (minor) => '0'.repeat(minor.length))
  const program = `${root}${bin}/postgres`
  // Only version strings that end in NUL are replaced. The output of `postgres -V` ends in a newline and must stay as it is, because pg_ctl
  // compares it with its own version.
  writeFileSync(program, readFileSync(program, 'latin1').replaceAll(`${version}\0`, `${other}\0`), 'latin1')
  Object.assign(member.config['postgresql'] as ConfigDocument, { bin_dir: root + bin })
  return other.split(' ')[0] as string
}

/** Makes the member's ICU report another collator version, and its kernel report 1 GB of memory. */
async function useOtherSystem(member: Member): Promise<void> {
  const at = (name: string): string => join(member.folder, name)
  const functions = Array.from(
    { length: 40 },
    (_, i) => `void ucol_getVersion_${60 + i}(void *c, int *v) { *v = 257; }`,
  )
  writeFileSync(at('icu.c'), functions.join('\n'))
  await command(['cc', '-shared', '-fPIC', '-o', at('icu.so'), at('icu.c')])
  writeFileSync(
    at('memory.cjs'),
    `const fs = require('fs'), read = fs.readFileSync
    fs.readFileSync = (...all) => all[0] === '/proc/meminfo' ? 'MemTotal: 976563 kB\\nMemAvailable: 1 kB' : read(...all)`,
  )
  member.addEnvironment({ LD_PRELOAD: at('icu.so'), NODE_OPTIONS: `--require ${at('memory.cjs')}` })
}

function useExpiredCertificate(member: Member): void {
  const authority = new Authority()
  const { cert, key } = authority.signed(member.name, { days: -1, extensions: 'subjectAltName=IP:127.0.0.1' })
  authority.remove()
  const file = join(member.folder, 'server.pem')
  writeFileSync(file, cert + key, { mode: 0o600 })
  giveTo(serverUser(), file)
  Object.assign(parametersOf(member), { ssl: 'on', ssl_cert_file: file, ssl_key_file: file })
}

/** The member must be stopped. At its next start it makes a new base backup. */
async function useSmallDisk({ dataDir }: Member): Promise<void> {
  rmSync(dataDir, { recursive: true })
  mkdirSync(dataDir)
  disk = await Disk.mount(dataDir, 512)
  rmSync(join(dataDir, 'lost+found'), { recursive: true })
  giveTo(serverUser(), dataDir)
  chmodSync(dataDir, 0o700)
}

told(
  'doctor finds nothing on identical hosts with extensions and ICU indexes, once backups are configured',
  async () => {
    assert.ok(leader)
    await leader.sql('CREATE DATABASE "the shop"')
    const shop = { ...leader.server, database: 'the shop' }
    await query(shop, 'CREATE EXTENSION citext; CREATE TABLE people (mail citext, name text COLLATE "de-x-icu" UNIQUE)')
    await finds('no_backup cluster', 'archive_fails')
    await configure(cluster, { backup: { full: 'sunday 02:00' } })
    assert.equal(await finds(), 0)
  },
)

told(
  'when one replica differs in libraries, collations, version, memory, disk and settings, doctor reports each difference for that member only',
  async () => {
    assert.ok(leader && odd)
    const version = await useOtherPostgres(odd)
    // All prereleases of a major version have the same `server_version_num`, so the agent sees no update among them.
    const pending = version.includes('.')
      ? [`status ${odd.name}: a restart of PostgreSQL is pending for server_version`]
      : []
    await useOtherSystem(odd)
    useExpiredCertificate(odd)
    Object.assign(parametersOf(odd), {
      fsync: 'off',
      full_page_writes: 'off',
      shared_buffers: '8MB',
      archive_command: '',
    })
    odd.config['fence'] = { mode: 'off' }
    const tool = backupFile(odd.folder)
    writeFileSync(tool, readFileSync(tool, 'utf8').replace(/^repo1-path=.*/m, '$&-elsewhere'))
    await odd.stop(LIMIT_MS)
    await useSmallDisk(odd)
    await odd.start()
    await cluster.healthy(LIMIT_MS)
    // The agent of the differing replica finds the missing library and the collation mismatch by itself, before doctor has run.
    await until('status calls it unfit', LIMIT_MS, async () =>
      /no: lacks a library and has other collation versions/.test(
        (await ctl(cluster, ['status'])).stdout.replace(/\s+/g, ' '),
      ),
    )

    await configure(cluster, { ignore_slots: [{ name: 'by_hand' }] })
    await leader.sql("CREATE UNLOGGED TABLE cache (); CREATE ROLE app; ALTER ROLE app SET synchronous_commit = 'local'")
    await leader.sql("SELECT pg_create_logical_replication_slot('cdc', 'pgoutput')")
    await leader.sql("SELECT pg_create_physical_replication_slot('by_hand')")
    const code = await finds(
      `collation_mismatch ${odd.name}: .*"de-x-icu" in "the shop" \\(.*, here 1\\.1\\)$`,
      `library_missing ${odd.name}: .*: citext$`,
      `minor_version ${odd.name}: it runs PostgreSQL ${version},`,
      ...pending,
      `less_memory ${odd.name}: it has 1.0 GB`,
      `less_disk ${odd.name}`,
      `archive_access ${odd.name}: it cannot use the backup repository`,
      `archive_access ${odd.name}: it is not set up to archive WAL, so PITR has a gap whenever it is the primary`,
      `certificate_expires ${odd.name}`,
      `setting_differs ${odd.name}: ssl`,
      `setting_differs ${odd.name}: shared_buffers is '8MB'`,
      `unsafe_setting ${odd.name}: fsync`,
      `unsafe_setting ${odd.name}: full_page_writes`,
      `not_fenced ${odd.name}`,
      'unsafe_setting cluster: synchronous_commit .* ALTER ROLE app',
      'unlogged_tables cluster: .*postgres.public.cache',
      'slot_unmanaged cluster: .*by_hand',
      `slot_unmanaged ${leader.name}: .*cdc`,
    )
    assert.equal(code, 2)
    await leader.sql("SELECT pg_drop_replication_slot('cdc')")
  },
)

told(
  'a switchover goes to an unfit member only with --allow-unfit, but a failover promotes that member if no other is left',
  async () => {
    assert.ok(leader && good && odd)
    const switchover = async (...flags: readonly string[]): Promise<string> => {
      const { stdout, stderr } = await ctl(cluster, ['switchover', '--force', '--allow-slot-loss', ...flags])
      await cluster.healthy(LIMIT_MS)
      return stdout + stderr
    }
    const leads = (member: Member, ...flags: readonly string[]): Promise<unknown> =>
      until(`${member.name} leads`, LIMIT_MS, async () =>
        (await switchover(...flags)).includes(`over to "${member.name}"`),
      )
    assert.match(await switchover('--candidate', odd.name), /is unfit/)
    assert.match(await switchover(), new RegExp(`Successfully switched over to "${good.name}"`))
    await leads(odd, '--candidate', odd.name, '--allow-unfit')
    await leads(good, '--candidate', good.name)

    await configure(cluster, { synchronous_mode: false })
    await until('the mode is asynchronous', LIMIT_MS, async () =>
      (await cluster.rows()).every(({ role }) => !/standby/.test(role)),
    )
    // Both replicas get all WAL of a clean shutdown.
    await good.stop(LIMIT_MS)
    assert.equal((await cluster.healthy(LIMIT_MS)).name, leader.name)
    await loseLeader(cluster, leader)
    assert.equal((await cluster.writable(LIMIT_MS)).name, odd.name)
    await until('doctor calls the lost member unknown', LIMIT_MS, async () =>
      (await doctor(cluster)).said.some((one) => one.startsWith(`not_checked ${leader?.name}`)),
    )
  },
)
