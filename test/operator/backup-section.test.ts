// Tests spec.backup with pgBackRest, and SeaweedFS with a private CA in place of S3.
import assert from 'node:assert/strict'
import { companionsBin } from '../../scripts/provision/companions.ts'
import type { ManagedCluster } from '../harness/operator/managed-cluster.ts'
import { createBucket, S3_KEYS, startObjectStorage, storedObject } from '../harness/operator/object-storage.ts'
import { kubectl, startOperatorLab } from '../harness/operator/operator-lab.ts'
import { Authority } from '../support/certificates.ts'
import { becomes, behaviour, conditionOf, create, field, place, run, shows, uids, useOperator } from './installation.ts'

const CIPHER = 'a-key-of-more-than-thirty-two-characters'
const BACKUP = {
  s3: {
    bucket: 'backups',
    endpoint: 'https://s3.default:8443',
    ca: { name: 'authority', key: 'ca' },
    accessKeyId: { name: 'keys', key: 'id' },
    secretAccessKey: { name: 'keys', key: 'secret' },
  },
  encryptionKey: { name: 'keys', key: 'cipher' },
}
const KEYS = { id: S3_KEYS.AWS_ACCESS_KEY_ID, secret: S3_KEYS.AWS_SECRET_ACCESS_KEY, cipher: CIPHER }
const NOTES = "SELECT string_agg(word, ' ' ORDER BY word) FROM notes"
let shop: ManagedCluster

useOperator({
  start: () => {
    const more = `\nln -s ${companionsBin('sid')}/pgbackrest /usr/local/bin/\n`
    return startOperatorLab({}, (image) => ({ ...image, setUp: image.setUp + more }))
  },
  prepare: async () => {
    const authority = new Authority()
    const { cert, key } = authority.signed('s3', { extensions: 'subjectAltName=DNS:s3.default' })
    await setSecret('s3-tls', { cert, key })
    await setSecret('authority', { ca: authority.own.cert })
    authority.remove()
    await startObjectStorage(place.lab, 's3-tls')
    shop = await create('shop', {})
    await createBucket(place.lab, 'backups')
    await shop.ask(await shop.settled(), "CREATE TABLE notes AS SELECT 'a'::text AS word")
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
    await setSecret('keys', { ...KEYS, secret: 'wrong' })
    await setSecret('older', { WAL_S3_BUCKET: 'older' })
    await isNamed(
      { env: null, envFrom: [{ secretRef: { name: 'older' } }] },
      /^spec.envFrom.* has WAL_S3_BUCKET beside/,
    )
  },
)

behaviour(
  'when a wrong S3 key in the Secret is corrected, the 403 error leaves the status and a backup succeeds, without a container restart',
  async () => {
    await shop.change({ envFrom: null })
    await shows('pg/shop', '.status.backup.problem', /403/)
    const before = await state()
    await setSecret('keys', KEYS)
    for (const type of ['LastBackupSucceeded', 'ContinuousArchiving', 'RecoveryWindowIntact'])
      await shows('pg/shop', conditionOf(type), 'True')
    await becomes('the status', async () => String(/\b403\b/.test(await field('pg/shop', '.status'))), 'false')
    assert.deepEqual(await state(), before)
  },
)

behaviour('the backup is encrypted, and the manifest and the events have no secret', async () => {
  await becomes('the event', () => events('BackupCompleted'), /backup \d+-\d+F was completed/)
  const info = await storedObject(place.lab, 'backups/default/shop/pgbackrest/backup/shop/backup.info')
  assert.match(info ?? '', /^Salted__/, "OpenSSL's mark of an encrypted file")
  // The pod of the object storage is left out, because its spec has the keys as plain values.
  const objects = [await run('get pg,sts,events -o=yaml'), await run('get pods -l=cluster-name=shop -o=yaml')]
  assert.doesNotMatch(objects.join(), new RegExp(`${CIPHER}|${KEYS.secret}`))
})

behaviour('a change of the backup schedule reaches the dynamic configuration without replacing a pod', async () => {
  const before = await uids(shop)
  await shop.change({ backup: { schedule: 'sunday 03:00' } })
  const leader = await shop.settled()
  const configuration = () => place.lab.container(leader).run(['matriarchctl', 'show-config'], 60_000)
  await becomes('the schedule', configuration, /full: sunday 03:00/)
  assert.deepEqual(await uids(shop), before)
})

behaviour(
  'clones of a restore point, an LSN and the running server have the right rows, keep pg_wal on their WAL volume, and take their own backups',
  async () => {
    const leader = await shop.settled()
    await shop.ask(leader, "SELECT pg_create_restore_point('before b')")
    await shop.ask(leader, "INSERT INTO notes VALUES ('b')")
    const lsn = await shop.ask(leader, "SELECT pg_create_restore_point('before c')")
    await shop.ask(leader, "INSERT INTO notes VALUES ('c')")
    const targets = [
      ['named', { restorePoint: 'before b' }, 'a'],
      ['placed', { lsn }, 'a b'],
      ['live', {}, 'a b c'],
    ] as const
    for (const [name, target, notes] of targets) {
      const clone = { cluster: 'shop', ...target }
      const copy = await create(name, { backup: BACKUP, clone, walVolume: { size: '1Gi' } })
      const pod = await copy.settled()
      assert.equal(await copy.ask(pod, NOTES), notes)
      assert.match(String(await copy.ask(pod, "SELECT pg_read_file('matriarch.copy')")), /^[-0-9a-f]{36}/)
      const link = await place.lab.container(pod).run(['readlink', '/home/postgres/pgdata/pgroot/data/pg_wal'], 60_000)
      assert.match(link ?? '', /^\/home\/postgres\/pgwal\//)
      await shows(`pg/${name}`, conditionOf('LastBackupSucceeded'), 'True')
      await run(`delete pg ${name} --wait=false`)
    }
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
