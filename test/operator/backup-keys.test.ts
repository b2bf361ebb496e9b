// Tests S3 with a private CA and a key that is wrong at first, and clones to a restore point and to an LSN.
import assert from 'node:assert/strict'
import type { ManagedCluster } from '../harness/operator/managed-cluster.ts'
import { createBucket, S3_KEYS, startObjectStorage } from '../harness/operator/object-storage.ts'
import { kubectl } from '../harness/operator/operator-lab.ts'
import { Authority } from '../support/certificates.ts'
import { becomes, behaviour, conditionOf, create, field, place, run, shows, uids, useOperator } from './installation.ts'

const ofKeys = (key: string): object => ({ name: 'keys', key })
const backup = {
  s3: {
    bucket: 'backups',
    endpoint: 'https://s3.default:8443',
    accessKeyId: ofKeys('id'),
    secretAccessKey: ofKeys('secret'),
    ca: ofKeys('ca'),
  },
}
const NOTES = "SELECT string_agg(word, ' ' ORDER BY word) FROM notes"
let shop: ManagedCluster

function createSecret(name: string, stringData: object): Promise<string> {
  const secret = { apiVersion: 'v1', kind: 'Secret', metadata: { name }, stringData }
  return kubectl(place.lab.api, ['apply', '-f', '-'], JSON.stringify(secret))
}

useOperator({
  prepare: async () => {
    const authority = new Authority()
    const { cert, key } = authority.signed('s3', { extensions: 'subjectAltName=DNS:s3.default' })
    await createSecret('s3-tls', { cert, key })
    await createSecret('keys', { id: S3_KEYS.AWS_ACCESS_KEY_ID, secret: 'wrong', ca: authority.own.cert })
    authority.remove()
    await startObjectStorage(place.lab, 's3-tls')
    await createBucket(place.lab, 'backups')
    shop = await create('shop', { backup })
  },
})

behaviour(
  'when a wrong S3 key in the Secret is corrected, the 403 error leaves the status and a backup succeeds, without a container restart',
  async () => {
    await shows('pg/shop', '.status.backup.problem', /403/)
    const before = await uids(shop)
    await shop.editSecret('keys', { secret: S3_KEYS.AWS_SECRET_ACCESS_KEY })
    for (const type of ['LastBackupSucceeded', 'ContinuousArchiving']) await shows('pg/shop', conditionOf(type), 'True')
    await becomes('the status', async () => String(/\b403\b/.test(await field('pg/shop', '.status'))), 'false')
    assert.deepEqual(await uids(shop), before)
    assert.equal(await field('pod/shop-0', '.status.containerStatuses[0].restartCount'), '0')
  },
)

behaviour(
  'clones of a restore point, an LSN and the running server have the right rows, and take their own backups',
  async () => {
    const leader = await shop.settled()
    await shop.ask(leader, "CREATE TABLE notes AS SELECT 'a'::text AS word")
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
      const copy = await create(name, { backup, clone: { cluster: 'shop', ...target } })
      assert.equal(await copy.ask(await copy.settled(), NOTES), notes)
      assert.match(String(await copy.ask(`${name}-0`, "SELECT pg_read_file('matriarch.copy')")), /^[-0-9a-f]{36}/)
      await shows(`pg/${name}`, conditionOf('LastBackupSucceeded'), 'True')
      await run(`delete pg ${name} --wait=false`)
    }
  },
)

behaviour(
  'a new standby cluster is marked as a copy, and makes backups in its own path once it is promoted',
  async () => {
    const reserve = await create('reserve', { backup, standby: { standby_host: 'shop' } })
    await becomes(
      'its mark',
      async () => reserve.ask(await reserve.settled(), "SELECT pg_read_file('matriarch.copy')"),
      /standby/,
    )
    await reserve.change({ standby: null })
    await shows('pg/reserve', conditionOf('LastBackupSucceeded'), 'True')
  },
)
