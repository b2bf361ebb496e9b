import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { readdirSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, describe } from 'node:test'
import { run } from '../../harness/ctl.ts'
import type { Member } from '../../harness/member.ts'
import { sleep, until } from '../../harness/wait.ts'
import { problemOf } from '../../support/archive-cluster.ts'
import { BackupSite, LIMIT_MS, SCOPE } from '../../support/backup-site.ts'
import { backupFile, withoutPgBackRest } from '../../support/pgbackrest.ts'
import { story } from '../../support/story.ts'

const MARKS = 'SELECT max(id) FROM marks'
const skip = withoutPgBackRest(process.env['PGBIN']) || (process.geteuid?.() !== 0 && 'mounting needs root')

let site: BackupSite
let primary: Member
let marks = 0

/** Commits a row, with a pause of a second before and after it, and then switches the WAL segment, so that a PITR can stop between two rows. */
async function mark(): Promise<{ readonly id: number; readonly atMs: number; readonly segment: string }> {
  marks += 1
  await sleep(1100)
  await primary.sql('INSERT INTO marks VALUES ($1)', [marks])
  const atMs = Date.now() + 1
  await sleep(1100)
  const [row] = await primary.sql('SELECT txid_current(), pg_walfile_name(pg_current_wal_insert_lsn()) AS name')
  await primary.sql('SELECT pg_switch_wal()')
  return { id: marks, atMs, segment: String(row?.['name']) }
}

const archived = (): Promise<boolean> =>
  until('all is archived', LIMIT_MS, async () => {
    return (await primary.rest('POST', '/backups', { work: 'archive' }, LIMIT_MS))?.status === 200
  })

function files(folder = site.repository): readonly string[] {
  const paths = readdirSync(folder, { recursive: true, encoding: 'utf8' }).map((name) => join(folder, name))
  return paths.filter((path) => statSync(path).isFile()).sort()
}

const fileOf = (segment: string): string => files().find((path) => path.includes(`${segment}-`)) ?? assert.fail(segment)
const digests = (paths: readonly string[]): readonly string[] =>
  paths.map((path) => `${path} ${createHash('sha256').update(readFileSync(path)).digest('hex')}`)

/** Sets `backup.external`. While it is true the agent takes no backup by itself, so that a gap in the archive stays open. */
async function leaveBackupsToOthers(external: boolean): Promise<void> {
  assert.equal((await primary.rest('PATCH', '/config', { backup: { external } }))?.status, 200)
  await until('the agent knows', LIMIT_MS, () =>
    readFileSync(join(primary.dataDir, 'patroni.dynamic.json'), 'utf8')
      .replaceAll(' ', '')
      .includes(`"external":${external}`),
  )
}

async function ordered(...words: readonly string[]): Promise<string> {
  return until('the agent takes the order', LIMIT_MS, async () => {
    const { stdout, stderr } = await site.ctl('backups', ...words, '--wait')
    return !(stdout + stderr).includes('is under way') && stdout + stderr
  })
}

const isOpen = (): Promise<unknown> => site.windowWhen('the window is open', (one) => !!one.intervals.at(-1)?.isOpen)
const told = (title: string, tell: () => Promise<void>): void => story(title, () => site.cluster, tell, 3 * LIMIT_MS)

