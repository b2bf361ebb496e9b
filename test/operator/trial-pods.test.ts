// Tests changes that a new pod cannot run with, on a cluster of one member, with the real scheduler.
import assert from 'node:assert/strict'
import type { ManagedCluster } from '../harness/operator/managed-cluster.ts'
import { UNPULLABLE } from '../harness/pods/pod.ts'
import { becomes, behaviour, create, field, replaced, run, shows, uids, useOperator } from './installation.ts'

const TRIALS = 'operator.matriarch/trial-of'
let solo: ManagedCluster

useOperator({
  hasScheduler: true,
  prepare: async () => {
    solo = await create('solo', {})
    await solo.settled()
  },
})

behaviour('a drain evicts the trial pod, and the image still does not reach the member', async () => {
  const [old, node] = [await uids(solo), await field('pod/solo-0', '.spec.nodeName')]
  await solo.change({ dockerImage: UNPULLABLE })
  await shows('pg/solo', '.status.reason', /ErrImagePull/)
  assert.match(await run(`drain ${node} --pod-selector=${TRIALS}`), /solo-trial-\w+-here evicted/)
  await shows(`pods -l=${TRIALS}`, '.items[*].metadata.name', /anywhere/)
  await shows('pg/solo', '.status.reason', /would not start the pods: ErrImagePull/)
  assert.notEqual(await field('sts/solo', '.spec.template.spec.containers[0].image'), UNPULLABLE)
  await run(`uncordon ${node}`)
  await solo.change({ dockerImage: null })
  await solo.settled()
  await shows(`pods -l=${TRIALS}`, '.items[*].metadata.name', '')
  assert.deepEqual(await uids(solo), old)
})

behaviour('nodeAffinity replaces no pod until a node matches it, and then moves the member there', async () => {
  const [old, node] = [await uids(solo), await field('pod/solo-0', '.spec.nodeName')]
  const free = node === 'node1' ? 'node2' : 'node1'
  await solo.ask('solo-0', 'CREATE TABLE kept AS SELECT 1 AS id')
  const nodeSelectorTerms = [{ matchExpressions: [{ key: 'disk', operator: 'In', values: ['fast'] }] }]
  await solo.change({ nodeAffinity: { requiredDuringSchedulingIgnoredDuringExecution: { nodeSelectorTerms } } })
  await shows('pg/solo', '.status.reason', /0\/3 nodes are available: .*node affinity/)
  assert.deepEqual(await uids(solo), old)
  await run(`label node ${free} disk=fast`)
  assert.equal(await solo.ask(await replaced(solo, old), 'TABLE kept'), '1')
  assert.equal(await field('pod/solo-0', '.spec.nodeName'), free)
  await shows(`pods -l=${TRIALS}`, '.items[*].metadata.name', '')
})

behaviour('if a full quota leaves no room for a trial pod, the first Warning about the change says so', async () => {
  const warnings = (): Promise<string> =>
    field('events --field-selector=type=Warning,involvedObject.name=solo', '.items[*].reason')
  await run('delete events --all')
  await run('create quota full --hard=pods=1')
  await shows('quota/full', '.status.used.pods', '1')
  await solo.change({ dockerImage: UNPULLABLE })
  await becomes('the Warnings', warnings, /^CheckSkipped/)
  await shows('pod/solo-0', '.spec.containers[0].image', UNPULLABLE)
  assert.equal((await warnings()).match(/CheckSkipped/g)?.length, 1)
})
