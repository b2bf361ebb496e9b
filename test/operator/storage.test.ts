import assert from 'node:assert/strict'
import { existsSync, readdirSync, rmSync } from 'node:fs'
import { basename, join } from 'node:path'
import type { ManagedCluster } from '../harness/operator/managed-cluster.ts'
import { DELETING, kubectl } from '../harness/operator/operator-lab.ts'
import { SIZED_CLASS } from '../harness/pods/sized-volumes.ts'
import { sleep } from '../harness/wait.ts'
import {
  becomes,
  behaviour,
  create,
  eventually,
  field,
  otherThan,
  place,
  reconfigure,
  replaced,
  run,
  shows,
  uids,
  useOperator,
} from './installation.ts'

const FIXED_CLASS = `${SIZED_CLASS}-fixed`
const REQUESTS = '.items[*].spec.resources.requests.storage'
const ON_WAL_VOLUME = /^\/home\/postgres\/pgwal\/pg_wal-\w+$/
const ROWS = 'SELECT count(*) FROM notes'

useOperator({
  prepare: async () => {
    for (const name of [SIZED_CLASS, FIXED_CLASS]) {
      const kind = { apiVersion: 'storage.k8s.io/v1', kind: 'StorageClass', provisioner: 'lab' }
      const object = { ...kind, metadata: { name }, allowVolumeExpansion: name === SIZED_CLASS }
      await kubectl(place.lab.api, ['apply', '-f', '-'], JSON.stringify(object))
    }
  },
})

const events = (reason: string): Promise<string> =>
  field(`events --field-selector=reason=${reason}`, '.items[*].message')
const walOf = async (pod: string): Promise<string> =>
  (await place.lab.container(pod).run(['readlink', '/home/postgres/pgdata/pgroot/data/pg_wal'], 30_000))?.trim() ?? ''

/** Returns the folder on this machine that holds the files of a PersistentVolumeClaim. */
async function folderOf(claim: string): Promise<string> {
  return join(place.lab.folder, 'claims', `default.${claim}.${await field(`pvc/${claim}`, '.metadata.uid')}`)
}

/** Runs `sql` on the leader every 2 s until `isEnough` returns true. Asserts that no statement fails. */
async function writeUntil(cluster: ManagedCluster, sql: string, isEnough: () => Promise<boolean>): Promise<void> {
  const leader = await cluster.settled()
  for (let round = 0; !(await isEnough()); round += 1) {
    assert.ok(round < 100, 'nothing has happened')
    assert.notEqual(await cluster.ask(leader, sql), null, 'a write has failed')
    await sleep(2000)
  }
}

let grows: ManagedCluster
const VOLUME = { size: '120Mi', maxSize: '240Mi', growAtPercent: 50, storageClass: SIZED_CLASS }
const WAL_VOLUME = { size: '256Mi', maxSize: '384Mi', growAtPercent: 70, storageClass: SIZED_CLASS }
const MEGABYTES = "INSERT INTO bulk SELECT repeat('x', 1000) FROM generate_series(1, 4000)"

behaviour(
  'a data volume that is filling up is expanded up to maxSize before it is full, and an event names the database that uses the space',
  async () => {
    grows = await create('grows', {
      volume: VOLUME,
      walVolume: WAL_VOLUME,
      users: { app: [] },
      databases: { shop: 'app' },
    })
    const leader = await grows.settled()
    assert.match(await walOf(leader), ON_WAL_VOLUME)
    await grows.ask(leader, 'CREATE UNLOGGED TABLE bulk (t text)')
    await writeUntil(grows, MEGABYTES, async () =>
      (await field('pg/grows', '.status.volumeWarning')).includes('maxSize'),
    )
    assert.match(
      await events('VolumeGrows'),
      /spec.volume grow from 120Mi to \d+Mi: pgdata-grows-0 is [5-9]\d % full.*of which postgres has/,
    )
    assert.match(
      await events('VolumeFilling'),
      /pgdata-grows-0 is filling up, and it has reached spec.volume.maxSize, 240Mi/,
    )
    assert.equal(await field('pvc/pgdata-grows-0', '.status.capacity.storage'), '240Mi')
    await grows.ask(leader, 'DROP TABLE bulk')
    await shows('pg/grows', '.status.volumeWarning', '')
  },
)

