// Manifest changes that cannot work, applied with real kubelets while clients write, to a cluster of three and to a single member in parallel.
import assert from 'node:assert/strict'
import { after, before, describe, type TestContext, test } from 'node:test'
import { hasCgroupV1 } from '../../../scripts/provision/node-runtime.ts'
import { command } from '../../harness/shell.ts'
import { kubectl } from '../control-plane.ts'
import { enclose } from '../enclosure.ts'
import { imageOf } from '../images.ts'
import { installChart, type Lab, startLab } from '../lab.ts'
import { conditionOf } from '../objects.ts'
import { CLUSTER } from '../observer.ts'
import { type Outcome, Scene } from '../scene.ts'

const DEADLINE_MS = 30_000
const memory = (limit: string): object => ({ resources: { limits: { memory: limit } } })
const cpu = (request: string): object => ({ resources: { requests: { cpu: request } } })
const FAILING = [{ name: 'failing', image: imageOf(), command: ['false'], ...memory('64Mi') }]

type Change = readonly [broken: object, revert: object, reason: RegExp]

const FORESEEABLE: Readonly<Record<string, Change>> = {
  'memory beyond the quota': [memory('16Gi'), memory('1Gi'), /exceeded quota/],
  'more CPU than a node has': [cpu('500'), cpu('500m'), /Insufficient cpu/],
  'a selector that no node matches': [{ nodeSelector: { disk: 'none' } }, { nodeSelector: null }, /didn't match/],
  'an image that cannot be pulled': [{ dockerImage: 'localhost/none:1' }, { dockerImage: null }, /Image.*none:1/],
  'a missing Secret': [{ envFrom: [{ secretRef: { name: 'none' } }] }, { envFrom: null }, /"none" not found/],
  'a missing priority class': [{ podPriorityClassName: 'none' }, { podPriorityClassName: null }, /no PriorityClass/],
}

/** Changes whose failure shows only once a member pod has been replaced. */
const UNFORESEEABLE: Readonly<Record<string, Change>> = {
  'an init container that fails': [{ initContainers: FAILING }, { initContainers: null }, /container.failing/],
  'a sidecar that crashes': [{ sidecars: FAILING }, { sidecars: null }, /container.failing/],
}

const skip = !hasCgroupV1() && 'this machine has no cgroup v1'
const folder = skip ? null : await enclose()

async function breakAndRevert(
  scene: Scene,
  [broken, revert, reason]: Change,
  t: TestContext,
): Promise<Outcome & { readonly replaced: number }> {
  const change = (spec: object): Promise<string> =>
    command([
      'kubectl',
      'patch',
      '-n',
      scene.namespace,
      `postgresql/${CLUSTER}`,
      '--type=merge',
      '-p',
      JSON.stringify({ spec }),
    ])
  await scene.settle()
  const [since, old] = [performance.now(), scene.members.map(({ metadata }) => metadata.uid)]
  const seconds = (from: number): string => ((performance.now() - from) / 1000).toFixed(1)
  await change(broken)
  try {
    await scene.until('the change has failed', () =>
      reason.test(conditionOf(scene.view.cluster, 'Reconciled')?.message ?? ''),
    )
    const warning = new RegExp(`UpdateFailed .*${reason.source}`)
    await scene.until('a Warning has the reason', async () =>
      warning.test(await kubectl(`events -n ${scene.namespace} --for=postgresql/${CLUSTER} --types=Warning`)),
    )
    t.diagnostic(`reported after ${seconds(since)} s: ${conditionOf(scene.view.cluster, 'Reconciled')?.message}`)
  } finally {
    await change(revert)
  }
  const reverted = performance.now()
  await scene.settle()
  await scene.writes()
  t.diagnostic(`healed after ${seconds(reverted)} s`)
  await scene.until('no trial pod is left', () => scene.view.pods.length === old.length)
  const outcome = await scene.outcome(since)
  t.diagnostic(JSON.stringify(outcome))
  return { ...outcome, replaced: scene.members.filter(({ metadata }) => !old.includes(metadata.uid)).length }
}

describe('a bad manifest change is reported, and reverting it heals the cluster', { skip, concurrency: true }, () => {
  let lab: Lab
  before(async () => {
    lab = await startLab(folder ?? '')
    await installChart()
  })

  for (const [namespace, numberOfInstances] of Object.entries({ three: 3, one: 1 }))
    describe(`members: ${namespace}`, { concurrency: 1 }, () => {
      let scene: Scene
      before(async () => {
        await kubectl(`create namespace ${namespace}`)
        scene = new Scene(lab, 'asynchronous', namespace)
        await scene.start(DEADLINE_MS, { numberOfInstances })
        await kubectl(`create -n ${namespace} quota compute --hard=limits.memory=12Gi`)
      })
      after(() => scene.clients.stop())

      for (const [title, change] of Object.entries(FORESEEABLE))
        test(`${title}: no pod is replaced, and no client sees an error`, async (t) => {
          const { errors, lost, replaced } = await breakAndRevert(scene, change, t)
          assert.deepEqual({ errors, lost, replaced }, { errors: 0, lost: 0, replaced: 0 })
        })

      for (const [title, change] of Object.entries(UNFORESEEABLE))
        test(`${title}: the rolling update stops after one pod, and no row is lost`, async (t) => {
          const { errors, lost, replaced, promotions } = await breakAndRevert(scene, change, t)
          assert.deepEqual({ lost, replaced }, { lost: 0, replaced: 1 })
          if (numberOfInstances > 1) assert.deepEqual({ errors, promotions }, { errors: 0, promotions: 0 })
        })
    })
})
