// Tests node faults on a cluster in strict synchronous mode, with real kubelets, the container image and the Helm chart.
import assert from 'node:assert/strict'
import { after, before, type TestContext, test } from 'node:test'
import { hasCgroupV1 } from '../../../scripts/provision/node-runtime.ts'
import { sleep } from '../../harness/wait.ts'
import { kubectl } from '../control-plane.ts'
import { enclose } from '../enclosure.ts'
import { FAULTS, replaced, type Target, targetIn, withoutPower } from '../faults.ts'
import { installChart, startLab } from '../lab.ts'
import { conditionOf, holds } from '../objects.ts'
import { CLUSTER } from '../observer.ts'
import { POOLER, Scene } from '../scene.ts'

const DEADLINE_MS = 3000
/**
 * The operator moves the leader off a node that has been NotReady for a minute. To show that the leader stays, a test has to wait longer than that.
 */
const PAST_THE_MINUTE_MS = 75_000

const skip = !hasCgroupV1() && 'this machine has no cgroup v1'
const folder = skip ? null : await enclose()
let scene: Scene

before(async () => {
  if (folder === null) return
  const lab = await startLab(folder)
  await installChart()
  scene = new Scene(lab, 'strict')
  await scene.start(DEADLINE_MS)
})

after(() => folder === null || scene.clients.stop())

/** @param promotions how many the fault must cause, or `null` for any number */
function fault(title: string, promotions: number | null, act: (target: Target, t: TestContext) => Promise<void>): void {
  test(title, { skip }, async (t) => {
    const target = await targetIn(scene)
    const since = performance.now()
    await act(target, t)
    await scene.settle()
    await scene.writes()
    const outcome = await scene.outcome(since)
    t.diagnostic(JSON.stringify(outcome))
    assert.equal(outcome.lost, 0, 'acknowledged rows are lost')
    assert.equal(outcome.byDeposedPrimary, 0, 'a deposed primary has acknowledged rows')
    if (promotions !== null) assert.equal(outcome.promotions, promotions, 'promotions')
  })
}

const reports = (reason: string): Promise<unknown> =>
  scene.until(
    `NodesHealthy has the reason ${reason}`,
    () => conditionOf(scene.view.cluster, 'NodesHealthy')?.reason === reason,
  )
const behindService = (): string[] => scene.behind(CLUSTER).map(({ metadata }) => metadata.name)

fault("partition: another member takes over when the primary's node is cut off from all others", 1, (target) =>
  FAULTS.partition(scene, target),
)

fault(
  "dead-kubelet: when the primary's kubelet dies, the Service still sends clients to its unready pod, and then another member becomes the leader",
  1,
  async (target) => {
    const { name } = target.primary.metadata
    const keepsWriting = async (): Promise<void> => {
      await scene.until(`${name} is marked not ready`, () => !holds(scene.pod(name), 'Ready'))
      await reports('NodeNotReady')
      await scene.writes()
      assert.deepEqual(behindService(), [name])
    }
    await Promise.all([FAULTS['dead-kubelet'](scene, target), keepsWriting()])
  },
)

fault('api-cut: a primary whose node cannot reach the API server keeps leading, and keeps its clients', 0, (target) =>
  FAULTS['api-cut'](scene, {
    ...target,
    async meanwhile() {
      await sleep(PAST_THE_MINUTE_MS)
      await scene.writes()
      assert.deepEqual(behindService(), [target.primary.metadata.name])
    },
  }),
)

fault(
  'api-cut past the eviction: the standbys keep streaming from a primary that is cut off from the API server, even after its pod is evicted',
  null,
  (target) =>
    FAULTS['api-cut'](scene, {
      ...target,
      async meanwhile() {
        const { name } = target.primary.metadata
        // Kubernetes would do this after five minutes.
        await kubectl(`delete pod ${name} --wait=false`)
        await scene.until(`${name} is evicted`, () => scene.pod(name)?.metadata.deletionTimestamp)
        await sleep(PAST_THE_MINUTE_MS)
        // In strict mode a commit proves that a standby streams.
        await scene.writes()
      },
    }),
)

fault('pool-drain: the disruption budget keeps the last standby while the nodes are drained in turn', 1, (target) =>
  FAULTS['pool-drain'](scene, {
    ...target,
    async meanwhile() {
      const { name, uid } = target.replicas[1].metadata
      await reports('DrainBlocked')
      const eviction = JSON.stringify({ apiVersion: 'policy/v1', kind: 'Eviction', metadata: { name } })
      await assert.rejects(
        kubectl(`create --raw /api/v1/namespaces/default/pods/${name}/eviction -f -`, eviction),
        /disruption budget/,
      )
      await scene.writes()
      assert.deepEqual([scene.pod(name)?.metadata.uid, scene.pod(name)?.metadata.deletionTimestamp], [uid, undefined])
    },
  }),
)

