/*
 * A site that returns after an outage must not take writes if its partner site was promoted meanwhile. It looks for that promotion in the partner's
 * timeline history, but a later PITR or major upgrade of the partner can erase it there. Both record their time, however. If that time falls into
 * this site's outage, it proves that the partner has taken over.
 *
 * Invariant: a PITR or upgrade counts only if the partner is writable and made it after this site's last known activity. So the site that is in
 * service never stops taking writes because a lost site was started again, or because an unrelated cluster ran at the same time.
 */
import type { OwnHistory, PartnerPrimary } from './partner-site.ts'
import { parseEpochMs } from './text/timestamp.ts'
import { isPitrAfter } from './wal/pitr-reason.ts'

/** initdb puts its time into the upper half of a system identifier, and a major upgrade begins with an initdb. */
function createdMs(systemIdentifier: string | null | undefined): number {
  return /^\d+$/.test(systemIdentifier ?? '') ? Number(BigInt(systemIdentifier ?? '') >> 32n) * 1000 : Number.NaN
}

/**
 * @param checkpointMs the time of the last checkpoint in this member's data, or `NaN` if it is unknown, which proves nothing
 * @returns what the partner did in this site's absence, or `null` if nothing is proven
 */
export function partnerTakeoverProof(partner: PartnerPrimary, own: OwnHistory, checkpointMs: number): string | null {
  const promotions = (own.recorded?.records ?? []).flatMap(({ at }) => parseEpochMs(at ?? '') ?? [])
  // The promotions in the `history` key count as activity too, because this member's data may be older than those of the rest of the site.
  const lastActiveMs = Math.max(checkpointMs, createdMs(own.systemIdentifier), ...promotions)
  if (partner.systemIdentifier === own.systemIdentifier)
    return partner.history.some(({ reason }) => isPitrAfter(reason, lastActiveMs))
      ? 'is a primary, and has had a PITR since this site last ran'
      : null
  return createdMs(partner.systemIdentifier) > lastActiveMs
    ? 'is a primary whose data were upgraded or created since this site last ran'
    : null
}
