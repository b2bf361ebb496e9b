/*
 * The members of the team that owns a cluster (`teamId`) get database roles in it. A `PostgresTeam` object extends that access to further teams and
 * people, as under Zalando's operator.
 */

import { isTexts } from '../../../cluster/text/json.ts'
import { entriesOf } from '../kinds/field.ts'
import type { Kinds } from '../kubernetes.ts'
import type { Settings } from '../settings.ts'

const FIELDS = ['additionalTeams', 'additionalSuperuserTeams', 'additionalMembers'] as const

/** The merged content of all `PostgresTeam` objects. Each field maps a team to the names of further teams or members. */
export type TeamMappings = Readonly<Record<(typeof FIELDS)[number], ReadonlyMap<string, readonly string[]>>>

export function teamMappings(objects: readonly Kinds['PostgresTeam'][]): TeamMappings {
  const merged = (field: (typeof FIELDS)[number]): ReadonlyMap<string, readonly string[]> => {
    const byTeam = new Map<string, readonly string[]>()
    for (const [team, names] of objects.flatMap((object) => Object.entries(object.spec?.[field] ?? {})))
      byTeam.set(team, [...(byTeam.get(team) ?? []), ...(isTexts(names) ? names : [])])
    return byTeam
  }
  return {
    additionalTeams: merged('additionalTeams'),
    additionalSuperuserTeams: merged('additionalSuperuserTeams'),
    additionalMembers: merged('additionalMembers'),
  }
}

export interface Team {
  readonly name: string
  readonly isSuperuser: boolean
  /** A `PostgresTeam` defines this team, so the Teams API need not know it. */
  readonly isMapped: boolean
  readonly additionalMembers: readonly string[]
}

/** Lists the teams whose members get a role in the clusters of the team `owner`. That name may be empty. Mappings are transitive. */
export function teamsOf(owner: string, mappings: TeamMappings, settings: Settings): readonly Team[] {
  const reachableTeams = (edges: ReadonlyMap<string, readonly string[]>): readonly string[] => {
    const found = new Set([owner])
    for (const team of found) for (const next of edges.get(team) ?? []) found.add(next)
    return owner === '' ? [] : [...found].slice(1)
  }
  const superusers = new Set([
    ...entriesOf(settings.postgres_superuser_teams),
    ...(settings.enable_postgres_team_crd_superusers ? reachableTeams(mappings.additionalSuperuserTeams) : []),
    ...(settings.enable_team_superuser ? [owner] : []),
  ])
  return [...new Set([owner, ...superusers, ...reachableTeams(mappings.additionalTeams)])]
    .filter(Boolean)
    .map((name) => ({
      name,
      isSuperuser: superusers.has(name),
      isMapped: FIELDS.some((field) => mappings[field].has(name)),
      additionalMembers: mappings.additionalMembers.get(name) ?? [],
    }))
}
