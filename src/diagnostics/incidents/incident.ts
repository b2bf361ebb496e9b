import type { JournalEvent } from './events.ts'

export type IncidentKind =
  | 'failover'
  | 'switchover'
  | 'demotion'
  /** The server of a member was found stopped, or has recovered from the crash of a backend. */
  | 'crash'
  | 'restart'
  /** Only the agent of a member was started. */
  | 'start'
  | 'refusal'
  | 'bootstrap'
  | 'shutdown'
  | 'upgrade'
  | 'restore'
  /** A server made no progress for a while, and kept its role. */
  | 'stall'
  /** The leader was lost, and no member took over. */
  | 'leaderless'
  /** All members were down, and the leader came back as the leader. */
  | 'outage'
  /** A standby cluster became a primary cluster. */
  | 'promotion'
  /** The site, or a member that came late, replaced its data by a copy of the partner site. */
  | 'rejoin'
  | 'pause'
  | 'resume'

/** An incident with all its journal events, as `matriarchctl why` reports it. */
export interface Incident {
  readonly kind: IncidentKind
  /** The time of the first event, in milliseconds since 1970. */
  readonly from: number
  readonly until: number
  /** The member whose role or state changed. */
  readonly subject: string
  /** The former and the new leader, or `null` if the incident is no change of leader. */
  readonly leaders: { readonly before: string | null; readonly after: string } | null
  /** The event that gives the incident its kind, such as the acquisition of the lock or the discovery of a stopped server. */
  readonly anchor: JournalEvent
  /** The switchover or failover request that caused the change of leader. */
  readonly request: Request | null
  /**
   * The client that sent the request. It is `null` without a request, or if no journal names the client, as when the request was written directly
   * to the DCS.
   */
  readonly askedBy: string | null
  /** The journal of the former leader, or else of the subject, cannot be read. What happened to that member is then a guess. */
  readonly isJournalMissing: boolean
  /** The first event is from a member that had not reached the DCS for a while, so the incident began at some time before it. */
  readonly isSeenLate?: true
  readonly events: readonly JournalEvent[]
  /** Set if the incident began with all members down. */
  readonly outage?: Outage
  /** The `save diverged WAL` events whose commits were still waiting for a synchronous standby, so that no client saw them succeed. */
  readonly unacknowledged?: readonly JournalEvent[]
  /** The former leader has found its whole WAL in the new leader's history, has reported the rest, or has gone on as the primary. */
  readonly isWalAccountedFor?: true
}

/** An incident that consists of one event, and is no change of leader. */
export function incidentAt(kind: IncidentKind, anchor: JournalEvent): Incident {
  const { at, member } = anchor
  const noChangeOfLeader = { leaders: null, request: null, askedBy: null, isJournalMissing: false }
  return { kind, from: at, until: at, subject: member, anchor, events: [anchor], ...noChangeOfLeader }
}

export interface Outage {
  /** The members whose journals can be read. */
  readonly members: readonly string[]
  /** For each member with a readable journal, when its journal ends and when its agent started again. */
  readonly gaps: readonly { readonly member: string; readonly from: number; readonly until: number }[]
  /** When the first agent started again after the outage. */
  readonly startedAt: number
  /** When there was a primary again, or `null` if no journal shows one. */
  readonly backAt: number | null
}

export interface Request {
  readonly at: number
  readonly action: 'switchover' | 'failover'
  readonly candidate: string | null
  /** `matriarchctl recover` requested this failover. `why` calls it a disaster recovery. */
  readonly isRecovery?: boolean
}
