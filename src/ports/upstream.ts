import type { Member } from '../cluster/keys/member.ts'
import type { StandbyCluster } from '../cluster/settings/settings.ts'

/** Whom a standby follows. A member's own recovery settings are never used; a standby cluster's commands may be added. */
export type Upstream =
  | {
      readonly kind: 'member'
      readonly member: Member
      /** For catching up: a standby that may not lead keeps no slots for other members. */
      readonly withoutSlot?: true
      readonly restoreCommand?: string
      readonly archiveCleanupCommand?: string
    }
  | { readonly kind: 'remote'; readonly name: string; readonly standbyCluster: StandbyCluster }

export function upstreamName(upstream: Upstream): string {
  return upstream.kind === 'member' ? upstream.member.name : upstream.name
}

export type StandbyRole = 'replica' | 'standby_leader'
