import { parsePartnerSite } from '../../cluster/partner-site.ts'
import type { JsonObject } from '../../cluster/text/json.ts'
import { CtlError } from '../errors.ts'
import { askPartner } from '../rejoin/run.ts'
import type { Session } from '../session.ts'

/**
 * Refuses `matriarchctl recover` if the partner site has been promoted. The recovered member would begin a timeline that the partner does not know.
 * Its agent would then find no proof of the partner's promotion, and would accept writes as a second primary.
 * A partner that cannot be asked causes no refusal, because it must not hold up a disaster recovery.
 * @param document the dynamic configuration
 * @throws {CtlError} if the partner site has a primary with this system identifier
 */
export async function refuseBesidePartner(
  session: Session,
  document: JsonObject,
  systemIdentifier: string | undefined,
): Promise<void> {
  const partner = document['standby_cluster'] ? null : parsePartnerSite(document['partner_site'])
  const answers = await askPartner(session, partner)
  const primary = answers.find((one) => one.kind === 'primary' && one.systemIdentifier === systemIdentifier)
  if (!primary) return
  throw new CtlError(
    `Nothing was changed: the partner site has a primary at ${primary.host}:${primary.port}, so a recovery here would cause split-brain. Create this site again as its standby cluster. To give up the partner's data instead, stop that site first`,
  )
}
