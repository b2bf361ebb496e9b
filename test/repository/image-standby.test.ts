import assert from 'node:assert/strict'
import { test } from 'node:test'
import { imageConfiguration } from '../../src/image/configuration.ts'
import { parseManifest } from '../../src/operator/core/manifest/parse-manifest.ts'
import { dynamicConfiguration, podEnvironment } from '../../src/operator/core/objects/pod-environment.ts'
import { DEFAULT_SETTINGS } from '../../src/operator/core/settings.ts'
import { yamlValue } from '../../src/operator/parts/yaml-value.ts'
import { listAt, mapAt, textAt } from '../support/json-paths.ts'

test("for a standby cluster that follows a WAL archive, the container image derives the same standby_cluster section from the pod's environment as the operator does from the manifest", () => {
  const standby = { s3_wal_path: 's3://bucket/orders/17' }
  const read = parseManifest({
    metadata: { name: 'copy' },
    spec: { numberOfInstances: 1, postgresql: { version: '17' }, volume: { size: '1Gi' }, standby },
  })
  assert.ok(read.kind === 'manifest')
  const entries = podEnvironment(read.manifest, DEFAULT_SETTINGS, '{}').map(
    (one) => [textAt(one, 'name'), textAt(one, 'value') || 'x'] as const,
  )
  const facts = {
    hostName: 'copy-0',
    address: '192.0.2.11',
    memoryMb: 4000,
    processors: 2,
    majors: ['17'],
    libraries: {},
    dataMajor: null,
    hasWalG: true,
    nowMs: 0,
  }
  const made = imageConfiguration({ ...Object.fromEntries(entries), KUBERNETES_SERVICE_HOST: '192.0.2.1' }, facts)
  assert.ok(made.kind === 'files', JSON.stringify(made))
  const document = yamlValue(made.files[0]?.text ?? '')
  const wanted = mapAt(dynamicConfiguration(read.manifest, DEFAULT_SETTINGS), 'standby_cluster')
  assert.deepEqual(mapAt(document, 'bootstrap', 'dcs', 'standby_cluster'), wanted)
  assert.match(
    textAt(document, 'postgresql', textAt(listAt(wanted, 'create_replica_methods')[0]), 'command'),
    /env-standby wal-g/,
  )
  assert.equal(
    made.files.find(({ path }) => path.endsWith('env-standby/WALG_S3_PREFIX'))?.text,
    `${standby.s3_wal_path}\n`,
  )
})
