import { quoteIdentifier } from '../../../cluster/text/sql.ts'
import type { Manifest, RoleFlag } from '../manifest/manifest.ts'
import { EXPORTER_USER } from '../names.ts'
import { preparedRoles } from './prepared.ts'

/** What a server has. Roles without rights to log in count as well. */
export interface ServerFacts {
  readonly roles: ReadonlyMap<string, { readonly flags: ReadonlySet<RoleFlag> }>
  /** Owner by database. */
  readonly databases: ReadonlyMap<string, string>
}

/** One statement at a time; `secret`: the password that belongs into it is taken from the Secret of this user. */
export type RoleStep =
  | { readonly kind: 'sql'; readonly text: string }
  | { readonly kind: 'password'; readonly user: string }

/** `NOLOGIN` is the absence of a right. */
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
 * Users and databases of the manifest that the server lacks. Nothing is ever dropped, and no right is taken away unless a flag such as
 * `nosuperuser` says so: who removes a line from a manifest by mistake loses nothing.
 */
export function roleSteps({ spec }: Pick<Manifest, 'spec'>, facts: ServerFacts): readonly RoleStep[] {
  const steps: RoleStep[] = []
  for (const [user, given] of usersOf(spec)) {
    const flags = rightsOf(given)
    const role = facts.roles.get(user)
    // An existing role keeps its login: a prepared role that was given one by hand is `nologin` here.
    const denied = RIGHTS.filter((right) => right !== 'login' && given.includes(`no${right}` as RoleFlag))
    const missing = [
      ...flags.filter((flag) => !role?.flags.has(flag)),
      ...denied.filter((right) => !role || role.flags.has(right)).map((right) => `no${right}`),
    ]
    const options = missing.map((flag) => flag.toUpperCase()).join(' ')
    if (!role) steps.push({ kind: 'sql', text: `CREATE ROLE ${quoteIdentifier(user)} ${options}`.trim() })
    else if (missing.length > 0) steps.push({ kind: 'sql', text: `ALTER ROLE ${quoteIdentifier(user)} ${options}` })
    if (flags.includes('login')) steps.push({ kind: 'password', user })
  }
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

/** Owner by database. */
export function databasesOf({ prepared, databases }: Manifest['spec']): ReadonlyMap<string, string> {
  return new Map([...prepared.map(({ name }) => [name, `${name}_owner`] as const), ...databases])
}

/** Those that the manifest names, those of its prepared databases, and those of the pooler and the exporter. */
export function usersOf({ users, pooler, prepared, monitoring }: Manifest['spec']): Manifest['spec']['users'] {
  const roles = prepared
    .flatMap(preparedRoles)
    .map(({ name, isUser }) => [name, [isUser ? 'login' : 'nologin']] as const)
  const own = [...(pooler ? [pooler.user] : []), ...(monitoring.exporter ? [EXPORTER_USER] : [])]
  return new Map<string, readonly RoleFlag[]>([...roles, ...users, ...own.map((name) => [name, []] as const)])
}

/** Who is not said to be unable to log in, can. */
export function rightsOf(flags: readonly RoleFlag[]): readonly RoleFlag[] {
  const isUser = !flags.includes('nologin')
  return RIGHTS.filter(
    (right) =>
      flags.includes(right) || (right === 'login' && isUser) || (right === 'inherit' && !flags.includes('noinherit')),
  )
}
