/*
 * Each change of the data directory is interrupted at each of its file operations: by a power loss, by a kill, and by an I/O error.
 * The agent's code is the real one. PostgreSQL's programs are stand-ins that write a few files, in the order of the real ones.
 */
import assert from 'node:assert/strict'
import fs, { existsSync, mkdtempSync, readdirSync, readFileSync, statSync } from 'node:fs'
import { mkdir, rm, symlink, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { after, test } from 'node:test'
import { FaultyDisks, type Image } from '../../test/support/faulty-disks.ts'
import { configOf } from '../../test/support/member.ts'
import { recordedLog } from '../../test/support/server.ts'
import { swapBack, swapIn } from '../backup/swap.ts'
import type { PostgresqlConfig } from '../config/types.ts'
import { aborted } from '../ports/clock.ts'
import type { Upstream } from '../ports/upstream.ts'
import { ReplicaCopies } from '../postgres/clone/clone.ts'
import { createContext } from '../postgres/context.ts'
import { LocalDataDirectory } from '../postgres/data-directory.ts'
import { errorText, syncDirectory } from '../postgres/files.ts'
import { type RecoveryParts, ServerRecovery } from '../postgres/rewind/server-recovery.ts'
import { StartGuard } from '../postgres/rewind/start-guard.ts'
import { UnfinishedWorkMarker } from '../postgres/unfinished-work.ts'
import { finishOrUndoWalMove, moveWalToWalDir } from '../postgres/wal/wal-place.ts'
import { systemClock } from '../system/clock.ts'

const never = new AbortController().signal
const root = mkdtempSync('/dev/shm/mt-cut-')
// /proc is made to look empty. No process uses the test's data directories, and searching /proc thousands of times for one is slow.
const list = fs.readdirSync
Reflect.set(fs, 'readdirSync', (path: string, encoding?: BufferEncoding) =>
  path === '/proc' ? [] : list(path, encoding),
)
const disks = new FaultyDisks(root)
after(() => disks.close())

const [DATA, WAL, SPACE] = [join(root, 'a/data'), join(root, 'b/wal'), join(root, 'c/space')]
const SYSTEM = '7000000000000000001'
const FILES = ['pg_xact/0000', 'pg_wal/000000010000000000000001', 'pg_tblspc/1/PG_15_1/table', 'global/pg_control']
const source = {
  kind: 'member',
  member: { name: 'n2', data: { connUrl: 'postgres://127.0.0.1:1/postgres' } },
} as Upstream

async function put(path: string, text: string): Promise<void> {
  if (!existsSync(dirname(path))) await mkdir(dirname(path), { recursive: true })
  await writeFile(path, text)
}

async function fill(dataDir: string, text: string, links: Readonly<Record<string, string | undefined>> = {}) {
  await mkdir(join(dataDir, 'pg_tblspc'), { recursive: true })
  for (const [link, target] of Object.entries(links)) {
    if (target === undefined) continue
    await mkdir(target, { recursive: true })
    assert.deepEqual(readdirSync(target), [], `${target} is not empty`)
    await symlink(target, join(dataDir, link))
  }
  await mkdir(join(dataDir, 'pg_wal/archive_status'), { recursive: true })
  await put(join(dataDir, 'PG_VERSION'), '15')
  for (const file of FILES) await put(join(dataDir, file), text)
}

async function syncTree(path: string): Promise<void> {
  if (statSync(path).isDirectory()) for (const name of readdirSync(path)) await syncTree(join(path, name))
  await syncDirectory(path)
}

/** Stands in for a PostgreSQL program, and returns its output. */
async function program([name, ...args]: readonly string[]): Promise<string> {
  if (name === 'pg_controldata') return `Database cluster state: shut down\nDatabase system identifier: ${SYSTEM}`
  if (name === 'postgres') return args[0] === '--version' ? 'postgres (PostgreSQL) 15.1' : ''
  if (name === 'initdb') await syncTree(DATA)
  if (name === 'pg_basebackup') {
    const wal = args.find((arg) => arg.startsWith('--waldir='))?.split('=')[1]
    await fill(DATA, 'new', { pg_wal: wal, 'pg_tblspc/1': SPACE })
  }
  if (name === 'delta') for (const file of FILES) await put(join(DATA, file), 'new')
  if (args[0] === '--help') return ''
  // Once pg_control is the new one, pg_rewind says "no rewind required" and changes nothing.
  if (name === 'pg_rewind' && textOf(join(DATA, 'global/pg_control')) !== 'new') {
    // The size changes too, because two writes can have the same time stamp.
    for (const file of FILES.slice(0, -1)) await put(join(DATA, file), 'new\n')
    await rm(join(DATA, 'matriarch.unfinished'), { force: true })
    await put(join(DATA, 'backup_label'), 'BACKUP METHOD: pg_rewind')
    await put(join(DATA, 'global/pg_control'), 'new')
  }
  return ''
}

function agent(postgresql: Partial<PostgresqlConfig> = {}) {
  const config = configOf('n1', dirname(DATA), 1, '', { parameters: { fsync: 'on' }, postgresql })
  // Retries run at once, and the watchers that poll in the background sleep until they are aborted.
  const sleep = async (_: number, signal: AbortSignal) => void (signal === never || (await aborted(signal)))
  const context = createContext({ config: () => config, clock: { ...systemClock, sleep }, log: recordedLog() })
  context.commands.run = (argv) =>
    program(argv).then(
      (stdout) => ({ code: 0, stdout, stderr: '', failure: null }),
      (error: unknown) => ({ code: 1, stdout: '', stderr: errorText(error), failure: null }),
    )
  const nothing = async () => null
  const query = async (sql: string) => ({ kind: 'rows', rows: sql.includes('AS place') ? [{ place: SPACE }] : [] })
  const base = {
    ...context,
    unfinishedMarker: () => new UnfinishedWorkMarker(DATA, []),
    connector: { connection: () => ({ query, close: nothing }) },
    passwordFile: { withTemporaryFile: (_: unknown, use: (env: object) => unknown) => use({}) },
    server: { isAlive: () => false, setRole: nothing, setState: nothing },
    files: { majorVersion: 150000, configureAsStandby: nothing, repairFilesAfterCopy: nothing },
    backlog: { beforeRewind: nothing },
  } as unknown as RecoveryParts
  const dataDirectory = new LocalDataDirectory(base, base.server, async () => {})
  const parts = { ...base, dataDirectory, guard: new StartGuard(base, base.server) }
  const recovery = new ServerRecovery(parts)
  recovery.suspectFile = nothing
  recovery.rewindSource = async () =>
    ({ kind: 'primary', systemIdentifier: SYSTEM, timeline: 2, lsn: 0, history: [] }) as never
  return { ...parts, recovery, copies: new ReplicaCopies(parts) }
}

const textOf = (path: string): string => (existsSync(path) ? readFileSync(path, 'utf8').trim() : 'missing')
/** Returns `old` if all files have the old data, `new` if all have the new data, and a mixture otherwise. */
const contents = (dataDir: string): string => [...new Set(FILES.map((file) => textOf(join(dataDir, file))))].join('+')

/** Returns the data on which the next agent would start PostgreSQL. */
async function started(): Promise<string> {
  const { guard, dataDirectory } = agent()
  if ((await guard.startForbidden(false)) !== null) return 'nothing'
  return (await dataDirectory.inspect()).kind === 'empty' ? 'nothing' : contents(DATA)
}

async function copyIfEmpty(): Promise<void> {
  const { copies, dataDirectory, guard, log } = agent()
  await guard.cleanUp('leader')
  if ((await dataDirectory.inspect()).kind === 'empty')
    assert.ok(await copies.make({ source }, never), JSON.stringify(log))
}

interface Change {
  readonly prepare: () => Promise<void>
  /** @returns whether the change of the data directory reports success */
  readonly run: () => Promise<boolean>
  readonly check: (isDone: boolean, hadError: boolean) => Promise<void>
}

async function interruptEverywhere({ prepare, run, check }: Change): Promise<void> {
  disks.boot(['a', 'b', 'c'].map((disk) => [disk, 'directory', '']))
  await prepare()
  await syncTree(root)
  const [start = []] = disks.afterPowerLoss()
  const losses = new Map<string, { image: Image; when: string; isDone: boolean }>()
  const cutPower = (when: string, isDone: boolean): void => {
    for (const image of disks.afterPowerLoss()) {
      // States of the disk that differ only in random names, times and fingerprints count as one case.
      const key = JSON.stringify([image, isDone]).replace(/[0-9a-fT]{8,}|boot \d+/g, '')
      if (!losses.has(key)) losses.set(key, { image, when, isDone })
    }
  }
  const attempt = async (beforeStep: (step: string) => void): Promise<boolean> => {
    disks.boot(start)
    disks.beforeStep = beforeStep
    const isDone = await run().catch(() => false)
    disks.beforeStep = () => {}
    return isDone
  }
  const judge = (when: string, isDone: boolean): Promise<void> =>
    check(isDone, when.includes('error at')).catch((error: unknown) => assert.fail(`${when}: ${errorText(error)}`))

  const steps: string[] = []
  assert.ok(await attempt((step) => cutPower(`before step ${steps.push(step)}, ${step}`, false)), steps.join('\n'))
  assert.ok(steps.length > 1)
  cutPower('at the end', true)
  for (const [at, step] of steps.entries())
    for (const fault of ['error', 'kill']) {
      let count = -1
      const isDone = await attempt(() => {
        count += 1
        if (fault === 'kill' ? count >= at : count === at) throw Object.assign(new Error('EIO'), { code: 'EIO' })
      })
      const when = `${fault} at step ${at + 1}, ${step}`
      if (fault === 'error') cutPower(`after an ${when}`, isDone)
      await judge(when, isDone && fault === 'error')
    }
  for (const { image, when, isDone } of losses.values()) {
    disks.boot(image)
    await judge(`power loss ${when}`, isDone)
  }
}

const onThreeDisks = (): Promise<void> => fill(DATA, 'old', { pg_wal: WAL, 'pg_tblspc/1': SPACE })

async function isWholeAndComesBack(isDone: boolean, hadError: boolean): Promise<void> {
  assert.match(await started(), isDone ? /^new$/ : /^(old|new|nothing)$/)
  await copyIfEmpty()
  assert.match(await started(), /^(old|new)$/)
  // After an I/O error the WAL may be elsewhere, because a WAL directory that cannot be recorded or created does not prevent a copy.
  if (!hadError) assert.notEqual(textOf(join(WAL, '000000010000000000000001')), 'missing', 'the WAL is on its own disk')
}

test('after an interrupted rewind, PostgreSQL is never started on half-rewound data, and a second rewind or a new copy repairs the data', () =>
  interruptEverywhere({
    prepare: onThreeDisks,
    run: async () => (await agent().recovery.rewind(source, never)).kind === 'done',
    async check(isDone) {
      assert.match(await started(), isDone ? /^new$/ : /^(old|new|nothing)$/)
      await agent().recovery.rewind(source, never)
      await copyIfEmpty()
      assert.equal(await started(), 'new')
    },
  }))

test('if moving half-rewound data aside is interrupted, the data are not lost and PostgreSQL is not started on them', () =>
  interruptEverywhere({
    prepare: () =>
      onThreeDisks().then(() => agent().unfinishedMarker().write({ kind: 'rewind', fingerprint: '', timeline: 2 })),
    run: async () => /moved aside/.test((await agent().guard.startForbidden(true)) ?? ''),
    async check(_, hadError) {
      assert.equal(await started(), 'nothing')
      await agent().guard.startForbidden(true)
      await isWholeAndComesBack(false, hadError)
      assert.equal(contents(`${DATA}.failed`), 'old')
    },
  }))

test('PostgreSQL is never started on an interrupted copy, and the old data stay whole in the directory to which they were moved', () =>
  interruptEverywhere({
    prepare: onThreeDisks,
    run: () =>
      agent()
        .copies.setOldDataAside('replaced')
        .then(() => agent().copies.make({ source }, never)),
    async check(isDone, hadError) {
      await isWholeAndComesBack(isDone, hadError)
      // If the leader's position cannot be noted in the old data, they are kept for good.
      const moved = hadError ? /^data\.(replaced|kept)-/ : /^data\.replaced-/
      const old = readdirSync(dirname(DATA)).find((name) => moved.test(name)) ?? 'data'
      assert.equal(contents(join(dirname(DATA), old)), 'old')
    },
  }))

test('after an interrupted deletion of the data directory, PostgreSQL is never started on the partly deleted data', () =>
  interruptEverywhere({
    prepare: onThreeDisks,
    run: () =>
      agent()
        .dataDirectory.remove()
        .then(() => true),
    check: (_, hadError) => isWholeAndComesBack(false, hadError),
  }))

test('if a replica method updates the existing files without fsync, the copy is reported as finished only when those files are on disk', () =>
  interruptEverywhere({
    prepare: onThreeDisks,
    run: () =>
      agent({ methodSections: { delta: { keep_data: true } } }).copies.make(
        { source, methods: ['delta'], incomplete: { kind: 'copy', evidence: 'a new copy' } },
        never,
      ),
    async check(isDone, hadError) {
      if ((await started()) === 'new') assert.equal((await agent().recovery.readIncompleteWalMarker())?.kind, 'copy')
      await isWholeAndComesBack(isDone, hadError)
    },
  }))

test('an interrupted move of pg_wal to its own directory loses no WAL, and leaves no second copy when it is repeated', () =>
  interruptEverywhere({
    prepare: () => fill(DATA, 'old'),
    run: () => moveWalToWalDir(agent({ walDir: dirname(WAL) }), never).then(() => true),
    async check() {
      await finishOrUndoWalMove(DATA)
      assert.equal(await started(), 'old')
      await moveWalToWalDir(agent({ walDir: dirname(WAL) }), never)
      assert.deepEqual([contents(DATA), readdirSync(dirname(WAL)).length], ['old', 1])
    },
  }))

async function withRestoredData(): Promise<void> {
  await onThreeDisks()
  await put(join(DATA, 'postgresql.conf'), 'of today')
  await fill(`${DATA}.restored`, 'new')
  for (const name of ['postgresql.conf', 'pg_hba.conf']) await put(join(`${DATA}.restored`, name), 'of the copy')
  await put(`${DATA}.restored/pg_wal/00000002.history`, '1\t0/3000000\tbefore 2020\n')
}

test('if putting restored data in place is interrupted, the old data can be brought back, and restored data that are in place have the current settings and a history file to archive', () =>
  interruptEverywhere({
    prepare: withRestoredData,
    run: () => swapIn(DATA, 0).then(() => true),
    async check(isDone) {
      assert.match(await started(), isDone ? /^new$/ : /^(old|new|nothing)$/)
      const names = ['postgresql.conf', 'pg_hba.conf', 'pg_wal/archive_status/00000002.history.ready']
      if (contents(DATA) === 'new')
        assert.deepEqual(
          names.map((name) => textOf(join(DATA, name))),
          ['of today', 'missing', ''],
        )
      await swapBack(DATA)
      assert.equal(await started(), 'old')
    },
  }))

test('the rollback of a restore ends on the old data, even if it is interrupted and repeated, or the power fails after it', () =>
  interruptEverywhere({
    prepare: () => withRestoredData().then(() => swapIn(DATA, 0)),
    run: () => swapBack(DATA),
    async check(isDone) {
      if (!isDone) await swapBack(DATA)
      assert.equal(await started(), 'old')
    },
  }))
