import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { isObject, type Json, type JsonObject } from '../../../cluster/text/json.ts'
import { asKind, objectOf } from '../kubernetes.ts'
import type { Manifest } from '../manifest/manifest.ts'
import { parseManifest } from '../manifest/parse-manifest.ts'
import { REQUIRED } from '../objects/placement.ts'
import { statefulSet } from '../objects/stateful-set.ts'
import { DEFAULT_SETTINGS } from '../settings.ts'
import { requiredObjectsOf } from '../successor/references.ts'
import { trialSpecs } from '../successor/trial-pods.ts'
import type { PodTemplate } from './parts.ts'

const RUNS = { seed: 1, numRuns: 1000 }
const KEY = { name: 'keys', key: 'id' }
const RESOURCES = { requests: { cpu: '1', memory: '1Gi' }, limits: { memory: '2Gi' } }
const SPEC = {
  numberOfInstances: 2,
  postgresql: { version: '17', parameters: { work_mem: '4MB' } },
  volume: { size: '1Gi', maxSize: '2Gi' },
  resources: RESOURCES,
  backup: { s3: { bucket: 'b', region: 'r', accessKeyId: KEY, secretAccessKey: KEY } },
  patroni: { ttl: 30, slots: { cdc: { type: 'physical' } }, pg_hba: ['local all all trust'] },
  users: { app: ['createdb'] },
  databases: { shop: 'app' },
  preparedDatabases: { billing: { schemas: { data: {} }, extensions: { pg_trgm: 'data' } } },
  env: [{ name: 'A', value: '1' }],
  sidecars: [{ name: 'logs', image: 'logs', env: [{ name: 'B', value: '2' }], resources: RESOURCES }],
  additionalVolumes: [{ name: 'v', mountPath: '/v', targetContainers: ['all'], volumeSource: { emptyDir: {} } }],
  clone: { cluster: 'old' },
}

/** Every way to put `value` in the place of one part of `whole`. */
function replacements(whole: Json, value: Json): readonly Json[] {
  const inner = (part: Json): readonly Json[] => [value, ...replacements(part, value)]
  if (isObject(whole))
    return Object.entries(whole).flatMap(([key, part]) => inner(part).map((one) => ({ ...whole, [key]: one })))
  const items: readonly Json[] = Array.isArray(whole) ? whole : []
  return items.flatMap((part, at) => inner(part).map((one) => items.with(at, one)))
}

const damaged = (whole: JsonObject): fc.Arbitrary<Json> =>
  fc.jsonValue({ maxDepth: 2 }).chain((value) => fc.constantFrom(...replacements(whole, value as Json)))

test('a manifest with any value in any field gives a StatefulSet, or problems that each name a field', () => {
  const parse = (spec: Json) => parseManifest({ metadata: { name: 'shop' }, spec })
  assert.equal(parse(SPEC).kind, 'manifest')
  const property = fc.property(damaged(SPEC), (spec) => {
    const outcome = parse(spec)
    if (outcome.kind === 'invalid')
      return outcome.problems.length > 0 && outcome.problems.every(({ key }) => key.startsWith('spec.'))
    const set = statefulSet(outcome.manifest, DEFAULT_SETTINGS, { replicas: 2, firstConfiguration: '' })
    return set.spec?.template.spec?.containers[0]?.name === 'postgres'
  })
  fc.assert(property, RUNS)
})

function manifestWith(fields: JsonObject): Manifest {
  const outcome = parseManifest({ metadata: { name: 'shop' }, spec: { ...SPEC, ...fields } })
  assert.ok(outcome.kind === 'manifest', JSON.stringify(outcome))
  return outcome.manifest
}

function templateWith(fields: JsonObject, settings = DEFAULT_SETTINGS): PodTemplate {
  return statefulSet(manifestWith(fields), settings, { replicas: 2, firstConfiguration: '' }).spec?.template ?? {}
}

