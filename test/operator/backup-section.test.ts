// Tests spec.backup with pgBackRest, and SeaweedFS in place of S3.
import assert from 'node:assert/strict'
import { companionsBin } from '../../scripts/provision/companions.ts'
import type { ManagedCluster } from '../harness/operator/managed-cluster.ts'
import {
  createBucket,
  S3_ENDPOINT,
  S3_KEYS,
  startObjectStorage,
  storedObject,
} from '../harness/operator/object-storage.ts'
import { kubectl, startOperatorLab } from '../harness/operator/operator-lab.ts'
import { becomes, behaviour, conditionOf, create, field, place, run, shows, uids, useOperator } from './installation.ts'

const CIPHER = 'a-key-of-more-than-thirty-two-characters'
const BACKUP = {
  s3: {
    bucket: 'backups',
    endpoint: S3_ENDPOINT,
    accessKeyId: { name: 'keys', key: 'id' },
    secretAccessKey: { name: 'keys', key: 'secret' },
  },
  encryptionKey: { name: 'keys', key: 'cipher' },
}
const KEYS = { id: S3_KEYS.AWS_ACCESS_KEY_ID, secret: S3_KEYS.AWS_SECRET_ACCESS_KEY, cipher: CIPHER }
let shop: ManagedCluster

useOperator({
  start: () => {
    const more = `\nln -s ${companionsBin('sid')}/pgbackrest /usr/local/bin/\n`
    return startOperatorLab({}, (image) => ({ ...image, setUp: image.setUp + more }))
  },
  prepare: async () => {
    await startObjectStorage(place.lab)
    await createBucket(place.lab, 'backups')
    shop = await create('shop', { numberOfInstances: 2 })
    await shop.ask(await shop.settled(), "CREATE TABLE notes AS SELECT 'kept' AS word")
  },
})

function setSecret(name: string, stringData: object): Promise<string> {
  const secret = { apiVersion: 'v1', kind: 'Secret', metadata: { name }, stringData }
  return kubectl(place.lab.api, ['apply', '-f', '-'], JSON.stringify(secret))
}

const events = (reason: string): Promise<string> =>
  field(`events --field-selector=reason=${reason}`, '.items[*].message')

async function state(): Promise<readonly unknown[]> {
  const restarts = await field('pods -l=cluster-name=shop', '.items[*].status.containerStatuses[*].restartCount')
  return [await uids(shop), await field('sts/shop', '.spec.template'), restarts]
}

async function isNamed(change: object, said: RegExp): Promise<void> {
  const before = await state()
  await shop.change(change)
  await shows('pg/shop', '.status.reason', said)
  assert.deepEqual(await state(), before, 'no pod is touched')
}

behaviour('the API server rejects a spec.backup that has both s3 and volume, or a URL as the bucket name', async () => {
  await assert.rejects(shop.change({ backup: { ...BACKUP, volume: { claimName: 'nfs' } } }), /exactly one of s3/)
  await assert.rejects(shop.change({ backup: { s3: { bucket: 's3://backups' } } }), /spec.backup.s3.bucket/)
})

behaviour(
  'the status names a PersistentVolumeClaim or Secret that spec.backup refers to and that does not exist',
  async () => {
    await isNamed({ backup: { volume: { claimName: 'nfs' } } }, /the PersistentVolumeClaim nfs is missing/)
    await isNamed({ backup: { ...BACKUP, volume: null } }, /spec.backup.s3.accessKeyId: the Secret keys is missing/)
  },
)

behaviour('the status reports it if the backup Secret lacks a key, or has a value with a line break', async () => {
  await setSecret('keys', { id: KEYS.id, secret: `${KEYS.secret}\n` })
  await isNamed({}, /key secret of the Secret keys has a line break.*no value for the key cipher/)
})

behaviour(
  'if env or envFrom configures a backup repository although spec.backup is set, the status names the conflicting variable',
  async () => {
    await isNamed({ env: [{ name: 'WALG_FILE_PREFIX', value: '/tmp' }] }, /env has WALG_FILE_PREFIX beside spec.backup/)
    await setSecret('keys', KEYS)
    await setSecret('older', { WAL_S3_BUCKET: 'older' })
    await isNamed(
      { env: null, envFrom: [{ secretRef: { name: 'older' } }] },
      /^spec.envFrom.* has WAL_S3_BUCKET beside/,
    )
  },
)

behaviour('a running cluster gets an encrypted backup, and its manifest and events have no secret', async () => {
  await shop.change({ envFrom: null })
  await shop.settled()
  for (const type of ['LastBackupSucceeded', 'ContinuousArchiving', 'RecoveryWindowIntact'])
    await shows('pg/shop', conditionOf(type), 'True')
  await becomes('the event', () => events('BackupCompleted'), /backup \d+-\d+F was completed/)
  const info = await storedObject(place.lab, 'backups/default/shop/pgbackrest/backup/shop/backup.info')
  assert.match(info ?? '', /^Salted__/, "OpenSSL's mark of an encrypted file")
  // The pod of the object storage is left out, because its spec has the keys as plain values.
  const objects = [await run('get pg,sts,events -o=yaml'), await run('get pods -l=cluster-name=shop -o=yaml')]
  assert.doesNotMatch(objects.join(), new RegExp(`${CIPHER}|${KEYS.secret}`))
})

behaviour('a change of the backup schedule reaches the dynamic configuration without replacing a pod', async () => {
  const before = await uids(shop)
  // The manual's claim about how soon broken archiving shows assumes this default loop_wait.
  await shop.change({ backup: { schedule: 'sunday 03:00' }, patroni: { loop_wait: 10 } })
  const leader = await shop.settled()
  const configuration = () => place.lab.container(leader).run(['matriarchctl', 'show-config'], 60_000)
  await becomes('the schedule', configuration, /full: sunday 03:00/)
  assert.deepEqual(await uids(shop), before)
})

behaviour(
  "a clone with a separate WAL volume restores its source's encrypted backup, and keeps pg_wal on that volume",
  async () => {
    const leader = await shop.settled()
    const timestamp = await shop.ask(leader, 'SELECT now() FROM pg_sleep(2)')
    await shop.ask(leader, "INSERT INTO notes VALUES ('later')")
    const copy = await create('copy', { clone: { cluster: 'shop', timestamp }, walVolume: { size: '1Gi' } })
    assert.equal(await copy.ask(await copy.settled(), 'SELECT word FROM notes'), 'kept')
    const link = await place.lab
      .container('copy-0')
      .run(['readlink', '/home/postgres/pgdata/pgroot/data/pg_wal'], 60_000)
    assert.match(link ?? '', /^\/home\/postgres\/pgwal\//)
    await run('delete pg copy --wait=false')
  },
)

behaviour('archiving that hangs shows in a condition and an event', async () => {
  const leader = await shop.settled()
  place.lab.container('s3').signal('SIGSTOP')
  await shop.ask(leader, "INSERT INTO notes VALUES ('waits'); SELECT pg_switch_wal()")
  await shows('pg/shop', conditionOf('ContinuousArchiving'), 'False')
  await becomes('the event', () => events('ArchivingFailed'), new RegExp(leader))
  assert.equal(await field('pg/shop', conditionOf('RecoveryWindowIntact')), 'False')
  assert.equal(await field('pg/shop', conditionOf('Writable')), 'True')
})

behaviour('ContinuousArchiving is true again when the storage is back', async () => {
  place.lab.container('s3').signal('SIGCONT')
  await shows('pg/shop', conditionOf('ContinuousArchiving'), 'True')
})
