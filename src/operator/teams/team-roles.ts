// Gives the people in a cluster's team a PostgreSQL role each. The roster, which is the list of those people, comes from the Teams API. `teamPlan`
// turns it into SQL, and this file runs that SQL on the leader.

import type { Client } from 'pg'
import { applyProvisions } from '../../postgres/bootstrap/provisioning.ts'
import { roleParameterProvision } from '../core/databases/memberships.ts'
import { fullName } from '../core/kubernetes.ts'
import type { TeamsState } from '../core/status.ts'
import { hasHealthyLeader } from '../core/steps/rollout.ts'
import { hasTeams, whyNoLogin } from '../core/teams/login.ts'
import { type ServerRole, teamPlan } from '../core/teams/role-steps.ts'
import type { Roster } from '../core/teams/roster.ts'
import { Provisioning } from '../databases.ts'
import type { Observation } from '../observation.ts'
import { inDatabase, withLeader } from '../parts/leader-access.ts'
import type { ReconcileScope } from '../parts/reconcile-scope.ts'
import type { TeamDirectory } from './directory.ts'

const PROBLEMS_MAX = 3

/**
 * Keeps the roles of team members in line with the teams. Trouble here is no failure of the cluster, because its clients do not depend on the
 * Teams API. It shows in `TeamsSynced` and `status.reason`.
 * @returns `null` if the operator manages no team roles in this cluster
 */
export async function reconcileTeamRoles(
  scope: ReconcileScope,
  directory: TeamDirectory,
  { leader, members }: Pick<Observation, 'leader' | 'members'>,
  passwords: ReadonlyMap<string, string>,
): Promise<TeamsState | null> {
  const { manifest, settings, log, recent } = scope
  if (!hasTeams(settings) || manifest.spec.standby || !settings.enable_database_access) return null
  if (!leader || !hasHealthyLeader(members)) return 'unknown'
  const roster = await directory.roster(manifest.spec.team)
  // `unlessDone` skips the SQL if it has succeeded with the same input within the last minute.
  const input = [manifest.generation, leader.ip, roster.gaps.length > 0, ...roster.members]
  const failure = await recent.unlessDone(`${manifest.uid} teams`, input, async () => {
    const work = new Provisioning()
    await work.attempt('', () =>
      withLeader(scope, leader, passwords, (access) =>
        inDatabase(access, 'postgres', (client) => syncTeamRoles(scope, client, roster, work)),
      ),
    )
    if (work.changes > 0) log.info(`${fullName(manifest)}: ${work.changes} changes to team roles`)
    return work.failures.slice(0, PROBLEMS_MAX).join('; ') || null
  })
  // A gap is a reason why the roster may be incomplete. While there is one, nothing is revoked from any role.
  const gaps = roster.gaps.slice(0, PROBLEMS_MAX).join('; ')
  const problems = [gaps && `no team role is removed or renamed: ${gaps}`, failure].filter(Boolean)
  const summary = [`${roster.members.size} team members`, whyNoLogin(settings, manifest.spec)]
  return {
    isSynced: problems.length === 0,
    message: (problems.length > 0 ? problems : summary.filter(Boolean)).join('; '),
  }
}

const ROLES = `SELECT rolname AS name, rolcanlogin AS "canLogIn", rolsuper AS "isSuperuser",
  left(shobj_description(r.oid, 'pg_authid'), 200) AS comment,
  ARRAY(SELECT pg_get_userbyid(roleid)::text FROM pg_auth_members WHERE member = r.oid) AS groups FROM pg_roles r`

/** Reads why the login of team members could not be set up. The image writes that reason into this file when the container starts. */
const LOGIN_PROBLEM = "SELECT pg_read_file('/run/login-problem', 0, 1000, true) AS problem"

async function syncTeamRoles(
  scope: ReconcileScope,
  client: Client,
  roster: Roster,
  work: Provisioning,
): Promise<undefined> {
  const { rows } = await client.query<ServerRole & { readonly name: string }>(ROLES)
  const { steps, members, conflicts } = teamPlan(roster, new Map(rows.map((row) => [row.name, row])), scope)
  work.failures.push(...conflicts)
  for (const { role, sql } of steps) await work.attempt(`role ${role}`, () => client.query(sql).then(() => 1))
  const parameters = Object.entries(scope.settings.team_api_role_configuration)
  for (const role of members) {
    const provisions = parameters.map(([name, value]) => roleParameterProvision(role, name, value))
    await work.attempt(`role ${role}`, () => applyProvisions(client, provisions))
  }
  const problem = (await client.query<{ readonly problem: string | null }>(LOGIN_PROBLEM)).rows[0]?.problem
  if (problem) work.failures.push(`team members cannot log in: ${problem}`)
}
