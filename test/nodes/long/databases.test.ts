// Two teams get their own databases in one cluster, with real kubelets, the container image and the Helm chart.
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { hasCgroupV1 } from '../../../scripts/provision/node-runtime.ts'
import { query, Session } from '../../harness/sql.ts'
import { enclose } from '../enclosure.ts'
import { replaced, withoutPower } from '../faults.ts'
import { installChart, startLab } from '../lab.ts'
import { CLUSTER } from '../observer.ts'
import { POOLER, Scene } from '../scene.ts'
import {
  apply,
  createQuietDatabase,
  createTeams,
  DEADLINE_MS,
  loginOf,
  ready,
  SPEC,
  TEAMS,
  teamsAreApart,
  testTeams,
  writeNotes,
} from '../teams.ts'

const skip = !hasCgroupV1() && 'this machine has no cgroup v1'
const folder = skip ? null : await enclose()
let scene: Scene

before(async () => {
  if (folder === null) return
  const lab = await startLab(folder)
  await installChart()
  await createTeams()
  scene = new Scene(lab, 'strict')
  await scene.start(DEADLINE_MS, SPEC)
  await createQuietDatabase(scene)
})

after(() => folder === null || scene.clients.stop())

test('two teams each apply a Database, and reach only their own data, also through the pooler', { skip }, async (t) => {
  const pods = scene.members.map(({ metadata }) => metadata.uid)
  const since = performance.now()
  await Promise.all(TEAMS.map((team) => apply(scene, team, team).then(() => ready(scene, team, team))))
  t.diagnostic(`both are ready after ${Math.round(performance.now() - since)} ms`)
  await writeNotes(scene, POOLER)
  await teamsAreApart(scene)
  await scene.settle()
  assert.deepEqual(
    scene.members.map(({ metadata }) => metadata.uid),
    pods,
  )
})

testTeams(() => scene, { skip })

test('after a failover the same Secrets work, and a creation that it interrupted is completed', { skip }, async () => {
  const primary = await scene.settle()
  const superuser = await scene.address(CLUSTER, 'postgres', 'postgres')
  // CREATE DATABASE waits for this lock on its template, so the primary is lost between the roles and the database.
  const holder = await Session.open(superuser, DEADLINE_MS)
  await holder.query("BEGIN; COMMENT ON DATABASE template0 IS 'held'")
  await apply(scene, 'shop', 'late')
  const halfway = "SELECT FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND query LIKE 'CREATE DATABASE%'"
  await scene.until('the creation is halfway', async () => (await query(superuser, halfway)).length > 0)
  await withoutPower(scene.machineOf(primary), async () => {
    holder.destroy()
    await replaced(scene, primary)
    await ready(scene, 'shop', 'late')
    await teamsAreApart(scene)
  })
  await scene.settle()
  for (const team of TEAMS) await ready(scene, team, team)
  const late = await loginOf(scene, 'shop', 'owner', POOLER, 'late')
  const rows = await scene.until('the new database answers', () => query(late, 'SELECT current_database() AS name'))
  assert.deepEqual(rows, [{ name: 'late' }])
})
