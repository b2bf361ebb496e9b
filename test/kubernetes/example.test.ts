import assert from 'node:assert/strict'
import { execSync } from 'node:child_process'
import { copyFileSync, mkdtempSync, readFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { controllersBinary } from '../harness/kubernetes.ts'
import { memberImage } from '../harness/pods/image.ts'
import { KubernetesLab } from '../harness/pods/kubernetes-lab.ts'
import type { List, PodObject } from '../harness/pods/objects.ts'
import { whyNoPods } from '../harness/pods/permission.ts'
import { stagePrograms } from '../harness/programs.ts'
import { removeTree } from '../harness/remove-tree.ts'
import { query, type Row } from '../harness/sql.ts'
import { until } from '../harness/wait.ts'

const NAMESPACE = '/api/v1/namespaces/default'
const STATEFUL_SET = '/apis/apps/v1/namespaces/default/statefulsets/demo'
/** This is long, because three pods get their data one after the other, and the machine may be busy. */
const LIMIT_MS = 180_000
const skip =
  controllersBinary() === null
    ? 'there is no control plane: node scripts/kubernetes.mjs installs it or says why'
    : await whyNoPods()

let lab: KubernetesLab
let programs: string

/** Returns the example after the command in its comment has replaced the passwords. */
function withOwnPasswords(): string {
  const copy = join(programs, 'cluster.yaml')
  copyFileSync('examples/kubernetes/cluster.yaml', copy)
  execSync(/^# +(perl .*)/m.exec(readFileSync(copy, 'utf8'))?.[1] ?? 'false', { cwd: programs })
  return readFileSync(copy, 'utf8')
}

/** Returns examples/kubernetes/cluster.yaml with shorter timeouts and less memory, and with logins without TLS allowed. */
function example(): string {
  let text = withOwnPasswords()
  const changes = [
    ['ttl: 30\n', 'ttl: 20\n'],
    ['loop_wait: 10\n', 'loop_wait: 2\n'],
    ['retry_timeout: 10\n', 'retry_timeout: 5\n'],
    // Fast failover is turned off, so that a busy machine does not cause a failover.
    ['fast_failover: true\n', 'fast_failover: false\n'],
    ['value: demo}\n', "value: demo}\n            - {name: ALLOW_NOSSL, value: 'true'}\n"],
    ['bootstrap:\n', 'postgresql: {parameters: {shared_buffers: 16MB}}\n                bootstrap:\n'],
  ] as const
  for (const [from, to] of changes) {
    assert.ok(text.includes(from), from)
    text = text.replace(from, to)
  }
  return text
}

before(async () => {
  if (skip) return
  programs = mkdtempSync(join(tmpdir(), 'matriarch-image-'))
  const staged = stagePrograms(process.cwd(), join(programs, 'program'), { name: 'postgres', uid: 101, gid: 103 })
  lab = await KubernetesLab.start({
    nodes: ['node1', 'node2', 'node3'],
    images: () => memberImage(staged),
    etcd: staged.etcd,
  })
  await lab.apply(example())
})

after(async () => {
  await lab?.close()
  if (programs) await removeTree(programs)
})

async function pods(): Promise<readonly PodObject[]> {
  return ((await lab.api.call('GET', `${NAMESPACE}/pods`)) as List<PodObject>).items
}

/** Returns the addresses behind a Service. Tests connect to those, because no kube-proxy serves the Service's own address. */
async function behind(service: string): Promise<readonly string[]> {
  const { subsets = [] } = (await lab.api.call('GET', `${NAMESPACE}/endpoints/${service}`)) as {
    subsets?: readonly { readonly addresses?: readonly { readonly ip: string }[] }[]
  }
  return subsets.flatMap(({ addresses = [] }) => addresses.map(({ ip }) => ip))
}

/** A client of the Service `demo`, with the password of the Secret. */
async function ask(text: string, values: readonly unknown[] = []): Promise<readonly Row[]> {
  const [host = ''] = await behind('demo')
  const [, password = ''] = /superuser-password: (.+)/.exec(readFileSync(join(programs, 'cluster.yaml'), 'utf8')) ?? []
  return query({ host, port: 5432, user: 'postgres', password }, text, values)
}

const isReady = ({ status }: PodObject): boolean =>
  status?.conditions?.some(({ type, status: holds }) => type === 'Ready' && holds === 'True') === true

/**
 * Waits until all pods are ready, one is labelled as the primary and takes writes, and the Services point to the right pods.
 * @returns the name of the primary's pod
 */
async function healthy(count: number, not: readonly string[] = []): Promise<string> {
  return until(`${count} pods are ready, and one of them leads`, LIMIT_MS, async () => {
    const all = await pods()
    const primaries = all.filter(({ metadata }) => metadata.labels?.['role'] === 'primary')
    const [primary] = primaries
    if (all.length !== count || !all.every(isReady) || !primary || primaries.length > 1) return null
    if (all.some(({ metadata }) => metadata.deletionTimestamp !== undefined || not.includes(metadata.uid))) return null
    const [leads, follow] = [await behind('demo'), await behind('demo-replicas')]
    if (leads.length !== 1 || follow.length !== count - 1) return null
    const [row] = await ask(
      `SELECT pg_is_in_recovery() AS standby, (SELECT count(*)::int FROM pg_stat_replication WHERE state = 'streaming' AND sync_state = 'quorum') AS streaming`,
    )
    return row?.['standby'] === false && row['streaming'] === count - 1 && primary.metadata.name
  })
}

/** Declares a test whose failure includes the last log lines of the pods. */
function story(title: string, tell: () => Promise<void>): void {
  test(title, { skip, timeout: 2 * LIMIT_MS }, async () => {
    try {
      await tell()
    } catch (error) {
      throw new Error(`${error instanceof Error ? error.message : String(error)}\n${lab.logTails(25)}`, {
        cause: error,
      })
    }
  })
}

story(
  'examples/kubernetes: three pods become a cluster, and its Services point to the primary and to the replicas',
  async () => {
    await healthy(3)
    await ask('CREATE TABLE kept (id int PRIMARY KEY)')
    await ask('INSERT INTO kept SELECT generate_series(1, 1000)')
  },
)

story(
  'the pod of the leader is deleted: another member leads, and the old leader comes back as a replica with its data',
  async () => {
    const leader = await healthy(3)
    const uid = (await pods()).find(({ metadata }) => metadata.name === leader)?.metadata.uid ?? ''
    await lab.api.call('DELETE', `${NAMESPACE}/pods/${leader}`)
    assert.notEqual(await healthy(3, [uid]), leader)
    assert.deepEqual(await ask('SELECT count(*)::int AS rows FROM kept'), [{ rows: 1000 }])
  },
)

/** This command makes the agent the container's first process, as in a user's own image. The test of a killed PostgreSQL needs that. */
const WITHOUT_INIT = [
  'sh',
  '-c',
  'mkdir -p /run/postgresql && $MATRIARCH_NODE /usr/lib/matriarch-image/configure.cjs && exec matriarch /run/postgres.yml',
]

/** The permission to look up the API servers, which docs/choose-dcs.md#kubernetes requires when `bypass_api_service` is set. */
const TO_FIND_SERVERS = `
kind: Role
apiVersion: rbac.authorization.k8s.io/v1
metadata: {name: api-servers}
rules: [{apiGroups: [''], resources: [endpoints], resourceNames: [kubernetes], verbs: [get]}]
---
kind: RoleBinding
apiVersion: rbac.authorization.k8s.io/v1
metadata: {name: api-servers}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: api-servers}
subjects: [{kind: ServiceAccount, name: demo, namespace: default}]
`

story(
  "a rolling update replaces all pods; with bypass_api_service the agents need the API server's Service only when they start",
  async () => {
    await healthy(3)
    await lab.apply(TO_FIND_SERVERS)
    const old = (await pods()).map(({ metadata }) => metadata.uid)
    const env = [{ name: 'PATRONI_KUBERNETES_BYPASS_API_SERVICE', value: 'true' }]
    await lab.api.call('PATCH', STATEFUL_SET, {
      spec: { template: { spec: { containers: [{ name: 'postgres', env, command: WITHOUT_INIT }] } } },
    })
    const leader = await healthy(3, old)
    assert.deepEqual(await ask('SELECT count(*)::int AS rows FROM kept'), [{ rows: 1000 }])
    const renewedAt = async (): Promise<string> => {
      const { metadata } = (await lab.api.call('GET', `${NAMESPACE}/configmaps/demo-leader`)) as PodObject
      return metadata.annotations?.['renewTime'] ?? ''
    }
    lab.service.close()
    for (let renewals = 0; renewals < 3; renewals += 1) {
      const last = await renewedAt()
      await until('the lock is renewed', LIMIT_MS, async () => (await renewedAt()) !== last)
    }
    await lab.service.open()
    assert.equal(await healthy(3), leader)
  },
)

story('a killed PostgreSQL is started again in its pod, and leaves no zombie processes', async () => {
  const leader = await healthy(3)
  const container = lab.container(leader)
  const server = async (): Promise<string | null> =>
    container.run(['head', '-1', '/home/postgres/pgdata/pgroot/data/postmaster.pid'], 5000)
  const killed = (await server())?.trim() ?? ''
  assert.notEqual(await container.run(['kill', '-9', killed], 5000), null)
  await until(
    'another server runs',
    LIMIT_MS,
    async () => ![null, '', killed].includes((await server())?.trim() ?? null),
  )
  assert.equal(await healthy(3), leader)
  // The check is retried, because every exiting process is a zombie for a moment, and sed fails if a process vanishes before its file is read.
  await until('no zombie is left', 30_000, async () => {
    const states = await container.run(['sh', '-c', "sed 's/.*) //; s/ .*//' /proc/[0-9]*/stat"], 5000)
    return states !== null && states.includes('S') && !states.includes('Z')
  })
})

story('the cluster is healthy and keeps its rows when it is scaled down to two pods and back to three', async () => {
  await lab.api.call('PATCH', STATEFUL_SET, { spec: { replicas: 2 } })
  await healthy(2)
  await lab.api.call('PATCH', STATEFUL_SET, { spec: { replicas: 3 } })
  await healthy(3)
  assert.deepEqual(await ask('SELECT count(*)::int AS rows FROM kept'), [{ rows: 1000 }])
})
