import assert from 'node:assert/strict'
import { test } from 'node:test'
import { listAt, textAt } from '../../../../test/support/json-paths.ts'
import type { JsonObject } from '../../../cluster/text/json.ts'
import { parseManifest } from '../manifest/parse-manifest.ts'
import { statefulSet } from '../objects/stateful-set.ts'
import { DEFAULT_SETTINGS } from '../settings.ts'
import { whySecretValueIsUnusable } from './section.ts'

const LEAST = { numberOfInstances: 2, postgresql: { version: '17' }, volume: { size: '1Gi' } }
const S3 = { bucket: 'b', region: 'eu-central-1' }
const key = (name: string): JsonObject => ({ name: 'keys', key: name })
const parsed = (spec: JsonObject) => parseManifest({ metadata: { name: 'shop' }, spec: { ...LEAST, ...spec } })

/** Returns a member's backup variables, dynamic configuration and StatefulSet for this `spec.backup`. */
function made(backup: JsonObject, more: JsonObject = {}) {
  const outcome = parsed({ backup, ...more })
  assert.ok(outcome.kind === 'manifest', JSON.stringify(outcome))
  const { manifest } = outcome
  assert.deepEqual(manifest.ignored, [])
  const settings = { ...DEFAULT_SETTINGS, wal_s3_bucket: 'for-all' }
  const set = statefulSet(manifest, settings, { replicas: 2, firstConfiguration: '' })
  const [container] = listAt(set, 'spec', 'template', 'spec', 'containers')
  const variables = listAt(container, 'env')
    .filter((one) => /^(WAL|AWS|AZURE|GOOGLE|BACKUP)/.test(textAt(one, 'name')))
    .map((one) => `${textAt(one, 'name')}=${textAt(one, 'value') || textAt(one, 'valueFrom', 'secretKeyRef', 'key')}`)
  return { variables, dynamic: manifest.spec.patroni.dynamic, set: JSON.stringify(set) }
}

