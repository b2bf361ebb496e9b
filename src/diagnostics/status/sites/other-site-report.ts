/**
 * With `partner_site`, the leader polls the cluster in the other site. This file writes and reads its report on that site, which travels in `GET
 * /dashboard/member`, and words the line "Other site" of `status`.
 */

import * as v from 'valibot'
import type { Json, JsonObject } from '../../../cluster/text/json.ts'
import { bytesText, spanText } from '../../../cluster/text/quantities.ts'
import * as s from '../../../cluster/text/schema.ts'
import { type OtherSiteReport, SITE_FAULTS, type SiteLag } from '../../../ports/other-site.ts'
import type { ClusterState } from '../reading/read-state.ts'

export const OtherSiteDocument = s.lazy(() => {
  const text = s.orNull(s.line(1000, s.nonEmptyText))
  return s.object({
    name: text,
    role: v.pipe(
      s.nonEmptyText,
      v.transform((role) => (role === 'primary' || role === 'standby' ? role : 'unknown')),
    ),
    leader: text,
    lag: s.orNull(
      s.object({ bytes: s.finite, ms: s.orNull(s.finite), bound: s.orNull(v.picklist(['at_least', 'at_most'])) }),
    ),
    fault: s.orNull(
      s.snakeCase({
        cause: v.picklist(SITE_FAULTS),
        forMs: s.or(s.finite, 0),
        isLasting: s.named('lasting', s.flag),
        detail: text,
        major: s.orNull(s.finite),
      }),
    ),
    archives: s.orNull(s.boolean),
    /** Whether this site would stay closed to clients after a restart, and why. */
    restart: s.orAbsent(s.object({ closes: s.boolean, reason: text })),
  })
})

export function otherSiteDocument({ closure, ...report }: OtherSiteReport): JsonObject {
  const restart = closure !== undefined && { restart: { closes: closure !== null, reason: closure } }
  return s.print(OtherSiteDocument, { ...report, ...restart })
}

export function readOtherSiteReport(json: Json): OtherSiteReport | null {
  const document = s.read(OtherSiteDocument, json)
  if (!document) return null
  const { restart, ...report } = document
  return { ...report, ...(restart && { closure: restart.reason }) }
}

export type OtherSiteState = NonNullable<ClusterState['otherSite']>

/** @param report `null`: this site has no leader, or its leader runs Patroni or has not finished its first poll of the other site */
export function otherSiteState(report: OtherSiteReport | null, isStandbySite: boolean): OtherSiteState {
  if (!report) {
    const text = 'Other site: unknown, because no leader of this site reports on it.'
    return { name: null, role: 'unknown', leader: null, lag: null, text }
  }
  const { name, role, leader, lag, fault } = report
  const lagText = fault?.cause === 'two_primaries' ? '' : `; ${lagWords(lag, isStandbySite)}`
  const text = `Other site${name === null ? '' : ` ${name}`}: ${roleWords(report, isStandbySite)}${lagText}.`
  return { name, role, leader, lag, text }
}

/**
 * Describes the other site's role and leader. With the fault `silent` nothing answers there, and with `other_data` it has another system identifier.
 */
function roleWords({ role, leader, fault }: OtherSiteReport, isStandbySite: boolean): string {
  const leaderText = leader === null ? 'leader unknown' : `led by ${leader}`
  if (role === 'unknown') return fault?.cause === 'silent' ? 'no answer' : `cannot be asked, ${leaderText}`
  if (role === 'standby' && isStandbySite) return 'only standbys answer'
  return `${role}, ${leaderText}${fault?.cause === 'other_data' ? ', with other data' : ''}`
}

/**
 * Says how far the standby site is behind. A `bound` means that the figures rest on the other site's last known position; "at least 0" says nothing.
 */
function lagWords(lag: SiteLag | null, isStandbySite: boolean): string {
  if (!lag || (lag.bound === 'at_least' && lag.bytes === 0)) return 'the lag is unknown'
  const bound = lag.bound === null ? '' : `${lag.bound.replace('_', ' ')} `
  const time = lag.ms === null ? '' : `${spanText(lag.ms)} and `
  return `${isStandbySite ? 'this site' : 'it'} is ${bound}${time}${bytesText(lag.bytes)} behind`
}
