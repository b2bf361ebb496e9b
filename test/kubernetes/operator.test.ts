import assert from 'node:assert/strict'
import { cpSync, mkdtempSync, readFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { controllersBinary } from '../../lab/kubernetes.ts'
import { memberImage } from '../../lab/pods/image.ts'
import { KubernetesLab } from '../../lab/pods/kubernetes-lab.ts'
import type { List, PodObject } from '../../lab/pods/objects.ts'
import { whyNoPods } from '../../lab/pods/permission.ts'
import { stagePrograms } from '../../lab/programs.ts'
import { removeTree } from '../../lab/remove-tree.ts'
import { until } from '../../lab/wait.ts'
import { clusterDefinition } from '../../src/operator/core/manifest/definition.ts'

const CLUSTER = '/apis/acid.zalan.do/v1/namespaces/default/postgresqls/orders'
const NAMESPACE = '/api/v1/namespaces/default'
const LIMIT_MS = 240_000
const skip =
  controllersBinary() === null
    ? 'there is no control plane: node scripts/kubernetes.mjs installs it or says why'
    : await whyNoPods()

let lab: KubernetesLab
let programs: string

before(async () => {
  if (skip) return
  programs = mkdtempSync(join(tmpdir(), 'matriarch-image-'))
  const staged = stagePrograms(process.cwd(), join(programs, 'program'), { name: 'postgres', uid: 101, gid: 103 })
  cpSync('packaging/image', join(programs, 'program/packaging/image'), { recursive: true })
  lab = await KubernetesLab.start({
    nodes: ['node1', 'node2', 'node3'],
    images: () => memberImage(staged),
    etcd: staged.etcd,
  })
  await lab.apply(JSON.stringify(clusterDefinition()))
  await lab.apply(readFileSync('examples/operator/operator.yaml', 'utf8'))
})

after(async () => {
  await lab?.close()
  if (programs) await removeTree(programs)
})

interface ClusterObject {
  readonly metadata: { readonly generation: number }
  readonly status?: {
    readonly PostgresClusterStatus: string
    readonly observedGeneration: number
    readonly reason: string
    readonly currentPrimary: string | null
    readonly readyInstances: number
  }
}

async function pods(): Promise<readonly PodObject[]> {
  return ((await lab.api.call('GET', `${NAMESPACE}/pods`)) as List<PodObject>).items
}

/** The operator has looked at the last change and is content. @returns the leader */
function settled(count: number): Promise<string> {
  return until(`the cluster of ${count} is as its manifest says`, LIMIT_MS, async () => {
    const { metadata, status } = (await lab.api.call('GET', CLUSTER)) as ClusterObject
    const isSettled =
      status?.PostgresClusterStatus === 'Running' &&
      status.observedGeneration === metadata.generation &&
      status.readyInstances === count &&
      (await pods()).length === count
    return isSettled && status.currentPrimary
  })
}

function change(spec: object): Promise<unknown> {
  return lab.api.call('PATCH', CLUSTER, { spec })
}

/** In the container of the leader. */
async function ask(leader: string, text: string): Promise<string | null> {
  const command = ['psql', '-XAt', '-h', '/run/postgresql', '-U', 'postgres', '-c', text]
  return (await lab.container(leader).run(command, 10_000))?.trim() ?? null
}

function story(title: string, tell: () => Promise<void>): void {
  test(title, { skip, timeout: 2 * LIMIT_MS }, async () => {
    try {
      await tell()
    } catch (error) {
      const status = await lab.api.call('GET', CLUSTER).catch(() => null)
      throw new Error(
        `${error instanceof Error ? error.message : String(error)}\n${JSON.stringify(status, null, 1)}\n${lab.logTails(25)}`,
        { cause: error },
      )
    }
  })
}

story('a manifest becomes a cluster with its users and databases', async () => {
  const text = readFileSync('examples/operator/minimal-cluster.yaml', 'utf8')
  await lab.apply(
    text.replace("version: '17'", "version: '15'").replace('numberOfInstances: 3', 'numberOfInstances: 2'),
  )
  const leader = await settled(2)
  const owner = "SELECT pg_get_userbyid(datdba) FROM pg_database WHERE datname = 'orders'"
  assert.equal(await ask(leader, owner), 'app')
  assert.equal(await ask(leader, 'SHOW max_connections'), '200')
})

story('a parameter that needs a restart gets one, and no pod is replaced', async () => {
  const before = (await pods()).map(({ metadata }) => metadata.uid)
  await change({ postgresql: { parameters: { max_connections: '150' } } })
  const leader = await settled(2)
  await until('max_connections is 150', LIMIT_MS, async () => (await ask(leader, 'SHOW max_connections')) === '150')
  assert.deepEqual(
    (await pods()).map(({ metadata }) => metadata.uid),
    before,
  )
})

story('a new template replaces the replica, then another member leads, then the old leader is replaced', async () => {
  const leader = await settled(2)
  assert.equal(await ask(leader, 'CREATE TABLE kept AS SELECT generate_series(1, 1000) AS id'), 'SELECT 1000')
  const before = (await pods()).map(({ metadata }) => metadata.uid)
  await change({ env: [{ name: 'TZ', value: 'UTC' }] })
  const next = await settled(2)
  assert.notEqual(next, leader)
  assert(!(await pods()).some(({ metadata }) => before.includes(metadata.uid)))
  assert.equal(await ask(next, 'SELECT count(*) FROM kept'), '1000')
})

story('a node is drained: another member leads before the pod of the leader goes', async () => {
  const leader = await settled(2)
  const pod = (await pods()).find(({ metadata }) => metadata.name === leader)
  const node = `/api/v1/nodes/${pod?.spec.nodeName}`
  await lab.api.call('PATCH', node, { spec: { unschedulable: true } })
  await until('no pod is on that node', LIMIT_MS, async () =>
    (await pods()).every(({ spec }) => spec.nodeName !== undefined && spec.nodeName !== pod?.spec.nodeName),
  )
  assert.notEqual(await settled(2), leader)
  await lab.api.call('PATCH', node, { spec: { unschedulable: null } })
})

story('a cluster shrinks to the pods that stay, whoever led before', async () => {
  await change({ numberOfInstances: 1 })
  assert.equal(await settled(1), 'orders-0')
  assert.equal(await ask('orders-0', 'SELECT count(*) FROM kept'), '1000')
})

story('a mistake in the manifest is told, and changes nothing', async () => {
  await change({ databases: { orders: 'bob' } })
  const reason = await until('the status says so', LIMIT_MS, async () => {
    const { status } = (await lab.api.call('GET', CLUSTER)) as ClusterObject
    return status?.PostgresClusterStatus === 'Invalid' && status.reason
  })
  assert.equal(reason, 'spec.databases.orders belongs to bob, who is not in spec.users')
  await change({ databases: { orders: 'app' } })
  assert.equal(await settled(1), 'orders-0')
})

story('a manifest is deleted: nothing of its cluster is left', async () => {
  await lab.api.call('DELETE', CLUSTER)
  await until('the cluster is gone', LIMIT_MS, async () => {
    const kinds = ['pods', 'persistentvolumeclaims', 'services', 'configmaps', 'secrets']
    const left = await Promise.all(kinds.map((kind) => lab.api.call('GET', `${NAMESPACE}/${kind}`)))
    const names = (left as List<PodObject>[]).flatMap(({ items }) => items.map(({ metadata }) => metadata.name))
    return !names.some((name) => name.includes('orders'))
  })
})
