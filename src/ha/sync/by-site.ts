import type { CrossSiteMode } from '../../cluster/settings/sites.ts'

/** `synchronous_cross_site` as it applies to one primary. */
export interface SitePolicy {
  readonly mode: CrossSiteMode
  /** `null`: the primary has no site, and the mode has no effect. */
  readonly primarySite: string | null
}

export interface SitedStandby {
  readonly site: string | null
  /** It has stalled, now or recently: no preference for its site puts it before a healthy standby. */
  readonly isDoubtful: boolean
}

/** Whether the mode forbids a synchronous standby in this site. */
export function isSiteExcluded(policy: SitePolicy, site: string | null): boolean {
  const { mode, primarySite } = policy
  return primarySite !== null && (mode === 'local_only' || mode === 'remote_only') && !isPreferred(policy, site)
}

/**
 * The standbys that may be synchronous, the first choice first.
 * @param standbys the best first; that order is kept within a site
 */
export function orderBySite<T extends SitedStandby>(policy: SitePolicy, standbys: readonly T[]): readonly T[] {
  const { mode, primarySite } = policy
  if (primarySite === null || mode === 'any') return standbys
  const allowed = standbys.filter(({ site }) => !isSiteExcluded(policy, site))
  const healthy = allowed.filter(({ isDoubtful }) => !isDoubtful)
  const first =
    mode === 'balanced' ? inTurns(healthy, primarySite) : healthy.filter(({ site }) => isPreferred(policy, site))
  return [...first, ...allowed.filter((standby) => !first.includes(standby))]
}

/**
 * Any voter of a quorum can acknowledge a commit, so a preference holds only if the others are left out while the
 * preferred standbys are enough.
 * @param ordered by `orderBySite`
 */
export function votersBySite<T extends SitedStandby>(
  policy: SitePolicy,
  ordered: readonly T[],
  wanted: number,
): readonly T[] {
  const { mode, primarySite } = policy
  if (primarySite === null || (mode !== 'prefer_local' && mode !== 'prefer_remote')) return ordered
  return ordered.filter(({ site }, index) => index < wanted || isPreferred(policy, site))
}

function isPreferred({ mode, primarySite }: SitePolicy, site: string | null): boolean {
  const wantsLocal = mode === 'local_only' || mode === 'prefer_local'
  return site !== null && (site === primarySite) === wantsLocal
}

/** One standby of each site in turn, the primary's site last. Sites go by their best standby, so a site that returns displaces nobody. */
function inTurns<T extends SitedStandby>(standbys: readonly T[], primarySite: string): readonly T[] {
  const remote = new Set(standbys.map(({ site }) => site).filter((site) => site !== null && site !== primarySite))
  const queues = [...remote, primarySite].map((site) => standbys.filter((standby) => standby.site === site))
  return standbys.flatMap((_, turn) => queues.flatMap((queue) => queue.slice(turn, turn + 1)))
}
