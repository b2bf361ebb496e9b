// Tests the features that an application team uses without help from the platform team. All pods run as on OpenShift: under a user ID that is not in
// the image's /etc/passwd.
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { nssWrapper } from '../../scripts/provision/containers.ts'
import { SWITCHOVER_REQUEST } from '../../src/operator/core/steps/switchover-request.ts'
import { Clients } from '../harness/operator/clients.ts'
import type { ManagedCluster } from '../harness/operator/managed-cluster.ts'
import { kubectl, startOperatorLab } from '../harness/operator/operator-lab.ts'
import { ASSIGNED_USER } from '../harness/pods/pod.ts'
import {
  becomes,
  behaviour,
  create,
  eventually,
  field,
  otherThan,
  place,
  poolers,
  run,
  shows,
  useOperator,
} from './installation.ts'

const USUAL = 'app.shop.credentials.postgresql.acid.zalan.do'
const SCHEMA = 'SET ROLE app;\nCREATE TABLE notes (note text);\nINSERT INTO notes VALUES ($$schema$$);\n'
const SEED = "INSERT INTO notes VALUES ('seed');\n"
const NOTES = "SELECT string_agg(note, ',' ORDER BY note) FROM notes"
const SCRIPTS = [
  { database: 'shop', configMapKeyRef: { name: 'schema', key: 'sql' } },
  { database: 'shop', secretKeyRef: { name: 'seed', key: 'sql' } },
]

let shop: ManagedCluster

const put = (kind: string, name: string, rest: object): Promise<string> =>
  kubectl(place.lab.api, ['apply', '-f', '-'], JSON.stringify({ apiVersion: 'v1', kind, metadata: { name }, ...rest }))
const seed = (sql: string): Promise<string> => put('Secret', 'seed', { stringData: { sql } })
const reasonIs = (wanted: RegExp): Promise<unknown> => shows('pg/shop', '.status.reason', wanted)

useOperator({
  start: () =>
    startOperatorLab({ platform_assigns_user: 'true' }, (image) => ({
      ...image,
      setUp: `${image.setUp}\ncp ${nssWrapper()} /usr/lib/\n`,
    })),
})

behaviour(
  'a failing bootstrap script is named in the status and rolled back, and SQL that comes from a Secret appears in no status, event or log',
  async () => {
    await put('ConfigMap', 'schema', { data: { sql: `${SCHEMA}SELEC 1` } })
    shop = await create('shop', {
      numberOfInstances: 2,
      users: { app: [] },
      databases: { shop: 'app' },
      bootstrapSQL: SCRIPTS,
      connectionPooler: { numberOfInstances: 1, parameters: { max_client_conn: 321 } },
      monitoring: { logToStdout: true },
    })
    await reasonIs(/^spec.bootstrapSQL\[1\]: Secret seed: not found/)
    await seed(`${SEED}SELECT 'hush-hush'::int`)
    await reasonIs(
      /^spec.bootstrapSQL\[0\] \(ConfigMap schema, key sql\).*42601 in line 4: syntax error at or near "SELEC"/,
    )
    await put('ConfigMap', 'schema', { data: { sql: SCHEMA } })
    await reasonIs(/^spec.bootstrapSQL\[1\] \(Secret seed, key sql\).*SQLSTATE 22P02/)
    await seed(`${SEED}COMMIT; SELECT 'hush-hush'`)
    await reasonIs(/^spec.bootstrapSQL\[1\].*SQLSTATE 0A000/)
    assert.equal(await field('pg/shop', '.status.PostgresClusterStatus'), 'CreateFailed')
    assert.equal(await shop.ask(await field('pg/shop', '.status.currentPrimary'), NOTES, 'shop'), 'schema')
    const logs = place.lab.logTails(100_000)
    assert.match(logs, /SELEC 1/)
    assert.doesNotMatch(logs + (await run('get pg,events -o=json')), /hush/)
  },
)

behaviour(
  'after a failing bootstrap script is corrected, it runs exactly once, and no container has been restarted',
  async () => {
    await seed(SEED)
    const leader = await shop.settled()
    assert.equal(await field('pg/shop', '.status.bootstrapSQL.phase'), 'Completed')
    // This resets the status, as if the operator had been killed after the script and before it wrote the status.
    await run('patch pg/shop --subresource=status --type=merge -p {"status":{"bootstrapSQL":{"phase":"Pending"}}}')
    await shop.change({ postgresql: { parameters: { work_mem: '5MB' } } })
    await shows('pg/shop', '.status.bootstrapSQL.phase', 'Completed')
    assert.equal(await shop.ask(leader, NOTES, 'shop'), 'schema,seed')
    assert.equal(await field('pods', '.items[*].status.containerStatuses[*].restartCount'), '0 0 0')
  },
)