test("S3, Azure, GCS and volume storage in spec.backup each become environment variables, and the default bucket of the operator's settings is not used", () => {
  const s3 = { bucket: 'b', endpoint: 'https://s3.example:9000', accessKeyId: key('id'), secretAccessKey: key('pw') }
  assert.deepEqual(made({ s3, encryptionKey: key('cipher') }).variables, [
    'BACKUP_TOOL=pgbackrest',
    'BACKUP_NUM_TO_RETAIN=5',
    'WALG_S3_PREFIX=s3://b/$(POD_NAMESPACE)/$(SCOPE)',
    'AWS_REGION=us-east-1',
    'AWS_ENDPOINT=https://s3.example:9000',
    'AWS_ACCESS_KEY_ID=id',
    'AWS_SECRET_ACCESS_KEY=pw',
    'WALG_LIBSODIUM_KEY=cipher',
  ])
  const azure = { account: 'ours', container: 'c', sasToken: key('sas') }
  assert.deepEqual(made({ azure, tool: 'wal-g', keepFull: 9 }).variables, [
    'BACKUP_TOOL=wal-g',
    'BACKUP_NUM_TO_RETAIN=9',
    'WALG_AZ_PREFIX=azure://c/$(POD_NAMESPACE)/$(SCOPE)/{major}',
    'AZURE_STORAGE_ACCOUNT=ours',
    'AZURE_STORAGE_SAS_TOKEN=sas',
  ])
  const gcs = made({ gcs: { bucket: 'b', credentials: key('sa') }, path: 'prod/$(SCOPE)' })
  assert.deepEqual(gcs.variables.slice(2), [
    'WALG_GS_PREFIX=gs://b/prod/$(SCOPE)',
    'GOOGLE_APPLICATION_CREDENTIALS=/etc/backup-repository/key.json',
  ])
  assert.match(gcs.set, /"mountPath":"\/etc\/backup-repository".*"items":\[{"key":"sa","path":"key.json"}/)
  const volume = made({ volume: { claimName: 'nfs' }, path: 'shop' })
  assert.deepEqual(volume.variables.slice(2), ['WALG_FILE_PREFIX=/backups/shop'])
  assert.match(volume.set, /"mountPath":"\/backups".*"claimName":"nfs"/)
})

test('spec.backup.schedule is merged into the backup section of the dynamic configuration, and does not change the StatefulSet', () => {
  const usual = made({ s3: S3 })
  const own = made({ s3: S3, schedule: '0 3 * * 0' }, { patroni: { dynamicConfig: { backup: { keep_days: 3 } } } })
  assert.deepEqual(usual.dynamic['backup'], { full: 'daily 01:00' })
  assert.deepEqual(own.dynamic['backup'], { full: '0 3 * * 0', keep_days: 3 })
  assert.equal(own.set, usual.set)
})

test('the error for an invalid spec.backup names the field', () => {
  const env = (name: string): JsonObject => ({ env: [{ name, value: 'x' }] })
  const cases: readonly (readonly [JsonObject, RegExp])[] = [
    [{ backup: 'nightly' }, /^spec.backup is .*expected a map$/],
    [{ backup: {} }, /^spec.backup needs exactly one of s3, gcs, azure, volume$/],
    [{ backup: { s3: S3, volume: { claimName: 'nfs' } } }, /^spec.backup needs exactly one/],
    [{ backup: { s3: { bucket: 'b' } } }, /^spec.backup.s3 needs a region or an endpoint$/],
    [{ backup: { s3: { ...S3, bucket: 's3://b' } } }, /^spec.backup.s3.bucket is .*without a path/],
    [{ backup: { s3: { ...S3, accessKeyId: key('id') } } }, /^spec.backup.s3 needs both/],
    [{ backup: { s3: S3, encryptionKey: { name: 'keys' } } }, /^spec.backup.encryptionKey.key is missing$/],
    [{ backup: { s3: S3, encryptionkey: key('k') } }, /^spec.backup.encryptionkey is not a known field$/],
    [{ backup: { s3: { ...S3, endpont: 'x' } } }, /^spec.backup.s3.endpont is not a known field$/],
    [{ backup: { s3: S3, path: '$(PGPASSWORD_SUPERUSER)' } }, /^spec.backup.path is/],
    [{ backup: { volume: { claimName: 'nfs' }, path: '../home' } }, /^spec.backup.path is/],
    [{ backup: { s3: S3, schedule: 'nightly' } }, /^spec.backup.schedule is .*expected `daily 02:00`/],
    [{ backup: { s3: S3, tool: 'barman' } }, /^spec.backup.tool is .*expected pgbackrest or wal-g$/],
    [{ backup: { s3: S3 }, ...env('WAL_GS_BUCKET') }, /^spec.env has WAL_GS_BUCKET beside spec.backup/],
    [{ backup: { s3: S3 }, ...env('BACKUP_SCHEDULE') }, /^spec.env has BACKUP_SCHEDULE beside/],
    [
      { backup: { s3: S3, schedule: 'daily 02:00' }, patroni: { dynamicConfig: { backup: { full: 'every day' } } } },
      /^spec.backup.schedule is set, and so is/,
    ],
    [
      {
        backup: { volume: { claimName: 'nfs' } },
        additionalVolumes: [{ name: 'old', mountPath: '/backups/', volumeSource: { emptyDir: {} } }],
      },
      /^spec.additionalVolumes uses .* the path \/backups of spec.backup$/,
    ],
  ]
  for (const [spec, said] of cases) {
    const outcome = parsed(spec)
    assert.ok(outcome.kind === 'invalid', JSON.stringify(spec))
    assert.match(outcome.problems.map((one) => `${one.key} ${one.message}`).join('\n'), said)
  }
})

test("a Secret's value may have several lines only if the pods get it as a file", () => {
  const secret = { field: 'spec.backup.gcs.credentials', name: 'keys', key: 'k' }
  assert.equal(whySecretValueIsUnusable({ ...secret, variable: null }, '{\n}\n'), null)
  assert.match(whySecretValueIsUnusable({ ...secret, variable: 'X' }, 'value\n') ?? '', /has a line break/)
})

test("the storage's CA and access keys are mounted as files, but pods that have the keys only as variables get that mount only with a new image", () => {
  const s3 = { ...S3, accessKeyId: key('id'), secretAccessKey: key('pw'), ca: key('pem') }
  const { variables, set } = made({ s3 })
  assert.ok(variables.includes('WALG_S3_CA_CERT_FILE=/etc/backup-repository/ca.crt'))
  assert.match(set, /"key":"pem","path":"ca.crt".*"key":"pw","path":"AWS_SECRET_ACCESS_KEY"/)
  const outcome = parsed({ backup: { s3 } })
  assert.ok(outcome.kind === 'manifest')
  const hasKeys = (image: string, volumeMounts: readonly JsonObject[]): boolean => {
    const env = [{ name: 'AWS_ACCESS_KEY_ID' }, { name: 'AWS_SECRET_ACCESS_KEY' }]
    const before: JsonObject = { spec: { containers: [{ image, env, volumeMounts }] } }
    const settings = { ...DEFAULT_SETTINGS, docker_image: 'ours' }
    const next = statefulSet(outcome.manifest, settings, { replicas: 2, firstConfiguration: '', before })
    return JSON.stringify(next).includes('/etc/backup-keys')
  }
  assert.deepEqual(
    [hasKeys('ours', []), hasKeys('older', []), hasKeys('ours', [{ name: 'backup-keys' }])],
    [false, true, true],
  )
})
