// The CronJob of a logical backup runs our image, against SeaweedFS.
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import type { ManagedCluster } from '../harness/operator/managed-cluster.ts'
import { logicalBackupLayer, S3_ENDPOINT, S3_KEYS, startObjectStorage } from '../harness/operator/object-storage.ts'
import { startOperatorLab } from '../harness/operator/operator-lab.ts'
import { becomes, behaviour, create, eventually, field, place, run, shows, useOperator } from './installation.ts'

const SETTINGS = {
  logical_backup_docker_image: 'registry.example/matriarch:latest',
  logical_backup_s3_bucket: 'dumps',
  logical_backup_s3_endpoint: S3_ENDPOINT,
  logical_backup_s3_access_key_id: S3_KEYS.AWS_ACCESS_KEY_ID,
  logical_backup_s3_secret_access_key: S3_KEYS.AWS_SECRET_ACCESS_KEY,
  logical_backup_s3_retention_time: '2 weeks',
}
const ROWS =
  'CREATE TABLE orders AS SELECT id, md5(id::text) FROM generate_series(1, 50000) id; ALTER TABLE orders OWNER TO app'
const CONTENT =
  "SELECT md5(string_agg(md5, '' ORDER BY id)), (SELECT tableowner FROM pg_tables WHERE tablename = 'orders') FROM orders"
const SYSTEM_PASSWORDS = "SELECT rolpassword FROM pg_authid WHERE rolname IN ('postgres', 'standby') ORDER BY rolname"

let shop: ManagedCluster
let directory: string

/** Runs a shell line in a pod, with rclone set up for the bucket. Returns `null` on failure. */
function shell(pod: string, line: string): Promise<string | null> {
  const variables = [
    'RCLONE_CONFIG=/dev/null',
    'RCLONE_S3_PROVIDER=Other',
    `RCLONE_S3_ENDPOINT=${S3_ENDPOINT}`,
    `RCLONE_S3_ACCESS_KEY_ID=${S3_KEYS.AWS_ACCESS_KEY_ID}`,
    `RCLONE_S3_SECRET_ACCESS_KEY=${S3_KEYS.AWS_SECRET_ACCESS_KEY}`,
  ]
  return place.lab.container(pod).run(['env', ...variables, 'bash', '-o', 'pipefail', '-c', `cd / && ${line}`], 120_000)
}

const files = async (): Promise<readonly string[]> =>
  ((await shell('s3', `rclone lsf ${directory}`)) ?? 'no list').split('\n').filter(Boolean)

/** Runs the CronJob now, once. @returns the phase and the log of its pod */
async function backUp(name: string): Promise<string> {
  const job = JSON.parse(
    await run(`create job ${name} --from=cronjob/logical-backup-shop --dry-run=client -o=json`),
  ) as { spec: object }
  await place.lab.api.call('POST', '/apis/batch/v1/namespaces/default/jobs', {
    ...job,
    spec: { ...job.spec, backoffLimit: 0 },
  })
  const pods = `pods -l=job-name=${name}`
  await shows(pods, '.items[*].status.phase', /Succeeded|Failed/)
  const outcome = `${await field(pods, '.items[*].status.phase')}\n${await run(`logs job/${name}`)}`
  await run(`delete job/${name} --cascade=foreground`)
  return outcome
}

useOperator({
  start: () => startOperatorLab(SETTINGS, logicalBackupLayer()),
  prepare: async () => {
    await startObjectStorage(place.lab)
    const backup = { enableLogicalBackup: true, logicalBackupSchedule: '0 0 29 2 *' }
    shop = await create('shop', { numberOfInstances: 2, users: { app: [] }, databases: { shop: 'app' }, ...backup })
    const leader = await shop.settled()
    await shop.ask(leader, ROWS, 'shop')
    for (const member of ['shop-0', 'shop-1'])
      await becomes('the count', () => shop.ask(member, 'SELECT count(*) FROM orders', 'shop'), '50000')
    directory = `:s3:dumps/spilo/shop/${await field('pg/shop', '.metadata.uid')}/logical_backups`
    await eventually(
      'the bucket takes objects',
      async () => (await shell('s3', `rclone mkdir :s3:dumps && echo | rclone rcat ${directory}/notes`)) !== null,
    )
  },
})

behaviour('a dump of the replica is restored in a cluster of another namespace, with its rows and owners', async () => {
  const log = await backUp('first')
  assert.match(log, /^Succeeded\n.*dumps shop-repl\n.*wrote s3:\/\/dumps\/spilo\/shop\//s)
  assert(!log.includes(S3_KEYS.AWS_SECRET_ACCESS_KEY))
  const [dump, ...others] = await files()
  assert.deepEqual(others, ['notes'])
  await run('create namespace recovery')
  const copy = await create('copy', {}, { namespace: 'recovery' })
  await shows('pg/copy -n recovery', '.status.PostgresClusterStatus', 'Running')
  const passwords = await copy.ask('copy-0', SYSTEM_PASSWORDS)
  assert.match(passwords ?? '', /SCRAM/)
  const [filter] = /sed -E '.*'/.exec(readFileSync('docs/operator-backups.md', 'utf8')) ?? []
  const restore = `(rclone cat ${directory}/${dump} | gunzip | ${filter} | psql -U postgres) 2>&1; echo status $?`
  assert.match((await shell('copy-0', restore)) ?? '', /COPY 50000\n.*status 0\n$/s)
  assert.equal(await copy.ask('copy-0', SYSTEM_PASSWORDS), passwords)
  const content = await shop.ask('shop-0', CONTENT, 'shop')
  assert.match(content ?? '', /^\w{32}\|app$/)
  assert.equal(await copy.ask('copy-0', CONTENT, 'shop'), content)
  await run('delete pg/copy -n recovery')
})

behaviour('a dump that breaks off fails its Job, leaves no file in the bucket, and deletes no old backup', async () => {
  await shell('s3', `echo | rclone rcat ${directory}/1000000000.sql.gz`)
  const [leader, before] = [await shop.settled(), await files()]
  // pg_dumpall reaches this database after it has written the others.
  await shop.ask(leader, 'CREATE DATABASE unreadable')
  await shop.ask(leader, "ALTER DATABASE unreadable SET local_preload_libraries = 'nosuch'")
  const settings = "SELECT count(*) FROM pg_db_role_setting WHERE setconfig::text ~ 'nosuch'"
  for (const member of ['shop-0', 'shop-1']) await becomes('the count', () => shop.ask(member, settings), '1')
  assert.match(await backUp('broken'), /^Failed\n.*nosuch.*no backup was made/s)
  assert.deepEqual(await files(), before)
  await shop.ask(leader, 'DROP DATABASE unreadable')
})

behaviour('without a replica the primary is dumped, and only backups past their retention are deleted', async () => {
  await shop.change({ numberOfInstances: 1 })
  await shop.settled()
  const before = await files()
  assert.match(await backUp('second'), /^Succeeded\n.*dumps shop\n.*deletes 1000000000.sql.gz/s)
  const now = await files()
  assert.deepEqual(
    before.filter((file) => !now.includes(file)),
    ['1000000000.sql.gz'],
  )
  assert.equal(now.length, before.length)
})

behaviour('with a logicalBackupRetention that has no unit, the backup Job fails and says what it expects', async () => {
  await shop.change({ logicalBackupRetention: '14' })
  await shop.settled()
  assert.match(await backUp('refused'), /^Failed\n.*the retention is 14: expected hours, days/)
})
