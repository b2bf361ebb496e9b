/**
 * A `Database` is a Kubernetes object by which an application's namespace asks for a database in a cluster. It has the fields of an entry of
 * `spec.preparedDatabases`. This file parses that request, and checks it against what the cluster's `spec.databaseObjects` allows.
 */
import { type JsonObject, parseJson } from '../../../cluster/text/json.ts'
import { shortForm } from '../../../cluster/text/values.ts'
import { isReserved } from '../databases/infrastructure-roles.ts'
import {
  IDENTIFIER_MAX,
  type PreparedDatabase,
  preparedDatabaseOf,
  preparedRoles,
  tooLongRole,
} from '../databases/prepared.ts'
import { DATABASE_CONTENTS } from '../kinds/cluster.ts'
import { asMap, checkSpec, type Findings, problemText, section } from '../kinds/field.ts'
import { SCHEMAS_MAX } from '../kinds/others.ts'
import { annotationOf, type Database, fullName, namespaceOf, type ObjectName, referenceOf } from '../kubernetes.ts'
import type { Manifest } from '../manifest/manifest.ts'
import { done, failed, type Outcome } from '../outcome.ts'
import type { Settings } from '../settings.ts'

export interface DatabaseRequest extends ObjectName {
  readonly database: PreparedDatabase
}

const OBJECT_NAME = /^[a-z][-a-z0-9]*$/
/** PostgreSQL reserves the prefix `pg_` for its own roles, and PgBouncer the database `pgbouncer` for its console. */
const RESERVED = /^(pg|pg-.*|pgbouncer)$/
const PROBLEMS_MAX = 3
const LAST_APPLIED = 'kubectl.kubernetes.io/last-applied-configuration'

export const databaseNameOf = (objectName: string): string => objectName.replaceAll('-', '_')

export function clusterOf(object: Database): ObjectName {
  const { namespace, name = '' } = object.spec?.cluster ?? {}
  return { namespace: namespace || namespaceOf(object), name }
}

/**
 * Returns the `spec` with the entries that have no value, such as the schema `sales:`. `kubectl apply` takes such an
 * entry for a removal, so only its annotation has it.
 */
export function specAsWritten(object: Database): JsonObject {
  const applied = asMap(asMap(parseJson(annotationOf(object, LAST_APPLIED)))['spec'])
  const completed = (['schemas', 'extensions'] as const).map((key) => {
    const empty = Object.entries(asMap(applied[key])).filter(([, value]) => value === null)
    return [key, { ...Object.fromEntries(empty), ...object.spec?.[key] }] as const
  })
  return { ...object.spec, ...Object.fromEntries(completed) }
}

export function parseRequest(object: Database): Outcome<DatabaseRequest> {
  const { namespace, name } = referenceOf(object)
  if (!OBJECT_NAME.test(name))
    return failed(`metadata.name is ${name}: expected a letter, and then lower-case letters, digits and "-"`)
  if (RESERVED.test(name)) return failed(`metadata.name is ${name}: PostgreSQL or PgBouncer reserves that name`)
  const refuse = (problems: readonly string[]): Outcome<never> => failed(problems.slice(0, PROBLEMS_MAX).join('; '))
  const checked = checkSpec(section(DATABASE_CONTENTS), specAsWritten(object))
  if ('problems' in checked) return refuse(checked.problems.map(problemText))
  const written = { ...checked.value, defaultUsers: true, secretNamespace: namespace }
  const database = preparedDatabaseOf(databaseNameOf(name), written)
  const problems = [...tooLongRole('spec', database), ...schemaLimits(database)].map((finding) => finding.join(' '))
  return problems.length > 0 ? refuse(problems) : done({ namespace, name, database })
}

function* schemaLimits({ schemas, extensions }: PreparedDatabase): Findings {
  if (schemas.length > SCHEMAS_MAX)
    yield ['spec.schemas', `has ${schemas.length} entries: expected at most ${SCHEMAS_MAX}`]
  for (const schema of new Set([...schemas.map(({ name }) => name), ...Object.values(extensions)]))
    if (schema.length > IDENTIFIER_MAX)
      yield ['spec', `names the schema ${shortForm(schema)}: expected at most ${IDENTIFIER_MAX} characters`]
}

/** @returns why this cluster does not accept the request, whatever its server holds */
export function whyRefused(
  { namespace, database }: DatabaseRequest,
  manifest: Manifest,
  settings: Settings,
): string | null {
  const { databaseObjects: allowed, standby } = manifest.spec
  const cluster = `the cluster ${fullName(manifest)}`
  if (!allowed.namespaces.includes(namespace))
    return `${cluster} does not list ${namespace} in spec.databaseObjects.namespaces`
  if (standby) return `${cluster} is a standby cluster: name its source in spec.cluster`
  if (!settings.enable_database_access) return "the operator's setting enable_database_access is false"
  const extension = Object.keys(database.extensions).find((one) => !allowed.extensions.includes(one))
  if (extension !== undefined) return `${cluster} does not list ${extension} in spec.databaseObjects.extensions`
  const reserved = preparedRoles(database).find(({ name }) => isReserved(name, manifest, settings))
  return reserved ? `the role ${reserved.name} is a system user or a protected role` : null
}
