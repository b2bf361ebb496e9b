import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isObject } from '../../src/cluster/text/json.ts'
import { textForm } from '../../src/cluster/text/values.ts'
import { parseYaml } from '../../src/config/yaml/yaml.ts'
import { imageConfiguration } from '../../src/image/configuration.ts'
import { parseManifest } from '../../src/operator/core/manifest/parse-manifest.ts'
import { podEnvironment, spiloConfiguration } from '../../src/operator/core/objects/pod-environment.ts'
import { restoreVariables } from '../../src/operator/core/origin/clone.ts'
import { DEFAULT_SETTINGS } from '../../src/operator/core/settings.ts'

test('the container image understands every variable that the operator gives its pods', () => {
  const read = parseManifest({
    metadata: { name: 'orders', namespace: 'shop', uid: '4711' },
    spec: {
      numberOfInstances: 2,
      postgresql: { version: '17', parameters: { shared_buffers: '1GB', work_mem: '8MB' } },
      volume: { size: '1Gi' },
      tls: { secretName: 'tls', caFile: 'ca.crt' },
    },
  })
  assert.ok(read.kind === 'manifest', JSON.stringify(read))
  const first = JSON.stringify(spiloConfiguration(read.manifest, DEFAULT_SETTINGS))
  const entries = podEnvironment(read.manifest, { ...DEFAULT_SETTINGS, wal_s3_bucket: 'b' }, first).map((entry) => {
    assert.ok(isObject(entry))
    return [textForm(entry['name']), textForm(entry['value'] ?? ('valueFrom' in entry ? 'from-elsewhere' : ''))]
  })
  const facts = {
    hostName: 'orders-0',
    address: '192.0.2.11',
    memoryMb: 4000,
    processors: 2,
    majors: ['18', '17'],
    libraries: {},
    dataMajor: null,
    hasWalG: true,
    nowMs: 0,
  }
  const origin = restoreVariables({ SCOPE: 'older', WALG_FILE_PREFIX: '/backups' }, { label: '20261217-020000F' })
  const made = imageConfiguration(
    { ...origin, ...Object.fromEntries(entries), KUBERNETES_SERVICE_HOST: '192.0.2.1' },
    facts,
  )
  assert.ok(made.kind === 'files', JSON.stringify(made))
  assert.deepEqual(made.notes, [])
  const prefix = made.files.find(({ path }) => path.endsWith('/env/WALG_S3_PREFIX'))
  assert.equal(prefix?.text, 's3://b/spilo/orders/4711/wal/17\n', "the archive is where Zalando's operator has it")
  const parsed = parseYaml(made.files[0]?.text ?? '')
  assert.ok(parsed.kind !== 'error' && isObject(parsed.value) && isObject(parsed.value['kubernetes']))
  const { scope_label, role_label } = parsed.value['kubernetes']
  assert.deepEqual([scope_label, role_label], [DEFAULT_SETTINGS.cluster_name_label, DEFAULT_SETTINGS.pod_role_label])
})