behaviour(
  'a WAL volume that is filling up is expanded even while the manifest is invalid, and an event names the slot that retains the WAL',
  async () => {
    const leader = await grows.settled()
    // With the default wal_keep_size, that setting would retain more WAL than the slot does.
    const postgresql = { parameters: { wal_keep_size: '16MB' } }
    await grows.change({ postgresql, patroni: { slots: { forgotten: { type: 'physical' } } } })
    await becomes('wal_keep_size', () => grows.ask(leader, 'SHOW wal_keep_size'), '16MB')
    await becomes('the slot', () => grows.ask(leader, 'SELECT slot_name FROM pg_replication_slots'), /forgotten/)
    await grows.change({ databases: { shop: 'bob' } })
    await shows('pg/grows', '.status.PostgresClusterStatus', 'Invalid')
    for (let segment = 0; segment < 8; segment += 1)
      assert.notEqual(await grows.ask(leader, 'SELECT txid_current(); SELECT pg_switch_wal()'), null)
    await shows('pvc/pgwal-grows-0', '.status.capacity.storage', '384Mi')
    await becomes(
      'the events',
      () => events('VolumeGrows'),
      /spec.walVolume grow from 256Mi to 384Mi.*slot forgotten retains/,
    )
    await grows.change({ databases: { shop: 'app' }, patroni: { slots: null } })
  },
)

behaviour(
  'after volumes were expanded automatically, the manifest keeps its original sizes and can be applied again, and a new member gets the expanded sizes',
  async () => {
    const before = await uids(grows)
    await grows.change({ numberOfInstances: 2, volume: VOLUME, walVolume: WAL_VOLUME })
    await grows.settled()
    assert.equal(
      await field('sts/grows', '.spec.volumeClaimTemplates[*].spec.resources.requests.storage'),
      '240Mi 384Mi',
    )
    assert.equal(await field('pvc', REQUESTS), '240Mi 240Mi 384Mi 384Mi')
    assert.equal(await field('pg/grows', '.spec.volume.size'), '120Mi')
    assert.match(await walOf('grows-1'), ON_WAL_VOLUME)
    await grows.change({ volume: { maxSize: null, growAtPercent: null } })
    await grows.settled()
    assert.equal((await uids(grows))[0], before[0])
    await assert.rejects(grows.change({ walVolume: null }), /spec.walVolume.*cannot be removed/)
    await assert.rejects(grows.change({ walVolume: { size: '100Mi' } }), /spec.walVolume.size.*cannot shrink/)
    await assert.rejects(grows.change({ volume: { maxSize: '100Mi' } }), /spec.volume.maxSize.*at least/)
    await reconfigure(DELETING)
    await run('delete pg/grows --timeout=250s')
    await shows('pvc', '.items[*].metadata.name', '')
  },
)

let shop: ManagedCluster

behaviour(
  'if the storage class cannot expand volumes, a larger size or maxSize is reported in the status at once, and no pod or claim is restarted or deleted',
  async () => {
    shop = await create('shop', { volume: { size: '500Mi', storageClass: FIXED_CLASS } })
    await shop.settled()
    await shop.change({ numberOfInstances: 2 })
    const leader = await shop.settled()
    await shop.ask(leader, 'CREATE TABLE notes AS SELECT generate_series(1, 1000) AS id')
    const state = (): Promise<string> =>
      run('get pods,pvc -o=jsonpath={.items[*].metadata.uid}{.items[*].status.containerStatuses[*].restartCount}')
    const before = await state()
    const bad = [
      [
        { maxSize: '1Gi' },
        /^spec.volume.maxSize is 1Gi, but volume pgdata-shop-0 cannot be expanded: .*must support resize/,
      ],
      [
        { maxSize: null, size: '1Gi' },
        /^spec.volume.size is 1Gi, but volume pgdata-shop-0 has 500Mi: .*must support resize/,
      ],
    ] as const
    for (const [volume, reason] of bad) {
      await shop.change({ volume })
      // The first status that the operator writes for this change of the manifest must already have the reason.
      await shows('pg/shop', '.status.observedGeneration', String((await shop.read()).metadata.generation))
      assert.match(await field('pg/shop', '.status.reason'), reason)
    }
    await shop.change({ volume: { size: '500Mi' } })
    assert.equal(await shop.settled(), leader)
    assert.equal(await state(), before)
    assert.equal(await shop.ask(leader, ROWS), '1000')
  },
)

