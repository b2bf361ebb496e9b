/*
 * A Database is the Kubernetes object by which a team asks for a database and its roles in a shared cluster. It must not take over those of another
 * team. So this file decides which Database, the holder, owns a given role or database.
 *
 * Invariant: a Database's roles are created in one transaction, each with a comment that names the object, and its database is created with one of
 * them as its owner. So the server itself records the ownership, which survives a failover, a clone and a lost operator. Whoever came first keeps a
 * name: neither a Database nor the cluster's manifest changes what belongs to another.
 */

import type { ServerFacts } from '../../../cluster/provisioning/roles.ts'
import { preparedRoles } from '../databases/prepared.ts'
import { databasesOf, usersOf } from '../databases/roles.ts'
import type { ObjectName } from '../kubernetes.ts'
import type { ClusterSpec } from '../manifest/manifest.ts'
import { type DatabaseRequest, databaseNameOf } from './request.ts'

/** The comment that marks a role as belonging to a Database. Servers store this text, so it must never change. */
export const ownershipCommentOf = ({ namespace, name }: ObjectName): string =>
  `operator.matriarch: Database ${namespace}/${name}`
const OWNERSHIP_COMMENT = /^operator\.matriarch: Database ([-a-z0-9]+)\/([-a-z0-9]+)$/

export const ownerRoleOf = (objectName: string): string => `${databaseNameOf(objectName)}_owner`

/** Finds the Database that holds a role. An administrator releases all roles of a Database by removing the comment of its owner role. */
export function holderOfRole(
  { roles }: { readonly roles: ReadonlyMap<string, { readonly comment?: string | null }> },
  role: string,
): ObjectName | null {
  const comment = roles.get(role)?.comment ?? ''
  const [, namespace, name] = OWNERSHIP_COMMENT.exec(comment) ?? []
  // The role's comment counts only while the Database's owner role has the same one.
  return namespace && name && roles.get(ownerRoleOf(name))?.comment === comment ? { namespace, name } : null
}

/** Finds the Database that holds a database, or that has created its roles and will create it next. */
export function holderOfDatabase(facts: ServerFacts, database: string): ObjectName | null {
  const owner = `${database}_owner`
  const holder = holderOfRole(facts, owner)
  // The role must be its holder's owner role, and must own the database if that exists already.
  return holder && ownerRoleOf(holder.name) === owner && (facts.databases.get(database) ?? owner) === owner
    ? holder
    : null
}

const belongsTo = ({ namespace, name }: ObjectName): string => `belongs to the Database ${namespace}/${name}`

/** @returns why the request would take over something that exists, or that the cluster's manifest is about to create */
export function collisionOf(request: DatabaseRequest, spec: ClusterSpec, facts: ServerFacts): string | null {
  const taken = (what: string, holder: ObjectName | null): string =>
    `${what} ${holder ? belongsTo(holder) : 'exists already'}: choose another name`
  const namedInManifest = (what: string): string => `the cluster's manifest names ${what}: choose another name`
  const { name } = request.database
  const isOurs = (role: string): boolean => facts.roles.get(role)?.comment === ownershipCommentOf(request)
  // `facts.databases` maps each existing database to its owner. An existing one is accepted only if this request's own owner role has it.
  const owner = facts.databases.get(name)
  if (owner !== undefined && !(owner === ownerRoleOf(request.name) && isOurs(owner)))
    return taken(`the database ${name}`, holderOfDatabase(facts, name))
  if (!isOurs(ownerRoleOf(request.name)) && databasesOf(spec).has(name)) return namedInManifest(`the database ${name}`)
  const users = usersOf(spec)
  for (const { name: role } of preparedRoles(request.database)) {
    if (isOurs(role)) continue
    if (facts.roles.has(role)) return taken(`the role ${role}`, holderOfRole(facts, role))
    if (users.has(role)) return namedInManifest(`the role ${role}`)
  }
  return null
}

/** The operator reads all roles over a connection of limited size, and no role is ever dropped. So teams must not create them without end. */
const ROLES_MAX = 4000

/** @returns why the cluster has no room for the roles that the request lacks */
export function whyTooManyRoles({ database }: DatabaseRequest, { roles }: ServerFacts): string | null {
  const lacking = preparedRoles(database).filter(({ name }) => !roles.has(name)).length
  const present = [...roles.values()].filter(({ comment }) => OWNERSHIP_COMMENT.test(comment ?? '')).length
  return lacking > 0 && present + lacking > ROLES_MAX
    ? `the cluster's Databases would have ${present + lacking} roles: expected at most ${ROLES_MAX}. Drop unused ones, or use another cluster`
    : null
}

/**
 * Removes from a cluster's manifest each entry that would change a role or database of a Database. `conflicts` has a sentence for each, except for
 * the entries of `grants`, which are dropped silently.
 */
export function withoutDatabaseOwnedEntries(
  spec: ClusterSpec,
  facts: ServerFacts,
): { readonly spec: ClusterSpec; readonly conflicts: readonly string[] } {
  const conflicts: string[] = []
  // Whether no Database holds these roles or this database. If one does, a conflict is recorded for the manifest's `key`.
  const isFree = (key: string, roles: readonly string[], database?: string): boolean => {
    const candidates = [
      ...(database === undefined ? [] : [[`the database ${database}`, holderOfDatabase(facts, database)] as const]),
      ...roles.map((role) => [`the role ${role}`, holderOfRole(facts, role)] as const),
    ]
    const [what, holder] = candidates.find(([, one]) => one !== null) ?? []
    if (holder)
      conflicts.push(
        `${key} is not applied, because ${what} ${belongsTo(holder)}: choose another name, or take it over with COMMENT ON ROLE ${ownerRoleOf(holder.name)} IS NULL`,
      )
    return !holder
  }
  const users = new Map([...spec.users].filter(([user]) => isFree(`spec.users.${user}`, [user])))
  const rest = {
    users,
    grants: new Map([...spec.grants].filter(([role]) => !holderOfRole(facts, role))),
    databases: new Map([...spec.databases].filter(([name, owner]) => isFree(`spec.databases.${name}`, [owner], name))),
    prepared: spec.prepared.filter((one) =>
      isFree(
        `spec.preparedDatabases.${one.name}`,
        preparedRoles(one).map(({ name }) => name),
        one.name,
      ),
    ),
    pooler: spec.pooler && isFree('spec.connectionPooler.user', [spec.pooler.user]) ? spec.pooler : null,
  }
  return { spec: { ...spec, ...rest }, conflicts }
}
