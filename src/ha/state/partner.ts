import type { Instant } from '../../cluster/time.ts'

/** What a member has learnt about the partner site. Written only by site/inquiry.ts. */
export interface Partner {
  /** This member has seen its site in service. Until this time a failover is an ordinary one, for which the partner is not asked. */
  readonly inServiceUntil: Instant
  /** Until this time the member goes on without waiting for the partner's next answer. It is `null` while the member is kept from leading. */
  readonly clearedUntil: Instant | null
  /** The member's server was down while the site was closed, so a server that runs now was started by hand. */
  readonly wasDown: boolean
  /** Until this time the member reports the problem `partner_in_doubt`: its site has begun to take writes although the partner may be a primary. */
  readonly doubtUntil: Instant
  readonly inquiry: Inquiry
}

export interface Inquiry {
  /** The evidence that the partner was promoted. It does not expire, because the partner is also silent during its own failovers. */
  readonly proof: string | null
  /** The last finding about each server. Silence does not replace an answer, because the partner is also silent during its own failovers. */
  readonly findings: readonly Finding[]
  /** The round of questions to the partner's servers that runs beside the cycle, or whose answers no cycle has judged yet. */
  readonly round: { readonly isDone: boolean; readonly outdatedAt: Instant } | null
  /** A cycle has judged the answers of at least one round of questions. */
  readonly hasAsked: boolean
  /** The end of the wait for a slow partner. */
  readonly patientUntil: Instant | null
}

/**
 * What one server of the partner has shown.
 *
 * - `promoted`: it is a primary, and has taken over from this site.
 * - `suspect`: it runs, and may belong to a site that has taken over.
 * - `primary`: it is a primary, but nothing shows a takeover.
 * - `any role`: it does not tell its role, but its history shows no takeover.
 * - `failing`: it answers with an error, such as "too many clients", and tells neither its role nor its history.
 * - `slow`: it accepts TCP connections, but has not answered.
 */
export interface Finding {
  /** `HOST:PORT` */
  readonly address: string
  readonly kind: 'promoted' | 'suspect' | 'primary' | 'any role' | 'standby' | 'failing' | 'slow' | 'absent'
  /** A description of the finding, which messages print after the address. */
  readonly text: string
  /** The server has told its timeline history, which shows no takeover. */
  readonly isHarmless?: boolean
}

/** Why the old data of a rejoining member cannot be kept beside a new copy. Written only by site/rejoining.ts. */
export interface RejoinRefusal {
  readonly reason: string
  readonly until: Instant
}
