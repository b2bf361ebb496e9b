/**
 * A `Database` is a Kubernetes object by which an application's namespace asks for a database in a cluster. It has the fields of an entry of
 * `spec.preparedDatabases`. This file parses that request, and checks it against what the cluster's `spec.databaseObjects` allows.
 */
import { type JsonObject, parseJson } from '../../../cluster/text/json.ts'
import { shortForm } from '../../../cluster/text/values.ts'
import { isReserved } from '../databases/infrastructure-roles.ts'
import { IDENTIFIER_MAX, type PreparedDatabase, preparedRoles, readPreparedDatabase } from '../databases/prepared.ts'
import { mapAt, textAt } from '../fields.ts'
import type { ClusterSpec, Manifest } from '../manifest/manifest.ts'
import { FieldReader } from '../manifest/reader.ts'
import { done, failed, type Outcome } from '../outcome.ts'
import type { Settings } from '../settings.ts'
import { CONNECTIONS_MAX, NAMESPACE_NAME, SCHEMAS_MAX } from './kind.ts'

export type ObjectName = Pick<Manifest, 'namespace' | 'name'>

export interface DatabaseRequest extends ObjectName {
  readonly database: PreparedDatabase
}

const OBJECT_NAME = /^[a-z][-a-z0-9]*$/
/** PostgreSQL reserves the prefix `pg_` for its own roles, and PgBouncer the database `pgbouncer` for its console. */
const RESERVED = /^(pg|pg-.*|pgbouncer)$/
const PROBLEMS_MAX = 3
const LAST_APPLIED = 'kubectl.kubernetes.io/last-applied-configuration'

export const databaseNameOf = (objectName: string): string => objectName.replaceAll('-', '_')

export function clusterOf(object: JsonObject): ObjectName {
  return {
    namespace: textAt(object, 'spec', 'cluster', 'namespace') || textAt(object, 'metadata', 'namespace'),
    name: textAt(object, 'spec', 'cluster', 'name'),
  }
}

/**
 * Returns the `spec` with the entries that have no value, such as the schema `sales:`. `kubectl apply` takes such an
 * entry for a removal, so only its annotation has it.
 */
export function specAsWritten(object: JsonObject): JsonObject {
  const applied = parseJson(textAt(object, 'metadata', 'annotations', LAST_APPLIED))
  const completed = ['schemas', 'extensions'].map((key) => {
    const empty = Object.entries(mapAt(applied, 'spec', key)).filter(([, value]) => value === null)
    return [key, { ...Object.fromEntries(empty), ...mapAt(object, 'spec', key) }] as const
  })
  return { ...mapAt(object, 'spec'), ...Object.fromEntries(completed) }
}

export function parseRequest(object: JsonObject): Outcome<DatabaseRequest> {
  const [namespace, name] = [textAt(object, 'metadata', 'namespace'), textAt(object, 'metadata', 'name')]
  if (!OBJECT_NAME.test(name))
    return failed(`metadata.name is ${name}: expected a letter, and then lower-case letters, digits and "-"`)
  if (RESERVED.test(name)) return failed(`metadata.name is ${name}: PostgreSQL or PgBouncer reserves that name`)
  const spec = new FieldReader({ ...specAsWritten(object), defaultUsers: true, secretNamespace: namespace }, 'spec')
  const database = readPreparedDatabase(databaseNameOf(name), spec)
  if (database.schemas.length > SCHEMAS_MAX)
    spec.addProblem('schemas', `has ${database.schemas.length} entries: expected at most ${SCHEMAS_MAX}`)
  for (const schema of [...database.schemas.map((one) => one.name), ...Object.values(database.extensions)]) {
    if (schema.length > IDENTIFIER_MAX)
      spec.addProblem('', `names the schema ${shortForm(schema)}: expected at most ${IDENTIFIER_MAX} characters`)
  }
  const problems = spec.problems.slice(0, PROBLEMS_MAX).map(({ key, message }) => `${key} ${message}`)
  return problems.length > 0 ? failed(problems.join('; ')) : done({ namespace, name, database })
}

/** Reads `spec.databaseObjects` of a cluster. */
export function readAllowance(section: FieldReader): ClusterSpec['databaseObjects'] {
  const namespaces = section.texts('namespaces') ?? []
  for (const name of namespaces.filter((one) => !NAMESPACE_NAME.test(one)))
    section.addProblem('namespaces', `has ${shortForm(name)}: expected the name of a namespace`)
  const connectionLimit = section.number('connectionLimit', 1, CONNECTIONS_MAX) ?? null
  return { namespaces, extensions: section.texts('extensions') ?? [], connectionLimit }
}

/** @returns why this cluster does not accept the request, whatever its server holds */
export function whyRefused(
  { namespace, database }: DatabaseRequest,
  manifest: Manifest,
  settings: Settings,
): string | null {
  const { databaseObjects: allowed, standby } = manifest.spec
  const cluster = `the cluster ${manifest.namespace}/${manifest.name}`
  if (!allowed.namespaces.includes(namespace))
    return `${cluster} does not list ${namespace} in spec.databaseObjects.namespaces`
  if (standby) return `${cluster} is a standby cluster: name its source in spec.cluster`
  if (!settings.enable_database_access) return "the operator's setting enable_database_access is false"
  const extension = Object.keys(database.extensions).find((one) => !allowed.extensions.includes(one))
  if (extension !== undefined) return `${cluster} does not list ${extension} in spec.databaseObjects.extensions`
  const reserved = preparedRoles(database).find(({ name }) => isReserved(name, manifest, settings))
  return reserved ? `the role ${reserved.name} is a system user or a protected role` : null
}
