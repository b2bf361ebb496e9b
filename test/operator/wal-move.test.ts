import assert from 'node:assert/strict'
import type { ManagedCluster } from '../harness/operator/managed-cluster.ts'
import { kubectl } from '../harness/operator/operator-lab.ts'
import { SIZED_CLASS } from '../harness/pods/sized-volumes.ts'
import { behaviour, create, field, place, replaced, shows, uids, useOperator } from './installation.ts'

let shop: ManagedCluster

useOperator({
  prepare: () => {
    const kind = { apiVersion: 'storage.k8s.io/v1', kind: 'StorageClass', provisioner: 'lab' }
    const object = { ...kind, metadata: { name: SIZED_CLASS }, allowVolumeExpansion: true }
    return kubectl(place.lab.api, ['apply', '-f', '-'], JSON.stringify(object))
  },
})

behaviour('adding a WAL volume that is too small for the existing WAL is refused, and no pod is replaced', async () => {
  shop = await create('shop', { numberOfInstances: 2 })
  const leader = await shop.settled()
  for (let segment = 0; segment < 3; segment += 1)
    await shop.ask(leader, 'SELECT txid_current(); SELECT pg_switch_wal()')
  const before = await uids(shop)
  await shop.change({ walVolume: { size: '100Mi', storageClass: SIZED_CLASS } })
  await shows('pg/shop', '.status.reason', /^spec.walVolume.size is 100Mi: expected at least \d+Mi/)
  assert.deepEqual(await uids(shop), before)
  assert.equal(await field('sts/shop', '.spec.volumeClaimTemplates[*].metadata.name'), 'pgdata')
})

behaviour(
  'if a WAL volume that is too small has a maxSize, it is created large enough, each member moves its WAL there, and the StatefulSet gets no warning event',
  async () => {
    const old = await uids(shop)
    await shop.change({ walVolume: { maxSize: '1Gi' } })
    await replaced(shop, old)
    for (const pod of ['shop-0', 'shop-1']) {
      const link = await place.lab.container(pod).run(['readlink', '/home/postgres/pgdata/pgroot/data/pg_wal'], 30_000)
      assert.match(link ?? '', /^\/home\/postgres\/pgwal\//)
    }
    assert.match(await field('events --field-selector=reason=VolumeGrows', '.items[*].message'), /begin with \d+Mi/)
    assert.equal(
      await field('events --field-selector=involvedObject.kind=StatefulSet,type=Warning', '.items[*].message'),
      '',
    )
    await shows('sts/shop', '.spec.selector.matchExpressions', '')
    await shows('pods', '.items[*].metadata.ownerReferences[*].kind', 'StatefulSet StatefulSet')
  },
)
