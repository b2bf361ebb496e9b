import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { JsonObject } from '../../../cluster/text/json.ts'
import { parseSettings } from '../settings.ts'
import { adoptionReport } from './report.ts'

const metadata = { name: 'shop', namespace: 'a' }
const env = Object.entries({ DCS_ENABLE_KUBERNETES_API: 'true', WAL_S3_BUCKET: 'b', OWN: 'hidden' }).map(
  ([name, value]) => ({ name, value }),
)
const template = {
  metadata: { labels: { application: 'spilo', 'cluster-name': 'shop' } },
  spec: { containers: [{ name: 'postgres', image: 'spilo', env }, { name: 'logs' }] },
}
const spec = { numberOfInstances: 1, postgresql: { version: '17' }, volume: { size: '1Gi' }, streams: [] }
const objects: readonly JsonObject[] = [
  { kind: 'postgresql', metadata, spec },
  { kind: 'StatefulSet', metadata, spec: { template } },
  { kind: 'Service', metadata, spec: { type: 'LoadBalancer' } },
]
const report = (settings: JsonObject) => adoptionReport(objects, parseSettings({ docker_image: 'ours', ...settings }))

test('an adoption is blocked by an unknown setting, and by missing settings that the running cluster needs for its DCS and its backups', () => {
  const { text, blockers } = report({ enable_secret_deletion: false })
  assert.equal(blockers, 3)
  for (const line of [
    /BLOCKS +enable_secret_deletion is unknown/,
    /BLOCKS .*kubernetes_use_configmaps/,
    /BLOCKS +backups would end without WAL_S3_BUCKET/,
  ])
    assert.match(text, line)
})

test('the report lists what an adoption would change and which fields it would ignore, and prints no value of an environment variable', () => {
  const { text, blockers } = report({ kubernetes_use_configmaps: false, wal_s3_bucket: 'b', api_port: 8080 })
  assert.equal(blockers, 0)
  for (const line of [
    'spilo -> ours',
    'variables: OWN',
    'containers: logs',
    'LoadBalancer -> ClusterIP',
    'ignored  spec.streams',
    'ignored  api_port',
  ])
    assert.ok(text.includes(line), line)
  assert.doesNotMatch(text, /hidden/)
})

test('the report lists as a change that team members have no OAuth login without pam_module', () => {
  assert.match(report({ enable_teams_api: true }).text, /changes +team members have no login by OAuth: set pam_module/)
  assert.doesNotMatch(report({ enable_teams_api: true, pam_module: 'pam_oauth2.so' }).text, /team members/)
})

test("an adoption is blocked if the pods read the superuser's password from an unexpected Secret, unless this operator has made them", () => {
  const blockersWith = (name: string) => {
    const password = { name: 'PGPASSWORD_SUPERUSER', valueFrom: { secretKeyRef: { name } } }
    const pod = { ...template, spec: { containers: [{ name: 'postgres', env: [...env, password] }] } }
    const settings = parseSettings({ docker_image: 'ours', kubernetes_use_configmaps: false, wal_s3_bucket: 'b' })
    const set: JsonObject = { kind: 'StatefulSet', metadata, spec: { template: pod } }
    return adoptionReport([...objects, set], settings).blockers
  }
  assert.equal(blockersWith('postgres.shop.credentials.postgresql.acid.zalan.do'), 0)
  assert.equal(blockersWith('postgres.shop.other'), 1)
  assert.equal(blockersWith('shop.applied'), 0)
})
