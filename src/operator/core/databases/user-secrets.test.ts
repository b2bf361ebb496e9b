import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { JsonObject } from '../../../cluster/text/json.ts'
import type { ManifestOutcome } from '../manifest/manifest.ts'
import { parseManifest } from '../manifest/parse-manifest.ts'
import { applyOperatorPolicy } from '../manifest/policy.ts'
import { DEFAULT_SETTINGS } from '../settings.ts'
import { connectionEntriesPatch } from './user-secrets.ts'

function read(more: JsonObject): ManifestOutcome {
  const least = { numberOfInstances: 1, postgresql: { version: '17' }, volume: { size: '1Gi' } }
  const spec = { ...least, users: { app: [], other: [] }, databases: { shop: 'app' }, ...more }
  const outcome = parseManifest({ metadata: { name: 'orders', namespace: 'a' }, spec })
  return outcome.kind === 'manifest' ? applyOperatorPolicy(outcome.manifest, DEFAULT_SETTINGS) : outcome
}

function change(
  data: Readonly<Record<string, string>>,
  metadata: JsonObject = {},
  spec: JsonObject = {},
  user = 'app',
) {
  const outcome = read(spec)
  assert.ok(outcome.kind === 'manifest')
  return connectionEntriesPatch(outcome.manifest, user, { username: user, password: 'x', ...data }, { metadata })
}

test("the uri and jdbc-uri in a user's Secret escape special characters of the password, and are rewritten only when the password changes", () => {
  const password = `a:b@c/d?e#f%g&h=i+j k'l"(m)*!ü`
  const { data = {}, annotations = {} } = change({ password }) ?? {}
  const uri = new URL(data['uri'] ?? '')
  assert.deepEqual([decodeURIComponent(uri.password), uri.host, uri.pathname], [password, 'orders.a.svc:5432', '/shop'])
  assert.equal(new URL(data['jdbc-uri']?.slice('jdbc:'.length) ?? '').searchParams.get('password'), password)
  assert.doesNotMatch(`${data['uri']}${data['jdbc-uri']}`, /['"()*!+ ]/)
  assert.equal(change({ password, ...data }, { annotations }), null)
  assert.match(change({ ...data, password: 'new' }, { annotations })?.data['uri'] ?? '', /app:new@/)
})

test('the operator overwrites no entry that it has not added to a Secret itself, and changes no Secret that another controller owns', () => {
  assert.deepEqual(Object.keys(change({ uri: 'mine', host: 'mine' })?.data ?? {}), ['port', 'database', 'jdbc-uri'])
  assert.equal(change({}, { ownerReferences: [{ kind: 'ExternalSecret' }] }), null)
})

test('a new database in the manifest does not change the database in a Secret, but spec.userSecrets does', () => {
  const { data = {}, annotations = {} } = change({}) ?? {}
  const databases = { archive: 'app', shop: 'app' }
  assert.equal(change(data, { annotations }, { databases }), null)
  const userSecrets = { app: { database: 'archive' } }
  assert.match(change(data, { annotations }, { databases, userSecrets })?.data['uri'] ?? '', /\/archive\?/)
  assert.equal(change({}, {}, {}, 'other')?.data['database'], 'postgres')
  const preparedDatabases = { log: { defaultUsers: true } }
  assert.equal(change({}, {}, { preparedDatabases }, 'log_reader_user')?.data['database'], 'log')
})

test('a Secret name that belongs to another user or to the operator is refused, and a system user keeps the default name', () => {
  const said = (userSecrets: JsonObject): string => {
    const outcome = read({ userSecrets })
    return JSON.stringify(outcome.kind === 'invalid' ? outcome.problems : outcome.manifest.ignored)
  }
  assert.match(said({ app: { name: 'one' }, other: { name: 'one' } }), /app and other, who would share/)
  assert.match(said({ app: { name: 'postgres.orders.credentials.postgresql.acid.zalan.do' } }), /postgres and app/)
  assert.match(said({ app: { name: 'orders.ca' } }), /the operator's own Secrets/)
  assert.match(said({ postgres: { name: 'root' }, app: { nam: 'x' } }), /userSecrets.app.nam.*userSecrets.postgres/)
})