function missing(): void {
  told(
    'a WAL segment that is missing from the archive is reported as a gap; a clone of the latest state fails, and a target time after the gap is refused',
    async () => {
      await leaveBackupsToOthers(true)
      const [early, lost, late] = [await mark(), await mark(), await mark()]
      await archived()
      const file = fileOf(lost.segment)
      renameSync(file, `${file}.away`)
      await site.windowWhen('the gap is seen', ({ gaps }) => gaps.length === 1)
      assert.match(
        (await site.ctl('backups')).stdout,
        new RegExp(`UTC to .* UTC\\n GAP: WAL ${lost.segment} is missing`),
      )
      const newest = await site.clone(null, MARKS)
      assert.deepEqual([newest.code, newest.values], [1, [early.id]])
      assert.doesNotMatch(newest.stdout, /Success/)
      assert.match(newest.stderr, new RegExp(`The copy lacks later commits: WAL ${lost.segment} is missing`))
      assert.deepEqual((await site.clone(early.atMs, MARKS)).values, [early.id])
      assert.match((await site.clone(late.atMs, MARKS)).stderr, /is outside the recovery window: WAL .* is missing/)
      const at = new Date(late.atMs).toISOString()
      assert.match((await site.ctl('restore', SCOPE, '--at', at, '--force')).stderr, /is outside the recovery window/)
      assert.match(
        (await site.clone(late.atMs, MARKS, '--outside-window')).stderr,
        /the archive ends before that moment/,
      )
      assert.match(await ordered('--test'), new RegExp(`Failed.*the archive lacks WAL ${lost.segment}`))
      await until('it is a problem', LIMIT_MS, () => problemOf(primary, 'archive_gap'))
      const metrics = (await primary.rest('GET', '/metrics'))?.text ?? ''
      assert.match(metrics, /^matriarch_recovery_window_gaps\{.*\} 1$/m)
      assert.match(metrics, /^matriarch_recovery_window_open\{.*\} 0$/m)
      assert.match(metrics, /^matriarch_recovery_window_end_timestamp_seconds\{.*interval="0"\} \d{10}$/m)
      assert.match(
        (await primary.rest('GET', '/dashboard/state'))?.text ?? '',
        /"recoveryWindow": ?\["Can be restored.*GAP/,
      )
      renameSync(`${file}.away`, file)
      await isOpen()
      assert.equal(await problemOf(primary, 'archive_gap'), null)
    },
  )

  told(
    'the restore test finds a truncated WAL segment in the archive, which is then treated as a gap, and the agent takes a new backup to end that gap',
    async () => {
      const [early, cut, late] = [await mark(), await mark(), await mark()]
      await archived()
      const file = fileOf(cut.segment)
      const content = readFileSync(file)
      writeFileSync(file, content.subarray(0, content.length >> 1))
      assert.match(await ordered('--test'), new RegExp(`Failed.*${cut.segment}`))
      const upToIt = await site.clone(null, MARKS)
      assert.deepEqual([upToIt.code, upToIt.values], [1, [early.id]], upToIt.stderr)
      await leaveBackupsToOthers(false)
      const { gaps } = await site.windowWhen('a backup ends the gap', (one) => one.gaps[0]?.untilMs != null)
      assert.equal(gaps[0]?.missing, cut.segment)
      const beforeIt = await site.clone(early.atMs, MARKS)
      assert.deepEqual(beforeIt.values, [early.id], beforeIt.stderr)
      assert.match((await site.clone(late.atMs, MARKS)).stderr, /is outside the recovery window.*The next moment/)
      assert.deepEqual((await site.clone(null, MARKS)).values, [late.id])
      assert.match(await ordered('--test'), /^Success/)
    },
  )
}

/** Asserts that nothing is reported as restorable, and that nothing is restored or written. */
async function refused(folder: string, words: RegExp): Promise<void> {
  const before = digests(files(folder))
  await mark()
  const { unknown } = await site.windowWhen('the window is unknown', (one) => one.unknown !== null)
  assert.match(unknown ?? '', words)
  assert.doesNotMatch((await site.ctl('backups')).stdout, /Can be restored/)
  assert.match(await ordered('--make', 'full'), words)
  const made = await site.clone(null, MARKS)
  assert.deepEqual([made.code, made.values], [1, null])
  assert.doesNotMatch(made.stderr + unknown, /-secret/)
  assert.deepEqual(digests(files(folder)), before)
  site.configure({})
  await archived()
  await isOpen()
}

function unusable(): void {
  told(
    'with a wrong encryption passphrase, the backup gives the reason for its failure, a clone fails, and no file of the repository changes',
    async () => {
      site.configure({ 'repo1-cipher-pass': 'wrong-secret' })
      await refused(site.repository, /CryptoError|FormatError|unable to load info file/)
    },
  )

  told(
    'with a repository that belongs to another cluster, the backup gives the reason for its failure, a clone fails, and no file of that repository changes',
    async () => {
      const { cluster } = site
      const [data, other] = [join(cluster.folder, 'other-data'), join(cluster.folder, 'other-repository')]
      assert.equal((await run(cluster, join(cluster.programs.postgresBin, 'initdb'), ['--no-sync', data])).code, 0)
      const words = [`--stanza=${SCOPE}`, `--repo1-path=${other}`, `--pg1-path=${data}`, '--no-online']
      const env = { PGBACKREST_CONFIG: backupFile(primary.folder) }
      for (const command of ['stanza-create', 'backup'])
        assert.equal((await run(cluster, 'pgbackrest', [...words, command], { env, limitMs: LIMIT_MS })).code, 0)
      site.configure({ 'repo1-path': other })
      await refused(other, /belongs to another cluster/)
    },
  )

  told(
    'when the disk of the repository is full, a backup fails with the reason, the recovery window ends at the last archived commit, and existing backups stay intact',
    async () => {
      const early = await mark()
      await archived()
      const kept = files().filter((path) => !path.includes('backup.info'))
      const before = digests(kept)
      const filler = join(site.repository, 'filler')
      assert.throws(() => writeFileSync(filler, Buffer.alloc(101 * 2 ** 20)), /ENOSPC/)
      const late = await mark()
      const { intervals } = await site.windowWhen('the window ends', (one) => one.intervals.at(-1)?.isOpen === false)
      const untilMs = intervals.at(-1)?.untilMs ?? 0
      assert.ok(early.atMs <= untilMs && untilMs < late.atMs)
      assert.match(await ordered('--make', 'full'), /No space left on device|was not archived/)
      assert.equal((await site.clone(late.atMs, MARKS)).values, null)
      const newest = await site.clone(null, MARKS)
      assert.deepEqual([newest.code, newest.values], [1, [early.id]])
      assert.deepEqual(digests(kept), before)
      rmSync(filler)
      await archived()
      assert.deepEqual((await site.clone(late.atMs, MARKS)).values, [late.id])
    },
  )
}

describe('a damaged repository', { skip }, () => {
  before(async () => {
    const repository = {
      'repo1-cipher-type': 'aes-256-cbc',
      'repo1-cipher-pass': 'right-secret',
      'archive-timeout': '30',
    }
    site = await BackupSite.start({ members: ['n1'], storage: 'tmpfs', segmentMegabytes: 16, repository })
    primary = site.cluster.member('n1')
    await primary.sql('CREATE TABLE marks (id int)')
  })
  after(() => site?.destroy())
  missing()
  unusable()
})
