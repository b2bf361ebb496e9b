// Tests a restore drill, and a clone that is "refreshed": deleted and created again. Both use production's bucket from another namespace.
import assert from 'node:assert/strict'
import { companionsBin } from '../../scripts/provision/companions.ts'
import type { ManagedCluster } from '../harness/operator/managed-cluster.ts'
import {
  createBucket,
  S3_ENDPOINT,
  S3_KEYS,
  startObjectStorage,
  storedObjects,
} from '../harness/operator/object-storage.ts'
import { DELETING, kubectl, startOperatorLab } from '../harness/operator/operator-lab.ts'
import {
  becomes,
  behaviour,
  conditionOf,
  create,
  field,
  place,
  replaced,
  run,
  shows,
  uids,
  useOperator,
} from './installation.ts'

const s3 = {
  bucket: 'backups',
  endpoint: S3_ENDPOINT,
  accessKeyId: { name: 'keys', key: 'AWS_ACCESS_KEY_ID' },
  secretAccessKey: { name: 'keys', key: 'AWS_SECRET_ACCESS_KEY' },
}
/** No backup comes due during the test, and an idle server archives nothing, so any change of the repository is another cluster's. */
const PRODUCTION = { s3, path: 'prod/$(SCOPE)', schedule: 'every 9999 weeks', keepFull: 1 }
const NOTES = "SELECT string_agg(word, ' ' ORDER BY word) FROM notes"
const COMPLAINT = '.status.conditions[?(@.type=="LastBackupSucceeded")].message'
const LONG_AGO = '2020-01-01T00:00:00Z'
let orders: ManagedCluster
let timestamp: string
let untouched: string

useOperator({
  start: () => {
    const more = `\nln -s ${companionsBin('sid')}/pgbackrest /usr/local/bin/\n`
    return startOperatorLab(DELETING, (image) => ({ ...image, setUp: image.setUp + more }))
  },
  prepare: async () => {
    await run('create namespace drill')
    for (const namespace of ['default', 'drill'])
      await apply({ apiVersion: 'v1', kind: 'Secret', metadata: { name: 'keys', namespace }, stringData: S3_KEYS })
    await startObjectStorage(place.lab)
    await createBucket(place.lab, 'backups')
    orders = await create('orders', { backup: PRODUCTION })
    await shows('pg/orders', conditionOf('LastBackupSucceeded'), 'True')
    const leader = await orders.settled()
    await ask(leader, "CREATE TABLE notes AS SELECT 'a'::text AS word")
    timestamp = String(await ask(leader, 'SELECT now() FROM pg_sleep(1)'))
    await archive(leader, 'b')
    untouched = await production()
    assert.match(untouched, /backup\.info;\d+;.*;[0-9a-f]{32}\n/)
  },
})

const apply = (object: object): Promise<string> => kubectl(place.lab.api, ['apply', '-f', '-'], JSON.stringify(object))
const ask = (pod: string, text: string): Promise<string | null> => orders.ask(pod, text)
const production = async (): Promise<string> => String(await storedObjects(place.lab, 'backups/prod'))

async function write(pod: string, word: string): Promise<string | null> {
  assert.equal(await ask(pod, `INSERT INTO notes VALUES ('${word}')`), 'INSERT 0 1')
  return ask(pod, 'SELECT pg_walfile_name(pg_switch_wal())')
}

async function archive(pod: string, word: string): Promise<void> {
  const file = await write(pod, word)
  await becomes(
    `${file} is archived`,
    () => ask(pod, `SELECT last_archived_wal >= '${file}' FROM pg_stat_archiver`),
    't',
  )
}

/** Creates a clone and waits until it takes writes. @returns its pod */
async function clone(name: string, backup: object, more: object = {}, timeout = '5s'): Promise<string> {
  // Before a clone takes over a backup repository, it waits for this archive_timeout plus one minute.
  const postgresql = { version: place.major, parameters: { shared_buffers: '16MB', archive_timeout: timeout } }
  await create(name, { postgresql, backup, clone: { cluster: 'orders', timestamp, ...more } }, { namespace: 'drill' })
  await shows(`pg/${name} -n drill`, conditionOf('Writable'), 'True')
  assert.equal(await ask(`drill/${name}-0`, NOTES), 'a')
  return `drill/${name}-0`
}

