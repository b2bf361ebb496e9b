/** Reads `spec.userSecrets`, and computes the entries of a Secret with which an application connects. */
import type { JsonObject } from '../../../cluster/text/json.ts'
import { parseBool } from '../../../cluster/text/values.ts'
import { listAt, mapAt, textAt, valueAt } from '../fields.ts'
import type { ClusterSpec, Manifest, UserSecret } from '../manifest/manifest.ts'
import type { FieldReader } from '../manifest/reader.ts'
import { preparedRoles } from './prepared.ts'

type Entries = Readonly<Record<string, string>>
type Cluster = Pick<Manifest, 'namespace' | 'name' | 'spec'>

export const SECRET_NAME = /^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$/
const SECRET_NAME_MAX = 253
const DATABASE = /^[^\0]{1,63}$/
const PORT = '5432'
const FALLBACK_DATABASE = 'postgres'

/** This annotation names the user of a Secret whose name comes from `spec.userSecrets`. */
export const USER_ANNOTATION = 'operator.matriarch/user'
/** This annotation lists the entries that the operator has added to a user's Secret. The operator leaves alone an entry that was there before. */
const KEYS_ANNOTATION = 'operator.matriarch/connection-keys'

export function readUserSecrets(spec: FieldReader, cluster: string): ClusterSpec['userSecrets'] {
  const section = spec.part('userSecrets')
  const entries = Object.keys(spec.map('userSecrets') ?? {}).map((user): readonly [string, UserSecret] => {
    const part = section.part(user)
    const name = part.text('name', SECRET_NAME, 'the name of a Secret') ?? null
    if (name !== null && name.length > SECRET_NAME_MAX)
      part.addProblem('name', `is too long: expected at most ${SECRET_NAME_MAX} characters`)
    if (name?.startsWith(`${cluster}.`))
      part.addProblem('name', `is ${name}: the operator's own Secrets begin with "${cluster}."`)
    return [user, { name, database: part.text('database', DATABASE, 'the name of a database') ?? null }]
  })
  return new Map(entries)
}

/**
 * Chooses the database that a user's Secret names. One that `spec.userSecrets` sets always wins. Otherwise the Secret keeps its database, because an
 * application must not move by accident. A Secret that has none yet, or only `postgres`, gets the first database that the user owns, or else the one
 * in `spec.preparedDatabases` that has the user among its roles, or else `postgres`.
 */
function databaseOf(
  { userSecrets, databases, prepared }: ClusterSpec,
  user: string,
  currentDatabase = FALLBACK_DATABASE,
): string {
  const owned = [...databases].find(([, owner]) => owner === user)?.[0]
  const preparedDatabase = prepared.find((one) => preparedRoles(one).some(({ name }) => name === user))?.name
  const kept = currentDatabase === FALLBACK_DATABASE ? '' : currentDatabase
  return userSecrets.get(user)?.database ?? (kept || owned || preparedDatabase || FALLBACK_DATABASE)
}

/** Percent-encodes all but the unreserved characters of a URI, so that the text is the same for libpq, for JDBC and within quotes of a shell. */
function escaped(text: string): string {
  const code = (character: string): string => `%${character.charCodeAt(0).toString(16).toUpperCase()}`
  return encodeURIComponent(Buffer.from(text).toString()).replace(/[!'()*]/g, code)
}

/**
 * Computes the change that makes a Secret's connection entries agree with its `username` and `password`.
 * @param data the Secret's entries, with the new password if it is about to get one
 * @param secret the object from the API, which is empty for a new Secret
 * @param currentDatabase the database that the Secret has named so far
 * @param more further entries, which a Database's Secret gets
 * @returns `null` if nothing has to change, or if another controller owns the Secret and would undo the change
 */
export function connectionEntriesPatch(
  { namespace, name, spec }: Cluster,
  user: string,
  data: Entries,
  secret: JsonObject,
  currentDatabase = data['database'],
  more: { readonly poolerService?: string; readonly ca?: string } = {},
): { readonly annotations: Entries; readonly data: Entries; readonly removed: readonly string[] } | null {
  const owners = listAt(secret, 'metadata', 'ownerReferences')
  if (valueAt(secret, 'immutable') === true || owners.some((one) => textAt(one, 'kind') !== 'postgresql')) return null
  const listed = textAt(mapAt(secret, 'metadata', 'annotations'), KEYS_ANNOTATION)
  const mayWrite = (key: string): boolean => !(key in data) || listed.split(',').includes(key)
  const database = databaseOf(spec, user, currentDatabase)
  const [login, password] = [escaped(data['username'] ?? user), escaped(data['password'] ?? '')]
  const hasTls = parseBool(spec.parameters['ssl'] ?? true) !== false
  const addressOf = (service: string, prefix: string): Entries => {
    const host = `${service}.${namespace}.svc`
    const location = `${host}:${PORT}/${escaped(database)}`
    // A pooler always requires TLS.
    const sslmode = `sslmode=${hasTls || prefix !== '' ? 'require' : 'disable'}`
    return {
      [`${prefix}host`]: host,
      ...(prefix === '' ? { port: PORT, database } : {}),
      [`${prefix}uri`]: `postgresql://${login}:${password}@${location}?${sslmode}`,
      [`${prefix}jdbc-uri`]: `jdbc:postgresql://${location}?user=${login}&password=${password}&${sslmode}`,
    }
  }
  const wanted = Object.entries({
    ...addressOf(name, ''),
    ...(more.poolerService ? addressOf(more.poolerService, 'pooler-') : {}),
    ...(more.ca ? { 'ca.crt': more.ca } : {}),
  }).filter(([key]) => mayWrite(key))
  const keys = wanted.map(([key]) => key)
  const removed = listed.split(',').filter((key) => key in data && !keys.includes(key))
  if (removed.length === 0 && wanted.every(([key, value]) => data[key] === value)) return null
  return { annotations: { [KEYS_ANNOTATION]: keys.join() }, data: Object.fromEntries(wanted), removed }
}

/** Drops the host, port, database and URIs from a Secret's entries. The rest stays valid if the Secret is copied for another cluster, or renamed. */
export function withoutConnection(data: Entries): Entries {
  const { host: _host, port: _port, database: _database, uri: _uri, 'jdbc-uri': _jdbc, ...rest } = data
  return rest
}
