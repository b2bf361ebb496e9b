// Tests node faults on the example's cluster, whose manifest names no mode, with real kubelets, the container image and the Helm chart.
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { hasCgroupV1 } from '../../../scripts/provision/node-runtime.ts'
import { CREATE_LEDGER, READ_LEDGER, writeThrough } from '../../harness/local-clients.ts'
import { command } from '../../harness/shell.ts'
import { query } from '../../harness/sql.ts'
import { sleep } from '../../harness/wait.ts'
import { kubectl } from '../control-plane.ts'
import { enclose } from '../enclosure.ts'
import { FAULTS, moveOperator, replaced, type Target, targetIn } from '../faults.ts'
import { installChart, startLab } from '../lab.ts'
import type { Machine } from '../machine.ts'
import { API_PORT, addressOf, barFromApi, plug, podsOf, unplug } from '../network.ts'
import { conditionOf, holds } from '../objects.ts'
import { CLUSTER } from '../observer.ts'
import { Scene } from '../scene.ts'

const DEADLINE_MS = 3000
/** A silent node becomes NotReady after this time, in place of Kubernetes' 50 s. No test depends on how long that takes. */
const GRACE_S = 20
/**
 * The operator moves the leader off a node that has been NotReady for a minute. To show that the leader stays, a test has to wait longer than that.
 */
const PAST_THE_MINUTE_MS = 75_000

const skip = !hasCgroupV1() && 'this machine has no cgroup v1'
const folder = skip ? null : await enclose()
let scene: Scene

before(async () => {
  if (folder === null) return
  const lab = await startLab(folder, GRACE_S)
  await installChart()
  scene = new Scene(lab, 'default')
  await scene.start(DEADLINE_MS)
})

after(() => folder === null || scene.clients.stop())

/** @param promotions how many the fault must cause */
function fault(title: string, promotions: number, act: (target: Target) => Promise<void>): void {
  test(title, { skip }, async (t) => {
    const target = await targetIn(scene)
    const since = performance.now()
    await act(target)
    await scene.settle()
    await scene.writes()
    const outcome = await scene.outcome(since)
    t.diagnostic(JSON.stringify(outcome))
    assert.equal(outcome.lost, 0, 'acknowledged rows are lost')
    assert.equal(outcome.byDeposedPrimary, 0, 'a deposed primary has acknowledged rows')
    assert.equal(outcome.promotions, promotions, 'promotions')
  })
}

const reports = (reason: string): Promise<unknown> =>
  scene.until(
    `NodesHealthy has the reason ${reason}`,
    () => conditionOf(scene.view.cluster, 'NodesHealthy')?.reason === reason,
  )

const LOSSES: Record<
  string,
  readonly [begin: (node: Machine) => Promise<unknown>, heal: (node: Machine) => Promise<unknown>]
> = {
  partition: [({ number }) => unplug(number), ({ number }) => plug(number)],
  'power-loss': [(node) => node.powerOff(), (node) => node.boot()],
}

for (const [name, [begin, heal]] of Object.entries(LOSSES))
  fault(
    `${name}: no commit is lost, also of clients on the primary's node that cancel after 1 s`,
    1,
    async ({ primary }) => {
      const node = scene.machineOf(primary)
      const service = await scene.address(CLUSTER, 'app', CLUSTER)
      const superuser = await scene.address(CLUSTER, 'postgres', 'postgres')
      await query(service, CREATE_LEDGER)
      await scene.until('a cancel cannot end the wait of a commit', async () =>
        /matriarch_commit_wait/.test(JSON.stringify(await query(superuser, 'SHOW session_preload_libraries'))),
      )
      const client = `host=${primary.status?.podIP} dbname=${CLUSTER} user=app password=${service.password}`
      const acknowledged = await writeThrough(
        (script) => node.inNetwork(script),
        client,
        () => begin(node).then(() => replaced(scene, primary)),
      )
      const rows = await scene.until('the rows are read', () => query(service, READ_LEDGER))
      await heal(node)
      const found = new Set(rows.map(({ id }) => String(id)))
      assert.deepEqual(
        acknowledged.filter((id) => !found.has(id)),
        [],
      )
    },
  )

/**
 * Cuts both directions. Otherwise the eviction can still reach the kubelet, over a watch that needs no acknowledgement yet.
 * @returns a function that ends the cut
 */
async function cutFromApi(node: number): Promise<() => Promise<unknown>> {
  const addresses = [addressOf(node), podsOf(node)]
  const rule = ['OUTPUT', '-d', addresses.join(), '-p', 'tcp', '--sport', String(API_PORT), '-j', 'DROP']
  const admit = await barFromApi(addresses, 'DROP')
  await command(['iptables', '--wait', '-I', ...rule])
  return () => command(['iptables', '--wait', '-D', ...rule]).then(admit)
}

fault(
  'api-cut: a primary without the API server keeps its clients and standbys, even after its eviction, and releases them when its node returns',
  1,
  async ({ primary }) => {
    const { name } = primary.metadata
    // The kubelet asks the API server whether it may show a log, and remembers the answer during the cut.
    await kubectl(`logs --tail=1 ${name}`)
    // The kubelet removes the log together with the pod.
    const log = kubectl(`logs --follow --since=1s ${name}`).catch(String)
    const { timeline } = scene
    const admit = await cutFromApi(scene.machineOf(primary).number)
    try {
      await scene.until(`${name} is marked not ready`, () => !holds(scene.pod(name), 'Ready'))
      await scene.writes()
      // Kubernetes would do this after five minutes.
      await kubectl(`delete pod ${name} --wait=false`)
      await sleep(PAST_THE_MINUTE_MS)
      // In strict mode a commit proves that a standby streams.
      await scene.writes()
      assert.equal(scene.timeline, timeline, 'the old primary takes writes until its node returns')
    } finally {
      await admit()
    }
    const successor = await replaced(scene, primary)
    // The successor's log need not show this. If the agent was back before the kubelet, its member key has already ended the promise.
    assert.match(await log, new RegExp(`Released ${successor.metadata.name} from its failsafe consent`))
  },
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

// This must be the last fault, because it leaves only two nodes.
fault(
  "gone-for-good: the agents fail over without the operator, a new operator reports the lost node, and the manual's repair brings its member back",
  1,
  async ({ primary }) => {
    const { name, uid } = primary.metadata
    const machine = scene.machineOf(primary)
    await moveOperator(scene, machine)
    await machine.powerOff()
    const successor = await replaced(scene, primary)
    await scene.until(
      'another operator reports the new primary',
      () => scene.view.cluster?.status?.currentPrimary === successor.metadata.name,
    )
    await reports('NodeNotReady')
    assert.equal(scene.view.cluster?.status?.phase, 'Degraded')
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
