/*
 * Plans the SQL statements that give a server the roles and databases of its manifest.
 */
import { quoteIdentifier } from '../../../cluster/text/sql.ts'
import type { Manifest, RoleFlag } from '../manifest/manifest.ts'
import { EXPORTER_USER } from '../names.ts'
import { type PreparedDatabase, preparedRoles } from './prepared.ts'

/** These are the roles and databases that the server has, including roles that cannot log in. */
export interface ServerFacts {
  readonly roles: ReadonlyMap<string, { readonly flags: ReadonlySet<RoleFlag>; readonly comment?: string }>
  /** Maps each database to its owner. */
  readonly databases: ReadonlyMap<string, string>
}

/** Each step is one statement. A `password` step takes the password from the user's Secret. */
export type RoleStep =
  | { readonly kind: 'sql'; readonly text: string }
  | { readonly kind: 'password'; readonly user: string }

/** These are the positive role attributes. A flag such as `nologin` only means that one is absent. */
const RIGHTS: readonly RoleFlag[] = [
  'superuser',
  'inherit',
  'login',
  'createrole',
  'createdb',
  'replication',
  'bypassrls',
]

/**
 * Plans the statements for the users and databases that the server lacks. Nothing is ever dropped, and no attribute is removed unless a flag
 * such as `nosuperuser` says so. A line that is removed from a manifest by mistake therefore loses nothing.
 */
export function roleSteps({ spec }: Pick<Manifest, 'spec'>, facts: ServerFacts): readonly RoleStep[] {
  const steps = [...userSteps(usersOf(spec), facts)]
  for (const [database, owner] of databasesOf(spec)) {
    const current = facts.databases.get(database)
    if (current === undefined)
      steps.push({ kind: 'sql', text: `CREATE DATABASE ${quoteIdentifier(database)} OWNER ${quoteIdentifier(owner)}` })
    else if (current !== owner) {
      steps.push({
        kind: 'sql',
        text: `ALTER DATABASE ${quoteIdentifier(database)} OWNER TO ${quoteIdentifier(owner)}`,
      })
    }
  }
  return steps
}

/** Plans the part of `roleSteps` that creates these roles and gives them their attributes and passwords. */
export function userSteps(users: Manifest['spec']['users'], facts: ServerFacts): readonly RoleStep[] {
  const steps: RoleStep[] = []
  for (const [user, given] of users) {
    const flags = rightsOf(given)
    const role = facts.roles.get(user)
    // An existing role never loses LOGIN. The roles of `spec.preparedDatabases` are planned as `nologin`, and a DBA may have let one log in.
    const denied = RIGHTS.filter((right) => right !== 'login' && given.includes(`no${right}` as RoleFlag))
    // The attributes to add, and the `no...` flags for those to remove. A new role gets all of both.
    const changes = [
      ...flags.filter((flag) => !role?.flags.has(flag)),
      ...denied.filter((right) => !role || role.flags.has(right)).map((right) => `no${right}`),
    ]
    const options = changes.map((flag) => flag.toUpperCase()).join(' ')
    if (!role) steps.push({ kind: 'sql', text: `CREATE ROLE ${quoteIdentifier(user)} ${options}`.trim() })
    else if (changes.length > 0) steps.push({ kind: 'sql', text: `ALTER ROLE ${quoteIdentifier(user)} ${options}` })
    if (flags.includes('login')) steps.push({ kind: 'password', user })
  }
  return steps
}

/** Maps each database to its owner. */
export function databasesOf({ prepared, databases }: Manifest['spec']): ReadonlyMap<string, string> {
  return new Map([...prepared.map(({ name }) => [name, `${name}_owner`] as const), ...databases])
}

/** Lists the roles that the manifest names, those of its prepared databases, and the users of the pooler and the exporter. */
export function usersOf({ users, pooler, prepared, monitoring }: Manifest['spec']): Manifest['spec']['users'] {
  const own = [...(pooler ? [pooler.user] : []), ...(monitoring.exporter ? [EXPORTER_USER] : [])]
  return new Map<string, readonly RoleFlag[]>([
    ...preparedUsers(prepared),
    ...users,
    ...own.map((name) => [name, []] as const),
  ])
}

export function preparedUsers(prepared: readonly PreparedDatabase[]): Manifest['spec']['users'] {
  return new Map(prepared.flatMap(preparedRoles).map(({ name, isUser }) => [name, [isUser ? 'login' : 'nologin']]))
}

/** A role gets LOGIN and INHERIT unless a flag denies them. */
export function rightsOf(flags: readonly RoleFlag[]): readonly RoleFlag[] {
  const isUser = !flags.includes('nologin')
  return RIGHTS.filter(
    (right) =>
      flags.includes(right) || (right === 'login' && isUser) || (right === 'inherit' && !flags.includes('noinherit')),
  )
}
