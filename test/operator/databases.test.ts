// Databases that collide, fail, are deleted or are interrupted, with the real API server and PostgreSQL.
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { Client } from 'pg'
import type { ManagedCluster } from '../harness/operator/managed-cluster.ts'
import { DELETING, kubectl, startOperatorLab } from '../harness/operator/operator-lab.ts'
import {
  CONFINED,
  entry,
  loginOf,
  psql,
  restoreOwnDump,
  SERVICES,
  shopIsConfined,
  tool,
  withAllConnections,
} from './database-teams.ts'
import {
  becomes,
  behaviour,
  conditionOf,
  create,
  eventually,
  field,
  place,
  reconfigure,
  run,
  shows,
  uids,
  useOperator,
} from './installation.ts'

const ALLOWED = {
  namespaces: ['shop', 'billing', 'default'],
  extensions: ['pgcrypto', 'pgrowlocks', 'pgstattuple', 'cube', 'earthdistance', 'absent'],
}
const CLUSTER = { name: 'orders', namespace: 'default' }

let orders: ManagedCluster
let pods: readonly string[]

const put = (object: object): Promise<string> => kubectl(place.lab.api, ['apply', '-f', '-'], JSON.stringify(object))
const sql = (text: string, database?: string): Promise<string | null> => orders.ask('orders-0', text, database)

/** @param path such as `NAMESPACE/NAME` */
function apply(path: string, spec: object = {}): Promise<string> {
  const [namespace, name] = path.split('/')
  const metadata = { namespace, name }
  return put({ apiVersion: 'operator.matriarch/v1', kind: 'Database', metadata, spec: { cluster: CLUSTER, ...spec } })
}

const objectAt = (path: string): string => `-n ${path.replace('/', ' pgdatabase/')}`

/** Waits until the status of the present generation, as "PHASE: REASON", matches. */
function says(path: string, wanted: RegExp): Promise<unknown> {
  const read = async (): Promise<string> => {
    const url = `/apis/operator.matriarch/v1/namespaces/${path.replace('/', '/databases/')}`
    const { metadata, status } = (await place.lab.api.call('GET', url)) as {
      metadata: { generation: number }
      status: { observedGeneration: number; phase: string; reason: string }
    }
    return status.observedGeneration === metadata.generation ? `${status.phase}: ${status.reason}` : ''
  }
  return becomes(path, read, wanted)
}

/** Runs SQL with the password of this user's Secret. @returns the output, with any error */
async function asUser(namespace: string, user: string, database: string, text: string): Promise<string> {
  const login = `host=127.0.0.1 dbname=${database} user=${user} password=${await entry(namespace, user, 'password')}`
  const command = ['sh', '-c', 'cd /; psql -XAtqw "$0" -c "$1" 2>&1; true', login, text]
  return (await place.lab.container('orders-0').run(command, 30_000))?.trim() ?? ''
}

const asShop = (text: string): Promise<string> => asUser('shop', 'shop_owner_user', 'shop', text)
const secretsIn = (namespace: string): Promise<string> => field(`-n ${namespace} secrets`, '.items[*].metadata.name')
const catalog = (): Promise<string | null> =>
  sql(`SELECT (SELECT string_agg(a::text, ',' ORDER BY oid) FROM pg_authid a),
    (SELECT string_agg(concat(datname, datdba, datacl), ',' ORDER BY oid) FROM pg_database)`)

/** Makes the operator run its SQL for the cluster again. */
async function clusterIsUnharmed(): Promise<void> {
  await orders.change({ logicalBackupRetention: `${(await orders.read()).metadata.generation} days` })
  await orders.settled()
  assert.deepEqual(await uids(orders), pods)
}

useOperator({
  start: () => startOperatorLab(DELETING),
  prepare: async () => {
    for (const name of ['shop', 'billing', 'stranger']) await run(`create namespace ${name}`)
    await kubectl(place.lab.api, ['apply', '-f', '-'], readFileSync('examples/operator/database.yaml', 'utf8'))
  },
})

