import assert from 'node:assert/strict'
import { existsSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { after, before, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { Cluster } from '../../harness/cluster.ts'
import { type CtlResult, run } from '../../harness/ctl.ts'
import type { Member } from '../../harness/member.ts'
import { giveTo, serverUser } from '../../harness/server-user.ts'
import { until } from '../../harness/wait.ts'
import { backupFile, shareRepository, withoutPgBackRest } from '../../support/pgbackrest.ts'
import { testStore } from '../../support/store.ts'
import { story, withLogs } from '../../support/story.ts'

const LIMIT_MS = 90_000
const skip = withoutPgBackRest(process.env['PGBIN'])
const envOf = (folder: string): Record<string, string> => ({ PGBACKREST_CONFIG: backupFile(folder) })

let cluster: Cluster
let leader: Member
let replica: Member

function ctl(...args: readonly string[]): Promise<CtlResult> {
  const options = { env: envOf(leader.folder), limitMs: 2 * LIMIT_MS }
  return run(cluster, cluster.programs.ctl, ['-c', leader.configFile, ...args], options)
}

async function now(): Promise<string> {
  const [row] = await leader.sql("SELECT to_char(clock_timestamp(), 'YYYY-MM-DD HH24:MI:SS.USOF') AS now")
  return String(row?.['now'])
}

async function isSuspended(): Promise<boolean> {
  return (await leader.rest('GET', '/config'))?.text.includes('strict_mode_suspended') ?? assert.fail('no answer')
}

async function isStrictAgain(ids: string): Promise<void> {
  await until('strict mode is in force again', LIMIT_MS, async () => !(await isSuspended()))
  await until('the replica has the rows', LIMIT_MS, async () => {
    const [row] = await replica.sql("SELECT string_agg(id::text, ' ' ORDER BY id) AS ids FROM kept")
    return row?.['ids'] === ids
  })
}

function told(title: string, tell: () => Promise<void>): void {
  if (skip) test(title, { skip }, () => {})
  else story(title, () => cluster, tell, 4 * LIMIT_MS)
}

before(async () => {
  if (skip) return
  cluster = await Cluster.create({
    checkout: process.cwd(),
    store: testStore(),
    scope: 'kept',
    members: ['n1', 'n2'],
    timing: { ttl: 20, loopWait: 1, retryTimeout: 5 },
    purpose: 'restore',
    dcs: { synchronous_mode: 'quorum', synchronous_mode_strict: true },
    placeOf: (_name, folder) => ({ env: envOf(folder) }),
  })
  shareRepository(cluster)
  await cluster.bootstrap(LIMIT_MS).catch((error: unknown) => assert.fail(withLogs(error, cluster)))
  ;[leader, replica] = [cluster.member('n1'), cluster.member('n2')]
  await leader.rest('PATCH', '/config', { backup: { full: 'sunday 02:00' } })
  await until('there is a backup', LIMIT_MS, async () =>
    (await leader.rest('GET', '/backups'))?.text.includes('"label"'),
  )
})
after(() => cluster?.destroy())

/** Commits until `end` aborts. @returns how many of the commits the restored server acknowledged with `synchronous_standby_names` empty */
async function unreplicatedCommits(end: AbortSignal): Promise<number> {
  const commit = `INSERT INTO written SELECT WHERE to_regclass('later') IS NULL
    RETURNING current_setting('synchronous_standby_names') AS names`
  let count = 0
  while (!end.aborted) {
    const [row] = await leader.sql(commit, [], LIMIT_MS).catch(() => [])
    if (row?.['names'] === '') count += 1
    await sleep(50)
  }
  return count
}

told(
  'in strict mode, a PITR to a time when the passwords were different rewinds the replica, and the restored leader acknowledges no commit without a standby',
  async () => {
    await leader.sql('CREATE TABLE written ()')
    await leader.sql('CREATE TABLE kept AS SELECT 1 AS id FROM pg_sleep(2)')
    const roles = await leader.sql('SELECT rolname, rolpassword FROM pg_authid WHERE rolpassword IS NOT NULL')
    const each = (password: (role: Record<string, unknown>) => unknown): string =>
      roles.map((role) => `ALTER ROLE ${String(role['rolname'])} PASSWORD '${String(password(role))}';`).join('')
    // All of this runs in one session, because no other session could log in while the passwords are changed.
    await leader.sql(`DO $$ BEGIN ${each(() => 'leaked')} COMMIT;
    CREATE TEMP TABLE moment AS SELECT to_char(clock_timestamp(), 'YYYY-MM-DD HH24:MI:SS.USOF') AS at;
    PERFORM pg_sleep(0.1); CREATE TABLE later AS SELECT at FROM moment;
    ${each((role) => role['rolpassword'])} INSERT INTO kept VALUES (2); END $$`)
    const [{ at } = {}] = await leader.sql('SELECT at FROM later')
    const ended = new AbortController()
    const writing = unreplicatedCommits(ended.signal)
    const { code, stdout, stderr } = await ctl('restore', 'kept', '--at', String(at), '--force')
    ended.abort()
    assert.equal(await writing, 0)
    assert.equal(code, 0, stdout + stderr)
    assert.match(stdout, /synchronous_mode_strict stays in force/)
    assert.doesNotMatch(stdout, /reinitialized/)
    await leader.sql('INSERT INTO kept VALUES (3)')
    await isStrictAgain('1 3')
  },
)

told(
  'with --suspend-strict-mode the restored leader commits without a standby, and repeating an interrupted restore reinitializes a replica that cannot be rewound',
  async () => {
    const kept = `${leader.dataDir}.before-restore`
    rmSync(kept, { recursive: true })
    await leader.rest('PATCH', '/config', { postgresql: { use_pg_rewind: false } })
    const at = await now()
    await leader.sql('INSERT INTO kept VALUES (4)')
    await replica.stop(LIMIT_MS)
    await until('its key has expired', LIMIT_MS, async () => (await cluster.rows()).length === 1)
    const first = await ctl('restore', 'kept', '--at', at, '--force', '--suspend-strict-mode')
    assert.equal(first.code, 0, first.stdout + first.stderr)
    await leader.sql('INSERT INTO kept VALUES (5)')
    assert.equal(await isSuspended(), true)
    await replica.start()
    await until('the replica runs', LIMIT_MS, async () => (await cluster.rows()).length === 2)

    // This builds the state that a restore leaves if it is killed after moving the old data directory away and before moving the restored one in.
    await ctl('pause', '--wait')
    await run(cluster, `${cluster.programs.postgresBin}/pg_ctl`, ['-D', leader.dataDir, '-m', 'fast', 'stop'])
    renameSync(leader.dataDir, `${leader.dataDir}.restored`)
    const note = `${leader.dataDir}.restoring`
    const target = JSON.stringify([at, null, null, null, null])
    writeFileSync(note, JSON.stringify({ pid: 2 ** 30, target, hasPaused: true }))
    giveTo(serverUser(), note)
    assert.match((await ctl('restore', 'kept', '--at', '2020-01-01 00:00:00+00')).stderr, /again with the same target/)
    const { code, stdout, stderr } = await ctl('restore', 'kept', '--at', at, '--force')
    assert.equal(code, 0, stdout + stderr)
    assert.match(stdout, /takes it up[^]*n2 cannot be rewound, and is reinitialized/)
    assert.ok(existsSync(kept) && !existsSync(note))
    await isStrictAgain('1 3 5')
  },
)

told('a restore that waits for a standby can be interrupted, and repeated with --suspend-strict-mode', async () => {
  rmSync(`${leader.dataDir}.before-restore`, { recursive: true })
  const at = await now()
  await leader.sql('INSERT INTO kept VALUES (6)')
  await replica.stop(LIMIT_MS)
  await until('its key has expired', LIMIT_MS, async () => (await cluster.rows()).length === 1)
  const waiting = ctl('restore', 'kept', '--at', at, '--force')
  const pid = await until('it has resumed the cluster', LIMIT_MS, () => {
    const note = JSON.parse(readFileSync(`${leader.dataDir}.restoring`, 'utf8'))
    return note.hasResumed === true && Number(note.pid)
  })
  const commit = leader.sql('INSERT INTO kept VALUES (7)', [], 2 * LIMIT_MS)
  const held = "SELECT FROM pg_stat_activity WHERE wait_event = 'SyncRep'"
  await until('the commit waits', LIMIT_MS, async () => (await leader.sql(held)).length > 0)
  process.kill(pid, 'SIGINT')
  assert.notEqual((await waiting).code, 0)
  const { code, stdout, stderr } = await ctl('restore', 'kept', '--at', at, '--force', '--suspend-strict-mode')
  assert.equal(code, 0, stdout + stderr)
  await commit
  assert.equal(await isSuspended(), true)
})
