import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MemberProblems } from '../cluster/reports/member-problem.ts'
import { parseBackupPlan } from '../cluster/settings/backup-plan.ts'
import type { Instant } from '../cluster/time.ts'
import type { Archiving } from '../cluster/wal/archiving.ts'
import { lsn } from '../cluster/wal/lsn.ts'
import { type CopyMark, timeline } from '../cluster/wal/timeline.ts'
import { segmentName } from '../cluster/wal/wal-segment.ts'
import type { Clock } from '../ports/clock.ts'
import { Scheduler } from '../ports/scheduler.ts'
import { ArchiveReader } from './archive-reader.ts'
import type { Backup, Repository } from './core/repository.ts'
import { type BackupFacts, BackupScheduler } from './scheduler.ts'
import type { BackupTool } from './tools/port.ts'

const quiet = { debug: () => {}, info: () => {}, warning: () => {}, error: () => {}, critical: () => {} }
const MB16 = 16 * 2 ** 20
const ARCHIVING: Archiving = {
  state: 'working',
  sinceMs: 0,
  file: null,
  lastArchivedMs: null,
  waitingFiles: 0,
  waitingBytes: 0,
}
const DATABASE = { systemIdentifier: '7', version: '15' }

/** A fake repository and the members that use it. A backup runs until the test calls `finish`. */
class Site {
  checkpoint: Promise<unknown> = Promise.resolve()
  nowMs = Date.parse('2026-12-17T12:00:00Z')
  repository: Repository = { backups: [], database: DATABASE, problem: null }
  reason: string | null = null
  hasRoom = true
  /** If this is set, every backup fails with this message. */
  backupFailure: string | null = null
  hasHost = false
  tests = 0
  listingMs = 0
  /** The numbers of the segments in the archive. */
  readonly segments = new Set<number>()
  #written = 0
  /** The labels of the backups that fail their test. */
  readonly bad = new Set(['bad'])
  readonly writers: string[] = []
  readonly begun: string[] = []
  /** For each request to archive the missing history files, the label of the backup that was the newest at that time. */
  readonly completed: unknown[] = []
  #finish: (() => void) | null = null

