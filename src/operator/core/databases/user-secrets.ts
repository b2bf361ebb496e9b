/** Computes the entries of a Secret with which an application connects. */
import { parseBool } from '../../../cluster/text/values.ts'
import type { Texts } from '../kinds/parts.ts'
import { annotationOf, type Secret } from '../kubernetes.ts'
import type { ClusterSpec, Manifest } from '../manifest/manifest.ts'
import { preparedRoles } from './prepared.ts'

const PORT = '5432'
const FALLBACK_DATABASE = 'postgres'

/** This annotation names the user of a Secret whose name comes from `spec.userSecrets`. */
export const USER_ANNOTATION = 'operator.matriarch/user'
/** This annotation lists the entries that the operator has added to a user's Secret. The operator leaves alone an entry that was there before. */
const KEYS_ANNOTATION = 'operator.matriarch/connection-keys'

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
  { namespace, name, spec }: Pick<Manifest, 'namespace' | 'name' | 'spec'>,
  user: string,
  data: Texts,
  secret: Secret,
  currentDatabase = data['database'],
  more: { readonly poolerService?: string; readonly ca?: string } = {},
): { readonly annotations: Texts; readonly data: Texts; readonly removed: readonly string[] } | null {
  const owners = secret.metadata?.ownerReferences ?? []
  if (secret.immutable === true || owners.some((one) => one.kind !== 'postgresql')) return null
  const listed = annotationOf(secret, KEYS_ANNOTATION)
  const mayWrite = (key: string): boolean => !(key in data) || listed.split(',').includes(key)
  const database = databaseOf(spec, user, currentDatabase)
  const [login, password] = [escaped(data['username'] ?? user), escaped(data['password'] ?? '')]
  const hasTls = parseBool(spec.parameters['ssl'] ?? true) !== false
  const addressOf = (service: string, prefix: string): Texts => {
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
export function withoutConnection(data: Texts): Texts {
  const { host: _host, port: _port, database: _database, uri: _uri, 'jdbc-uri': _jdbc, ...rest } = data
  return rest
}
