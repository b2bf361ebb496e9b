/* Breaks the tie in an election between members with the same WAL by their `site`, a label for a data centre or zone. */
import { waitLimitMs } from '../../../cluster/reports/waits.ts'
import { elapsedMs, type Instant, later } from '../../../cluster/time.ts'
import type { OwnFacts } from '../facts/facts.ts'
import { returnWaitMs } from './returning-members.ts'

/** The rank of each member by name. The higher rank wins between members with the same WAL, and a missing name has rank 0. */
export type SiteRanks = ReadonlyMap<string, number>

/**
 * A failover prefers the site of the last leader. A switchover to a site prefers that site, then any but the one it leaves.
 * All ranks, the own one too, come from member keys, so that members agree on them.
 *
 * The preference ends, because a preferred member that cannot promote must not keep the cluster without a primary. It lasts less than `ttl`, plus
 * the time for which the preferred member may have to wait for returning members.
 */
export function siteRanks(
  facts: Pick<OwnFacts, 'view' | 'settings' | 'request' | 'freeSince' | 'mayFollowFullOutage' | 'now'>,
): SiteRanks {
  const { view, settings, request, now } = facts
  const { currentSite } = view.status
  if (elapsedMs(sitePreferenceBegin(facts), now) >= waitLimitMs('preferred site', settings)) return new Map()
  const rank = (site: string | null): number => {
    if (request?.site === undefined) return site === currentSite ? 1 : 0
    if (site === request.site) return 2
    return site === currentSite ? 0 : 1
  }
  return new Map(view.members.map(({ name, data }) => [name, rank(data.site)]))
}

/** The preference counts from the end of the wait for members that return after an outage, and otherwise from when the lock became free. */
export function sitePreferenceBegin(
  facts: Pick<OwnFacts, 'view' | 'settings' | 'freeSince' | 'mayFollowFullOutage'>,
): Instant {
  return later(facts.freeSince, returnWaitMs(facts))
}

/** The result is positive if `rival` is in a better site than `own`, and negative if it is in a worse one. */
export function siteAdvantage(ranks: SiteRanks | undefined, rival: string, own: string): number {
  return (ranks?.get(rival) ?? 0) - (ranks?.get(own) ?? 0)
}