  readonly clock: Clock = {
    now: () => this.nowMs as Instant,
    wallMs: () => this.nowMs,
    sleep: async () => {},
    deadline: (_deadline, parent) => ({ signal: parent ?? new AbortController().signal, done: () => {} }),
  }
  readonly #tool: BackupTool = {
    name: 'pgbackrest',
    archive: {
      list: async (_places, onFile) => {
        this.nowMs += this.listingMs
        for (const number of this.segments)
          onFile({ name: `${segmentName('00000001', number, MB16)}.gz`, bytes: 1, archivedMs: this.nowMs })
        return { kind: 'done', output: '' }
      },
      segment: async () => ({ kind: 'failed', reason: 'not in this test' }),
    },
    writers: {
      listCommand: [],
      list: async () => this.writers,
      add: async (id) => {
        if (!this.writers.includes(id)) this.writers.push(id)
        return { kind: 'done', output: '' }
      },
    },
    stanza: 'orders',
    list: async () =>
      this.reason === null ? { kind: 'read', repository: this.repository } : { kind: 'unknown', reason: this.reason },
    createStanza: async (_source, _signal, how) => {
      this.begun.push(how === 'upgrade' ? 'stanza-upgrade' : 'stanza')
      this.repository = { ...this.repository, database: DATABASE }
      return { kind: 'done', output: '' }
    },
    backup: (type, _source, signal) => {
      this.begun.push(type)
      if (this.hasHost) return Promise.resolve({ kind: 'elsewhere' })
      if (this.backupFailure !== null) return Promise.resolve({ kind: 'failed', reason: this.backupFailure })
      const startMs = this.nowMs
      return new Promise((resolve) => {
        signal.addEventListener('abort', () => resolve({ kind: 'failed', reason: 'cancelled' }))
        this.#finish = () => {
          const made: Backup = {
            label: `b${this.repository.backups.length}`,
            type,
            startMs,
            stopMs: this.nowMs,
            bytes: 1,
            storedBytes: 1,
            ...this.ownWal(),
            hasErrors: false,
            test: null,
          }
          this.repository = { ...this.repository, backups: [...this.repository.backups, made] }
          resolve({ kind: 'done', output: '' })
        }
      })
    },
    fetch: async () => ({ kind: 'done', output: '' }),
    restore: async () => ({ kind: 'done', output: '' }),
    histories: async () => new Map(),
    completeHistories: async ({ backups }) => {
      this.completed.push(backups.at(-1)?.label)
      return { kind: 'failed', reason: 'no room' }
    },
    recordTest: async ({ label }, test) => {
      const backups = this.repository.backups.map((one) => (one.label === label ? { ...one, test } : one))
      this.repository = { ...this.repository, backups }
      return { kind: 'done', output: '' }
    },
  }

  /** @returns the number of a new segment */
  write(isArchived = true): number {
    this.#written += 1
    if (isArchived) this.segments.add(this.#written)
    return this.#written
  }

  ownWal(): Pick<Backup, 'timeline' | 'start' | 'stopLsn'> {
    this.write()
    const number = this.write()
    const start = { segment: segmentName('00000001', number, MB16), lsn: lsn(number * MB16 + 40) }
    return { timeline: timeline(1), start, stopLsn: lsn(start.lsn + 200) }
  }

  isArchivingUnnoticed = false

  member(more: Partial<BackupFacts> = {}, mark: CopyMark | null = null) {
    const facts = {
      scope: 'orders',
      plan: parseBackupPlan({ incremental: 'every hour', test_restore: 'every week' }),
      leads: true,
      runsRestoreTests: false,
      source: { dataDir: '/data', port: '5432', socketDir: null, user: 'postgres', password: null },
      systemIdentifier: '7',
      major: '15',
      archiving: ARCHIVING as Archiving | null,
      timeline: timeline(1),
      replayedLsn: null,
      binDir: '',
      ...more,
    }
    const problems = new MemberProblems()
    const keeper = new BackupScheduler({
      clock: this.clock,
      log: quiet,
      problems,
      facts: () => facts,
      runTask: (name) => tasks.run(name),
      tool: () => this.#tool,
      claimant: async () =>
        mark && { mark, timelines: [1, 2], promotedMs: null, holdsWalBack: true, archiveTimeoutMs: 1 },
      recordWriterRefusal: async () => {},
      reader: { read: (...args) => new ArchiveReader().read(...args), lastCommit: async () => null },
      archiveWal: async () => null,
      isArchivingOn: async () => facts.archiving !== null || this.isArchivingUnnoticed,
      awaitCheckpoint: () => this.checkpoint,
      test: async (_tool, { label }) => {
        this.tests += 1
        if (!this.hasRoom) return { kind: 'not made', reason: '/ has 1 MB free' }
        return this.bad.has(label) ? { kind: 'bad', reason: 'invalid page' } : { kind: 'good' }
      },
    })
    const { signal } = new AbortController()
    const tasks: Scheduler = new Scheduler({ backups: keeper.job }, { clock: this.clock, log: quiet, problems, signal })
    return { facts, problems, keeper, tasks }
  }

  async cycle({ tasks }: ReturnType<Site['member']>, laterMs = 0): Promise<void> {
    this.nowMs += laterMs
    await tasks.afterCycle()
    await settled()
  }

  async finish(): Promise<void> {
    this.#finish?.()
    this.#finish = null
    await settled()
  }
}

const settled = () => new Promise((resolve) => setImmediate(resolve))

test('a backup after a promotion begins only when the first checkpoint is done', async () => {
  const site = new Site()
  let finish = (): void => {}
  site.checkpoint = new Promise<void>((resolve) => {
    finish = resolve
  })
  await site.cycle(site.member())
  assert.deepEqual(site.begun, [])
  finish()
  await settled()
  assert.deepEqual(site.begun, ['full'])
})

test('the next leader repeats a backup that was interrupted, but not one that was finished', async () => {
  const site = new Site()
  const [first, second] = [site.member(), site.member({ leads: false })]
  await site.cycle(first)
  await site.cycle(second)
  assert.deepEqual(site.begun, ['full'], 'only the leader makes it')
  first.facts.leads = false
  second.facts.leads = true
  await site.cycle(first, 1000)
  await site.cycle(second)
  assert.deepEqual(site.begun, ['full', 'full'])
  await site.finish()
  second.facts.leads = false
  first.facts.leads = true
  await site.cycle(second, 1000)
  await site.cycle(first)
  assert.deepEqual(site.begun, ['full', 'full'], 'the new leader finds it in the repository')
  await site.cycle(first, 3_600_000)
  assert.equal(site.begun.at(-1), 'incremental')
  first.keeper.end()
})