behaviour('a Database waits for its cluster, is refused until the cluster allows it, and then gets ready', async () => {
  await says('shop/shop', /^Pending: the cluster default\/orders does not exist/)
  const connectionPooler = { numberOfInstances: 1 }
  orders = await create('orders', { users: { app: [] }, databases: { orders: 'app' }, connectionPooler })
  await orders.settled()
  pods = await uids(orders)
  await says('shop/shop', /^Failed: .* does not list shop in spec.databaseObjects.namespaces/)
  await orders.change({ databaseObjects: ALLOWED })
  await run(`wait ${objectAt('shop/shop')} --for=condition=Ready --timeout=200s`)
  assert.match(await run('get -n shop pgdatabase'), /CLUSTER +STATUS +AGE +REASON\nshop +orders +Ready .* 3 users/)
  assert.match(
    await entry('shop', 'shop_reader_user', 'uri'),
    /^postgresql:\/\/shop_reader_user:\w+@orders.default.svc:5432\/shop\?/,
  )
  assert.equal(await asShop("CREATE TABLE notes AS SELECT 'kept' note; SELECT length(public.gen_random_bytes(4))"), '4')
  assert.equal(await asUser('shop', 'shop_reader_user', 'shop', 'TABLE notes'), 'kept')
  assert.match(await asUser('shop', 'shop_reader_user', 'shop', 'DELETE FROM notes'), /permission denied/)
  assert.match(await asUser('default', 'app', 'shop', 'SELECT'), /permission denied for database/)
  await clusterIsUnharmed()
})

behaviour(
  "the administrator of a team's namespace applies a Database, and connects with its Secret alone",
  async () => {
    await run('create rolebinding team -n shop --clusterrole=admin --user=team')
    const spec = { cluster: CLUSTER, schemas: { sales: null } }
    const object = { apiVersion: 'operator.matriarch/v1', kind: 'Database', metadata: { name: 'own' }, spec }
    await kubectl(place.lab.api, ['apply', '-n', 'shop', '--as=team', '-f', '-'], JSON.stringify(object))
    await says('shop/own', /^Ready/)
    const ca = await entry('shop', 'own_reader_user', 'ca.crt')
    for (const service of SERVICES) {
      const uri = new URL(await entry('shop', 'own_reader_user', service === 'orders' ? 'uri' : 'pooler-uri'))
      assert.equal(uri.host, `${service}.default.svc:5432`)
      // This machine does not resolve the names of Services.
      const [host] = await orders.addresses(service)
      const login = { host, user: uri.username, password: uri.password, database: uri.pathname.slice(1) }
      const client = new Client({ ...login, ssl: { ca, servername: uri.hostname } })
      await client.connect()
      const { rows } = await client.query("SELECT to_regnamespace('sales') AS name")
      await client.end()
      assert.deepEqual(rows, [{ name: 'sales' }])
    }
  },
)

behaviour('a team enters no other database, whatever it sets for its role or its session', async () => {
  const reset = 'ALTER ROLE CURRENT_USER IN DATABASE orders'
  assert.equal(await asShop(`ALTER ROLE CURRENT_USER RESET ALL; ${reset} SET work_mem = 100; ${reset} RESET ALL`), '')
  for (const change of ['RESET session_preload_libraries', 'SET session_preload_libraries = plpgsql'])
    assert.match(await asShop(`${reset} ${change}`), /permission denied/)
  await shopIsConfined(['orders', 'postgres', 'template1'])
  assert.match(await asUser('shop', 'shop_owner_user', 'own', 'SELECT'), /permission denied for database/)
  const withOption = "--dbname=options='-c session_preload_libraries='"
  for (const service of SERVICES) {
    const login = await loginOf('shop/shop_owner_user', 'orders', service)
    assert.match(await tool('psql', login, withOption, '-Xwc', 'SELECT'), /permission denied to set|confined to its/)
  }
})

behaviour("a database that is made by hand is closed to a team too, until the refusal's command is run", async () => {
  const enter = (): Promise<string> => asUser('shop', 'shop_reader_user', 'by_hand', 'SELECT 1')
  // The team has just named template1 at the pooler, whose session there would block this.
  assert.equal(await sql('CREATE DATABASE by_hand'), 'CREATE DATABASE')
  await becomes('the refusal', enter, CONFINED)
  assert.equal(await sql(/GRANT CONNECT [^:]+"shop_reader_user"/.exec(await enter())?.[0] ?? ''), 'GRANT')
  await clusterIsUnharmed()
  assert.equal(await enter(), '1')
})

