import assert from 'node:assert/strict'
import { existsSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import type { Member } from '../../harness/member.ts'
import type { UpgradeScene } from '../../harness/upgrade/scene.ts'
import { DATABASES, extensionsWork, fill, JOBS, jobRuns, notesOf, PARAMETERS, within } from '../extensions.ts'
import { ends, majorOf, NEWER, nothingIsLost, stories } from '../scene.ts'

const told = stories({ members: ['db1'], dcs: { postgresql: { parameters: PARAMETERS } } }, fill)
const TO = ['--to', NEWER.major, '--bin-dir', NEWER.binDir]

const verifies = ({ newer }: UpgradeScene): Promise<void> =>
  ends(newer.upgrade('verify', '--limit', '8'), 0, /^Success: \d+ tables with \d+ rows equal, \d+ indexes intact$/m)

/** Runs a cutover, repairs the pg_cron jobs with the SQL that the command prints, and writes to each database. */
async function moves(scene: UpgradeScene, action: 'switch' | 'back', to: Member): Promise<void> {
  const { code, stdout, stderr } = await scene.newer.upgrade(action, '--limit', '8')
  assert.equal(code, 0, `${stdout}${stderr}`)
  await within(to, JOBS, /UPDATE cron\.job .*/.exec(stderr)?.[0] ?? assert.fail(stderr))
  await jobRuns(to, Number(await majorOf(to)))
  for (const database of DATABASES) await within(to, database, `INSERT INTO notes (note) VALUES ('${action}')`)
  await verifies(scene)
}

told(
  'when pg_upgrade fails in upgrade rehearse, the command prints its error and keeps its logs',
  async ({ cluster, newer }) => {
    const old = cluster.member('db1')
    const option = (value: string): string =>
      `UPDATE pg_attribute SET attoptions = ${value} WHERE attrelid = 'cron.job'::regclass AND attname = 'command'`
    await within(old, JOBS, option(`'{later_option=1}'`))
    const into = join(old.folder, 'rehearsal')
    const says =
      /Blocking issues:\n.*"later_option"[^]*failed at pg_upgrade: .*"later_option" \(logs: .*rehearsal\.upgrade-logs\)/
    try {
      await ends(newer.upgrade('rehearse', ...TO, '--into', into), 1, says)
    } finally {
      await within(old, JOBS, option('NULL'))
    }
    assert.ok(readdirSync(`${into}.upgrade-logs`).includes('pg_upgrade_server.log'))
    assert.equal(existsSync(into), false)
  },
)

told(
  'pg_cron, pgaudit and pg_stat_statements do not block a logical upgrade, and all twelve databases are replicated to the new version',
  async (scene) => {
    await ends(scene.newer.upgrade('check', ...TO), 0, /^(?![^]*not tested)[^]*No issue blocks the upgrade/)
    await scene.newer.follow()
    const old = scene.cluster.member('db1')
    assert.deepEqual([await majorOf(old), await majorOf(await scene.newer.leader())], ['17', '18'])
    for (const database of DATABASES) await within(old, database, "INSERT INTO notes (note) VALUES ('followed')")
    await verifies(scene)
  },
)

told(
  'a pg_cron job runs only in the cluster that serves the clients, and upgrade verify passes after each cutover',
  async (scene) => {
    const [old, next] = [scene.cluster.member('db1'), await scene.newer.leader()]
    assert.deepEqual(await within(next, JOBS, 'SELECT FROM ticks WHERE major = 18'), [])
    await moves(scene, 'switch', next)
    await moves(scene, 'back', old)
    await moves(scene, 'switch', next)
    assert.deepEqual(await notesOf(next), await notesOf(old))
  },
)

told('after upgrade finish the extensions work, and no client has lost a row or seen an error', async (scene) => {
  const next = await scene.newer.leader()
  await ends(scene.newer.upgrade('finish'), 0, /Success/)
  await jobRuns(next, 18)
  await extensionsWork(next)
  await nothingIsLost(scene)
  assert.deepEqual(scene.clients.errors, [])
})
