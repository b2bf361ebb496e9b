// What a cluster keeps without any setting, with real kubelets: a new one, and one that 5.6.0 made.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { get } from 'node:https'
import { loadavg } from 'node:os'
import { text as bodyOf } from 'node:stream/consumers'
import { before, describe, type TestContext, test } from 'node:test'
import { hasCgroupV1 } from '../../../scripts/provision/node-runtime.ts'
import { lacksCommit, sh } from '../../harness/checkouts.ts'
import { query } from '../../harness/sql.ts'
import { sleep } from '../../harness/wait.ts'
import { kubectl } from '../control-plane.ts'
import { enclose } from '../enclosure.ts'
import { imageOf, releaseIn } from '../images.ts'
import { installChart, type Lab, OPERATOR, runFromManual, startLab } from '../lab.ts'
import { conditionOf, holds } from '../objects.ts'
import { CLUSTER } from '../observer.ts'
import { Scene } from '../scene.ts'

const RELEASE_5_6 = '054196bb'
const SECRET = 'made-up-value'
const IMAGE = { dockerImage: imageOf() }

const skip = (!hasCgroupV1() && 'this machine has no cgroup v1') || lacksCommit(RELEASE_5_6)
const folder = skip ? '' : await enclose(RELEASE_5_6)

function apply({ namespace }: Scene, more: object = {}): Promise<string> {
  const spec = {
    numberOfInstances: 2,
    postgresql: { version: '15', parameters: { 'app.jwt_secret': SECRET } },
    volume: { size: '10Gi' },
    resources: { requests: { cpu: '200m', memory: '512Mi' }, limits: { memory: '512Mi' } },
    users: { app: [], report: [] },
    databases: { [CLUSTER]: 'app' },
    ...more,
  }
  const manifest = { apiVersion: 'acid.zalan.do/v1', kind: 'postgresql', metadata: { name: CLUSTER }, spec }
  return kubectl(`apply -n ${namespace} -f -`, JSON.stringify(manifest))
}

/** Logs in through the Service, with the password that the user's Secret has now. */
async function ask(scene: Scene, user: string, text: string): Promise<readonly unknown[]> {
  return query(await scene.address(CLUSTER, user, CLUSTER), text)
}

const reasonOf = ({ view }: Scene): string => conditionOf(view.cluster, 'Reconciled')?.message ?? ''

function healthy(scene: Scene): Promise<unknown> {
  return scene.until('the cluster is ready, and the replica streams', async () => {
    await sleep(500)
    if (!holds(scene.view.cluster, 'Ready') || !holds(scene.view.cluster, 'Reconciled'))
      throw new Error(reasonOf(scene))
    return (await ask(scene, 'postgres', "SELECT FROM pg_stat_replication WHERE state = 'streaming'")).length === 1
  })
}

async function fill(scene: Scene): Promise<void> {
  await healthy(scene)
  await ask(scene, 'app', 'CREATE EXTENSION citext')
  await ask(
    scene,
    'app',
    "CREATE TABLE kept AS SELECT generate_series(1, 1000) AS id, 'a@example.com'::citext AS email",
  )
}

const dataOf = ({ namespace }: Scene): Promise<string> =>
  kubectl(`get -n ${namespace} pvc,secrets -o jsonpath={.items[*].metadata.uid}`)

/** Checks that the claims and Secrets survive `remove`, and that a new manifest gets the rows and says so. */
async function outlives(scenes: readonly Scene[], remove: () => Promise<unknown>): Promise<void> {
  const before = await Promise.all(scenes.map(dataOf))
  for (const { namespace } of scenes)
    await kubectl(`delete -n ${namespace} events --field-selector=reason=ExistingData`)
  await remove()
  assert.deepEqual(await Promise.all(scenes.map(dataOf)), before)
  for (const scene of scenes) await apply(scene, IMAGE)
  for (const scene of scenes) {
    await healthy(scene)
    assert.equal((await ask(scene, 'app', 'TABLE kept')).length, 1000)
    assert.match(await kubectl(`events -n ${scene.namespace}`), /ExistingData/)
  }
  assert.deepEqual(await Promise.all(scenes.map(dataOf)), before)
}

/** Gives the operator these settings. The earlier operator has ended when this returns. */
async function configure(...settings: readonly string[]): Promise<void> {
  const values = settings.map((one) => `settings.${one}`).join()
  await sh(
    '.',
    `helm upgrade ${OPERATOR} charts/matriarch-operator -n ${OPERATOR} --reuse-values --set ${values} --wait`,
  )
  await kubectl(`delete -n ${OPERATOR} pods --all`)
  await kubectl(`rollout status -n ${OPERATOR} deployment/${OPERATOR}`)
}

