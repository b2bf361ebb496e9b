/*
 * Plans the SQL statements that give a server the roles and databases of its manifest.
 */
import {
  databaseStatement,
  type RoleFlag,
  rightsOf,
  roleStatement,
  type ServerFacts,
} from '../../../cluster/provisioning/roles.ts'
import type { Manifest } from '../manifest/manifest.ts'
import { EXPORTER_USER } from '../names.ts'
import { type PreparedDatabase, preparedRoles } from './prepared.ts'

/** Each step is one statement. A `password` step takes the password from the user's Secret. */
export type RoleStep =
  | { readonly kind: 'sql'; readonly text: string }
  | { readonly kind: 'password'; readonly user: string }

const sqlSteps = (text: string | null): readonly RoleStep[] => (text === null ? [] : [{ kind: 'sql', text }])

/**
 * Plans the statements for the users and databases that the server lacks. Nothing is ever dropped, and no attribute is removed unless a flag
 * such as `nosuperuser` says so. A line that is removed from a manifest by mistake therefore loses nothing.
 */
export function roleSteps({ spec }: Pick<Manifest, 'spec'>, facts: ServerFacts): readonly RoleStep[] {
  return [
    ...userSteps(usersOf(spec), facts),
    ...[...databasesOf(spec)].flatMap(([database, owner]) => sqlSteps(databaseStatement(database, owner, facts))),
  ]
}

/** Plans the part of `roleSteps` that creates these roles and gives them their attributes and passwords. */
export function userSteps(users: Manifest['spec']['users'], facts: ServerFacts): readonly RoleStep[] {
  const steps: RoleStep[] = []
  for (const [user, given] of users) {
    // An existing role never loses LOGIN. The roles of `spec.preparedDatabases` are planned as `nologin`, and a DBA may have let one log in.
    const flags = [...rightsOf(given), ...given.filter((flag) => flag.startsWith('no') && flag !== 'nologin')]
    steps.push(...sqlSteps(roleStatement(user, flags, facts)))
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
  const own = [...(pooler ? [pooler.user] : []), ...(monitoring.exporterImage ? [EXPORTER_USER] : [])]
  return new Map<string, readonly RoleFlag[]>([
    ...preparedUsers(prepared),
    ...users,
    ...own.map((name) => [name, []] as const),
  ])
}

export function preparedUsers(prepared: readonly PreparedDatabase[]): Manifest['spec']['users'] {
  return new Map(prepared.flatMap(preparedRoles).map(({ name, isUser }) => [name, [isUser ? 'login' : 'nologin']]))
}
