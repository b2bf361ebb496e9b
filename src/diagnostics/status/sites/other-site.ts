/*
 * The problems that `status` reports about the other site of a cluster with `partner_site`. They come from the
 * leader's report, because only the leader polls the other site. A fault is reported only once it has lasted for a while (`isLasting`).
 */
import { OTHER_SITE_SLOT } from '../../../cluster/connections/other-site.ts'
import { isKeptOpen, parsePartnerSite } from '../../../cluster/partner-site.ts'
import { type Found, found } from '../../../cluster/problems/table.ts'
import { expectsBackups } from '../../../cluster/site-backups.ts'
import { sitePromotion } from '../../../cluster/site-promotion.ts'
import type { OtherSiteReport } from '../../../ports/other-site.ts'
import { type ClusterFacts, leaderOf } from '../facts.ts'
import { type OtherSiteState, otherSiteState } from './other-site-report.ts'

function siteReportOf(facts: ClusterFacts): OtherSiteReport | null {
  return leaderOf(facts)?.report.otherSite ?? null
}

/** @returns `null` for a cluster without `partner_site` */
export function otherSiteOf(facts: ClusterFacts): OtherSiteState | null {
  const hasPartner = parsePartnerSite(facts.view.config?.document['partner_site']) !== null
  return hasPartner ? otherSiteState(siteReportOf(facts), facts.settings.standbyCluster !== null) : null
}

/**
 * Whether a problem about the other site already says why the standby leader gets no WAL. `unasked` does not: it means that the other site runs, but
 * gives no usable answer.
 */
export function explainsMissingWal(facts: ClusterFacts): boolean {
  const fault = siteReportOf(facts)?.fault
  return fault?.isLasting === true && fault.cause !== 'unasked'
}

export function otherSiteProblem(facts: ClusterFacts): Found | null {
  const report = siteReportOf(facts)
  if (!report?.fault?.isLasting) return null
  const isStandbySite = facts.settings.standbyCluster !== null
  const codes = {
    silent: isStandbySite ? 'primary_site_silent' : 'standby_site_silent',
    no_primary: 'primary_site_leaderless',
    unasked: 'other_site_unasked',
    no_wal: 'site_gets_no_wal',
    other_data: 'other_site_foreign',
    two_primaries: 'two_primary_sites',
  } as const
  const isDrill = sitePromotion(facts.view.config?.document ?? {}).kind === 'drill'
  return found(codes[report.fault.cause], { ...report, ...report.fault, isStandbySite, isDrill })
}

/** Warns that nothing would close this site beside a promoted partner, or else that a restart would close it. */
export function unguardedSite(facts: ClusterFacts): Found | null {
  const { view, settings } = facts
  const document = view.config?.document ?? {}
  // Without `partner_site`, only the slot that is kept for a standby cluster shows that there is a second site.
  if (parsePartnerSite(document['partner_site']) === null)
    return OTHER_SITE_SLOT in settings.permanentSlots ? found('site_unguarded', { isKeptOpen: false }) : null
  if (isKeptOpen(document)) return found('site_unguarded', { isKeptOpen: true })
  const because = siteReportOf(facts)?.closure
  // A swap of the sites' roles passes through such states on purpose.
  return because && !settings.standbyCluster && !settings.clusterSwap ? found('site_would_close', { because }) : null
}

/** `partner_site.expect_backups` is set by a promotion. With `false` the user has turned this report off. */
export function missingSiteBackups(facts: ClusterFacts): Found | null {
  const { settings, view } = facts
  const expects = expectsBackups(view.config?.document ?? {})
  if (settings.standbyCluster || settings.backup || siteReportOf(facts)?.archives !== false || expects === false)
    return null
  return found('site_without_backups', { isExpected: expects === true })
}
