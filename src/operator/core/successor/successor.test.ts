import assert from 'node:assert/strict'
import { test } from 'node:test'
import { listAt, mapAt, valueAt } from '../../../../test/support/json-paths.ts'
import type { JsonObject } from '../../../cluster/text/json.ts'
import { exceedsQuota, shareOf } from './quota.ts'
import { mayComeWithPod, requiredObjectsOf, whyUnmet } from './references.ts'
import { judgeTrials, type Trials, trialSpecs, trialSubject } from './trial-pods.ts'

const sized = (resources: JsonObject, more: JsonObject = {}): JsonObject => ({
  spec: { containers: [{ name: 'postgres', image: 'image', resources }], ...more },
})
const GIGABYTE = sized({ limits: { memory: '1Gi' }, requests: { cpu: '100m' } })

function refusal(resource: string, requested: string, used: string, limited: string): string {
  return `pods "x" is forbidden: exceeded quota: q, requested: ${resource}=${requested}, used: ${resource}=${used}, limited: ${resource}=${limited}`
}

test('a change counts as exceeding a ResourceQuota only if the new pods would not fit after the old pods have gone', () => {
  const three = [GIGABYTE, GIGABYTE, GIGABYTE]
  for (const [text, successors, old, expected] of [
    [refusal('limits.memory', '1536Mi', '3Gi', '3Gi'), 3, three, true],
    [refusal('limits.memory', '1Gi', '3Gi', '3Gi'), 3, three, false],
    [refusal('limits.memory', '1536Mi', '3Gi', '3Gi'), 2, three, false],
    [refusal('limits.memory', '1536Mi', '3Gi', '4Gi'), 3, three, true],
    [refusal('limits.memory', '1536Mi', '3Gi', '4Gi'), 1, [GIGABYTE], false],
    [refusal('limits.memory', '1Gi', '3Gi', '2Gi'), 1, [GIGABYTE], true],
    [refusal('memory', '1Gi', '1Gi', '1Gi'), 1, [GIGABYTE], false],
    [refusal('requests.cpu', '100m', '300m', '300m'), 3, three, false],
    [refusal('count/pods', '1', '3', '3'), 1, [GIGABYTE], false],
    [refusal('pods', '1', '3', '3'), 1, [], true],
    [refusal('pods', '1', '3', '3'), 1, [{ ...GIGABYTE, status: { phase: 'Failed' } }], true],
    ['exceeded quota in other words', 1, [], false],
  ] as const)
    assert.equal(exceedsQuota(text, successors, old), expected, `${successors}: ${text}`)
})

test('a pod uses as much quota as its containers together, or as its largest init container if that is more', () => {
  const init = (cpu: string, more = {}): JsonObject => ({ resources: { requests: { cpu } }, ...more })
  const share = (...initContainers: JsonObject[]): number =>
    shareOf(sized({ requests: { cpu: '2' } }, { initContainers }), 'requests.cpu')
  const sidecar = init('1', { restartPolicy: 'Always' })
  assert.deepEqual([share(init('1')), share(init('5')), share(sidecar), share(sidecar, init('5'))], [2, 5, 3, 6])
})

test('each Secret, ConfigMap, claim or key that a pod template requires is reported if it is missing, and optional ones are not', () => {
  const env = [{ valueFrom: { secretKeyRef: { name: 's', key: 'a' } } }, { name: 'PLAIN', value: 'x' }]
  const envFrom = [{ configMapRef: { name: 'c' } }, { secretRef: { name: 'maybe', optional: true } }]
  const volumes = [
    { name: 'one', secret: { secretName: 's', items: [{ key: 'b' }] } },
    { name: 'two', projected: { sources: [{ configMap: { name: 'p' } }] } },
    { name: 'three', persistentVolumeClaim: { claimName: 'v' } },
  ]
  const template: JsonObject = { spec: { containers: [{ env }], initContainers: [{ envFrom }], volumes } }
  const needs = requiredObjectsOf(template)
  assert.deepEqual(
    needs.map((need) => whyUnmet(need, need.name === 's' ? { data: { a: '' } } : null)),
    [
      'Secret "s" has no key b',
      'ConfigMap "c" not found',
      'PersistentVolumeClaim "v" not found',
      'ConfigMap "p" not found',
    ],
  )
})

test('the Secrets Store CSI driver may provide a missing Secret or a key of its own Secret, and nothing else', () => {
  const template: JsonObject = { spec: { volumes: [{ csi: { driver: 'secrets-store.csi.k8s.io' } }] } }
  const need = { kind: 'Secret', name: 's', keys: ['a'] } as const
  const managed = { metadata: { labels: { 'secrets-store.csi.k8s.io/managed': 'true' } } }
  assert.deepEqual(
    [null, managed, {}].map((object) => mayComeWithPod(template, need, object)),
    [true, true, false],
  )
  assert.equal(mayComeWithPod(template, { ...need, kind: 'ConfigMap' }, null), false)
})

const PLAN = {
  before: sized({ requests: { cpu: '1', memory: '1Gi' } }, { priorityClassName: 'low' }),
  template: sized({ requests: { cpu: '500m', memory: '3Gi' } }, { priorityClassName: 'low' }),
  node: 'n1',
  claims: ['pgdata-db-0'],
}

