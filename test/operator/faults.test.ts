import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { controllersBinary } from '../harness/kubernetes.ts'
import { ManagedCluster, SETTLE_MS } from '../harness/operator/managed-cluster.ts'
import { kubectl, type OperatorLab, startOperatorLab } from '../harness/operator/operator-lab.ts'
import { whyNoPods } from '../harness/pods/permission.ts'
import { sleep, until } from '../harness/wait.ts'

const skip =
  controllersBinary() === null
    ? 'there is no control plane: node scripts/kubernetes.mjs installs it or says why'
    : await whyNoPods()

let place: OperatorLab
before(async () => {
  if (!skip) place = await startOperatorLab()
})
after(() => place?.close())

async function create(name: string, spec: object, parameters: object = {}): Promise<ManagedCluster> {
  const least = {
    numberOfInstances: 1,
    postgresql: { version: place.major, parameters: { shared_buffers: '16MB', ...parameters } },
    volume: { size: '1Gi' },
    patroni: { loop_wait: 2 },
  }
  await place.lab.apply(
    JSON.stringify({
      apiVersion: 'acid.zalan.do/v1',
      kind: 'postgresql',
      metadata: { name },
      spec: { ...least, ...spec },
    }),
  )
  return new ManagedCluster(place.lab, name)
}

function eventually(what: string, holds: () => Promise<boolean>): Promise<unknown> {
  return until(what, SETTLE_MS, () => sleep(500).then(holds))
}

function reasonMatches(cluster: ManagedCluster, wanted: RegExp): Promise<unknown> {
  return eventually(`the reason is ${wanted}`, async () => wanted.test((await cluster.read()).status?.reason ?? ''))
}

/** Declares a test that has clusters of its own. */
function scenario(title: string, work: () => Promise<void>): void {
  test(title, { skip, timeout: 3 * SETTLE_MS }, async () => {
    try {
      await work()
    } catch (error) {
      const objects = await kubectl(place.lab.api, ['get', 'pg,pods', '-o=wide']).catch(String)
      throw new Error(`${String(error)}\n${objects}\n${place.lab.logTails(25)}`, { cause: error })
    }
    await kubectl(place.lab.api, ['delete', 'pg', '--all'])
  })
}

scenario(
  "a standby cluster with a lower max_connections than its source is restarted only once, and the status names the source's value",
  async () => {
    await (await create('source', {}, { max_connections: '200' })).settled()
    const copy = await create('copy', { standby: { standby_host: 'source' } }, { max_connections: '100' })
    await reasonMatches(copy, /source runs with max_connections 200/)
    const status = await kubectl(place.lab.api, ['get', 'pg/copy', '-o=jsonpath={.status.restarts[*].attempts}'])
    assert.equal(status, '1')
    await copy.change({ postgresql: { parameters: { max_connections: '200' } } })
    await copy.settled()
  },
)

scenario(
  'the node of a one-member cluster can be drained although the manifest has a misspelt field, and a broken database does not keep others from being set up',
  async () => {
    const one = await create('one', { users: { app: ['nosuperuser'] }, databases: { 'my-db': 'app' } })
    await one.settled()
    await one.ask('one-0', `ALTER DATABASE "my-db" SET local_preload_libraries = 'nosuch'`)
    await one.change({ connectionPooler: { numberOfInstances: 1 }, preparedDatabases: { bar: {} } })
    await one.settled()
    assert.equal(await one.ask('one-0', "SELECT count(*) FROM pg_namespace WHERE nspname = 'data'", 'bar'), '1')
    await one.change({ connectionPooler: null })
    await one.settled()
    await one.change({ tolerations: [{ key: 'db', efect: 'NoSchedule' }] })
    await reasonMatches(one, /efect/)
    const node = (await one.pods())[0]?.spec.nodeName ?? ''
    await kubectl(place.lab.api, ['drain', node, '--delete-emptydir-data', '--pod-selector=cluster-name=one'])
    await one.change({ tolerations: null })
    await one.settled()
    assert.notEqual((await one.pods())[0]?.spec.nodeName, node)
    await kubectl(place.lab.api, ['uncordon', node])
  },
)

scenario('the status quotes why PostgreSQL does not start', async () => {
  const broken = await create('broken', {}, { shared_preload_libraries: 'bg_mon,nosuch' })
  await reasonMatches(broken, /could not access file "nosuch"/)
})
