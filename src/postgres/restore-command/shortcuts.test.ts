import assert from 'node:assert/strict'
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import type { Role } from '../../cluster/instance.ts'
import type { Instant } from '../../cluster/time.ts'
import { timeline } from '../../cluster/wal/timeline.ts'
import type { Config } from '../../config/types.ts'
import type { ArchiveNeed } from '../../ports/archive-watch.ts'
import { systemClock } from '../../system/clock.ts'
import { withParameters } from '../parameters.ts'
import { Commands } from '../tools/command-runner.ts'
import { FRESH_MS } from './absent-files.ts'
import { type ShortcutParts, Shortcuts } from './shortcuts.ts'
import { IDLE_MS } from './stream-first.ts'

const SEGMENT = '000000010000000000000003'

/** A standby with the image's kind of command, a directory as its archive, and a clock that the test sets. */
async function standby(t: TestContext) {
  const dataDir = await mkdtemp(join(tmpdir(), 'matriarch-shortcuts-'))
  t.after(() => rm(dataDir, { recursive: true }))
  for (const folder of ['base', 'pg_wal', 'archive']) await mkdir(join(dataDir, folder))
  await writeFile(join(dataDir, 'archive-guard'), '')
  // Like pgBackRest, this answers a missing file with exit code 1 and no output.
  await writeFile(join(dataDir, 'pgbackrest'), '[ -e archive/$2 ] && cp archive/$2 $3')
  const now = {
    ms: 0,
    command: `sh ${dataDir}/archive-guard && sh pgbackrest archive-get %f %p`,
    timeoutMs: 3000,
    role: 'replica' as Role,
    need: 'beside a leader' as ArchiveNeed,
    leader: 'a',
    timeline: 1,
    isStreaming: false,
    hasBegunReplay: true,
  }
  const config = (): Config => ({ postgresql: { dataDir } }) as Config
  const parts = {
    config,
    commands: new Commands(config, systemClock),
    clock: { ...systemClock, sleep: systemClock.sleep.bind(systemClock), now: () => now.ms as Instant },
    settings: () => ({ restoreCommandTimeoutMs: now.timeoutMs }),
    server: {
      get role() {
        return now.role
      },
      watchSignal: t.signal,
    },
    files: {
      get inForce() {
        return { recoveryConf: withParameters(new Map(), { restore_command: now.command }) }
      },
    },
  }
  let onAnswer = (): void => {}
  const shortcuts = new Shortcuts(parts as unknown as ShortcutParts, () => onAnswer())
  const facts = {
    need: () => now.need,
    leader: () => now.leader,
    timelines: () => ({ current: timeline(now.timeline), parent: timeline(1), hasPrimary: true }),
  }
  // No process has this PID, so it is never busy.
  const startup = { pid: 0, startTicks: 0 }
  return {
    now,
    shortcuts,
    put: (path: string) => writeFile(join(dataDir, path), ''),
    answers: (count: number) =>
      new Promise<void>((resolve) => {
        let left = count
        onAnswer = () => void (--left === 0 && resolve())
      }),
    judge: (afterMs = 0, isCalling = false) => {
      now.ms += afterMs
      const [need, isStreaming] = [async () => now.need, async () => now.isStreaming]
      return shortcuts.judge(facts, { startup, isCalling, need, isStreaming, hasBegunReplay: () => now.hasBegunReplay })
    },
  }
}

test('a standby that cannot stream goes back to the archive, and tries again only with another leader', async (t) => {
  const { now, judge } = await standby(t)
  assert.deepEqual([await judge(), await judge(IDLE_MS - 1), await judge(1)], ['skip', 'skip', 'cannot stream'])
  assert.equal(await judge(60_000, true), 'none')
  now.leader = 'b'
  assert.equal(await judge(), 'skip')
})

test('the archive is not skipped while a standby streams, but again when its stream ends', async (t) => {
  const { now, judge } = await standby(t)
  now.isStreaming = true
  assert.deepEqual([await judge(), await judge(IDLE_MS), await judge(60_000)], ['skip', 'none', 'none'])
  assert.equal(await judge(0, true), 'skip')
})

