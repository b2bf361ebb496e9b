import { sitesOf } from '../../cluster/settings/sites.ts'
import type { Group, Snapshot, Target } from '../dcs/snapshot.ts'
import { allTargets, targetsOf } from '../dcs/snapshot.ts'
import { CtlError } from '../errors.ts'

/** Values of `--role` (spec ctl.md 3). */
export const ROLE_FILTERS = ['leader', 'primary', 'standby-leader', 'replica', 'standby', 'any'] as const
export type RoleFilter = (typeof ROLE_FILTERS)[number]

/** The members that a role selects, groups in order. A lock owner without a member key is not among them. */
export function membersOfRole(snapshot: Snapshot, role: RoleFilter): Target[] {
  return snapshot.groups.flatMap((group) => inGroup(group, role))
}

/** The members for `--role` and `--member`. Without either, that is the leader. */
export function membersByRoleOrName(snapshot: Snapshot, role: RoleFilter | null, member: string | null): Target[] {
  return member === null
    ? membersOfRole(snapshot, role ?? 'leader')
    : allTargets(snapshot).filter(({ name }) => name === member)
}

function inGroup(group: Group, role: RoleFilter): Target[] {
  const owner = group.view.leader?.name
  const all = targetsOf(group)
  const lockOwnerUnless = (excluded: string | null): Target[] =>
    all.filter(({ name, member }) => name === owner && (excluded === null || member.data.role !== excluded))
  switch (role) {
    case 'any':
      return all
    case 'replica':
    case 'standby':
      return all.filter(({ name }) => name !== owner)
    case 'leader':
      return lockOwnerUnless(null)
    case 'primary':
      return lockOwnerUnless('standby_leader')
    case 'standby-leader':
      return lockOwnerUnless('primary')
  }
}

/** Returns the members that have a REST address, the leader first (spec ctl.md 3). */
export function leaderFirst(group: Group): Target[] {
  const reachable = targetsOf(group).filter(({ member }) => member.data.apiUrl !== null)
  const isLeader = ({ name }: Target): boolean => name === group.view.leader?.name
  return [...reachable.filter(isLeader), ...reachable.filter((one) => !isLeader(one))]
}

/** @throws {CtlError} where `--site` names a site that no member of these clusters has */
export function requireKnownSite(site: string | null | undefined, snapshots: readonly Snapshot[]): void {
  const sites = sitesOf(snapshots.flatMap(({ groups }) => groups.flatMap(({ view }) => view.members)))
  if (site === null || site === undefined || sites.includes(site)) return
  const known = sites.length > 0 ? `its sites are ${sites.join(', ')}` : 'no member has a site'
  throw new CtlError(
    `Site ${site} does not exist in cluster ${snapshots.map(({ cluster }) => cluster).join(', ')}: ${known}`,
  )
}
