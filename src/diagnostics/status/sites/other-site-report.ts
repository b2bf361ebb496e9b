/**
 * With `partner_site`, the leader polls the cluster in the other site. This file writes and reads its report on that site, which travels in `GET
 * /dashboard/member`, and words the line "Other site" of `status`.
 */

import type { JsonObject } from '../../../cluster/text/json.ts'
import { bytesText, spanText } from '../../../cluster/text/quantities.ts'
import { type OtherSiteReport, SITE_FAULTS, type SiteLag } from '../../../ports/other-site.ts'
import type { Fields } from '../reading/fields.ts'
import { type ClusterState } from '../reading/read-state.ts'

export function otherSiteDocument({ name, role, leader, lag, fault, archives, closure }: OtherSiteReport): JsonObject {
  return {
    name,
    role,
    leader,
    lag: lag && { ...lag },
    fault: fault && {
      cause: fault.cause,
      for_ms: fault.forMs,
      lasting: fault.isLasting,
      detail: fault.detail,
      major: fault.major,
    },
    archives,
    // `closure` says why this site would stay closed to clients after a restart. With `null` it would open.
    ...(closure !== undefined && { restart: { closes: closure !== null, reason: closure } }),
  }
}

export function readOtherSiteReport(fields: Fields): OtherSiteReport | null {
  if (fields.text('role') === null) return null
  const [fault, restart] = [fields.in('fault'), fields.in('restart')]
  const cause = SITE_FAULTS.find((one) => one === fault.text('cause'))
  const [forMs, isLasting] = [fault.number('for_ms') ?? 0, fault.flag('lasting')]
  return {
    ...readCommonPart(fields),
    fault: cause ? { cause, forMs, isLasting, detail: fault.text('detail'), major: fault.number('major') } : null,
    archives: fields.optionalFlag('archives'),
    ...(restart.optionalFlag('closes') !== null && { closure: restart.text('reason') }),
  }
}

type CommonPart = Pick<OtherSiteReport, 'name' | 'role' | 'leader' | 'lag'>

function readCommonPart(fields: Fields): CommonPart {
  const lag = fields.in('lag')
  const [role, bytes, bound] = [fields.text('role'), lag.number('bytes'), lag.text('bound')]
  return {
    name: fields.text('name'),
    role: role === 'primary' || role === 'standby' ? role : 'unknown',
    leader: fields.text('leader'),
    lag:
      bytes === null
        ? null
        : { bytes, ms: lag.number('ms'), bound: bound === 'at_least' || bound === 'at_most' ? bound : null },
  }
}

export type OtherSiteState = NonNullable<ClusterState['otherSite']>

/** @param report `null`: this site has no leader, or its leader is of an older release or has not finished its first poll of the other site */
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