/** Runs a pod that knows only the entry `uri` of this Secret. @returns the user name with which it logged in */
async function application(name: string, secret: string): Promise<string> {
  const sql = `SELECT session_user FROM notes LIMIT 1`
  const command = ['sh', '-c', `${place.programs.postgresBin}/psql -XAtw "$URL" -c '${sql}'`]
  const env = [{ name: 'URL', valueFrom: { secretKeyRef: { name: secret, key: 'uri' } } }]
  await put('Pod', name, {
    spec: { restartPolicy: 'Never', containers: [{ name: 'app', image: 'lab', command, env }] },
  })
  await shows(`pod/${name}`, '.status.phase', /Succeeded|Failed/)
  await run(`delete pod ${name}`)
  return readFileSync(join(place.lab.folder, 'logs', `default.${name}.app.log`), 'utf8').trim()
}

/** Waits until the operator has reconciled all earlier changes, by making a harmless change of the spec and waiting for that one. */
async function reconciled(): Promise<void> {
  await shop.change({ logicalBackupRetention: `${(await shop.read()).metadata.generation} days` })
  await shop.settled()
}

behaviour(
  'an application can connect with only the "uri" entry of its Secret, even if the password is full of punctuation',
  async () => {
    assert.equal(await application('first', USUAL), 'app')
    await shop.editSecret(USUAL, { password: `a:b@c/d?e#f%g&h=i+j k'l"` })
    await reconciled()
    assert.equal(await application('second', USUAL), 'app')
  },
)

behaviour(
  'if userSecrets names a Secret that is in use, the status says so and that Secret is unchanged; under an unused name, the credentials keep their password and can still be rotated',
  async () => {
    const password = await shop.secret(USUAL, 'password')
    await put('Secret', 'taken', { stringData: { username: 'app', password: 'theirs' } })
    const before = await run('get secret/taken -o=json')
    await shop.change({ userSecrets: { app: { name: 'taken' } } })
    await reasonIs(/^spec.userSecrets.app.name is taken, and that Secret is in use/)
    await shop.change({ userSecrets: { app: { name: 'shop-app' } } })
    await shop.settled()
    assert.deepEqual(
      [await run('get secret/taken -o=json'), await shop.secret('shop-app', 'password')],
      [before, password],
    )
    assert.doesNotMatch(await run('get secrets -o=name'), /app\.shop/)
    await shop.editSecret('shop-app', { nextRotation: '2020-01-01T00:00:00Z' })
    await shop.change({ usersWithSecretRotation: ['app'] })
    await becomes('the login', () => shop.secret('shop-app', 'username'), /^app\d{6}$/)
    await reconciled()
    assert.equal(await application('third', 'shop-app'), await shop.secret('shop-app', 'username'))
    const uri = await shop.secret('shop-app', 'uri')
    await shop.change({ userSecrets: null })
    await shop.settled()
    assert.equal(await shop.secret(USUAL, 'uri'), uri)
  },
)

behaviour(
  'PgBouncer gets its parameters from the manifest; invalid ones are named in the status, and the pooler pod keeps serving clients, even through a switchover',
  async () => {
    const [leader, pooler] = [await shop.settled(), await poolers()]
    const admin = new Clients(place, shop, { service: 'shop-pooler', user: 'pooler', database: 'pgbouncer' })
    assert.match(await admin.ask('SHOW CONFIG'), /^max_client_conn\|321\|/m)
    const clients = new Clients(place, shop, { service: 'shop-pooler', user: 'app', database: 'shop' })
    await clients.prepare()
    await clients.unnoticed(async () => {
      await shop.change({ connectionPooler: { parameters: { pool_sise: 5, server_login_retry: 15 } } })
      await reasonIs(/parameters.pool_sise \(unknown\), .*parameters.server_login_retry \(the router owns it/)
      await kubectl(place.lab.api, [
        'annotate',
        'pg/shop',
        `${SWITCHOVER_REQUEST}=${JSON.stringify({ from: leader, to: otherThan(leader) })}`,
      ])
      await shows('pg/shop', '.status.currentPrimary', otherThan(leader))
      await shop.settled()
    })
    assert.equal(await poolers(), pooler)
  },
)

behaviour(
  'with platform_assigns_user, no pod spec sets a user or group ID, and members and pooler run under the user ID that the platform assigns',
  async () => {
    assert.doesNotMatch(await field('pods', '.items[*].spec'), /runAsUser|runAsGroup|"fsGroup"/)
    for (const pod of ['shop-0', 'shop-1', await poolers()]) {
      const status = readFileSync(`/proc/${place.lab.container(pod).firstProcess}/status`, 'utf8')
      assert.match(status, new RegExp(`^Uid:\\t${ASSIGNED_USER}\\t.*\\nGid:\\t0\\t`, 'm'))
    }
  },
)

behaviour('adding and removing a pooler raises no warning, and a clone runs no bootstrap script', async () => {
  await shop.change({ enableConnectionPooler: false })
  const copy = await create('copy', {
    clone: { cluster: 'shop' },
    bootstrapSQL: [...SCRIPTS, { ...SCRIPTS[1], database: 'postgres' }],
  })
  assert.equal(await copy.ask(await copy.settled(), NOTES, 'shop'), 'schema,seed')
  assert.equal(await field('pg/copy', '.status.bootstrapSQL.phase'), 'Skipped')
  await eventually('the pooler has gone', async () => (await poolers()) === '')
  await reconciled()
  assert.doesNotMatch(await field('events --field-selector=type=Warning', '.items[*].message'), /router|PgBouncer/)
})
