import assert from 'node:assert/strict'
import { appendFileSync, chmodSync, existsSync, mkdirSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { configure, slotsReady, statusMatches } from '../../harness/cdc.ts'
import { Cluster } from '../../harness/cluster.ts'
import { ctl } from '../../harness/ctl.ts'
import { Disk } from '../../harness/disk.ts'
import { armedPrimary } from '../../harness/fast-failover.ts'
import type { Member } from '../../harness/member.ts'
import { giveTo, serverUser } from '../../harness/server-user.ts'
import { sleep, until } from '../../harness/wait.ts'
import { Runbook } from '../../support/runbook.ts'
import {
  DISK_LIMIT_MS,
  DISK_MB,
  onSmallDisks,
  STEP_MB,
  withoutLoopDevices,
  writeStep,
  writeWal,
} from '../../support/small-disks.ts'
import { withLogs } from '../../support/story.ts'

const OPTIONS = { skip: withoutLoopDevices, timeout: 10 * DISK_LIMIT_MS }

const ALONE = { members: ['n1'], dcs: { synchronous_mode: false, fast_failover: false } }

async function slotNames(member: Member): Promise<readonly unknown[]> {
  return (await member.sql('SELECT slot_name FROM pg_replication_slots ORDER BY 1')).map((row) => row['slot_name'])
}

test(
  'while a quorum standby is down, the primary can write WAL of twice its disk size, and the standby is reinitialized when it returns',
  OPTIONS,
  (t) =>
    onSmallDisks({}, async (cluster) => {
      const primary = await armedPrimary(cluster, DISK_LIMIT_MS)
      const [kept, lost] = cluster.members.filter((one) => one !== primary) as [Member, Member]
      await lost.killHost()
      t.diagnostic(`least free: ${await writeWal(cluster, primary, 2 * DISK_MB)} MB`)
      await statusMatches(cluster, new RegExp(`stopped retaining WAL for slot ${lost.name}`))
      assert.ok(!primary.logSince().includes(`Gave up replication slot '${kept.name}'`))
      await primary.sql('CREATE TABLE later AS SELECT 1 AS id')
      await lost.start()
      const failures: unknown[] = []
      // The standby keeps asking for the removed WAL and is then rebuilt, while the writes go on.
      await until(`${lost.name} streams`, 3 * DISK_LIMIT_MS, async () => {
        await writeWal(cluster, primary, STEP_MB).catch((error: unknown) => failures.push(error))
        return (
          /Rebuilding this replica/.test(lost.logSince()) && (await lost.report())?.replication_state === 'streaming'
        )
      })
      assert.deepEqual(failures, [])
      assert.equal(await armedPrimary(cluster, DISK_LIMIT_MS), primary)
      assert.deepEqual(await lost.sql('TABLE later'), [{ id: 1 }])
      assert.equal(lost.logSince().match(/Rebuilding this replica/g)?.length, 1)
      await statusMatches(cluster, /gave up/, false)
    }),
)

test(
  'slots marked expendable that no consumer reads do not keep the primary from writing WAL of twice its disk size, and their gaps are reported',
  OPTIONS,
  (t) => {
    const cdc = { type: 'logical', database: 'postgres', plugin: 'test_decoding', expendable: true }
    const slots = { cdc, stream: { type: 'physical', expendable: true } }
    return onSmallDisks({ dcs: { slots }, parameters: { wal_level: 'logical' } }, async (cluster) => {
      const primary = await slotsReady(cluster, ['cdc'])
      t.diagnostic(`least free: ${await writeWal(cluster, primary, 2 * DISK_MB)} MB`)
      const acknowledge = async (name: string, type: string): Promise<void> => {
        const text = await statusMatches(cluster, new RegExp(`${type} slot ${name} has a gap .* it is expendable`))
        await configure(cluster, {
          acknowledged_slot_gaps: { [name]: /acknowledged_slot_gaps\.\w+=(\S+)/.exec(text)?.[1] },
        })
      }
      const standbys = cluster.members.filter((one) => one !== primary).map(({ name }) => name)
      assert.deepEqual(await slotNames(primary), [...standbys, 'stream'])
      await acknowledge('cdc', 'Logical')
      await acknowledge('stream', 'Physical')
      await statusMatches(cluster, /has a gap/, false)
      assert.equal(await slotsReady(cluster, ['cdc']), primary)
    })
  },
)

test(
  "a consumer's own logical slot outlasts member_slots_ttl, and is dropped with a gap before its WAL fills the disk",
  OPTIONS,
  (t) =>
    onSmallDisks(
      { ...ALONE, dcs: { ...ALONE.dcs, member_slots_ttl: 0 }, parameters: { wal_level: 'logical' } },
      async (cluster) => {
        const primary = await cluster.healthy(DISK_LIMIT_MS)
        await primary.sql("SELECT pg_create_logical_replication_slot('debezium', 'pgoutput')")
        await statusMatches(cluster, /A failover loses .*debezium/)
        // The limit is at least `ttl`, which is 30 s here.
        await sleep(40_000)
        assert.deepEqual(await slotNames(primary), ['debezium'])
        await until('the slot is dropped', DISK_LIMIT_MS, async () => {
          t.diagnostic(`least free: ${await writeWal(cluster, primary, DISK_MB / 10)} MB`)
          await sleep(4000)
          return (await slotNames(primary)).length === 0
        })
        await statusMatches(cluster, /debezium has a gap .* it was unused/)
        await writeWal(cluster, primary, 2 * DISK_MB)
      },
    ),
)

const ARCHIVING = { archive_mode: 'on', archive_command: 'true' }

/** Tries to write one batch of WAL. @returns whether the member accepted it */
async function writes(primary: Member | null): Promise<boolean> {
  if (primary === null) return false
  return writeStep(primary, 300).then(
    () => true,
    () => false,
  )
}

/** Breaks the archive and writes until a write fails. The problem `wal_retained` must be reported before half of that WAL is written. */
async function fillThroughArchive(cluster: Cluster, t: TestContext): Promise<{ archive: string; repair: () => void }> {
  const primary = await cluster.healthy(DISK_LIMIT_MS)
  const [archive, broken] = [join(cluster.folder, 'archive'), join(cluster.folder, 'broken')]
  mkdirSync(archive)
  chmodSync(archive, 0o777)
  const command = `test ! -e ${broken} && test -f %p && touch ${archive}/%f`
  await configure(cluster, { postgresql: { parameters: { archive_command: command } } })
  await until('the archive works', DISK_LIMIT_MS, async () => {
    await writeStep(primary)
    return readdirSync(archive).length > 0
  })
  await primary.sql('CREATE TABLE kept AS SELECT 1 AS id')
  writeFileSync(broken, '')

  let writtenMb = 0
  let warnedAtMb: number | null = null
  while (writtenMb < 2 * DISK_MB && (await writes(primary))) {
    writtenMb += STEP_MB
    if (warnedAtMb !== null || !(await primary.rest('GET', '/patroni'))?.text.includes('wal_retained')) continue
    warnedAtMb = writtenMb
    await until('status has the time left', DISK_LIMIT_MS, async () => {
      writtenMb += (await writes(primary)) ? STEP_MB : 0
      return /is full in \d+ (s|min) /.test(await statusMatches(cluster, /the archiver retains \d+ MB of WAL/))
    })
  }
  t.diagnostic(`warned after ${warnedAtMb} MB of ${writtenMb} MB`)
  assert.ok(warnedAtMb !== null && warnedAtMb < writtenMb / 2)
  return { archive, repair: () => rmSync(broken) }
}

/** Checks that the cluster recovers without a manual step and without a gap in the archive. */
async function recovers(cluster: Cluster, archive: string): Promise<void> {
  await until('the cluster takes writes again', 2 * DISK_LIMIT_MS, async () => writes(await cluster.leader()))
  const primary = await cluster.healthy(2 * DISK_LIMIT_MS)
  await statusMatches(cluster, /the archiver retains/, false)
  for (let step = 0; step < DISK_MB / STEP_MB; step += 1) await writeStep(primary)
  assert.deepEqual(await primary.sql('SELECT id FROM kept'), [{ id: 1 }])
  await statusMatches(cluster, /the disk of its data has/, false)
  const files = readdirSync(archive).filter((name) => /^[0-9A-F]{24}$/.test(name))
  const numbers = [...new Set(files.map((name) => Number.parseInt(name.slice(16), 16)))].sort((a, b) => a - b)
  assert.ok(numbers.length > DISK_MB / 16)
  assert.equal(numbers.length, Number(numbers.at(-1)) - Number(numbers[0]) + 1, `a gap: ${numbers.join()}`)
}

test(
  'a broken archive is reported early, no WAL is lost, and a server with a full disk recovers once the archive works',
  OPTIONS,
  (t) =>
    onSmallDisks({ ...ALONE, parameters: ARCHIVING }, async (cluster) => {
      const member = cluster.member('n1')
      const { archive, repair } = await fillThroughArchive(cluster, t)
      await until('the server stays down, and its agent backs off', DISK_LIMIT_MS, async () => {
        await writes(member)
        return /stopped primary changed nothing: archive_command fails.* waits for 16 s/.test(member.logSince())
      })
      t.diagnostic(await statusMatches(cluster, /the archiver retains/))
      assert.ok(existsSync(join(member.dataDir, 'pg_wal', 'pgsql_tmp.matriarch_reserve')))
      repair()
      await recovers(cluster, archive)
      const attempts = member.logSince().split('PostgreSQL ended while it was promoted').length - 1
      assert.ok(attempts <= 3, `${attempts} promotions on a full disk`)
    }),
)

/** Fills the disk, then runs step 1 (find the cause) of docs/troubleshooting.md#when-pg_wal-is-full, `remedy`, and step 4 (wait until the server is writable). */
async function byRunbook(
  cluster: Cluster,
  cause: RegExp,
  remedy: (runbook: Runbook, on: Member) => Promise<unknown>,
): Promise<void> {
  const [runbook, member] = [new Runbook(cluster, 'docs/troubleshooting.md'), cluster.member('n1')]
  const shows = (step: string, wanted: RegExp): Promise<unknown> =>
    until(`${step} shows ${wanted}`, 2 * DISK_LIMIT_MS, async () => {
      assert.match(await runbook.ask(step, member), wanted)
      return true
    })
  await until('the disk is full for good', DISK_LIMIT_MS, async () => {
    while (await writes(member));
    return /NOT WRITABLE/.test(await runbook.ask('1. Find', member)) && !(await writes(member))
  })
  await shows('1. Find', cause)
  await remedy(runbook, member)
  await shows('4. Wait', /: WRITABLE/)
}

test(
  'when a failing archive_command has filled the disk, the steps in docs/troubleshooting.md#when-pg_wal-is-full make the server writable again',
  OPTIONS,
  (t) =>
    onSmallDisks({ ...ALONE, parameters: ARCHIVING }, async (cluster) => {
      const { archive } = await fillThroughArchive(cluster, t)
      const example = 'pgbackrest --config=/var/lib/matriarch/pgbackrest-orders.conf --stanza=orders archive-push "%p"'
      const own = { [example]: `test -f %p && touch ${archive}/%f` }
      await byRunbook(cluster, /the archiver retains/, (runbook, on) => runbook.do('2. Repair', on, own))
      await recovers(cluster, archive)
    }),
)

test(
  'when the WAL that a permanent slot retains has filled the disk, the steps in docs/troubleshooting.md#when-pg_wal-is-full make the server writable again',
  OPTIONS,
  () => {
    const slots = { analytics: { type: 'logical', database: 'postgres', plugin: 'test_decoding' } }
    return onSmallDisks(
      { ...ALONE, dcs: { ...ALONE.dcs, slots }, parameters: { wal_level: 'logical' } },
      async (cluster) => {
        const primary = await cluster.healthy(DISK_LIMIT_MS)
        await until('the slot exists', DISK_LIMIT_MS, async () => (await slotNames(primary)).includes('analytics'))
        await primary.sql('CREATE TABLE kept AS SELECT 1 AS id')
        await byRunbook(cluster, /slot analytics retains/, (runbook, on) => runbook.do('3. Give up', on))
        await statusMatches(cluster, /slot analytics has a gap/)
        for (let step = 0; step < DISK_MB / STEP_MB; step += 1) await writeStep(primary)
        assert.deepEqual(await primary.sql('TABLE kept'), [{ id: 1 }])
      },
    )
  },
)

/** Appends to a file until its disk takes no more. */
function fill(path: string): void {
  for (const bytes of [2 ** 20, 4096])
    assert.throws(() => {
      for (let written = 0; written <= DISK_MB * 2 ** 20; written += bytes) appendFileSync(path, Buffer.alloc(bytes))
    }, /ENOSPC/)
}

test(
  'a min_free_wal_space that is too small is refused, one too large for the disk is reported, and status reports a disk filled by other files only once',
  OPTIONS,
  (t) =>
    onSmallDisks(ALONE, async (cluster) => {
      const primary = await cluster.healthy(DISK_LIMIT_MS)
      const answer = await primary.rest('PATCH', '/config', { min_free_wal_space: '20MB' })
      assert.equal(answer?.status, 400)
      assert.match(answer.text, /min_free_wal_space: .*20MB.* at least 128MB/)
      await configure(cluster, { min_free_wal_space: '1GB' })
      await statusMatches(cluster, /1024MB cannot work on this disk, so 128MB is in force; expected: at least 128MB/)
      await configure(cluster, { min_free_wal_space: null })
      await statusMatches(cluster, /cannot work/, false)

      const filler = join(dirname(primary.dataDir), 'filler')
      const text = await until('status says so', DISK_LIMIT_MS, async () => {
        fill(filler)
        const said = (await ctl(cluster, ['status'])).stdout.replace(/\s+/g, ' ')
        return /NOT WRITABLE. n1 leads, and its data disk is full/.test(said) && said
      })
      t.diagnostic(text)
      assert.equal(text.match(/the disk of/g)?.length, 1)
      rmSync(filler)
      await statusMatches(cluster, /: WRITABLE/)
    }),
)

test(
  "when the disk that holds a member's Raft log is full, status reports the lack of space, not a network fault",
  OPTIONS,
  async (t) => {
    const cluster = await Cluster.create({
      checkout: process.cwd(),
      store: 'raft',
      scope: 'disks',
      members: ['n1', 'n2', 'n3'],
      timing: { ttl: 30, loopWait: 2, retryTimeout: 10 },
      purpose: 'disks',
    })
    const member = cluster.member('n3')
    const folder = join(member.folder, 'raft')
    member.writeConfig()
    mkdirSync(folder)
    const disk = await Disk.mount(folder, 100)
    try {
      giveTo(serverUser(), folder)
      Object.assign(member.config['raft'] as object, { data_dir: folder })
      member.writeConfig()
      await cluster.bootstrap(DISK_LIMIT_MS)
      fill(join(folder, 'filler'))
      await statusMatches(cluster, /n3: .*Raft log/)
      await until(
        'n3 has lost the DCS',
        DISK_LIMIT_MS,
        async () => (await cluster.store.get(cluster.key('members/n3'))) === null,
      )
      const text = await statusMatches(
        cluster,
        /n3: it can neither vote nor hold the leader lock, its Raft log fails: no space left/,
      )
      t.diagnostic(text)
      assert.doesNotMatch(text, /Check the network/)
      rmSync(join(folder, 'filler'))
      await statusMatches(cluster, /Raft log/, false)
      await cluster.healthy(DISK_LIMIT_MS)
    } catch (error) {
      throw withLogs(error, cluster)
    } finally {
      await cluster.kill()
      await disk.close()
      await cluster.destroy()
    }
  },
)