async function remove(name: string): Promise<void> {
  await run(`delete pg ${name} -n drill`)
  await becomes('its objects', () => field(`pods,pvc -n drill -l=cluster-name=${name}`, '.items[*].metadata.name'), '')
}

const takeOver = (name: string, time: string): Promise<string> =>
  run(`patch pg ${name} -n drill --type=merge -p {"spec":{"backup":{"takeOver":"${time}"}}}`)

async function isRefused(pod: string): Promise<void> {
  const failures = Number(await ask(pod, 'SELECT failed_count FROM pg_stat_archiver'))
  await write(pod, 'refused')
  const question = `SELECT failed_count > ${failures} OR archived_count > 0 FROM pg_stat_archiver`
  await becomes('the archiver has tried', () => ask(pod, question), 't')
  assert.equal(await ask(pod, 'SELECT archived_count FROM pg_stat_archiver'), '0')
}

behaviour(
  "a restore drill with production's manifest runs, says why it archives nothing, and writes nothing to production's repository",
  async () => {
    const pod = await clone('orders', PRODUCTION)
    await isRefused(pod)
    await shows('pg/orders -n drill', COMPLAINT, /is a copy.*spec.backup.path of its own.*spec.backup.takeOver/)
    assert.equal(await field('pg/orders -n drill', '.status.backup.last'), '')
    assert.equal(await production(), untouched)
  },
)

behaviour("a takeOver time before production's last write does not let the restore drill archive", async () => {
  await takeOver('orders', LONG_AGO)
  await shows('pg/orders -n drill', COMPLAINT, /it has written at .*, after the time in spec.backup.takeOver/)
  await isRefused('drill/orders-0')
  await remove('orders')
  assert.equal(await production(), untouched)
})

const refresh = (backup: object = {}, timeout?: string): Promise<string> =>
  clone('copy', { s3, ...backup }, { s3_wal_path: 's3://backups/prod/orders' }, timeout)

/** Waits until the clone in `pod` has made a backup. @returns the label of that backup */
async function hasOwnBackup(pod: string): Promise<string> {
  await shows('pg/copy -n drill', conditionOf('LastBackupSucceeded'), 'True')
  await archive(pod, 'own')
  return field('pg/copy -n drill', '.status.backup.last')
}

const labels: string[] = []

behaviour('a clone with a path of its own takes a backup, without a warning', async () => {
  labels.push(await hasOwnBackup(await refresh()))
  const warnings = await field(
    'events -n drill --field-selector=type=Warning,involvedObject.name=copy',
    '.items[*].reason',
  )
  assert.doesNotMatch(warnings, /Archiv|Backup|Window/)
  await remove('copy')
})

behaviour(
  "a clone that is created again with an earlier clone's backup path archives there only once takeOver is set, on an unused timeline, and also after its pod is replaced",
  async () => {
    const pod = await refresh()
    await isRefused(pod)
    await shows('pg/copy -n drill', COMPLAINT, /is a copy.*spec.backup.path/)
    await takeOver('copy', new Date().toISOString())
    labels.push(await hasOwnBackup(pod))
    assert.equal(await ask(pod, 'SELECT timeline_id FROM pg_control_checkpoint()'), '3')
    assert.equal(new Set(labels).size, 2, labels.join())
    await run('delete pod copy-0 -n drill')
    await becomes('the new pod', () => ask(pod, 'SELECT pg_is_in_recovery()'), 'f')
    await archive(pod, 'restarted')
    await remove('copy')
  },
)

behaviour(
  "a clone takes over the backup path of a deleted clone without the 31-minute wait if the operator has seen that clone's pods end",
  async () => {
    const pod = await refresh({ takeOver: new Date().toISOString() }, '1800s')
    assert.ok(!labels.includes(await hasOwnBackup(pod)))
    await remove('copy')
  },
)

behaviour(
  "after the restore drill and the clones, production's backup repository is unchanged, and production still archives after its pod is replaced",
  async () => {
    assert.equal(await production(), untouched)
    const before = await uids(orders)
    await orders.change({ podAnnotations: { restarted: 'yes' } })
    const leader = await replaced(orders, before)
    await archive(leader, 'c')
    assert.equal(await ask(leader, NOTES), 'a b c')
    await shows('pg/orders', conditionOf('RecoveryWindowIntact'), 'True')
  },
)