behaviour('adding a WAL volume that is too small for the existing WAL is refused, and no pod is replaced', async () => {
  const leader = await shop.settled()
  await shop.ask(leader, "SELECT pg_create_physical_replication_slot('held', true)")
  for (let segment = 0; segment < 6; segment += 1)
    await shop.ask(leader, 'INSERT INTO notes VALUES (0); SELECT pg_switch_wal()')
  const before = await uids(shop)
  await shop.change({ walVolume: { size: '100Mi', storageClass: SIZED_CLASS } })
  await shows('pg/shop', '.status.reason', /^spec.walVolume.size is 100Mi: expected at least \d+Mi/)
  assert.deepEqual(await uids(shop), before)
  assert.equal(await field('sts/shop', '.spec.volumeClaimTemplates[*].metadata.name'), 'pgdata')
})

behaviour(
  "with a maxSize that volume is created large enough, and each member's WAL moves there without a loss, even if a container is killed during the move",
  async () => {
    // The test needs shop-0 as the leader: the StatefulSet controller recreates no pod with a higher ordinal than a pod that lacks the WAL volume.
    assert.equal(await field('pg/shop', '.status.currentPrimary'), 'shop-0')
    const [old, data] = [await uids(shop), join(await folderOf('pgdata-shop-1'), 'pgroot/data')]
    await shop.change({ walVolume: { maxSize: '1Gi' } })
    for (const end = performance.now() + 300_000; !readdirSync(data).includes('pg_wal.next'); await sleep(1))
      assert.ok(performance.now() < end, 'the move was not seen')
    place.lab.container('shop-1').signal('SIGKILL')
    await replaced(shop, old)
    for (const pod of ['shop-0', 'shop-1']) {
      assert.match(await walOf(pod), ON_WAL_VOLUME)
      assert.equal(await shop.ask(pod, ROWS), '1006')
      assert.deepEqual(readdirSync(await folderOf(`pgwal-${pod}`)), [basename(await walOf(pod))])
    }
    assert.match(await events('VolumeGrows'), /begin with \d+Mi/)
    const ofSet = 'involvedObject.kind=StatefulSet,involvedObject.name=shop,type=Warning'
    assert.equal(await field(`events --field-selector=${ofSet}`, '.items[*].message'), '')
    await shows('sts/shop', '.spec.selector.matchExpressions', '')
    await shows('pods', '.items[*].metadata.ownerReferences[*].kind', 'StatefulSet StatefulSet')
  },
)

behaviour(
  'a primary whose WAL volume has lost its files fails over, keeps its data directory, and returns as a replica after reinit',
  async () => {
    const lost = await shop.settled()
    await shop.change({ patroni: { ttl: 20, retry_timeout: 8 } })
    await shop.settled()
    const [wal, data] = [await folderOf(`pgwal-${lost}`), await folderOf(`pgdata-${lost}`)]
    const name = basename(await walOf(lost))
    place.lab.container(lost).signal('SIGKILL')
    await place.lab.container(lost).ended
    rmSync(join(wal, name), { recursive: true })
    await shows('pg/shop', '.status.currentPrimary', otherThan(lost))
    await shows('pg/shop', '.status.reason', /its WAL in \S+ is missing/)
    assert.ok(existsSync(join(data, 'pgroot/data/global/pg_control')))
    assert.equal(await shop.ask(otherThan(lost), ROWS), '1006')
    const reinit = ['matriarchctl', 'reinit', 'shop', lost, '--force']
    await eventually('it is copied', async () =>
      /Success/.test((await place.lab.container(lost).run(reinit, 60_000)) ?? ''),
    )
    await shop.settled()
    assert.equal(await shop.ask(lost, ROWS), '1006')
    assert.match(await walOf(lost), ON_WAL_VOLUME)
  },
)

behaviour(
  'a member that is removed by scaling down and then added again reuses its WAL volume, and deleting the cluster deletes the data and WAL claims',
  async () => {
    const claims = (): Promise<string> => field('pvc -l=cluster-name=shop', '.items[*].metadata.name')
    const wal = await walOf('shop-1')
    await shop.change({ numberOfInstances: 1 })
    await shows('pods -l=cluster-name=shop', '.items[*].metadata.name', 'shop-0')
    await shop.ask(await shop.settled(), 'INSERT INTO notes VALUES (0)')
    assert.equal(await claims(), 'pgdata-shop-0 pgdata-shop-1 pgwal-shop-0 pgwal-shop-1')
    await shop.change({ numberOfInstances: 2 })
    await shop.settled()
    await becomes('its rows', () => shop.ask('shop-1', ROWS), '1007')
    assert.equal(await walOf('shop-1'), wal)
    await run('delete pg shop --wait=false')
    await becomes('the claims', claims, '')
  },
)