test("the archive comes first without a leader, in a pause, with a user's command and with restore_command_timeout 0", async (t) => {
  const changes = [{ need: 'nothing' }, { need: 'missing WAL' }, { need: 'only source' }, { timeoutMs: 0 }]
  for (const change of [...changes, { command: 'pgbackrest --stanza=s archive-get %f "%p"' }]) {
    const { now, judge } = await standby(t)
    assert.equal(await judge(), 'skip')
    Object.assign(now, change)
    assert.equal(await judge(), 'none', JSON.stringify(change))
  }
})

test('a standby that lacks more than one history file gets them from the archive first', async (t) => {
  const { now, judge, put } = await standby(t)
  now.timeline = 3
  assert.equal(await judge(), 'none')
  await put('pg_wal/00000003.history')
  assert.equal(await judge(), 'skip')
})

test("a standby that starts without the leader's history file asks the archive for it before it replays", async (t) => {
  const { now, judge, put } = await standby(t)
  Object.assign(now, { timeline: 2, hasBegunReplay: false })
  assert.deepEqual([await judge(), await judge(0, true)], ['none', 'none'])
  now.hasBegunReplay = true
  assert.equal(await judge(0, true), 'skip')
  now.hasBegunReplay = false
  await put('pg_wal/00000002.history')
  assert.equal(await judge(0, true), 'skip')
})

test('a promotion skips the archive only once that is known to lack its timeline and its last segment', async (t) => {
  const cases = [
    [null, 'nothing', 'skip'],
    [null, 'missing WAL', 'none'],
    ['00000002.history', 'nothing', 'none'],
    [SEGMENT, 'nothing', 'none'],
  ] as const
  for (const [archived, need, expected] of cases) {
    const { now, shortcuts, judge, put, answers } = await standby(t)
    now.need = need
    if (archived) await put(`archive/${archived}`)
    const answered = answers(2)
    shortcuts.expectPromotion(timeline(2), SEGMENT)
    assert.equal(await judge(), 'none')
    await answered
    assert.equal(await judge(), expected, `${archived}, ${need}`)
  }
})

test('a promotion takes no failure of the repository for a missing file', async (t) => {
  const [pgBackRest, walG] = [' # pgbackrest archive-get %f %p', ' # /scripts/restore_command.sh %f %p']
  const cases = [
    [`exit 1${pgBackRest}`, 'skip'],
    [`exit 103${pgBackRest}`, 'none'],
    [`exit 74${pgBackRest}`, 'none'],
    [`exit 0${pgBackRest}`, 'none'],
    [`echo WARN: repo2 && exit 1${pgBackRest}`, 'none'],
    [`echo ERROR: in the guard >&2 && exit 1${pgBackRest}`, 'none'],
    [`echo ERROR: does not exist >&2 && exit 74${walG}`, 'skip'],
    [`exit 1${walG}`, 'none'],
  ] as const
  for (const [tool, expected] of cases) {
    const { now, shortcuts, judge, answers } = await standby(t)
    Object.assign(now, { need: 'nothing', command: now.command.replace(/&& .*/, () => `&& ${tool}`) })
    const answered = answers(2)
    shortcuts.expectPromotion(timeline(2), SEGMENT)
    await answered
    assert.equal(await judge(), expected, tool)
  }
})

test('an answer from the start of a switchover serves its promotion, but an old one does not', async (t) => {
  const { now, shortcuts, judge, put, answers } = await standby(t)
  now.need = 'nothing'
  const answered = answers(1)
  shortcuts.expectSwitchover(timeline(2))
  await answered
  assert.equal(await judge(), 'none')
  shortcuts.expectPromotion(timeline(2), null)
  assert.equal(await judge(), 'skip')
  now.role = 'promoted'
  await put('archive/00000002.history')
  const renewed = answers(1)
  assert.equal(await judge(FRESH_MS), 'none')
  await renewed
  assert.equal(await judge(), 'none')
})