test("a trial pod, which tests the scheduling of a larger member, requests only the added resources on the member's node, or the full resources on any node", () => {
  const requests = (spec: JsonObject): unknown => valueAt(listAt(spec, 'containers')[0], 'resources', 'requests')
  const [here, elsewhere] = [trialSpecs('here', PLAN), trialSpecs('elsewhere', PLAN)]
  assert.deepEqual(here.map(requests), [{ cpu: '0m', memory: String(2 * 2 ** 30) }])
  assert.deepEqual(elsewhere.map(requests), [
    { cpu: '500m', memory: String(3 * 2 ** 30) },
    { cpu: '0m', memory: '0' },
  ])
  assert.match(JSON.stringify(here), /"metadata.name","operator":"In","values":\["n1"\]/)
  assert.doesNotMatch(JSON.stringify(here), /pgdata/)
  assert.match(JSON.stringify(elsewhere), /pgdata-db-0/)
  assert.doesNotMatch(JSON.stringify(elsewhere), /n1|volumeMounts/)
})

test("a template that differs from the stored one only by Kubernetes' defaults and number formats needs no trial pod to test its scheduling", () => {
  const stored = sized({ requests: { cpu: '500m' } }, { schedulerName: 'default-scheduler' })
  assert.deepEqual(trialSubject(sized({ requests: { cpu: '0.5' } })), trialSubject(stored))
})

test("a pod that tries out the new template holds the change back only if it fails for a reason that would also stop the member's new pod", () => {
  const metadata = { creationTimestamp: '1970-01-01T00:00:00Z' }
  const unplaced = (message: string): JsonObject => ({
    metadata,
    status: { conditions: [{ type: 'PodScheduled', status: 'False', reason: 'Unschedulable', message }] },
  })
  const inState = (state: JsonObject): JsonObject => ({ metadata, status: { containerStatuses: [{ state }] } })
  const waiting = (reason: string): JsonObject => inState({ waiting: { reason } })
  const [done, full, unmatched] = [inState({ terminated: {} }), unplaced('Insufficient memory'), unplaced('no match')]
  const bound: JsonObject = { metadata, spec: { nodeName: 'n2', volumes: [{ persistentVolumeClaim: {} }] } }
  const rows: readonly (readonly [Trials, number, string])[] = [
    [{}, 0, 'start'],
    [{ here: done }, 1, 'passed'],
    [{ here: waiting('RunContainerError') }, 1, 'passed'],
    [{ here: waiting('ErrImagePull') }, 5, 'pending'],
    [{ here: waiting('ImagePullBackOff') }, 50, 'refused'],
    [{ here: waiting('ContainerCreating') }, 200, 'pending'],
    [{ here: waiting('ContainerCreating') }, 400, 'unknown'],
    [{ here: { metadata, status: { reason: 'OutOfpods' } } }, 1, 'unknown'],
    [{ here: full }, 1, 'start'],
    [{ here: full, elsewhere: full }, 5, 'pending'],
    [{ here: full, elsewhere: full }, 4000, 'refused'],
    [{ here: full, elsewhere: done }, 4000, 'passed'],
    [{ here: done, elsewhere: full }, 4000, 'passed'],
    [{ here: full, elsewhere: bound }, 1, 'passed'],
    [{ here: unplaced('Too many pods'), elsewhere: full }, 50, 'unknown'],
    [{ here: 'a LimitRange', elsewhere: full }, 50, 'unknown'],
    [{ here: 'a LimitRange', elsewhere: unmatched }, 50, 'refused'],
    [{ here: 'a quota', elsewhere: 'a quota' }, 0, 'unknown'],
  ]
  for (const [trials, seconds, expected] of rows)
    assert.equal(judgeTrials(trials, PLAN, seconds * 1000).kind, expected, `${seconds} s: ${JSON.stringify(trials)}`)
  const withImage = {
    ...PLAN,
    template: { spec: { containers: [{ name: 'postgres', image: 'next' }] } },
    before: sized({}),
  }
  for (const [trials, expected] of [
    [{ here: unmatched }, /"place":"anywhere"/],
    [{ here: unmatched, anywhere: waiting('ImagePullBackOff') }, /refused/],
    [{ here: unmatched, anywhere: done }, /"place":"elsewhere"/],
    [{ here: unmatched, anywhere: unmatched }, /"place":"elsewhere"/],
    [{ here: unmatched, anywhere: done, elsewhere: bound }, /passed/],
    [{ here: 'a quota', anywhere: 'a quota', elsewhere: 'a quota' }, /unknown/],
  ] as const)
    assert.match(JSON.stringify(judgeTrials(trials, withImage, 50_000)), expected)
  assert.doesNotMatch(JSON.stringify(trialSpecs('anywhere', PLAN)), /n1|pgdata/)
  const template: JsonObject = { spec: { ...mapAt(PLAN.template, 'spec'), priorityClassName: 'high' } }
  const raised = { ...PLAN, template }
  assert.equal(judgeTrials({ here: full, elsewhere: full }, raised, 50_000).kind, 'unknown')
  assert.equal(trialSpecs('here', raised)[0]?.['priorityClassName'], 'low')
})
