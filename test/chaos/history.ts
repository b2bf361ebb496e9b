/** Times are milliseconds of one monotonic clock, that of the process in which all clients run. */
export type Moment = number

/** An answer that takes longer than this counts as late, and the client goes on with another session. */
export const LATE_MS = 3000

/** A write that a client sent. */
export interface Write {
  readonly client: string
  /** The member it was sent to. */
  readonly node: string
  /** Unique among the writes of its kind. */
  readonly id: number
  readonly sentAt: Moment
  /** When the server acknowledged the commit. If this is `null`, it never did, and the outcome is unknown. */
  readonly at: Moment | null
  /** The WAL position in bytes and the timeline shortly before the commit, or `null` for a write without an answer. */
  readonly position: number | null
  readonly timeline: number | null
  /** How many standbys a commit had to wait for at that time, according to `synchronous_standby_names`. */
  readonly standbys?: number
}

export interface Acknowledged extends Write {
  readonly at: Moment
  readonly position: number
  readonly timeline: number
}

export interface Transfer extends Write {
  readonly from: number
  readonly to: number
  readonly amount: number
}

export interface Append extends Write {
  readonly list: number
  /** The length of the list after this append, or `null` if there was no answer. */
  readonly length: number | null
}

/** The sum of all accounts, read in one snapshot on some member. */
export interface Total {
  readonly node: string
  readonly at: Moment
  readonly sum: number
}

/** The newest rows, as one member showed them in one snapshot. */
export interface Read {
  readonly node: string
  readonly sentAt: Moment
  readonly at: Moment
  /** The transaction of the read could have written. */
  readonly isPrimary: boolean
  /** The highest ids of `History.rows`, at most `READ_ROWS`. */
  readonly newest: readonly number[]
}

/** A disk has lost what it had flushed. */
export interface Destruction {
  readonly member: string
  readonly at: Moment
  /** The disk was reverted to its state at this moment. If this is `null`, it was erased. */
  readonly backTo: Moment | null
}

/** What a primary said of its replicas at a moment. */
export interface Stream {
  readonly at: Moment
  readonly primary: string
  /** The replicas that streamed. In the synchronous modes, only those that commits waited for. */
  readonly replicas: readonly string[]
}

/** What clients and observers saw. */
export interface History {
  readonly rows: readonly Write[]
  readonly transfers: readonly Transfer[]
  readonly appends: readonly Append[]
  readonly totals: readonly Total[]
  readonly streams: readonly Stream[]
  readonly reads?: readonly Read[]
}

/** What the primary holds after everything was healed. */
export interface FinalState {
  readonly rows: ReadonlySet<number>
  readonly transfers: ReadonlyMap<number, Pick<Transfer, 'from' | 'to' | 'amount'>>
  readonly balances: ReadonlyMap<number, number>
  readonly lists: ReadonlyMap<number, readonly number[]>
}

/** What an ordinary state, such as a tag, takes from a member that runs and votes in Raft. */
export interface Restriction {
  readonly member: string
  /** `confirm`: be a synchronous standby. */
  readonly cannot: readonly ('lead' | 'confirm')[]
  /** The member gets its WAL through this one, and so cannot confirm commits while this one is faulty. */
  readonly upstream?: string
}

/** A fault that was carried out, a piece of maintenance, or an ordinary state. */
export interface FaultRecord {
  readonly number: number
  readonly kind: string
  readonly on: string
  readonly from: Moment
  readonly to: Moment
  /** The members and DCS servers that cannot do their part while the fault lasts. */
  readonly members: readonly string[]
  readonly stores: readonly string[]
  /** No agent could keep the cluster writable while this fault lasts. */
  readonly isUnavoidable: boolean
  /** The whole host stood still, including its lease guard. */
  readonly isPause?: boolean
  readonly restriction?: Restriction
}

export function isAcknowledged<W extends Write>(write: W): write is W & Acknowledged {
  return write.at !== null && write.position !== null && write.timeline !== null
}

/**
 * Whether the write was acknowledged within `LATE_MS`. Only then does it show that clients were served, because a late acknowledgement can come from
 * a host that was frozen meanwhile.
 */
export function isTimely({ sentAt, at }: Write): boolean {
  return at !== null && at - sentAt <= LATE_MS
}

/** Returns the acknowledged writes of all kinds, in the order of acknowledgement. */
export function acknowledgedWrites(history: History): readonly Acknowledged[] {
  const all: readonly Write[] = [...history.rows, ...history.transfers, ...history.appends]
  return all.filter(isAcknowledged).sort((a, b) => a.at - b.at)
}