test('a repository that cannot be used is reported and tried again later, and no backup starts', async () => {
  const site = new Site()
  const leader = site.member()
  site.reason = 'no answer within 60 s'
  await site.cycle(leader)
  assert.match(leader.problems.list[0]?.text ?? '', /the repository cannot be read: no answer within 60 s/)
  site.reason = null
  await site.cycle(leader, 1000)
  assert.deepEqual(site.begun, [])
  await site.cycle(leader, 60_000)
  assert.deepEqual(site.begun, ['full'])
  await site.finish()
  assert.deepEqual(leader.problems.list, [])
  const upgraded = site.member({ major: '17' })
  await site.cycle(upgraded)
  assert.match(upgraded.problems.list[0]?.text ?? '', /stanza-upgrade/)
  assert.deepEqual(site.begun, ['full'])
})

test('a missing stanza is created, and a backup that fails its restore test stays reported as a problem even after a new backup has been made', async () => {
  const site = new Site()
  site.repository = { backups: [], database: null, problem: null }
  const leader = site.member({ runsRestoreTests: true })
  await site.cycle(leader)
  await site.finish()
  assert.deepEqual(site.begun, ['stanza', 'full'])
  const [made] = site.repository.backups
  assert.ok(made)
  site.repository = { ...site.repository, backups: [{ ...made, label: 'bad' }] }
  await site.cycle(leader, 300_000)
  assert.equal(site.repository.backups[0]?.test?.problem, 'invalid page')
  await site.cycle(leader, 300_000)
  assert.match(leader.problems.list[0]?.text ?? '', /the backup bad cannot be used: invalid page/)
  assert.deepEqual(site.begun, ['stanza', 'full', 'full'], 'it is replaced')
  await site.finish()
  assert.match(leader.problems.list[0]?.text ?? '', /the backup bad cannot be used/, 'until a test has passed')
  assert.equal(leader.keeper.begin('incremental').ok, true)
  assert.equal(leader.keeper.begin('test').ok, false, 'one at a time')
  leader.keeper.end()
})

test('a restore test without disk space is reported, is not retried constantly, and delays no backup', async () => {
  const site = new Site()
  site.hasRoom = false
  const leader = site.member({ runsRestoreTests: true })
  await site.cycle(leader)
  await site.finish()
  for (let i = 0; i < 5; i++) await site.cycle(leader, 300_000)
  assert.equal(site.tests, 1)
  assert.match(leader.problems.list[0]?.text ?? '', /no test restore was made: \/ has 1 MB free/)
  await site.cycle(leader, 3_600_000)
  assert.equal(site.begun.at(-1), 'incremental')
  site.hasRoom = true
  await site.finish()
  await site.cycle(leader, 300_000)
  assert.deepEqual([site.tests, leader.problems.list], [2, []])
  leader.keeper.end()
})

test('if only the repository host can make backups, the agent runs restore tests on them, and reports a backup that is overdue', async () => {
  const site = new Site()
  site.hasHost = true
  const leader = site.member({ runsRestoreTests: true })
  await site.cycle(leader)
  assert.match(leader.problems.list[0]?.text ?? '', /host of the repository has not made the one that was due at 2026-/)
  const made = (label: string): Backup => {
    const atMs = site.nowMs
    const size = { bytes: 1, storedBytes: 1, ...site.ownWal() }
    return { label, type: 'full', startMs: atMs, stopMs: atMs, ...size, hasErrors: false, test: null }
  }
  site.repository = { ...site.repository, backups: [made('a')] }
  await site.cycle(leader, 60_000)
  assert.deepEqual([leader.problems.list, site.tests, site.begun], [[], 1, ['full']])
  for (let hour = 0; hour < 11; hour++) await site.cycle(leader, 3_600_000)
  assert.deepEqual([leader.problems.list, site.begun], [[], ['full']], 'it has time, and nothing is tried here')
  for (let hour = 0; hour < 3; hour++) await site.cycle(leader, 3_600_000)
  assert.match(leader.problems.list[0]?.text ?? '', /an incremental backup has failed: the host of the repository/)
  assert.match(leader.keeper.begin('full').text, /has begun/)
  await settled()
  assert.match(leader.problems.list[0]?.text ?? '', /a full backup has failed: only the host .*: begin it there/)
  leader.keeper.end()
})

test('the stanza is upgraded after an upgrade in place, unless it belongs to another cluster', async () => {
  const site = new Site()
  site.repository = { ...site.repository, database: { systemIdentifier: '6', version: '13' } }
  await site.cycle(site.member({ formerSystemIdentifier: '5' }))
  assert.deepEqual(site.begun, [])
  await site.cycle(site.member({ formerSystemIdentifier: '6' }))
  assert.deepEqual(site.begun, ['stanza-upgrade', 'full'])
})

