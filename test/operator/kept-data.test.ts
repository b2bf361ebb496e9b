// Without any setting, no login drops another's extension, and no deletion in Kubernetes deletes data. That holds for a
// new cluster, and for one that 5.6.0 made.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { get } from 'node:https'
import { text } from 'node:stream/consumers'
import { pgextwlist } from '../../scripts/provision/containers.ts'
import { ManagedCluster } from '../harness/operator/managed-cluster.ts'
import { DELETING, defineKinds } from '../harness/operator/operator-lab.ts'
import {
  becomes,
  behaviour,
  conditionOf,
  create,
  field,
  place,
  reconfigure,
  replaced,
  run,
  shows,
  uids,
} from './installation.ts'
import { NEW_IMAGE, upgradeOperator, useReleasedOperator } from './released.ts'

const RELEASE_5_6 = '054196bb'
const SPEC = { users: { app: [], report: [] }, databases: { app: 'app' } }
const WITH_SECRET = { shared_buffers: '16MB', 'app.jwt_secret': 'made-up-value' }
const CUSTOMERS = "CREATE EXTENSION citext; CREATE TABLE customers AS SELECT 'a@example.com'::citext AS email"

const named = (name: string): ManagedCluster => new ManagedCluster(place.lab, name)

/** @returns the output of a script in the leader's container, with its errors */
async function inLeader(name: string, script: string, ...args: string[]): Promise<string> {
  const container = place.lab.container(await named(name).settled())
  return String(
    await container.run(
      ['sh', '-c', `cd /; PGROOT=/home/postgres/pgdata/pgroot; { ${script}; } 2>&1; true`, '-', ...args],
      60_000,
    ),
  ).trim()
}

/** Logs in with the password that the user's Secret has now. */
async function as(user: string, name: string, sql: string): Promise<string> {
  await named(name).settled()
  const password = await named(name).credential(user, 'password')
  return inLeader(name, 'psql -XAtq "$1" -c "$2"', `host=127.0.0.1 dbname=app user=${user} password=${password}`, sql)
}

/** Reads the dynamic configuration from outside the cluster's pods, without credentials. */
async function configurationOf(name: string): Promise<string> {
  const host = await field(`pod/${await named(name).settled()}`, '.status.podIP')
  const request = get({ host, port: 8008, path: '/config', rejectUnauthorized: false })
  const [response] = (await once(request, 'response')) as [NodeJS.ReadableStream]
  return text(response)
}

const eventsOf = (name: string, reason: string): Promise<string> =>
  field(`events --field-selector=reason=${reason},involvedObject.name=${name}`, '.items[*].message')
const dataOf = (name: string): Promise<string> => field(`pvc,secrets -l=cluster-name=${name}`, '.items[*].metadata.uid')

useReleasedOperator(
  RELEASE_5_6,
  async () => {
    const parameters = { shared_buffers: '16MB', log_statement: 'ddl', 'extwlist.extensions': 'postgres_fdw' }
    await create('old', { ...SPEC, postgresql: { version: place.major, parameters: WITH_SECRET } })
    await create('chosen', { ...SPEC, postgresql: { version: place.major, parameters } })
  },
  (image) => ({ ...image, setUp: `${image.setUp}\ncp ${pgextwlist()} /usr/lib/postgresql/15/lib/` }),
)

behaviour(
  '5.6.0 lets a reader drop a column, logs DDL for all to read, shows a secret, and says that /bin/true archives',
  async () => {
    assert.equal(await as('app', 'old', CUSTOMERS), '')
    assert.match(await as('report', 'old', 'BEGIN; DROP EXTENSION citext CASCADE; ROLLBACK'), /drop cascades to column/)
    assert.equal(await as('app', 'old', 'SHOW log_statement'), 'ddl')
    assert.notEqual(await inLeader('old', 'find "$PGROOT/pg_log" -type f -perm /004'), '')
    assert.match(await inLeader('old', 'matriarchctl status'), /WAL archiving: works/)
    assert.match(await configurationOf('old'), /made-up-value/)
  },
)

behaviour("the upgrade keeps a manifest's own list of extensions and its log_statement", async () => {
  await named('chosen').settled()
  await upgradeOperator()
  await Promise.all(
    ['old', 'chosen'].map(named).map(async (cluster) => {
      const before = await uids(cluster)
      await cluster.change({ dockerImage: NEW_IMAGE })
      await replaced(cluster, before)
    }),
  )
  assert.equal(await as('app', 'chosen', 'CREATE EXTENSION postgres_fdw; SHOW log_statement'), 'ddl')
  await run('delete pg/chosen --wait=false')
  await create('new', { ...SPEC, numberOfInstances: 2, dockerImage: NEW_IMAGE })
  assert.equal(await as('app', 'new', CUSTOMERS), '')
})

behaviour('a client without credentials no longer gets the value of a custom parameter', async () => {
  assert.match(await configurationOf('old'), /"app.jwt_secret": ?"<hidden>"/)
})

