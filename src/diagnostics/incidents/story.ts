import type { JournalEvent } from './events.ts'

export type StoryKind =
  | 'failover'
  | 'switchover'
  | 'demotion'
  /** The server of a member was found stopped. */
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
}

export interface Request {
  readonly at: number
  readonly action: 'switchover' | 'failover'
  readonly candidate: string | null
}