test('a corrected backup section is tried at once, without the backoff that the wrong section has caused', async () => {
  const site = new Site()
  const leader = site.member()
  site.reason = 'no such stanza'
  await site.cycle(leader)
  site.reason = null
  leader.facts.plan = parseBackupPlan({ stanza: 'right' })
  await site.cycle(leader, 1000)
  assert.deepEqual(site.begun, ['full'])
  leader.keeper.end()
})

test('with backup.external the agent makes no backup although pgBackRest would allow it', async () => {
  const site = new Site()
  const leader = site.member({ plan: parseBackupPlan({ external: true }) })
  await site.cycle(leader)
  assert.deepEqual(site.begun, [])
  assert.match(leader.problems.list[0]?.text ?? '', /has not made the one that was due/)
})

test("backups continue while another of pgBackRest's repositories is broken, and the broken repository is reported", async () => {
  const site = new Site()
  site.repository = { ...site.repository, otherProblem: 'repo2: Permission denied' }
  const leader = site.member()
  await site.cycle(leader)
  await site.finish()
  assert.deepEqual([site.begun, leader.problems.list[0]?.text], [['full'], 'repo2: Permission denied'])
})

test("if a backup fails while another of pgBackRest's repositories is broken, the problem names the broken repository first", async () => {
  const site = new Site()
  site.repository = { ...site.repository, otherProblem: 'repo2: Permission denied' }
  site.backupFailure = 'WAL segment 000000010000000000000002 was not archived'
  const leader = site.member()
  await site.cycle(leader)
  assert.match(
    leader.problems.list[0]?.text ?? '',
    /failed: repo2: Permission denied\. .*pgbackrest.conf\. WAL segment/,
  )
})

test('the report shows whether a requested backup is running, done, or cancelled by a demotion', async () => {
  const site = new Site()
  const member = site.member()
  const { keeper } = member
  const budget = { deadline: 0 as Instant, signal: new AbortController().signal }
  const requested = async () => (await keeper.report(budget))?.['requested']
  keeper.begin('full')
  await settled()
  assert.deepEqual(await requested(), { work: 'full', state: 'running', reason: null })
  assert.equal(keeper.running?.operation, 'full backup')
  await site.finish()
  assert.deepEqual([await requested(), keeper.running], [{ work: 'full', state: 'done', reason: null }, null])
  site.hasRoom = false
  keeper.begin('test')
  await settled()
  assert.match(JSON.stringify(await requested()), /"failed".*1 MB free/)
  keeper.begin('incremental')
  await settled()
  member.facts.leads = false
  await site.cycle(member)
  assert.match(JSON.stringify(await requested()), /"incremental".*"failed".*cancelled/)
})

const codes = ({ problems }: ReturnType<Site['member']>): readonly string[] => problems.list.map(({ code }) => code)
const WEEKLY = parseBackupPlan({ test_restore: 'every week' })

test('no backup begins before archive_mode is in effect, and the first one right after the restart', async () => {
  const site = new Site()
  site.repository = { backups: [], database: null, problem: null }
  const leader = site.member({ archiving: null })
  await site.cycle(leader)
  leader.keeper.begin('full')
  await settled()
  assert.deepEqual(site.begun, ['stanza'])
  assert.match(leader.problems.list[0]?.text ?? '', /no backup can be made: archive_mode is not in effect/)
  leader.facts.archiving = ARCHIVING
  await site.cycle(leader, 1000)
  await site.finish()
  assert.deepEqual([site.begun, codes(leader)], [['stanza', 'full'], []])
})

test('a leader that was promoted since its last observation does not report that archiving is off', async () => {
  const site = new Site()
  site.isArchivingUnnoticed = true
  const leader = site.member({ archiving: null })
  await site.cycle(leader)
  await site.finish()
  assert.deepEqual([site.begun, codes(leader)], [['full'], []])
})

test('a backup that fails its restore test is replaced and the new one is tested, but after two failures in a row only a problem is reported', async () => {
  for (const [bad, problems] of [
    [['b0'], []],
    [['b0', 'b1'], ['backup_fails']],
  ] as const) {
    const site = new Site()
    for (const label of bad) site.bad.add(label)
    const leader = site.member({ runsRestoreTests: true, plan: WEEKLY })
    for (let i = 0; i < 8; i++) {
      await site.cycle(leader, 300_000)
      await site.finish()
    }
    assert.deepEqual([site.begun, site.tests, codes(leader)], [['full', 'full'], 2, problems])
    assert.equal(leader.keeper.figures()?.window?.intervals.length, 2 - bad.length)
    assert.equal(leader.keeper.figures()?.ageSeconds === null, bad.length === 2)
  }
})

