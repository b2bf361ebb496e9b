// Two teams get their own databases in one cluster, with real kubelets, the container image and the Helm chart.
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { Client } from 'pg'
import { hasCgroupV1 } from '../../../scripts/provision/node-runtime.ts'
import { query, type ServerAddress, Session } from '../../harness/sql.ts'
import { kubectl } from '../control-plane.ts'
import { enclose } from '../enclosure.ts'
import { replaced, withoutPower } from '../faults.ts'
import { installChart, startLab } from '../lab.ts'
import { CLUSTER } from '../observer.ts'
import { POOLER, Scene } from '../scene.ts'

const DEADLINE_MS = 30_000
/** Each team has a namespace and a Database of this name. */
const TEAMS = ['shop', 'billing'] as const
const USERS = ['owner', 'writer', 'reader'] as const

const skip = !hasCgroupV1() && 'this machine has no cgroup v1'
const folder = skip ? null : await enclose()
let scene: Scene

before(async () => {
  if (folder === null) return
  const lab = await startLab(folder)
  await installChart()
  for (const team of TEAMS) {
    await kubectl(`create namespace ${team}`)
    await kubectl(`create rolebinding team -n ${team} --clusterrole=admin --user=${team}`)
  }
  scene = new Scene(lab, 'strict')
  const databaseObjects = { namespaces: TEAMS, extensions: ['pgcrypto'] }
  await scene.start(DEADLINE_MS, { databaseObjects, enableConnectionPooler: true })
})

after(() => folder === null || scene.clients.stop())

function apply(namespace: string, name: string): Promise<string> {
  const cluster = { name: CLUSTER, namespace: scene.namespace }
  const spec = { cluster, schemas: { data: {}, sales: null }, extensions: { pgcrypto: 'public' } }
  const object = { apiVersion: 'operator.matriarch/v1', kind: 'Database', metadata: { name }, spec }
  return kubectl(`apply -n ${namespace} --as=${namespace} -f -`, JSON.stringify(object))
}

const ready = (namespace: string, name: string): Promise<string> =>
  scene.until(`${namespace}/${name} is ready`, () =>
    kubectl(`wait -n ${namespace} --as=${namespace} --for=condition=Ready --timeout=60s database/${name}`),
  )

/** Reads an entry of the Secret that the Database's status names, with the rights of the team. */
async function entryOf(namespace: string, name: string, kind: string, key: string): Promise<string> {
  const get = (object: string, path: string): Promise<string> =>
    kubectl(`get -n ${namespace} --as=${namespace} ${object} -o=jsonpath={${path}}`)
  const secret = (await get(`database/${name}`, `.status.secrets[?(@.user=="${name}_${kind}_user")].name`)).trim()
  return Buffer.from(await get(`secret/${secret}`, `.data.${key.replace('.', '\\.')}`), 'base64').toString()
}

async function loginOf(namespace: string, name: string, kind: string, service: string): Promise<ServerAddress> {
  const uri = new URL(await entryOf(namespace, name, kind, service === POOLER ? 'pooler-uri' : 'uri'))
  assert.equal(uri.host, `${service}.${scene.namespace}.svc:5432`)
  const server = await scene.address(service, 'app', uri.pathname.slice(1))
  return { ...server, user: uri.username, password: uri.password }
}

/** Checks each user of each team, directly and through the pooler. Each attempt is repeated, since a Service may still lead to a lost pod. */
async function teamsAreApart(): Promise<void> {
  for (const service of [CLUSTER, POOLER]) {
    for (const team of TEAMS) {
      for (const kind of USERS) {
        const login = await loginOf(team, team, kind, service)
        const rows = await scene.until(`${login.user} reads through ${service}`, () => query(login, 'TABLE notes'))
        assert.deepEqual(rows, [{ note: `of ${team}` }])
        for (const database of [...TEAMS.filter((one) => one !== team), CLUSTER, 'postgres', 'template1']) {
          const answer = await scene.until(`${service} answers ${login.user} for ${database}`, () =>
            query({ ...login, database }, "SELECT lo_from_bytea(0, 'abc')").then(JSON.stringify, (error: Error) => {
              if (!('severity' in error)) throw error
              return error.message
            }),
          )
          assert.match(answer, /permission denied for database|confined to its Database/)
        }
      }
    }
  }
}

