/**
 * A synchronous standby in another site saves commits when a site is lost, and a local one makes them faster. These pure rules apply the user's
 * choice, `synchronous_cross_site`, to the standbys.
 */
import type { CrossSiteMode } from '../../cluster/settings/sites.ts'
import type { JsonObject } from '../../cluster/text/json.ts'

/** `synchronous_cross_site` as it applies to one primary. */
export interface SitePolicy {
  readonly mode: CrossSiteMode
  /** `null`: the primary has no site, and the mode has no effect. */
  readonly primarySite: string | null
  /** `site_zones`: the zone of each site. */
  readonly zones?: JsonObject
}

export interface SitedStandby {
  readonly site: string | null
  /** The standby has stalled, now or recently, so no preference for its site puts it before a healthy standby. */
  readonly isDoubtful: boolean
}

/** Whether the mode forbids a synchronous standby in this site. */
export function isSiteExcluded(policy: SitePolicy, site: string | null): boolean {
  const { mode, primarySite } = policy
  return primarySite !== null && (mode === 'local_only' || mode === 'remote_only') && !isPreferred(policy, site)
}

/**
 * The standbys that may be synchronous, in order of preference.
 * @param standbys sorted with the best one first; that order is kept within a site
 */
export function orderBySite<T extends SitedStandby>(policy: SitePolicy, standbys: readonly T[]): readonly T[] {
  const { mode, primarySite } = policy
  if (primarySite === null || mode === 'any') return standbys
  const allowed = standbys.filter(({ site }) => !isSiteExcluded(policy, site))
  const healthy = allowed.filter(({ isDoubtful }) => !isDoubtful)
  const first =
    mode === 'balanced'
      ? roundRobinBySite(healthy, primarySite)
      : healthy.filter(({ site }) => isPreferred(policy, site))
  // The order is: healthy standbys in another zone, the healthy ones that the mode prefers, and then all other allowed ones.
  return [...new Set([...healthy.filter(({ site }) => isInOtherZone(policy, site)), ...first, ...allowed])]
}

/**
 * Chooses the voters (the synchronous standbys) of quorum mode. Any voter can acknowledge a commit, so the preference for a site has an effect only
 * if the standbys of other sites are left out. They are left out whenever there are enough preferred standbys.
 * @param ordered the result of `orderBySite`
 * @param wanted how many synchronous standbys the primary should have
 */
export function votersBySite<T extends SitedStandby>(
  policy: SitePolicy,
  ordered: readonly T[],
  wanted: number,
): readonly T[] {
  const { mode, primarySite } = policy
  if (primarySite === null || (mode !== 'prefer_local' && mode !== 'prefer_remote')) return ordered
  const spansZones = ordered.some(({ site, isDoubtful }) => !isDoubtful && isInOtherZone(policy, site))
  // The first `wanted` standbys always stay. A further one stays if it is in a preferred site, or, once a healthy standby is in another zone, only if
  // it is in another zone too.
  return ordered.filter(({ site }, index) => index < wanted || (spansZones ? isInOtherZone : isPreferred)(policy, site))
}

/** Only `prefer_remote` considers zones, and an unknown zone does not count as another one. */
function isInOtherZone({ mode, primarySite, zones = {} }: SitePolicy, site: string | null): boolean {
  const [own, other] = [zones[primarySite ?? ''], zones[site ?? '']]
  return mode === 'prefer_remote' && typeof own === 'string' && typeof other === 'string' && own !== other
}

/** The local modes prefer the primary's site, and the remote modes any other. A standby without a site is never preferred. */
function isPreferred({ mode, primarySite }: SitePolicy, site: string | null): boolean {
  const wantsLocal = mode === 'local_only' || mode === 'prefer_local'
  return site !== null && (site === primarySite) === wantsLocal
}

/**
 * Takes one standby of each site in turn, and the primary's site last. The sites are ordered by their best standby, so the standby of a site that
 * comes back after an outage displaces no synchronous standby.
 */
function roundRobinBySite<T extends SitedStandby>(standbys: readonly T[], primarySite: string): readonly T[] {
  const remote = new Set(standbys.map(({ site }) => site).filter((site) => site !== null && site !== primarySite))
  const queues = [...remote, primarySite].map((site) => standbys.filter((standby) => standby.site === site))
  return standbys.flatMap((_, turn) => queues.flatMap((queue) => queue.slice(turn, turn + 1)))
}
