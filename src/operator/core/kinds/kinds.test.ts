import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { isObject, type Json, type JsonObject } from '../../../cluster/text/json.ts'
import { asKind, objectOf } from '../kubernetes.ts'
import { parseManifest } from '../manifest/parse-manifest.ts'
import { statefulSet } from '../objects/stateful-set.ts'
import { DEFAULT_SETTINGS } from '../settings.ts'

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
