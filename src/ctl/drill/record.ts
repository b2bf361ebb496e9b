// A drill measures an outage from the clients' side: it keeps trying to commit numbered rows (`seq`) while a fault happens, and checks in the end
// that no acknowledged row is lost. These types are its record. All times are milliseconds on the monotonic clock of the drill's own host, so the
// servers' clocks do not matter.

/** How one attempt to commit has ended. */
export type Outcome =
  /** `server` identifies one run of one postmaster on one timeline. */
  | { readonly kind: 'acknowledged'; readonly seq: number; readonly server: string }
  /** The server reported success with a warning, as it does when a wait for a synchronous standby is cancelled. */
  | { readonly kind: 'warned'; readonly seq: number; readonly error: string }
  /** The commit was sent, and may or may not have happened. */
  | { readonly kind: 'unknown'; readonly seq: number; readonly error: string; readonly isAnswer: boolean }
  /** Nothing was written. `isAnswer` is false if the other host may not have been reached. */
  | { readonly kind: 'failed'; readonly error: string; readonly isAnswer: boolean; readonly lacksTable?: true }
  /** A standby answered with the newest row that it has replayed. */
  | { readonly kind: 'standby'; readonly newest: { readonly server: string; readonly sentAt: number } | null }
  /** A primary answered, but no commit was sent, because it is read-only or too many earlier commits of the drill are still unanswered. */
  | { readonly kind: 'waiting' }

export type Attempt = Outcome & {
  /** A member's name, or `null` for the application's address. */
  readonly target: string | null
  readonly sentAt: number
  readonly at: number
  /** The answer came after the client had stopped waiting. It does not end an outage, because a frozen primary can send one when it wakes. */
  readonly isLate?: boolean
}

export type Commit = Extract<Attempt, { readonly kind: 'acknowledged' }>

export interface DrillEvent {
  readonly atMs: number
  readonly text: string
}

/** The rows of the drill's table at the end. They count only if they come from a primary that held the leader lock before and after the read. */
export type FinalRows =
  | { readonly kind: 'read'; readonly member: string; readonly rows: ReadonlySet<number> }
  | { readonly kind: 'unread'; readonly reason: string }

export interface Recording {
  /** In the order in which the attempts ended. */
  readonly attempts: readonly Attempt[]
  /** When the cluster was found to work, which is the start of the measurement. */
  readonly readyAt: number
  /** When the drill began its own fault, or `null` if it caused none. */
  readonly causedAt: number | null
  readonly endedAt: number
  /** The members that worked at the start, and so have to work again at the end. */
  readonly expected: readonly string[]
  /** The member on the drill's own host. Its answers do not show that the network works. */
  readonly local: string | null
  readonly final: FinalRows
}
