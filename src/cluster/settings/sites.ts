import type { Member } from '../keys/member.ts'
import type { Json } from '../text/json.ts'

/** Values of `synchronous_cross_site`. */
export const CROSS_SITE_MODES = [
  'any',
  'balanced',
  'prefer_local',
  'prefer_remote',
  'local_only',
  'remote_only',
] as const
export type CrossSiteMode = (typeof CROSS_SITE_MODES)[number]

export function parseCrossSiteMode(value: Json | undefined): CrossSiteMode | undefined {
  return CROSS_SITE_MODES.find((mode) => typeof value === 'string' && mode === value.toLowerCase())
}

/** The sites that these members publish, sorted. */
export function sitesOf(members: readonly Member[]): readonly string[] {
  return [...new Set(members.flatMap(({ data }) => data.site ?? []))].sort()
}
