/**
 * The one writer of `memory.partner`, which holds what this member knows about the cluster in its other site (`partner_site`). watch.ts decides the
 * field `watch`, and inquiry.ts all others.
 */
import type { Memory } from '../memory.ts'
import type { Partner } from '../state/partner.ts'

export type PartnerMemory = Pick<Memory, 'partner'>

export function changePartner(memory: PartnerMemory, changes: Partial<Partner>): void {
  memory.partner = { ...memory.partner, ...changes }
}