test('a gap in the archive that closes by itself causes no backup, while a lasting one causes a backup at once and is reported for a day', async () => {
  const site = new Site()
  const leader = site.member({ plan: WEEKLY })
  await site.cycle(leader)
  await site.finish()
  site.write()
  const late = [site.write(false), site.write(false)]
  site.write()
  await site.cycle(leader, 300_000)
  assert.equal(leader.keeper.figures()?.window?.gaps.length, 1)
  for (const number of late) {
    site.segments.add(number)
    await site.cycle(leader, 30_000)
  }
  assert.deepEqual([site.begun, codes(leader), leader.keeper.figures()?.window?.gaps], [['full'], [], []])

  site.write(false)
  site.write()
  await site.cycle(leader, 300_000)
  await site.cycle(leader, 30_000)
  assert.deepEqual([site.begun, codes(leader)], [['full', 'incremental'], ['archive_gap']])
  assert.match(leader.problems.list[0]?.text ?? '', /WAL 000000010000000000000007 is missing.*until a new backup/)
  await site.finish()
  const next = site.member({ plan: WEEKLY })
  await site.cycle(next, 23 * 3_600_000)
  assert.match(next.problems.list[0]?.text ?? '', /000000010000000000000007.*A backup protects all that is newer/)
  await site.cycle(next, 2 * 3_600_000)
  assert.deepEqual([site.begun.length, codes(next), next.keeper.figures()?.window?.gaps.length], [2, [], 1])
})

test('a gap in the WAL archive causes a new backup without delay, even if listing the archive takes a minute', async () => {
  const site = new Site()
  const leader = site.member({ plan: WEEKLY })
  await site.cycle(leader)
  await site.finish()
  site.write(false)
  site.write()
  site.listingMs = 60_000
  await site.cycle(leader, 300_000)
  await site.cycle(leader, 30_000)
  assert.deepEqual([site.begun, codes(leader)], [['full', 'incremental'], ['archive_gap']])
})

test('a restore test fails if the WAL archive has a gap after the backup, and the recovery window is unknown if the repository belongs to another cluster', async () => {
  const site = new Site()
  const leader = site.member({ plan: WEEKLY })
  await site.cycle(leader)
  await site.finish()
  site.write(false)
  site.write()
  leader.keeper.begin('test')
  await settled()
  const report = await leader.keeper.report({ deadline: 0 as Instant, signal: new AbortController().signal })
  assert.match(JSON.stringify(report?.['requested']), /"failed".*the archive lacks WAL 000000010000000000000003/)
  site.repository = { ...site.repository, database: { ...DATABASE, systemIdentifier: '8' } }
  await site.cycle(leader, 300_000)
  const window = leader.keeper.figures()?.window
  assert.deepEqual(window?.intervals, [])
  assert.match(window.unknown ?? '', /belongs to another cluster/)
})

const COPY: CopyMark = { id: 'copy', forkedAbove: 1 }

/** Sets up a repository with a fresh backup of the source, which is the cluster that the tested one was copied from. */
async function siteOfSource(): Promise<Site> {
  const site = new Site()
  await site.cycle(site.member())
  await site.finish()
  site.begun.length = 0
  return site
}

test('no member of a copied cluster makes, tests or reports a backup in the repository of its source', async () => {
  const site = await siteOfSource()
  const [leader, replica] = [site.member({}, COPY), site.member({ leads: false, runsRestoreTests: true }, COPY)]
  await site.cycle(leader, 8 * 86_400_000)
  await site.cycle(replica)
  leader.keeper.begin('full')
  await settled()
  assert.deepEqual([site.begun, site.tests, site.writers], [[], 0, []])
  const report = await leader.keeper.report({ deadline: 0 as Instant, signal: new AbortController().signal })
  assert.deepEqual([report?.['backups'], report?.['restorable_from']], [[], null])
  assert.match(JSON.stringify(report?.['failure']), /this cluster is a copy/)
})