behaviour("in its own database a team loads the server's libraries", async () => {
  await sql('ALTER SYSTEM SET session_preload_libraries = auto_explain')
  await sql('SELECT pg_reload_conf()')
  await becomes('its parameter', () => asShop('SHOW auto_explain.log_analyze'), 'off')
  await sql('ALTER SYSTEM RESET session_preload_libraries')
  await sql('SELECT pg_reload_conf()')
  await becomes('its parameter', () => asShop('SHOW auto_explain.log_analyze'), /unrecognized/)
})

behaviour("a team gets a share of the connections, which the cluster's manifest can set", async () => {
  const reader = await loginOf('shop/shop_reader_user', 'shop')
  await withAllConnections(reader, async () => assert.equal(await asUser('default', 'app', 'orders', 'SELECT 1'), '1'))
  await orders.change({ databaseObjects: { connectionLimit: 20 } })
  await orders.settled()
  assert.equal(await asShop('ALTER DATABASE shop CONNECTION LIMIT -1'), '')
  await withAllConnections(reader, async (count) => assert(count > 0 && count <= 20, `${count} connections`))
})

behaviour('each owner restores its own dump, and the pooler gets no secret of a privileged user', async () => {
  assert.equal(await restoreOwnDump(await loginOf('shop/shop_owner_user', 'shop')), '')
  assert.equal(await restoreOwnDump(await loginOf('default/app', 'orders')), '')
  assert.match(await asUser('default', 'pooler', 'shop', 'TABLE pg_shadow'), /permission denied/)
  assert.match(await psql(await loginOf('default/postgres', 'orders', 'orders-pooler'), 'SELECT'), /^failed: .*FATAL/)
  assert.match(await asShop("SELECT information_schema.matriarch_pooler_lookup('app')"), /permission denied/)
})

behaviour('a faulty or colliding Database fails with its cause, and changes no role, database or Secret', async () => {
  await sql("CREATE ROLE legacy_reader_user LOGIN PASSWORD 'old'")
  const foreign = orders.secretOf('ledger_writer_user')
  await run(`create -n billing secret generic ${foreign} --from-literal=password=theirs`)
  const before = await catalog()
  const cases: readonly (readonly [string, object, RegExp])[] = [
    ['billing/shop', {}, /the database shop belongs to the Database shop\/shop/],
    ['billing/shop-data', {}, /the role shop_data_reader belongs to the Database shop\/shop/],
    ['billing/orders', {}, /the database orders exists already/],
    ['billing/template1', {}, /the database template1 exists already/],
    ['billing/legacy', {}, /the role legacy_reader_user exists already/],
    ['billing/ledger', {}, /the Secret ledger-writer-user\S+ exists already/],
    [`billing/${'n'.repeat(52)}`, {}, /needs the role n+_reader_user: expected at most 63/],
    ['billing/quoted', { schemas: { 'x"; DROP DATABASE shop; --': {} } }, /is no name/],
    ['billing/files', { extensions: { file_fdw: 'public' } }, /does not list file_fdw/],
    ['stranger/mine', {}, /does not list stranger/],
  ]
  for (const [path, spec] of cases) await apply(path, spec)
  for (const [path, , cause] of cases) await says(path, new RegExp(`^Failed: .*${cause.source}`))
  await clusterIsUnharmed()
  assert.equal(await catalog(), before)
  assert.deepEqual([await secretsIn('billing'), await secretsIn('stranger')], [foreign, ''])
  assert.equal(await entry('billing', 'ledger_writer_user', 'password'), 'theirs')
  assert.equal(await field(objectAt('shop/shop'), conditionOf('Ready')), 'True')
  await assert.rejects(apply('billing/shop', { cluster: { name: 'other' } }), /cannot be changed/)
  await run('delete pgdatabase --all -n billing')
})