for (const name of ['old', 'new']) {
  behaviour(
    `${name}: a reader can neither drop nor create an extension, and the owner can use trusted ones`,
    async () => {
      assert.match(await as('report', name, 'DROP EXTENSION citext CASCADE'), /must be owner of extension/)
      assert.match(await as('report', name, 'CREATE EXTENSION hstore'), /permission denied to create extension/)
      assert.equal(await as('app', name, 'CREATE EXTENSION hstore; DROP EXTENSION hstore'), '')
      assert.equal(await as('app', name, "SELECT count(*) FROM customers WHERE email = 'A@EXAMPLE.COM'"), '1')
      assert.match(await as('app', name, 'CREATE EXTENSION postgres_fdw'), /permission denied to create extension/)
      await as('postgres', name, "ALTER ROLE app IN DATABASE app SET extwlist.extensions = 'postgres_fdw'")
      assert.equal(await as('app', name, 'CREATE EXTENSION postgres_fdw'), '')
      assert.match(await as('report', name, 'DROP EXTENSION postgres_fdw'), /must be owner of extension/)
    },
  )

  behaviour(`${name}: a new password does not reach the log, which other accounts cannot read`, async () => {
    await becomes('log_statement', () => as('app', name, 'SHOW log_statement'), 'none')
    const quick = "SET log_min_duration_statement = -1; CREATE ROLE person PASSWORD 'made-up'"
    assert.equal(await as('postgres', name, quick), '')
    assert.equal(await inLeader(name, 'grep -r made-up "$PGROOT/pg_log"; find "$PGROOT/pg_log" -perm /007'), '')
  })

  behaviour(`${name}: without a repository archiving is off, and the cluster is Ready but says so`, async () => {
    assert.match(await inLeader(name, 'matriarchctl status'), /WAL archiving: off/)
    await shows(`pg/${name}`, conditionOf('BackupsConfigured'), 'False')
    await shows(`pg/${name}`, conditionOf('Ready'), 'True')
  })
}

behaviour(
  'a manifest that is deleted and applied again gets its rows, passwords and settings, and says so',
  async () => {
    await inLeader('old', 'matriarchctl edit-config --force --pg log_statement=ddl')
    const before = await dataOf('old')
    await run('delete pg/old --timeout=250s')
    assert.equal(await run('get pods,sts -l=cluster-name=old -o=name'), '')
    assert.equal(await dataOf('old'), before)
    await becomes('the event', () => eventsOf('old', 'DataKept'), /kubectl delete/)
    const again = await create('old', { ...SPEC, dockerImage: NEW_IMAGE, clone: { cluster: 'new' } })
    await shows('pg/old', '.status.reason', /spec.clone needs new volumes/)
    await again.change({ clone: null })
    assert.equal(await as('app', 'old', 'TABLE customers; SHOW log_statement'), 'a@example.com\nddl')
    assert.equal(await dataOf('old'), before)
    assert.match(await eventsOf('old', 'ExistingData'), /goes on with their data/)
  },
)

behaviour('a manifest with fewer members gets the commits that only the last member had', async () => {
  const cluster = named('new')
  if ((await cluster.settled()) === 'new-0')
    await inLeader('new', 'matriarchctl switchover --force --leader new-0 --candidate new-1')
  await shows('pg/new', '.status.currentPrimary', 'new-1')
  await cluster.settled()
  // The primary refuses its replica from now on.
  const alone = `ALTER ROLE standby NOREPLICATION; SELECT pg_terminate_backend(pid, 30000) FROM pg_stat_replication`
  const local = 'SET synchronous_commit = local'
  await cluster.ask('new-1', `${local}; ${alone}`)
  await cluster.ask('new-1', `${local}; SELECT pg_terminate_backend(pid, 30000) FROM pg_stat_replication`)
  await cluster.ask('new-1', `${local}; INSERT INTO customers VALUES ('last')`, 'app')
  assert.equal(await cluster.ask('new-0', 'SELECT count(*) FROM customers', 'app'), '1')
  await run('delete pg/new --timeout=250s')
  await create('new', { ...SPEC, dockerImage: NEW_IMAGE })
  await becomes('the last primary', () => cluster.ask('new-1', `${local}; ALTER ROLE standby REPLICATION`), /ALTER/)
  assert.equal(await as('app', 'new', 'SELECT count(*) FROM customers'), '2')
})

behaviour('once its claims are deleted, a name gets a new cluster', async () => {
  await run('delete pg/new --timeout=250s')
  await run('delete pvc -l=cluster-name=new,application=spilo --timeout=250s')
  await create('new', { ...SPEC, dockerImage: NEW_IMAGE })
  assert.match(await as('app', 'new', 'TABLE customers'), /does not exist/)
  await run('delete pg/new --timeout=250s')
})

behaviour('deleting the CRD deletes no data, even if the settings delete them with a manifest', async () => {
  const before = [await dataOf('old'), await uids(named('old'))]
  await reconfigure(DELETING)
  await run('delete crd postgresqls.acid.zalan.do --timeout=250s')
  assert.deepEqual([await dataOf('old'), await uids(named('old'))], before)
  assert.match(await eventsOf('old', 'Leftovers'), /the CRD is deleted/)

  await defineKinds(place.lab.api)
  await reconfigure({
    ...DELETING,
    enable_owner_references: 'true',
    persistent_volume_claim_retention_policy: 'when_deleted:delete',
  })
  await create('old', { ...SPEC, dockerImage: NEW_IMAGE })
  await shows('sts/old', '.metadata.ownerReferences[*].name', 'old')
  await run('delete crd postgresqls.acid.zalan.do --timeout=250s')
  await becomes('the pods', () => run('get pods -l=cluster-name=old -o=name'), '')
  assert.equal(await dataOf('old'), before[0])

  await defineKinds(place.lab.api)
  await create('old', { ...SPEC, dockerImage: NEW_IMAGE })
  assert.equal(await as('app', 'old', 'TABLE customers'), 'a@example.com')
})

behaviour('with those settings, deleting the manifest deletes all that the cluster had', async () => {
  await run('delete pg/old --timeout=250s')
  await becomes('what is left', () => run('get pvc,secrets,cm,svc -l=cluster-name=old -o=name'), '')
})