test('a copied cluster takes a repository over as soon as the required quiet time has passed, however long the delay between its retries has become', async () => {
  const site = await siteOfSource()
  const plan = parseBackupPlan({ take_over: new Date(site.nowMs + 40 * 60_000).toISOString() })
  site.segments.clear()
  const leader = site.member({ plan }, COPY)
  for (let minute = 0; minute < 90 && !/waits until/.test(leader.problems.list[0]?.text ?? ''); minute++)
    await site.cycle(leader, 60_000)
  assert.match(leader.problems.list[0]?.text ?? '', /The takeover waits until .* unchanged for 65 s$/)
  await site.cycle(leader, 65_000)
  assert.deepEqual(site.begun, ['full'])
  leader.keeper.end()
})

test('a copied cluster that takes a repository over makes a full backup at once, and no longer needs backup.take_over', async () => {
  const site = await siteOfSource()
  const plan = parseBackupPlan({ take_over: new Date(site.nowMs + 100_000).toISOString() })
  site.segments.clear()
  const leader = site.member({ plan }, COPY)
  await site.cycle(leader, 200_000)
  assert.deepEqual(site.writers, [], 'it watches the repository first')
  await site.cycle(leader, 70_000)
  assert.deepEqual([site.begun, site.writers], [['full'], ['ypoc', 'copy']])
  leader.keeper.end()
  const next = site.member({}, COPY)
  await site.cycle(next)
  assert.deepEqual(site.begun, ['full', 'full'])
  next.keeper.end()
})

test('a cluster that is no copy goes on making backups, even if a copied cluster is listed as a writer of its repository', async () => {
  const site = new Site()
  site.writers.push('copy')
  const leader = site.member()
  await site.cycle(leader)
  assert.deepEqual(site.begun, ['full'])
  leader.keeper.end()
})

test('a copied cluster that has had a major upgrade neither upgrades the stanza of its source nor makes a backup in it', async () => {
  const site = await siteOfSource()
  await site.cycle(site.member({ systemIdentifier: '8', formerSystemIdentifier: '7', major: '16' }, COPY))
  assert.deepEqual(site.begun, [])
})

test('with from_standby the replica makes the scheduled backups, and the leader makes the first backup and any that is overdue', async () => {
  const site = new Site()
  const plan = parseBackupPlan({ tool: 'wal-g', from_standby: true, full: 'daily 13:00' })
  const [leader, replica] = [
    site.member({ plan }),
    site.member({ plan, leads: false, runsRestoreTests: true, archiving: null }),
  ]
  const makers = async (laterMs: number, members = [replica, leader]): Promise<readonly string[]> => {
    site.nowMs += laterMs
    for (const member of members) await site.cycle(member)
    const busy = members.filter(({ keeper }) => keeper.running !== null)
    await site.finish()
    return busy.map((member) => (member === leader ? 'leader' : 'replica'))
  }
  const HOUR = 3_600_000
  site.nowMs -= 20 * HOUR
  assert.deepEqual(await makers(0), ['leader'])
  Object.assign(replica.facts, { replayedLsn: lsn(1) })
  assert.deepEqual(await makers(22 * HOUR), [], 'the replica is stuck')
  Object.assign(replica.facts, { replayedLsn: lsn(100 * MB16) })
  assert.deepEqual(await makers(HOUR), ['replica'])
  assert.deepEqual(await makers(24 * HOUR, [leader]), [])
  assert.deepEqual(await makers(12 * HOUR), ['leader'])
  leader.facts.runsRestoreTests = true
  assert.deepEqual(await makers(12 * HOUR, [leader]), ['leader'], 'it has no replica')
})

test('of two copied clusters that find a repository unused at the same time, at most one is listed as a writer', async () => {
  const site = new Site()
  const members = ['one', 'two'].map((id) => site.member({}, { id, forkedAbove: 1 }))
  await Promise.all(members.map((member) => site.cycle(member)))
  assert.ok(site.writers.filter((id) => id === 'one' || id === 'two').length <= 1, site.writers.join())
  assert.ok(site.begun.length <= 1)
  for (const { keeper } of members) keeper.end()
})

test('only the leader archives missing history files, once for each new backup, and a failure to archive them causes no problem report', async () => {
  const site = new Site()
  const [leader, replica] = [site.member(), site.member({ leads: false, runsRestoreTests: true })]
  for (const laterMs of [0, 600_000, 3_600_000]) {
    await site.cycle(leader, laterMs)
    await site.finish()
    await site.cycle(replica)
  }
  assert.deepEqual(site.completed, ['b0', 'b1'])
  assert.deepEqual(leader.problems.list, [])
})