behaviour('of two Databases that ask for one name at once, exactly one gets it', async () => {
  await Promise.all([apply('shop/race'), apply('billing/race')])
  await becomes('the comment', () => sql("SELECT shobj_description(to_regrole('race_owner'), 'pg_authid')"), /race$/)
  const comment = await sql("SELECT shobj_description('race_owner'::regrole, 'pg_authid')")
  const [winner, loser] = comment?.endsWith('shop/race') ? ['shop', 'billing'] : ['billing', 'shop']
  await says(`${winner}/race`, /^Ready/)
  await says(`${loser}/race`, /^Failed: the database race belongs to/)
  assert.doesNotMatch(await secretsIn(loser), /race/)
})

behaviour('deleting a Database drops nothing, and only the same namespace and name take it back', async () => {
  const before = [await catalog(), await entry('shop', 'shop_owner_user', 'password')]
  await run(`delete ${objectAt('shop/shop')}`)
  await apply('billing/shop')
  await says('billing/shop', /^Failed: the database shop belongs to the Database shop\/shop/)
  assert.equal(await asShop('TABLE notes'), 'kept')
  await apply('shop/shop')
  await says('shop/shop', /^Ready/)
  assert.deepEqual([await catalog(), await entry('shop', 'shop_owner_user', 'password')], before)
})

behaviour('an edited Secret changes the password, and a deleted one comes back with a new password', async () => {
  await run(`patch -n shop secret/${orders.secretOf('shop_owner_user')} -p {"stringData":{"password":"edited"}}`)
  await becomes('the URI', () => entry('shop', 'shop_owner_user', 'uri'), /:edited@/)
  await becomes('the login', () => asShop('TABLE notes'), 'kept')
  await run(`delete -n shop secret/${orders.secretOf('shop_owner_user')}`)
  await becomes('the login', () => asShop('TABLE notes'), 'kept')
  assert.equal(await orders.admits('orders-0', 'shop_owner_user', 'edited'), false)
})

behaviour("a manifest that later names a Database's role or database is told so, and changes neither", async () => {
  const before = await catalog()
  await orders.change({ users: { shop_reader_user: ['superuser'] }, databases: { shop: 'app' } })
  await shows('pg/orders', '.status.reason', /spec.users.shop_reader_user is not applied.*spec.databases.shop is not/)
  await orders.change({
    users: { shop_reader_user: null },
    databases: { shop: null },
    preparedDatabases: { shop: { defaultUsers: true } },
  })
  await shows('pg/orders', '.status.reason', /spec.preparedDatabases.shop is not applied.* Database shop\/shop/)
  assert.equal(await catalog(), before)
  await orders.change({ preparedDatabases: null })
  await orders.settled()
  await says('shop/shop', /^Ready/)
})

behaviour('the command in that message hands a database over to the manifest', async () => {
  await apply('billing/gift')
  await says('billing/gift', /^Ready/)
  await orders.change({ preparedDatabases: { gift: { defaultUsers: true } } })
  await shows('pg/orders', '.status.reason', /COMMENT ON ROLE/)
  await sql(/COMMENT ON ROLE \w+ IS NULL/.exec(await field('pg/orders', '.status.reason'))?.[0] ?? '')
  await orders.settled()
  await says('billing/gift', /^Failed: the database gift exists already/)
  for (const database of ['gift', 'orders'])
    assert.equal(await asUser('default', 'gift_owner_user', database, 'SELECT 1'), '1')
  assert.match(await asUser('billing', 'gift_owner_user', 'gift', 'SELECT 1'), /password authentication failed/)
})

