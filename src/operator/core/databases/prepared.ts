import type { WrittenDatabase, WrittenSpec } from '../kinds/cluster.ts'
import type { Findings } from '../kinds/field.ts'
import type { Texts } from '../kinds/parts.ts'

/** An entry of `spec.preparedDatabases` is a database with schemas, and with owner, writer and reader roles. */
export interface PreparedDatabase {
  readonly name: string
  /** If this is set, each role also gets a user that can log in. */
  readonly hasUsers: boolean
  readonly schemas: readonly { readonly name: string; readonly hasRoles: boolean; readonly hasUsers: boolean }[]
  /** The namespace of its users' Secrets, or `null` for the cluster's namespace. */
  readonly secretNamespace: string | null
  /** Maps each extension to its schema. */
  readonly extensions: Texts
}

/** A role of a prepared database. With `isUser` it can log in; otherwise it only holds privileges. */
export interface PreparedRole {
  readonly name: string
  readonly isUser: boolean
  readonly memberOf: readonly string[]
  readonly searchPath: readonly string[]
}

/** PostgreSQL silently cuts a longer name. */
export const IDENTIFIER_MAX = 63

/** An empty section means one database with the name of the cluster. */
export function preparedDatabasesOf(
  written: WrittenSpec['preparedDatabases'],
  cluster: string,
): readonly PreparedDatabase[] {
  if (!written) return []
  return entriesOr(written, cluster.replaceAll('-', '_')).map(([name, fields]) => preparedDatabaseOf(name, fields))
}

export function preparedDatabaseOf(name: string, written: WrittenDatabase): PreparedDatabase {
  return {
    name,
    hasUsers: written.defaultUsers ?? false,
    schemas: entriesOr(written.schemas ?? {}, 'data').map(([name, { defaultRoles = true, defaultUsers = false }]) => ({
      name,
      hasRoles: defaultRoles,
      hasUsers: defaultUsers,
    })),
    secretNamespace: written.secretNamespace || null,
    extensions: written.extensions ?? {},
  }
}

function entriesOr<T>(map: Readonly<Record<string, T>>, defaultName: string): readonly [string, Partial<T>][] {
  return Object.keys(map).length > 0 ? Object.entries(map) : [[defaultName, {}]]
}

export function* tooLongRole(key: string, database: PreparedDatabase): Findings {
  const long = preparedRoles(database).find(({ name }) => name.length > IDENTIFIER_MAX)
  if (long) yield [key, `needs the role ${long.name}: expected at most ${IDENTIFIER_MAX} characters`]
}

/** The database and each schema get an owner, a writer and a reader role, and optionally a user for each. */
export function preparedRoles({ name, hasUsers, schemas }: PreparedDatabase): readonly PreparedRole[] {
  const withRoles = schemas.filter(({ hasRoles }) => hasRoles)
  const owned = withRoles.map((schema) => `${name}_${schema.name}_owner`)
  return [
    ...roleSet(
      name,
      hasUsers,
      schemas.map((schema) => schema.name),
      owned,
    ),
    ...withRoles.flatMap((schema) => roleSet(`${name}_${schema.name}`, schema.hasUsers, [schema.name], [])),
  ]
}

/**
 * Builds the reader, writer and owner roles of one database or schema, each a member of the one before. The owner is also a member of the roles in
 * `owned`, which for a database are the owners of its schemas.
 */
function roleSet(
  prefix: string,
  hasUsers: boolean,
  searchPath: readonly string[],
  owned: readonly string[],
): readonly PreparedRole[] {
  const groups = { reader: [], writer: [`${prefix}_reader`], owner: [`${prefix}_writer`, ...owned] }
  return Object.entries(groups).flatMap(([kind, memberOf]) => {
    const name = `${prefix}_${kind}`
    const user = { name: `${name}_user`, isUser: true, memberOf: [name], searchPath }
    return [{ name, isUser: false, memberOf, searchPath }, ...(hasUsers ? [user] : [])]
  })
}
