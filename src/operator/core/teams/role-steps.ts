/**
 * Plans the SQL that gives the people in a cluster's teams their database roles. The `Roster` lists those people, each with whether they are a
 * superuser, and its `gaps` say why the list may be incomplete. The role of a person who has left is never dropped: it loses its login and is
 * renamed with `role_deletion_suffix`, and it is restored if the person returns.
 */
import { quoteIdentifier as quoted } from '../../../cluster/text/sql.ts'
import { holderOfRole } from '../database-objects/ownership.ts'
import { isReserved } from '../databases/infrastructure-roles.ts'
import { usersOf } from '../databases/roles.ts'
import { isLoginOf } from '../databases/rotation.ts'
import type { Manifest } from '../manifest/manifest.ts'
import type { Settings } from '../settings.ts'
import type { Roster } from './roster.ts'

/**
 * This group has no privileges, and marks the roles that the operator manages. Only those roles ever lose a privilege or their login, so a role
 * that a DBA has made is safe.
 */
export const MANAGED_GROUP = 'matriarch_team_members'

export interface ServerRole {
  readonly canLogIn: boolean
  readonly isSuperuser: boolean
  /** The role is a direct member of these groups. */
  readonly groups: readonly string[]
  readonly comment?: string | null
}

export interface TeamPlan {
  /** Each is one transaction. */
  readonly steps: readonly { readonly role: string; readonly sql: string }[]
  /** The team members that have a role after the steps. */
  readonly members: readonly string[]
  /** One message for each team member whose name is taken by a role of somebody else. That role is left alone. */
  readonly conflicts: readonly string[]
}

const NAME_MAX = 63

/**
 * Gives each team member a role. With `enable_team_member_deprecation`, and if the list of members is known to be complete, it also revokes what
 * the teams no longer grant.
 */
export function teamPlan(
  roster: Roster,
  roles: ReadonlyMap<string, ServerRole>,
  { manifest, settings }: { readonly manifest: Manifest; readonly settings: Settings },
): TeamPlan {
  const { pam_role_name: loginGroup, team_admin_role: admin, role_deletion_suffix: suffix } = settings
  const groups = [MANAGED_GROUP, loginGroup, admin].filter(Boolean)
  const users = [...usersOf(manifest.spec).keys()]
  // A team member must not take over one of these groups, a system user, one of `protected_role_names`, a user of the manifest, or a login that
  // password rotation makes for such a user.
  const isExempt = (name: string): boolean =>
    groups.includes(name) ||
    isReserved(name, manifest, settings) ||
    users.some((user) => user === name || isLoginOf(user, name))
  // Zalando's operator marks its team members only by the group `pam_role_name`.
  const isTeamRole = (name: string): boolean =>
    [MANAGED_GROUP, loginGroup].some((group) => roles.get(name)?.groups.includes(group))
  const mayRevoke = settings.enable_team_member_deprecation && roster.gaps.length === 0
  const rosterNames = [...roster.members.keys()].filter((name) => !isExempt(name))
  const members = rosterNames.filter((name) => !roles.has(name) || isTeamRole(name))
  // The renamed roles of people who had left and are in a team again.
  const deprecatedRoles = new Set(
    members.map((name) => name + suffix).filter((old) => isTeamRole(old) && !roster.members.has(old)),
  )

  const grantSql = (name: string): readonly string[] => {
    const isReturning = !roles.has(name) && deprecatedRoles.has(name + suffix)
    const role = roles.get(isReturning ? name + suffix : name)
    const isSuperuser = roster.members.get(name) === true
    // The groups that the role still has to join. A superuser does not need the admin role.
    const lacking = groups.filter((group) => !role?.groups.includes(group) && !(isSuperuser && group === admin))
    return [
      ...(isReturning ? [`ALTER ROLE ${quoted(name + suffix)} RENAME TO ${quoted(name)}`] : []),
      ...(role ? [] : [`CREATE ROLE ${quoted(name)}`]),
      ...(role?.canLogIn ? [] : [`ALTER ROLE ${quoted(name)} LOGIN`]),
      ...(isSuperuser && !role?.isSuperuser ? [`ALTER ROLE ${quoted(name)} SUPERUSER`] : []),
      // A role that Zalando's operator has renamed may still be a superuser.
      ...(!isSuperuser && role?.isSuperuser && (mayRevoke || isReturning)
        ? [`ALTER ROLE ${quoted(name)} NOSUPERUSER`]
        : []),
      ...lacking.map((group) => `GRANT ${quoted(group)} TO ${quoted(name)}`),
    ]
  }
  const deprecateSql = (name: string): readonly string[] => {
    const canRename = (name + suffix).length <= NAME_MAX && !roles.has(name + suffix)
    return [
      `ALTER ROLE ${quoted(name)} NOLOGIN NOSUPERUSER`,
      ...(canRename ? [`ALTER ROLE ${quoted(name)} RENAME TO ${quoted(name + suffix)}`] : []),
    ]
  }
  const former = [...roles]
    .filter(([name, role]) => role.canLogIn && role.groups.includes(MANAGED_GROUP) && !roster.members.has(name))
    .map(([name]) => name)
    .filter((name) => mayRevoke && !isExempt(name))
  const missingGroups = members.length === 0 ? [] : [...new Set(groups)].filter((group) => !roles.has(group))
  const steps = [
    ...missingGroups.map((role) => ({ role, sql: `CREATE ROLE ${quoted(role)}${role === admin ? ' CREATEDB' : ''}` })),
    ...(members.length > 0 && admin !== '' && settings.enable_admin_role_for_users
      ? adminGrants(manifest, roles, admin)
      : []),
    ...members.map((role) => ({ role, sql: grantSql(role).join('; ') })),
    ...former.map((role) => ({ role, sql: deprecateSql(role).join('; ') })),
  ]
  const conflicts = rosterNames
    .filter((name) => roles.has(name) && !isTeamRole(name))
    .map(
      (name) =>
        `the role ${name} exists and is no team member's: if it is theirs, GRANT ${quoted(loginGroup)} TO ${quoted(name)}`,
    )
  return { steps: steps.filter(({ sql }) => sql !== ''), members, conflicts }
}

/** Lets the team act as the users of the manifest and the owners of its prepared databases, but never as a superuser or as a role of a Database. */
function adminGrants({ spec }: Manifest, roles: ReadonlyMap<string, ServerRole>, admin: string): TeamPlan['steps'] {
  const names = new Set([...spec.users.keys(), ...spec.prepared.map(({ name }) => `${name}_owner`)])
  return [...names].flatMap((name) => {
    const role = roles.get(name)
    // Infrastructure roles, which have an entry in `spec.grants`, are left out, because all clusters share them. So is a role that belongs to the
    // admin role: that grant would be circular.
    if (!role || name === admin || spec.grants.has(name) || role.groups.includes(admin)) return []
    // A `Database` object of Kubernetes owns this role.
    if (holderOfRole({ roles }, name)) return []
    const isGranted = roles.get(admin)?.groups.includes(name) ?? false
    if (role.isSuperuser) return isGranted ? [{ role: name, sql: `REVOKE ${quoted(name)} FROM ${quoted(admin)}` }] : []
    return isGranted ? [] : [{ role: name, sql: `GRANT ${quoted(name)} TO ${quoted(admin)} WITH ADMIN OPTION` }]
  })
}
