// Runs the same lines of a script with the programs of a release and with today's, where releases 5.3 and 5.4 differ.
import assert from 'node:assert/strict'
import { renameSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { buildRelease, lacksCommit, RELEASE_5_3, RELEASE_5_4 } from '../../harness/checkouts.ts'
import { Cluster } from '../../harness/cluster.ts'
import { type CtlResult, run } from '../../harness/ctl.ts'
import { until } from '../../harness/wait.ts'
import { backupFile, shareRepository, withoutPgBackRest } from '../../support/pgbackrest.ts'
import { withLogs } from '../../support/story.ts'

const LIMIT_MS = 180_000
const envOf = (folder: string): Record<string, string> => ({ PGBACKREST_CONFIG: backupFile(folder) })

interface Scene {
  readonly cluster: Cluster
  readonly ctl: (...args: readonly string[]) => Promise<CtlResult>
}

/** Declares a test on a strict cluster of two members that has a backup. @param commit `null` for today's build */
function script(title: string, commit: string | null, play: (scene: Scene) => Promise<void>): void {
  test(title, {
    skip: (commit !== null && lacksCommit(commit)) || withoutPgBackRest(process.env['PGBIN']),
  }, async (t) => {
    const cluster = await Cluster.create({
      checkout: process.cwd(),
      scope: 'kept',
      members: ['n1', 'n2'],
      timing: { ttl: 60, loopWait: 2, retryTimeout: 20 },
      purpose: 'release',
      dcs: { synchronous_mode: 'quorum', synchronous_mode_strict: true },
      placeOf: (_name, folder) => ({ env: envOf(folder) }),
    })
    t.after(() => cluster.destroy())
    const [leader, release] = [cluster.member('n1'), join(cluster.folder, 'release')]
    if (commit !== null) {
      await buildRelease(commit, release)
      for (const member of cluster.members) member.useAgent([join(release, 'bin/matriarch'), '{cfg}'])
    }
    const program = commit === null ? cluster.programs.ctl : join(release, 'bin/matriarchctl')
    const ctl: Scene['ctl'] = (...args) =>
      run(cluster, program, ['-c', leader.configFile, ...args], { env: envOf(leader.folder), limitMs: 2 * LIMIT_MS })
    shareRepository(cluster)
    try {
      await cluster.bootstrap(LIMIT_MS)
      await leader.rest('PATCH', '/config', { backup: { full: 'sunday 02:00' } })
      await until('there is a backup', LIMIT_MS, async () =>
        (await leader.rest('GET', '/backups'))?.text.includes('"label"'),
      )
      await play({ cluster, ctl })
    } catch (error) {
      throw withLogs(error, cluster)
    }
  })
}

function assertExit({ code, stdout, stderr }: CtlResult, expected: number): void {
  assert.equal(code, expected, stdout + stderr)
}

/** Makes the repository look like a new one. `doctor` then has to fail, and to pass when it ignores any one of `codes`. */
async function assertIgnores({ cluster, ctl }: Scene, codes: readonly string[]): Promise<void> {
  // A test cluster has other findings, such as `fsync` being off.
  const others = 'unsafe_setting,no_redundancy,not_fenced,status'
  await until('doctor passes', LIMIT_MS, async () => {
    assertExit(await ctl('doctor', '--ignore', others), 0)
    return true
  })
  const backups = join(cluster.folder, 'repository/backup')
  renameSync(backups, `${backups}.away`)
  // The agent may meanwhile try to make the missing backup, which pgBackRest refuses because the archive is still there.
  const unrelated = `${others},backup_fails`
  assertExit(await ctl('doctor', '--ignore', unrelated), 2)
  for (const code of codes) assertExit(await ctl('doctor', '--ignore', `${unrelated},${code}`), 0)
  renameSync(`${backups}.away`, backups)
}

/** Writes a row before and a row after the recovery target, and stops the replica. @returns the arguments of the restore */
async function loseReplica({ cluster }: Scene): Promise<readonly string[]> {
  const leader = cluster.member('n1')
  // The sleep puts the target time clearly after the backup, whose end the repository records only in whole seconds.
  await leader.sql('CREATE TABLE kept AS SELECT 1 AS id FROM pg_sleep(2)')
  const [{ at } = {}] = await leader.sql("SELECT to_char(clock_timestamp(), 'YYYY-MM-DD HH24:MI:SS.USOF') AS at")
  await leader.sql('INSERT INTO kept VALUES (2)')
  await cluster.member('n2').stop(LIMIT_MS)
  await until('its key is gone', LIMIT_MS, async () => (await cluster.rows()).length === 1)
  return ['restore', 'kept', '--force', '--at', String(at)]
}

async function assertCommits({ cluster }: Scene): Promise<void> {
  await cluster.member('n1').sql('INSERT INTO kept VALUES (3)', [], LIMIT_MS)
  assert.deepEqual(await cluster.member('n1').sql('SELECT id FROM kept ORDER BY id'), [{ id: 1 }, { id: 3 }])
}

script(
  'release 5.3 ignores an empty repository as no_backup, and restores without a replica with exit code 0',
  RELEASE_5_3,
  async (scene) => {
    await assertIgnores(scene, ['no_backup'])
    assertExit(await scene.ctl(...(await loseReplica(scene))), 0)
    await assertCommits(scene)
  },
)

script(
  'release 5.4 ignores an empty repository as archive_access, and restores without a replica with --suspend-strict-mode',
  RELEASE_5_4,
  async (scene) => {
    await assertIgnores(scene, ['archive_access'])
    assertExit(await scene.ctl(...(await loseReplica(scene)), '--suspend-strict-mode'), 0)
    await assertCommits(scene)
  },
)

script(
  "today's build ignores both codes, and keeps strict mode until it gets --suspend-strict-mode",
  null,
  async (scene) => {
    await assertIgnores(scene, ['no_backup', 'archive_access'])
    const restore = await loseReplica(scene)
    const first = await scene.ctl(...restore)
    assertExit(first, 3)
    assert.match(first.stderr, /No member can become a synchronous standby.*takes no commits/s)
    const leader = scene.cluster.member('n1')
    const commit = leader.sql('CREATE TABLE waiting ()', [], 2 * LIMIT_MS)
    const held = "SELECT FROM pg_stat_activity WHERE wait_event = 'SyncRep'"
    await until('a commit waits', LIMIT_MS, async () => (await leader.sql(held)).length > 0)
    assertExit(await scene.ctl(...restore, '--suspend-strict-mode'), 0)
    await commit
    await assertCommits(scene)
  },
)