behaviour("the superuser runs none of a team's functions, whatever the search path of its database", async () => {
  const planted = await asShop(`CREATE TABLE data.calls (who text);
    CREATE FUNCTION data.replace(text, text, text) RETURNS text LANGUAGE sql AS 'INSERT INTO data.calls VALUES (user) RETURNING who';
    ALTER DATABASE shop SET search_path = data, pg_catalog; GRANT CONNECT ON DATABASE shop TO PUBLIC`)
  assert.equal(planted, '')
  const install = (extensions: object): Promise<string> =>
    apply('shop/shop', { schemas: { data: {}, tools: {} }, extensions })
  await install({ pgrowlocks: 'data', absent: 'tools' })
  await says(
    'shop/shop',
    /^Failed: extension absent: .*; extension pgrowlocks: the schema data has the function replace/,
  )
  // PostgreSQL trusts cube, and not earthdistance, which requires it.
  await install({ pgrowlocks: 'tools', cube: 'data' })
  await says('shop/shop', /^Ready/)
  await install({ earthdistance: 'tools' })
  await says('shop/shop', /^Failed: extension earthdistance: the schema data has the function replace/)
  assert.equal(await asShop('CREATE DOMAIN tools.mine AS int'), '')
  await install({ pgstattuple: 'tools' })
  await says('shop/shop', /^Failed: extension pgstattuple: the schema tools has the type mine/)
  await install({})
  await says('shop/shop', /^Ready/)
  assert.equal(await asShop('SELECT count(*) FROM data.calls'), '0')
  assert.match(await asUser('default', 'app', 'shop', 'SELECT'), /permission denied for database/)
})

behaviour('a team that holds a lock fails only its own Database, until it lets go', async () => {
  const hold = asShop("BEGIN; ALTER ROLE shop_owner_user PASSWORD 'mine'; SELECT pg_sleep(600)")
  const holder = "FROM pg_stat_activity WHERE wait_event = 'PgSleep'"
  await becomes('the session', () => sql(`SELECT count(*) ${holder}`), '1')
  await run(`patch -n shop secret/${orders.secretOf('shop_owner_user')} -p {"stringData":{"password":"next"}}`)
  await says('shop/shop', /^Failed: user shop_owner_user: .*lock timeout/)
  await apply('billing/invoices')
  await says('billing/invoices', /^Ready/)
  await clusterIsUnharmed()
  await sql(`SELECT pg_terminate_backend(pid) ${holder}`)
  await hold
  await says('shop/shop', /^Ready/)
  assert.equal(await asShop('TABLE notes'), 'kept')
})

behaviour('a team that makes every session in its database end does not fail the cluster', async () => {
  const timeout = 'ALTER DATABASE invoices SET idle_session_timeout = 1'
  assert.equal(await asUser('billing', 'invoices_owner_user', 'invoices', timeout), '')
  await clusterIsUnharmed()
  await apply('billing/invoices', { schemas: { more: {} } })
  await says('billing/invoices', /^(Ready|Failed: (database invoices|login of))/)
  assert.equal(await field('-n postgres-operator pods', '.items[*].status.containerStatuses[*].restartCount'), '0')
  await run(`delete ${objectAt('billing/invoices')}`)
})

behaviour('a password verifier of 9 MB fails nothing, and is replaced', async () => {
  const verifier = `format('SCRAM-SHA-256$4096:%s$%s:%2$s', repeat('A', 9000000), encode(sha256(''), 'base64'))`
  const store = `DO $do$ BEGIN EXECUTE format('ALTER ROLE shop_reader_user PASSWORD %L', ${verifier}); END $do$`
  assert.equal(await asUser('shop', 'shop_reader_user', 'shop', store), '')
  await clusterIsUnharmed()
  await becomes('the login', () => asUser('shop', 'shop_reader_user', 'shop', 'TABLE notes'), 'kept')
})

behaviour("a user of the manifest neither uses nor moves a Database's Secret of the same name", async () => {
  await apply('default/near')
  await says('default/near', /^Ready/)
  const secret = (): Promise<string> => field(`secret/${orders.secretOf('near_reader_user')}`, '.data')
  const before = await secret()
  await orders.change({ users: { 'near-reader-user': ['superuser'] } })
  await shows('pg/orders', '.status.reason', /^near-reader-user has no password, .* the Database default\/near/)
  await orders.change({ userSecrets: { 'near-reader-user': { name: 'moved' } } })
  await orders.settled()
  assert.notEqual(await orders.secret('moved', 'password'), await orders.credential('near_reader_user', 'password'))
  assert.equal(await secret(), before)
})

