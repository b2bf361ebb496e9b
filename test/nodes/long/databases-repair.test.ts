// A cluster with a pooler and two teams that the previous release has made, upgraded by the manual on real kubelets.
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { hasCgroupV1 } from '../../../scripts/provision/node-runtime.ts'
import { lacksCommit, PREVIOUS_RELEASE } from '../../harness/checkouts.ts'
import { query } from '../../harness/sql.ts'
import { kubectl } from '../control-plane.ts'
import { enclose } from '../enclosure.ts'
import { imageOf, releaseIn } from '../images.ts'
import { installChart, runFromManual, startLab } from '../lab.ts'
import { CLUSTER } from '../observer.ts'
import { POOLER, Scene } from '../scene.ts'
import {
  apply,
  createQuietDatabase,
  createTeams,
  DEADLINE_MS,
  loginOf,
  ready,
  restoreOwnDump,
  SPEC,
  TEAMS,
  teamsAreApart,
  testTeams,
  writeNotes,
} from '../teams.ts'

const ADMINISTRATOR = 'administrator'

const skip = (!hasCgroupV1() && 'this machine has no cgroup v1') || lacksCommit(PREVIOUS_RELEASE)
const folder = skip ? null : await enclose(PREVIOUS_RELEASE)
let scene: Scene

const ofPods = (path: string): Promise<string> => kubectl(`get -n default pods -o jsonpath={.items[*]${path}}`)

before(async () => {
  if (folder === null) return
  const lab = await startLab(folder)
  await installChart(releaseIn(folder), imageOf(PREVIOUS_RELEASE))
  await createTeams()
  await kubectl(`create clusterrolebinding ${ADMINISTRATOR} --clusterrole=cluster-admin --user=${ADMINISTRATOR}`)
  scene = new Scene(lab, 'strict')
  await scene.start(DEADLINE_MS, SPEC, releaseIn(folder))
  await createQuietDatabase(scene)
})

after(() => folder === null || scene.clients.stop())

test('under that release a team cannot apply its Database, enters others, and restores no dump', { skip }, async () => {
  await assert.rejects(apply(scene, 'shop', 'shop'), /Forbidden/)
  for (const team of TEAMS) await apply(scene, team, team, ADMINISTRATOR)
  for (const team of TEAMS) await ready(scene, team, team, ADMINISTRATOR)
  await writeNotes(scene, CLUSTER)
  await query({ ...(await loginOf(scene, 'shop', 'reader', CLUSTER)), database: CLUSTER }, 'SELECT')
  for (const owner of [await loginOf(scene, 'shop', 'owner', CLUSTER), await scene.address(CLUSTER, 'app', 'quiet')])
    assert.match(await restoreOwnDump(scene, owner), /must be owner of extension|permission denied/)
})

test('the new operator confines the teams, and replaces no pod', { skip }, async () => {
  const [pods, since] = [await ofPods('.metadata.uid'), performance.now()]
  await runFromManual('.', /^helm upgrade .*"image=NEW-IMAGE/m, imageOf())
  // A Database's Secrets get the pooler's address after its logins have got their bounds.
  for (const team of TEAMS)
    for (const kind of ['owner', 'writer', 'reader'])
      await scene.until(`${team} has the pooler's address`, () => loginOf(scene, team, kind, POOLER))
  await teamsAreApart(scene)
  for (const team of TEAMS) await apply(scene, team, team).then(() => ready(scene, team, team))
  await scene.settle()
  assert.equal(await ofPods('.metadata.uid'), pods)
  assert.equal((await scene.outcome(since)).errors, 0)
})

test("with the new image, the pooler's clients see no error", { skip }, async (t) => {
  const pooled = await scene.connect(POOLER, { table: 'pooled', kept: 0, fresh: 2, deadlineMs: DEADLINE_MS })
  t.after(() => pooled.stop())
  const since = performance.now()
  await runFromManual('.', /^helm upgrade .* settings.docker_image=NEW-IMAGE/m, imageOf())
  await scene.until('all pods are new', async () =>
    (await ofPods('.spec.containers[0].image')).split(' ').every((image) => image === imageOf()),
  )
  await scene.settle()
  assert.deepEqual(pooled.errors, [])
  assert.equal((await scene.outcome(since, pooled)).lost, 0)
})

testTeams(() => scene, { skip })