test('a clone that reads no archive ignores the fields of one, whatever they hold', () => {
  const unused = { uid: '', s3_wal_path: 'gs://bucket', s3_force_path_style: 'true' }
  const paths = Object.keys(unused).map((key) => `spec.clone.${key}`)
  for (const source of [{ cluster: 'old' }, { cluster: 'old', lsn: null }, { backup: 'old', lsn: '0/1' }])
    assert.deepEqual(manifestWith({ clone: { ...(source as JsonObject), ...unused } }).ignored, paths)
  const spec = { ...SPEC, clone: { cluster: 'old', lsn: '0/1', uid: 'x' } }
  assert.deepEqual(parseManifest({ metadata: { name: 'shop' }, spec }), {
    kind: 'invalid',
    problems: [{ key: 'spec.clone.uid', message: 'is x: expected the metadata.uid of the source' }],
  })
})

test('node_readiness_label takes the place of an empty node affinity of any type', () => {
  const settings = { ...DEFAULT_SETTINGS, node_readiness_label: { ready: 'yes' }, node_readiness_label_merge: 'AND' }
  const nodeSelectorTerms = [{ matchExpressions: [{ key: 'ready', operator: 'In', values: ['yes'] }] }]
  const emptyTerms: readonly Json[] = [{}, [null], [{ matchExpressions: {} }]]
  for (const nodeAffinity of ['', [], ...emptyTerms.map((terms) => ({ [REQUIRED]: { nodeSelectorTerms: terms } }))])
    assert.deepEqual(templateWith({ nodeAffinity }, settings).spec?.affinity?.nodeAffinity, {
      [REQUIRED]: { nodeSelectorTerms },
    })
})

test('a null term of the node affinity is an empty one in a trial pod', () => {
  const template = templateWith({ nodeAffinity: { [REQUIRED]: { nodeSelectorTerms: [null] } } })
  const [trial] = trialSpecs('here', { template, before: template, node: 'a', claims: [] })
  assert.deepEqual(trial?.affinity?.nodeAffinity?.[REQUIRED]?.nodeSelectorTerms, [
    { matchFields: [{ key: 'metadata.name', operator: 'In', values: ['a'] }] },
  ])
})

test('a null source of a projected volume requires no object', () => {
  const required = (sources: Json) =>
    requiredObjectsOf(
      templateWith({ additionalVolumes: [{ name: 'v', mountPath: '/v', volumeSource: { projected: { sources } } }] }),
    )
  assert.deepEqual(required([null]), required([]))
})

test('an init container whose resources are an empty text gets the default ones', () => {
  const settings = { ...DEFAULT_SETTINGS, default_cpu_request: '100m' }
  const { spec } = templateWith({ initContainers: [{ name: 'init', image: 'init', resources: '' }] }, settings)
  assert.deepEqual(spec?.initContainers?.[0]?.resources, { requests: { cpu: '100m' } })
})

test('a damaged part of a stored status loses no other part', () => {
  const restarts = [{ member: 'shop-0', changes: 'a', generation: 1, attempts: 1, atMs: 5 }]
  const conditions = [{ type: 'Ready', status: 'True', reason: 'Ready', message: '' }]
  const parts = { phase: 'Healthy', backup: { last: 'F', recoveryWindow: { isOpen: true } }, restarts, conditions }
  assert.deepEqual(asKind('postgresql', { status: parts }).status, parts)
  const property = fc.property(damaged(parts), (some) => {
    const status = { ...(some as JsonObject), majorVersion: '17' }
    return asKind('postgresql', { status }).status?.majorVersion === '17'
  })
  fc.assert(property, RUNS)
})

test('an object has the version of its kind, and a misspelt field does not compile', () => {
  const budget = objectOf('PodDisruptionBudget', { spec: { minAvailable: 1 } })
  assert.deepEqual(budget, { apiVersion: 'policy/v1', kind: 'PodDisruptionBudget', spec: { minAvailable: 1 } })
  // @ts-expect-error The field is misspelt.
  assert.equal(budget.spec.minAvailible, undefined)
})