function statusOf({ namespace }: Scene): Promise<string> {
  return sh('.', `kubectl exec -n ${namespace} ${CLUSTER}-0 -c postgres -- matriarchctl status || true`)
}

/** Reads the dynamic configuration as a client outside the cluster's pods, without credentials. */
async function configurationOf(scene: Scene): Promise<string> {
  const host = scene.pod(`${CLUSTER}-0`)?.status?.podIP ?? ''
  const request = get({ host, port: 8008, path: '/config', rejectUnauthorized: false })
  const [response] = (await once(request, 'response')) as [NodeJS.ReadableStream]
  return bodyOf(response)
}

async function passwordOf(scene: Scene, user: string): Promise<unknown> {
  return (await scene.address(CLUSTER, user, CLUSTER)).password
}

/** Lets `restore` give the cluster new Secrets, and checks that the application then has its rows, can commit, and has a streaming replica. */
async function survives(scene: Scene, t: TestContext, restore: () => Promise<void>): Promise<void> {
  const [old, rows] = [await passwordOf(scene, 'postgres'), await ask(scene, 'app', 'SELECT count(*) FROM kept')]
  await restore()
  const since = performance.now()
  await healthy(scene)
  t.diagnostic(`healthy after ${Math.round((performance.now() - since) / 1000)} s, load ${loadavg()[0]?.toFixed(0)}`)
  assert.notEqual(await passwordOf(scene, 'postgres'), old)
  assert.deepEqual(await ask(scene, 'app', 'SELECT count(*) FROM kept'), rows)
  await ask(scene, 'app', 'INSERT INTO kept VALUES (0)')
  const outdated = { ...(await scene.address(CLUSTER, 'postgres', CLUSTER)), password: String(old) }
  await assert.rejects(query(outdated, 'SELECT'), /password authentication failed/)
}

