// Decides what `promote-cluster` records as `site_promotion`, and refuses a promotion that would give two primaries by accident.

import { leaderMember } from '../../cluster/keys/view.ts'
import { isKeptOpen, parsePartnerSite, type ServerAddress } from '../../cluster/partner-site.ts'
import { nextPromotion, sitePromotion } from '../../cluster/site-promotion.ts'
import { isObject, type JsonObject, parseJson, sectionOf } from '../../cluster/text/json.ts'
import { SAVED_CONFIGURATION } from '../../upgrade/core/in-place/descent.ts'
import type { Group } from '../dcs/snapshot.ts'
import { CtlError } from '../errors.ts'
import { callAt, documentOf } from '../members/calls.ts'
import { lastingObstacle } from '../poll.ts'
import { firstRow } from '../rejoin/question.ts'
import { askPartner } from '../rejoin/run.ts'
import type { Session } from '../session.ts'

export type Purpose = 'drill' | 'production'

/** The standby leader's report on the other site is some seconds old, so a site that was lost just now may still be in it. */
const REPORT_AGE_MS = 8000
const POLL_MS = 1000

/** Whether the command may record a cluster that is promoted already as production, as when a drill turns into a disaster. */
export function canBecomeProduction({ view }: Group, purpose: Purpose | null): boolean {
  const { kind } = sitePromotion(view.config?.document ?? {})
  return purpose === 'production' || (purpose === null && (kind === 'drill' || kind === 'unstated'))
}

/**
 * @returns `null` if the cluster has no other site, and the user has named no purpose
 * @throws {CtlError} if the other site takes writes, and neither the user nor its `partner_site.keep_open` says that this is meant
 */
export async function promotionRecord(
  session: Session,
  cluster: string,
  group: Group,
  purpose: Purpose | null,
): Promise<JsonObject | null> {
  const document = group.view.config?.document ?? {}
  const partner = parsePartnerSite(document['partner_site'])
  if (!partner && purpose === null) return null
  const answers = await askPartner(session, partner)
  const ofSite = answers.filter(({ systemIdentifier }) => systemIdentifier === group.view.initialize)
  const primary = ofSite.find(({ kind }) => kind === 'primary')
  const theirs = primary ? await savedConfiguration(session, primary) : {}
  const known = [document, theirs].map((one) => sitePromotion(one).number)
  const kind = purpose ?? (isKeptOpen(theirs) ? 'drill' : null)
  // This host may be unable to log in where the standby leader can.
  const sign = kind
    ? null
    : primary
      ? `has a primary at ${primary.host}:${primary.port}`
      : await lastingObstacle(session, { everyMs: POLL_MS, limitMs: REPORT_AGE_MS }, () => reportedSign(session, group))
  if (sign === null) return nextPromotion(kind ?? 'production', session.clock.wallMs(), known)
  throw new CtlError(
    `Nothing was changed: the other site ${sign}, so both sites would take writes. For a planned move, use swap-clusters. For a drill, run matriarchctl promote-cluster ${cluster} --drill. To give up the other site and the commits that only it has, stop it or add --production`,
  )
}

async function savedConfiguration(session: Session, server: ServerAddress): Promise<JsonObject> {
  const row = await firstRow(session, server, SAVED_CONFIGURATION)
  const document = typeof row === 'string' ? null : parseJson(row[0] ?? '')
  return isObject(document) ? document : {}
}

/** What the leader's report shows of a primary in the other site. */
async function reportedSign(session: Session, { view }: Group): Promise<string | null> {
  const { apiUrl = null, replicationState = null } = leaderMember(view)?.data ?? {}
  const report =
    apiUrl === null ? null : documentOf(await callAt(session, apiUrl, { method: 'GET', endpoint: 'dashboard/member' }))
  const site = sectionOf(sectionOf(report ?? {}, 'dashboard'), 'other_site')
  const { cause } = sectionOf(site, 'fault')
  if (site['role'] === 'primary' && cause !== 'other_data') return 'has a primary that answers the leader of this one'
  return cause === 'unasked' && replicationState === 'streaming'
    ? 'still sends WAL, but cannot be asked for its role'
    : null
}
