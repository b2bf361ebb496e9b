/*
 * The members of the team that owns a cluster (`teamId`) get database roles in it. A `PostgresTeam` object extends that access to further teams and
 * people, as under Zalando's operator.
 */
import type { JsonObject } from '../../../cluster/text/json.ts'
import { listAt, mapAt } from '../fields.ts'
import { API_VERSION } from '../manifest/manifest.ts'
import { plainDefinition } from '../plain-definition.ts'
import { listOf, type Settings } from '../settings.ts'

export const POSTGRES_TEAM = { apiVersion: API_VERSION, kind: 'PostgresTeam' } as const

const FIELDS = ['additionalTeams', 'additionalSuperuserTeams', 'additionalMembers'] as const

/** The merged content of all `PostgresTeam` objects. Each field maps a team to the names of further teams or members. */
export type TeamMappings = Readonly<Record<(typeof FIELDS)[number], ReadonlyMap<string, readonly string[]>>>

export function teamMappings(objects: readonly JsonObject[]): TeamMappings {
  const merged = (field: string): ReadonlyMap<string, readonly string[]> => {
    const byTeam = new Map<string, readonly string[]>()
    for (const [team, names] of objects.flatMap((object) => Object.entries(mapAt(object, 'spec', field))))
      byTeam.set(team, [...(byTeam.get(team) ?? []), ...listAt(names).filter((name) => typeof name === 'string')])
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
    ...listOf(settings.postgres_superuser_teams),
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

export function teamDefinition(): JsonObject {
  const byTeam = { type: 'object', additionalProperties: { type: 'array', items: { type: 'string' } } }
  const spec = { type: 'object', properties: Object.fromEntries(FIELDS.map((field) => [field, byTeam])) }
  const names = { kind: POSTGRES_TEAM.kind, plural: 'postgresteams', singular: 'postgresteam', shortNames: ['pgteam'] }
  return plainDefinition(names, { type: 'object', required: ['spec'], properties: { spec } })
}