fault(
  'operator-loss: the agents fail over without the operator, and a new operator reports the lost node',
  1,
  (target) =>
    FAULTS['operator-loss'](scene, {
      ...target,
      async meanwhile() {
        await reports('NodeNotReady')
        assert.equal(scene.view.cluster?.status?.phase, 'Degraded')
      },
    }),
)

fault('api-outage: no switchover follows when all nodes are NotReady', 0, (target) =>
  FAULTS['api-outage'](scene, {
    ...target,
    async meanwhile() {
      await reports('NodeNotReady')
      await sleep(PAST_THE_MINUTE_MS)
      await scene.writes()
    },
  }),
)

fault(
  "pooler-loss: when a pooler's node loses power, the Service drops that pooler and new connections succeed again",
  null,
  async (_, t) => {
    const enable = (isOn: boolean): Promise<string> =>
      kubectl(`patch postgresql ${CLUSTER} --type=merge -p {"spec":{"enableConnectionPooler":${isOn}}}`)
    await enable(true)
    const pooler = await scene.until('two poolers serve', () => scene.behind(POOLER)[1])
    await scene.settle()
    const application = { table: 'pooled', kept: 0, fresh: 4, deadlineMs: DEADLINE_MS }
    const clients = await scene.until('the pooler takes clients', () => scene.connect(POOLER, application))
    const since = performance.now()
    try {
      const machine = scene.machineOf(pooler)
      await withoutPower(machine, async () => {
        const isLeft = (): boolean => scene.behind(POOLER).every(({ spec }) => spec.nodeName !== machine.name)
        await scene.until('the Service has dropped that pooler', isLeft)
        const dropped = performance.now()
        t.diagnostic(`the Service led to the lost pooler for ${Math.round((dropped - since) / 1000)} s`)
        const lastError = (): number => Math.max(dropped, clients.errors.at(-1)?.at ?? 0)
        await scene.until('30 new connections in a row write', () => clients.freshRows(lastError()) >= 30)
      })
    } finally {
      await clients.stop()
    }
    await scene.settle()
    const outcome = await scene.outcome(since, clients)
    t.diagnostic(`through the pooler: ${outcome.acknowledged} rows and ${outcome.errors} errors`)
    assert.deepEqual([outcome.lost, outcome.byDeposedPrimary], [0, 0])
    await enable(false)
  },
)

// This must be the last fault, because it leaves only two nodes.
fault(
  "gone-for-good: the manual's repair brings back the member of a node that never returns",
  1,
  async ({ primary }) => {
    const { name, uid } = primary.metadata
    const machine = scene.machineOf(primary)
    await machine.powerOff()
    await replaced(scene, primary)
    await reports('NodeNotReady')
    assert.match(conditionOf(scene.view.cluster, 'NodesHealthy')?.message ?? '', new RegExp(`\\b${machine.name}\\b`))
    await kubectl(`delete node ${machine.name}`)
    await scene.until('the pod is created again', () => ![uid, undefined].includes(scene.pod(name)?.metadata.uid))
    assert.equal(scene.pod(name)?.status?.phase, 'Pending')
    await kubectl(`delete pvc pgdata-${name} --wait=false`)
    await kubectl(`delete pod ${name}`)
    await scene.until('the member runs on another node', () => holds(scene.pod(name), 'Ready'))
    await reports('TooFewNodes')
  },
)

// A new cluster may take over a deleted cluster's backup repository without the usual wait only if all of the old pods have reached the phase
// Succeeded.
test('the kubelets report the pods of a deleted cluster as Succeeded', { skip }, async () => {
  const names = scene.members.map(({ metadata }) => metadata.name)
  await kubectl(`patch pod ${names.join(' ')} -p {"metadata":{"finalizers":["example.com/keep"]}}`)
  await kubectl(`delete postgresql ${CLUSTER} --wait=false`)
  const phases = (): unknown[] => names.map((name) => scene.pod(name)?.status?.phase)
  await scene.until('all pods have ended', () => !phases().includes('Running'))
  assert.deepEqual(phases(), ['Succeeded', 'Succeeded', 'Succeeded'])
})
