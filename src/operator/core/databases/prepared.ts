import type { FieldReader } from '../manifest/reader.ts'

/** An entry of `spec.preparedDatabases` is a database with schemas, and with owner, writer and reader roles. */
export interface PreparedDatabase {
  readonly name: string
  /** If this is set, each role also gets a user that can log in. */
  readonly hasUsers: boolean
  readonly schemas: readonly { readonly name: string; readonly hasRoles: boolean; readonly hasUsers: boolean }[]
  /** The namespace of its users' Secrets, or `null` for the cluster's namespace. */
  readonly secretNamespace: string | null
  /** Maps each extension to its schema. */
  readonly extensions: Readonly<Record<string, string>>
}

/** A role of a prepared database. With `isUser` it can log in; otherwise it only holds privileges. */
export interface PreparedRole {
  readonly name: string
  readonly isUser: boolean
  readonly memberOf: readonly string[]
  readonly searchPath: readonly string[]
}

/** Names are restricted, because they become parts of the names of Secrets. */
const NAME = /^[a-z][a-z0-9_]*$/
const EXTENSION = /^[\w-]{1,63}$/
/** PostgreSQL silently cuts a longer name. */
export const IDENTIFIER_MAX = 63

/** An empty section means one database with the name of the cluster. */
export function readPreparedDatabases(spec: FieldReader, cluster: string): readonly PreparedDatabase[] {
  if (!spec.has('preparedDatabases')) return []
  return entries(spec, 'preparedDatabases', cluster.replaceAll('-', '_')).map(([name, fields]) =>
    readPreparedDatabase(name, fields),
  )
}

export function readPreparedDatabase(name: string, fields: FieldReader): PreparedDatabase {
  const database = {
    name,
    hasUsers: fields.flag('defaultUsers') ?? false,
    schemas: entries(fields, 'schemas', 'data').map(([name, schema]) => ({
      name,
      hasRoles: schema.flag('defaultRoles') ?? true,
      hasUsers: schema.flag('defaultUsers') ?? false,
    })),
    secretNamespace: fields.text('secretNamespace', /^[-a-z0-9]{0,63}$/, 'the name of a namespace') || null,
    extensions: fields.textMap('extensions') ?? {},
  }
  for (const [extension, schema] of Object.entries(database.extensions)) {
    if (EXTENSION.test(extension) && NAME.test(schema)) continue
    fields.addProblem(
      `extensions.${extension}`,
      `is ${schema}: expected the name of an extension with that of a schema`,
    )
  }
  const long = preparedRoles(database).find((role) => role.name.length > IDENTIFIER_MAX)
  if (long) fields.addProblem('', `needs the role ${long.name}: expected at most ${IDENTIFIER_MAX} characters`)
  return database
}

/** Returns the name and a reader for each entry of the mapping under `key`. An empty or missing mapping has one entry, `defaultName`. */
function entries(reader: FieldReader, key: string, defaultName: string): readonly (readonly [string, FieldReader])[] {
  const names = Object.keys(reader.map(key) ?? {})
  const section = reader.part(key)
  for (const name of names)
    if (!NAME.test(name)) section.addProblem(name, 'is no name: expected lower-case letters, digits and "_"')
  return (names.length === 0 ? [defaultName] : names).map((name) => [name, section.part(name)])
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