test('two teams each apply a Database, and reach only their own data, also through the pooler', { skip }, async (t) => {
  const pods = scene.members.map(({ metadata }) => metadata.uid)
  const since = performance.now()
  await Promise.all(TEAMS.map((team) => apply(team, team).then(() => ready(team, team))))
  t.diagnostic(`both are ready after ${Math.round(performance.now() - since)} ms`)
  for (const team of TEAMS) {
    await query(await loginOf(team, team, 'owner', CLUSTER), 'CREATE TABLE notes (note text)')
    await query(await loginOf(team, team, 'writer', POOLER), 'INSERT INTO notes VALUES ($1)', [`of ${team}`])
  }
  await teamsAreApart()
  await scene.settle()
  assert.deepEqual(
    scene.members.map(({ metadata }) => metadata.uid),
    pods,
  )
})

test('a team connects with its Secret alone, and has the schema that it wrote without a value', { skip }, async () => {
  const ca = await entryOf('shop', 'shop', 'reader', 'ca.crt')
  for (const service of [CLUSTER, POOLER]) {
    const login = await loginOf('shop', 'shop', 'reader', service)
    // This machine does not resolve the names of Services.
    const client = new Client({ ...login, ssl: { ca, servername: `${service}.${scene.namespace}.svc` } })
    await client.connect()
    const { rows } = await client.query("SELECT to_regnamespace('sales') AS name")
    await client.end()
    assert.deepEqual(rows, [{ name: 'sales' }])
  }
})

test('a team that opens all the connections that it can leaves room for the others', { skip }, async () => {
  const reader = await loginOf('shop', 'shop', 'reader', CLUSTER)
  const sessions: Session[] = []
  try {
    await assert.rejects(async () => {
      for (;;) sessions.push(await Session.open(reader, DEADLINE_MS))
    }, /too many connections for (role|database)/)
    await query(await loginOf('billing', 'billing', 'reader', CLUSTER), 'SELECT')
    await query(await scene.address(CLUSTER, 'app', CLUSTER), 'SELECT')
  } finally {
    for (const session of sessions) session.destroy()
  }
})

test('each owner restores its own dump, and the pooler cannot read pg_shadow', { skip }, async () => {
  const primary = await scene.settle()
  const script = `cd /run; pg_dump -Fc -f own.dump -d "$0" &&
    pg_restore --clean --if-exists --single-transaction -d "$0" own.dump && echo restored`
  const restore = ({ user, password, database }: ServerAddress): Promise<string> => {
    const login = `host=127.0.0.1 user=${user} password=${password} dbname=${database}`
    return kubectl(
      `exec -i -n ${scene.namespace} ${primary.metadata.name} -c postgres -- sh`,
      script.replaceAll('$0', login),
    )
  }
  assert.match(await restore(await loginOf('shop', 'shop', 'owner', CLUSTER)), /restored/)
  // The clients of the scene write to the database orders, so the restore goes to one that is made in the same way.
  await query(await scene.address(CLUSTER, 'postgres', 'postgres'), 'CREATE DATABASE quiet OWNER app')
  assert.match(await restore(await scene.address(CLUSTER, 'app', 'quiet')), /restored/)
  for (const database of ['shop', CLUSTER])
    await assert.rejects(
      query(await scene.address(CLUSTER, 'pooler', database), 'TABLE pg_shadow'),
      /permission denied/,
    )
  await teamsAreApart()
})

test('after a failover the same Secrets work, and a creation that it interrupted is completed', { skip }, async () => {
  const primary = await scene.settle()
  const superuser = await scene.address(CLUSTER, 'postgres', 'postgres')
  // CREATE DATABASE waits for this lock on its template, so the primary is lost between the roles and the database.
  const holder = await Session.open(superuser, DEADLINE_MS)
  await holder.query("BEGIN; COMMENT ON DATABASE template0 IS 'held'")
  await apply('shop', 'late')
  const halfway = "SELECT FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND query LIKE 'CREATE DATABASE%'"
  await scene.until('the creation is halfway', async () => (await query(superuser, halfway)).length > 0)
  await withoutPower(scene.machineOf(primary), async () => {
    holder.destroy()
    await replaced(scene, primary)
    await ready('shop', 'late')
    await teamsAreApart()
  })
  await scene.settle()
  for (const team of TEAMS) await ready(team, team)
  const late = await loginOf('shop', 'late', 'owner', POOLER)
  const rows = await scene.until('the new database answers', () => query(late, 'SELECT current_database() AS name'))
  assert.deepEqual(rows, [{ name: 'late' }])
})