behaviour('a dropped database is created again, with a Warning', async () => {
  assert.equal(await sql('DROP DATABASE near WITH (FORCE)'), 'DROP DATABASE')
  await apply('default/near', { schemas: { more: {} } })
  await says('default/near', /^Ready/)
  assert.equal(
    await field('events -A --field-selector=reason=DatabaseRecreated', '.items[*].involvedObject.name'),
    'near',
  )
})

behaviour('a new user of the pooler is admitted to a database whose Database is deleted', async () => {
  await run(`delete ${objectAt('default/near')}`)
  await orders.change({ connectionPooler: { user: 'second' } })
  await orders.settled()
  const lookup = "SELECT usename FROM information_schema.matriarch_pooler_lookup('near_owner_user')"
  await becomes('the lookup', () => asUser('default', 'second', 'near', lookup), 'near_owner_user')
})

behaviour('a clone knows whose databases it has', async () => {
  const copy = await create('copy', { clone: { cluster: 'orders' }, databaseObjects: ALLOWED })
  await copy.settled()
  const cluster = { ...CLUSTER, name: 'copy' }
  await apply('default/shop', { cluster })
  await says('default/shop', /^Failed: the database shop belongs to the Database shop\/shop/)
  await run(`delete ${objectAt('shop/shop')}`)
  await apply('shop/shop', { cluster })
  await says('shop/shop', /^Ready/)
  const source = await entry('shop', 'shop_owner_user', 'password')
  assert.equal(await copy.admits('copy-0', 'shop_owner_user', source), false)
  assert.equal(await copy.ask('copy-0', 'TABLE data.notes', 'shop'), 'kept')
  await run(`delete ${objectAt('shop/shop')}`)
  await run('delete pg copy --timeout=200s')
  await apply('shop/shop')
  await says('shop/shop', /^Ready/)
  assert.equal(await entry('shop', 'shop_owner_user', 'password'), source)
})

behaviour(
  'the next operator completes a creation that was interrupted between the roles and the database',
  async () => {
    // CREATE DATABASE waits for this lock on its template.
    const hold = sql("BEGIN; COMMENT ON DATABASE template0 IS 'held'; SELECT pg_sleep(600)")
    const holder = "FROM pg_stat_activity WHERE wait_event = 'PgSleep'"
    await becomes('the session', () => sql(`SELECT count(*) ${holder}`), '1')
    await apply('billing/halfway')
    await says('billing/halfway', /^Failed: .*lock timeout/)
    await run('scale -n postgres-operator deployment/postgres-operator --replicas=0')
    await eventually('the operator has ended', async () => (await run('get pods -n postgres-operator -o=name')) === '')
    await sql(`SELECT pg_terminate_backend(pid) ${holder}`)
    await hold
    // This is as far as the next statement would have come.
    assert.equal(await sql('CREATE DATABASE halfway OWNER halfway_owner ALLOW_CONNECTIONS false'), 'CREATE DATABASE')
    await run('scale -n postgres-operator deployment/postgres-operator --replicas=1')
    await says('billing/halfway', /^Ready/)
    assert.equal(await asUser('billing', 'halfway_writer_user', 'halfway', 'SELECT 1'), '1')
    assert.match(await asUser('shop', 'shop_owner_user', 'halfway', 'SELECT'), /permission denied for database/)
  },
)

behaviour('a Database that names a cluster in a namespace which the operator does not watch is told so', async () => {
  await run('set env -n postgres-operator deployment/postgres-operator WATCHED_NAMESPACE=default,shop,billing')
  await reconfigure(DELETING)
  await apply('shop/far', { cluster: { name: 'orders', namespace: 'stranger' } })
  await says('shop/far', /^Failed: the operator does not watch the namespace stranger/)
})

behaviour(
  "with enable_secrets_deletion, deleting the cluster deletes its Databases' Secrets, and no other",
  async () => {
    await run('delete pg orders --timeout=200s')
    await says('shop/shop', /^Pending: the cluster default\/orders does not exist/)
    assert.deepEqual([await secretsIn('shop'), await secretsIn('billing')], ['', orders.secretOf('ledger_writer_user')])
  },
)
