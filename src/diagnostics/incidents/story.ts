import type { JournalEvent } from './events.ts'

export type StoryKind =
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
  /** The leader was lost, and nobody took over. */
  | 'leaderless'
  /** All members were down, and the leader came back as the leader. */
  | 'outage'

/** Something that happened to the cluster, with everything that belongs to it. */
export interface Story {
  readonly kind: StoryKind
  /** The first event of it, milliseconds since 1970. */
  readonly from: number
  readonly until: number
  /** Whose part changed. */
  readonly subject: string
  /** Who led before, and who leads after; for a change of the leader. */
  readonly leaders: { readonly before: string | null; readonly after: string } | null
  /** What the story is named after: the lock was taken, the server was found stopped. */
  readonly anchor: JournalEvent
  /** The operator's wish that led to a change of the leader. */
  readonly request: Request | null
  /** Who wanted it; `null`: nobody, or nobody wrote it down, as where a request was written to the store. */
  readonly askedBy: string | null
  /** The journal of the leader before cannot be read, so what happened to it is a guess. */
  readonly isFormerSilent: boolean
  readonly events: readonly JournalEvent[]
  /** It began with all members down. */
  readonly outage?: Outage
  /** Its steps that saved commits which were still waiting for a synchronous standby. */
  readonly unacknowledged?: readonly JournalEvent[]
}

export interface Outage {
  /** Those whose journals can be read. */
  readonly members: readonly string[]
  /** The first of their agents ran again. */
  readonly startedAt: number
  /** `null`: no journal shows a primary since. */
  readonly backAt: number | null
}

export interface Request {
  readonly at: number
  readonly action: 'switchover' | 'failover'
  readonly candidate: string | null
  /** The failover is that of `matriarchctl recover`. */
  readonly isRecovery?: boolean
}