describe('a cluster keeps its data and its passwords', { skip }, () => {
  let lab: Lab
  let old: Scene
  let current: Scene
  before(async () => {
    lab = await startLab(folder)
    await installChart(releaseIn(folder), imageOf(RELEASE_5_6))
    for (const namespace of ['old', 'current']) await kubectl(`create namespace ${namespace}`)
    old = new Scene(lab, 'asynchronous', 'old')
    current = new Scene(lab, 'asynchronous', 'current')
  })

  test('an upgrade of the operator from 5.6.0 restarts no pod and changes no password', async () => {
    await apply(old)
    await fill(old)
    const kept = async (): Promise<readonly unknown[]> => [
      await kubectl('get -n old pods -o jsonpath={.items[*].metadata.uid}{..restartCount}'),
      await kubectl('get -n old statefulsets -o jsonpath={.items[*].status.updateRevision}'),
      await ask(old, 'postgres', 'SELECT rolname, rolpassword FROM pg_authid ORDER BY 1'),
    ]
    const earlier = await kept()
    await runFromManual('.', /^helm upgrade .*"image=NEW-IMAGE/m, imageOf())
    await old.until('only the new operator runs', async () => {
      await kubectl(`rollout status -n ${OPERATOR} deployment/${OPERATOR}`)
      return (await kubectl(`get -n ${OPERATOR} pods -o jsonpath={.items[*].spec.containers[*].image}`)) === imageOf()
    })
    // A new user shows that the new operator has gone through the whole cluster.
    await apply(old, { users: { app: [], report: [], idle: ['nologin'] } })
    await old.until('the new user exists', () => ask(old, 'postgres', 'DROP ROLE idle'))
    await apply(old)
    await healthy(old)
    await ask(old, 'postgres', 'DROP ROLE IF EXISTS idle')
    assert.deepEqual(await kept(), earlier)
  })

  test('5.6.0 lets a reader drop the extension of a column, shows a secret, and says that /bin/true archives', async () => {
    await ask(old, 'report', 'BEGIN; DROP EXTENSION citext CASCADE; ROLLBACK')
    assert.match(await statusOf(old), /WAL archiving: works/)
    assert.match(await configurationOf(old), new RegExp(SECRET))
  })

  test('the old cluster gets the new image, and a new cluster starts', async () => {
    await runFromManual('.', /^helm upgrade .* settings.docker_image=NEW-IMAGE/m, imageOf())
    await apply(current, IMAGE)
    await fill(current)
    const images = 'get -n old pods -l cluster-name -o jsonpath={.items[*].spec.containers[0].image}'
    await old.until('both pods are new', async () => (await kubectl(images)) === `${imageOf()} ${imageOf()}`)
    await healthy(old)
  })

  test('a reader can neither drop nor create an extension, and the owner can use trusted ones', async () => {
    for (const scene of [old, current]) {
      await assert.rejects(ask(scene, 'report', 'TABLE kept'), /permission denied/)
      await assert.rejects(ask(scene, 'report', 'DROP EXTENSION citext CASCADE'), /must be owner of extension/)
      await assert.rejects(ask(scene, 'report', 'CREATE EXTENSION hstore'), /permission denied/)
      await ask(scene, 'app', 'CREATE EXTENSION hstore; DROP EXTENSION hstore')
      assert.equal((await ask(scene, 'app', "SELECT FROM kept WHERE email = 'A@EXAMPLE.COM'")).length, 1000)
      assert.equal((await ask(scene, 'app', "SELECT WHERE current_setting('log_statement') = 'none'")).length, 1)
    }
  })

  test('a client without credentials gets no value of a custom parameter', async () => {
    for (const scene of [old, current]) assert.match(await configurationOf(scene), /"app.jwt_secret": ?"<hidden>"/)
  })

  test('without a repository archiving is off, and a condition of the Ready cluster says so', async () => {
    for (const scene of [old, current]) {
      await healthy(scene)
      assert.match(await statusOf(scene), /WAL archiving: off/)
      assert.equal(conditionOf(scene.view.cluster, 'BackupsConfigured')?.status, 'False')
    }
  })

  test('claims and Secrets outlive their manifest', () =>
    outlives([old, current], async () => {
      await kubectl('delete postgresql --all -A')
      for (const { namespace } of [old, current]) assert.equal(await kubectl(`get -n ${namespace} pods -o name`), '')
    }))

  test('they outlive the CRD and the operator, even if the settings delete them with a manifest', () =>
    outlives([old, current], async () => {
      await configure('enable_persistent_volume_claim_deletion=true', 'enable_secrets_deletion=true')
      await kubectl('delete -f charts/matriarch-operator/crds/definitions.yaml')
      await sh('.', `helm uninstall ${OPERATOR} -n ${OPERATOR} --wait`)
      for (const scene of [old, current]) assert.equal((await ask(scene, 'app', 'TABLE kept')).length, 1000)
      await installChart()
      await kubectl('wait --for=condition=Established crd --all')
    }))

  test('with enable_secrets_deletion, the kept data get the passwords of the new Secrets', async (t) => {
    await configure('enable_secrets_deletion=true')
    await survives(current, t, async () => {
      await kubectl(`delete -n current postgresql ${CLUSTER}`)
      assert.equal(await kubectl('get -n current secrets,pods -o name'), '')
      await apply(current, IMAGE)
    })
    assert.match(await kubectl('events -n current'), /PasswordsRestored .*postgres, standby/)
  })

  test('in strict synchronous mode, a namespace comes back with its claims and its DCS, and runs once its system users have new Secrets', async (t) => {
    await apply(current, { ...IMAGE, patroni: { synchronous_mode: true, synchronous_mode_strict: true } })
    await current.until('the replica is synchronous', async () => {
      return (await ask(current, 'postgres', "SELECT FROM pg_stat_replication WHERE sync_state = 'sync'")).length === 1
    })
    await survives(current, t, async () => {
      await kubectl(`scale -n ${OPERATOR} deployment/${OPERATOR} --replicas=0`)
      await current.until('no operator runs', async () => (await kubectl(`get -n ${OPERATOR} pods -o name`)) === '')
      await kubectl('delete -n current statefulsets,secrets --all --cascade=foreground')
      assert.equal(await kubectl('get -n current secrets,pods -o name'), '')
      await kubectl(`scale -n ${OPERATOR} deployment/${OPERATOR} --replicas=1`)
      await current.until('the operator waits for the Secrets', () =>
        /is missing, and the cluster has data/.test(reasonOf(current)),
      )
      for (const user of ['postgres', 'standby']) {
        const name = `${user}.${CLUSTER}.credentials.postgresql.acid.zalan.do`
        await kubectl(
          `create secret generic -n current ${name} --from-literal=username=${user} --from-literal=password=new-${user}`,
        )
      }
    })
  })
})
