import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DEFAULT_SETTINGS } from '../settings.ts'
import { whyPodsUseOtherDcs } from './other-store.ts'

function judge(usesMaps: boolean, ...variables: string[]): string {
  const pod = { spec: { containers: [{ name: 'postgres', env: variables.map((name) => ({ name, value: 'true' })) }] } }
  return whyPodsUseOtherDcs([pod], { ...DEFAULT_SETTINGS, kubernetes_use_configmaps: usesMaps }) ?? 'the same'
}

test('a cluster is left alone if new pods would keep the leader lock in another DCS object than its present pods', () => {
  const [here, maps] = ['DCS_ENABLE_KUBERNETES_API', 'KUBERNETES_USE_CONFIGMAPS']
  assert.equal(judge(true, here, maps), 'the same')
  assert.equal(judge(false, here), 'the same')
  assert.match(judge(true, here), /is true: expected false.*Endpoints/)
  assert.match(judge(false, here, maps), /is false: expected true.*ConfigMaps/)
  assert.match(judge(true, 'ETCD_HOST', maps), /in etcd/)
})
