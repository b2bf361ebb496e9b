// What two teams do with their Databases on real kubelets, for the tests of a new cluster and of an upgraded one.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Client } from 'pg'
import { query, type ServerAddress, Session } from '../harness/sql.ts'
import { kubectl } from './control-plane.ts'
import { CLUSTER } from './observer.ts'
import { POOLER, type Scene } from './scene.ts'

export const DEADLINE_MS = 30_000
/** Each team has a namespace, a user of Kubernetes and a Database of this name. */
export const TEAMS = ['shop', 'billing'] as const
export const SPEC = { databaseObjects: { namespaces: TEAMS, extensions: ['pgcrypto'] }, enableConnectionPooler: true }
const USERS = ['owner', 'writer', 'reader'] as const

export async function createTeams(): Promise<void> {
  for (const team of TEAMS) {
    await kubectl(`create namespace ${team}`)
    await kubectl(`create rolebinding team -n ${team} --clusterrole=admin --user=${team}`)
  }
}

export function apply(scene: Scene, namespace: string, name: string, as = namespace): Promise<string> {
  const cluster = { name: CLUSTER, namespace: scene.namespace }
  const spec = { cluster, schemas: { data: {}, sales: null }, extensions: { pgcrypto: 'public' } }
  const object = { apiVersion: 'operator.matriarch/v1', kind: 'Database', metadata: { name }, spec }
  return kubectl(`apply -n ${namespace} --as=${as} -f -`, JSON.stringify(object))
}

export const ready = (scene: Scene, namespace: string, name: string, as = namespace): Promise<string> =>
  scene.until(`${namespace}/${name} is ready`, () =>
    kubectl(`wait -n ${namespace} --as=${as} --for=condition=Ready --timeout=60s database/${name}`),
  )

/** Reads an entry of the Secret that the Database's status names. */
async function entryOf(namespace: string, name: string, kind: string, key: string): Promise<string> {
  const path = `{.status.secrets[?(@.user=="${name}_${kind}_user")].name}`
  const secret = (await kubectl(`get -n ${namespace} database/${name} -o=jsonpath=${path}`)).trim()
  const entry = `-o=jsonpath={.data.${key.replace('.', '\\.')}}`
  return Buffer.from(
    await kubectl(`get -n ${namespace} --as=${namespace} secret/${secret} ${entry}`),
    'base64',
  ).toString()
}

export async function loginOf(
  scene: Scene,
  namespace: string,
  kind: string,
  service: string,
  name = namespace,
): Promise<ServerAddress> {
  const uri = new URL(await entryOf(namespace, name, kind, service === POOLER ? 'pooler-uri' : 'uri'))
  assert.equal(uri.host, `${service}.${scene.namespace}.svc:5432`)
  const server = await scene.address(service, 'app', uri.pathname.slice(1))
  return { ...server, user: uri.username, password: uri.password }
}

/** @param service the writers use it */
export async function writeNotes(scene: Scene, service: string): Promise<void> {
  for (const team of TEAMS) {
    await query(await loginOf(scene, team, 'owner', CLUSTER), 'CREATE TABLE data.notes (note text)')
    await query(await loginOf(scene, team, 'writer', service), 'INSERT INTO notes VALUES ($1)', [`of ${team}`])
  }
}

/** Checks each user of each team, directly and through the pooler. Each attempt is repeated, since a Service may still lead to a lost pod. */
export async function teamsAreApart(scene: Scene): Promise<void> {
  for (const service of [CLUSTER, POOLER]) {
    for (const team of TEAMS) {
      for (const kind of USERS) {
        const login = await loginOf(scene, team, kind, service)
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

/** Dumps the database as this login, and restores it over itself. @returns `restored`, or the errors */
export async function restoreOwnDump(scene: Scene, { user, password, database }: ServerAddress): Promise<string> {
  const primary = await scene.settle()
  const login = `"host=127.0.0.1 user=${user} password=${password} dbname=${database}"`
  const script = `exec 2>&1; cd /run; pg_dump -Fc -f own.dump -d ${login} &&
    pg_restore --clean --if-exists --single-transaction -d ${login} own.dump && echo restored; true`
  return (await kubectl(`exec -i -n ${scene.namespace} ${primary.metadata.name} -c postgres -- sh`, script)).trim()
}

/** The scene's clients write to the database orders, so a restore goes to this one, which is made in the same way. */
export async function createQuietDatabase(scene: Scene): Promise<void> {
  await query(await scene.address(CLUSTER, 'postgres', 'postgres'), 'CREATE DATABASE quiet OWNER app')
}

/** Adds the tests that every cluster must pass once its teams have their notes, and `app` the quiet database. */
export function testTeams(sceneOf: () => Scene, options: { readonly skip: string | false }): void {
  test('a team connects with its Secret alone, and has the schema that it wrote without a value', options, async () => {
    const scene = sceneOf()
    const ca = await entryOf('shop', 'shop', 'reader', 'ca.crt')
    for (const service of [CLUSTER, POOLER]) {
      const login = await loginOf(scene, 'shop', 'reader', service)
      // This machine does not resolve the names of Services.
      const client = new Client({ ...login, ssl: { ca, servername: `${service}.${scene.namespace}.svc` } })
      await client.connect()
      const { rows } = await client.query("SELECT to_regnamespace('sales') AS name")
      await client.end()
      assert.deepEqual(rows, [{ name: 'sales' }])
    }
  })

  test('a team that opens all the connections that it can leaves room for the others', options, async () => {
    const scene = sceneOf()
    const reader = await loginOf(scene, 'shop', 'reader', CLUSTER)
    const sessions: Session[] = []
    try {
      await assert.rejects(async () => {
        for (;;) sessions.push(await Session.open(reader, DEADLINE_MS))
      }, /too many connections for (role|database)/)
      await query(await loginOf(scene, 'billing', 'reader', CLUSTER), 'SELECT')
      await query(await scene.address(CLUSTER, 'app', CLUSTER), 'SELECT')
    } finally {
      for (const session of sessions) session.destroy()
    }
  })

  test('each owner restores its own dump, and the pooler cannot read pg_shadow', options, async () => {
    const scene = sceneOf()
    for (const database of ['shop', CLUSTER]) {
      const pooler = await scene.address(CLUSTER, 'pooler', database)
      await scene.until(`the pooler has no privilege in ${database}`, () =>
        query(pooler, 'TABLE pg_shadow').then(
          () => false,
          (error: Error) => /permission denied/.test(error.message),
        ),
      )
    }
    assert.equal(await restoreOwnDump(scene, await loginOf(scene, 'shop', 'owner', CLUSTER)), 'restored')
    assert.equal(await restoreOwnDump(scene, await scene.address(CLUSTER, 'app', 'quiet')), 'restored')
    await teamsAreApart(scene)
  })
}
