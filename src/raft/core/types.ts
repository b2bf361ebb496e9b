/*
 * The types of the pure core of the built-in Raft: log entries, messages, and what the core exchanges with its disk and its state machine. The core
 * has no clock, and counts time in ticks.
 */

import * as v from 'valibot'
import type { Brand } from '../../cluster/brand.ts'
import * as s from '../../cluster/text/schema.ts'

/** Identifies a member. The core treats it as opaque, and compares it only for equality. */
export type NodeId = Brand<string, 'NodeId'>
export const NodeId = s.text as s.Schema as s.Schema<NodeId>

/** Voters form majorities, while learners only receive the log. No member is in both lists. */
export type Membership = s.Output<typeof Membership>
export const Membership = s.lazy(() => s.object({ voters: v.array(NodeId), learners: v.array(NodeId) }))

/** What an entry of the log holds. A new leader begins its term with `nothing`. */
export type EntryBody = s.Output<typeof EntryBody>
const EntryBody = s.lazy(() =>
  s.tagged('kind', {
    nothing: {},
    command: { command: s.text },
    /** A membership takes effect as soon as it is in the log, even before it is committed. */
    membership: { membership: Membership },
  }),
)

export type Entry = s.Output<typeof Entry>
export const Entry = s.lazy(() =>
  s.object({
    /** Counted from 1 without gaps. */
    index: s.count,
    term: s.count,
    body: EntryBody,
  }),
)

/** A member must have this on its disk before it answers, so that it never votes twice in a term. */
export interface HardState {
  readonly term: number
  readonly vote: NodeId | null
}

/** The state machine after the entry `index`, in place of the log up to there. */
export type Snapshot = s.Output<typeof Snapshot>
export const Snapshot = s.lazy(() =>
  s.object({
    index: s.count,
    term: s.count,
    membership: Membership,
    data: s.text,
  }),
)

/** What one member says to another. */
export type Body = s.Output<typeof Body>
export const Body = s.lazy(() =>
  s.tagged('kind', {
    /** A trial election that changes no member's term. The `term` of this message is the one that the sender would campaign for. */
    'pre-vote': { lastIndex: s.count, lastTerm: s.count },
    'pre-vote-answer': { granted: s.boolean },
    /** With `transfer`, the leader has asked for this election, so voters need not wait for it to fall silent. */
    vote: { lastIndex: s.count, lastTerm: s.count, transfer: s.boolean },
    'vote-answer': { granted: s.boolean },
    append: { prevIndex: s.count, prevTerm: s.count, entries: v.array(Entry), commit: s.count },
    /** The sender has every entry up to `index` on its disk, and they match the leader's. */
    'append-accepted': { index: s.count },
    /**
     * `index` is the `prevIndex` that did not match. `hint` is the last index at which the logs might agree, and `hintTerm` the term of the sender's
     * entry there.
     */
    'append-rejected': { index: s.count, hint: s.count, hintTerm: s.count },
    /** `round` numbers the heartbeats of a term, so that an answer proves leadership at that moment. */
    heartbeat: { commit: s.count, round: s.count },
    'heartbeat-answer': { round: s.count },
    snapshot: { snapshot: Snapshot },
    /** The leader transfers its leadership: the receiver is to start an election at once. */
    'campaign-now': {},
    /** A follower asks the leader up to which index it must apply the log before it may serve the read with this number. */
    'read-index': { read: s.count },
    /** `index` is `null` if the sender is not the leader, or no longer is. */
    'read-index-answer': { read: s.count, index: v.nullable(s.count) },
  }),
)

export type MessageKind = Body['kind']

export interface Message<K extends MessageKind = MessageKind> {
  readonly from: NodeId
  readonly to: NodeId
  readonly term: number
  readonly body: Body & { readonly kind: K }
}

/** The read may be served once every entry up to `index` is applied. With `null` the reader must ask again. */
export interface ReadState {
  readonly read: number
  readonly index: number | null
}

/** One write to the disk, with one sync. */
export interface Write {
  /** A snapshot of the leader, which replaces the log. */
  readonly snapshot: Snapshot | null
  /** These entries replace the log from the index of the first one. */
  readonly entries: readonly Entry[]
  readonly hardState: HardState | null
}

/**
 * What the core passes on to the state machine, which must process the fields in this order: restore the snapshot, apply the entries, serve the
 * reads.
 */
export interface Learned {
  readonly snapshot: Snapshot | null
  readonly committed: readonly Entry[]
  readonly reads: readonly ReadState[]
}

export type Role = 'follower' | 'pre-candidate' | 'candidate' | 'leader'

export interface RaftOptions {
  readonly id: NodeId
  /** Ticks between heartbeats of a leader. */
  readonly heartbeatTicks: number
  /** A follower campaigns after at least this many ticks of silence. */
  readonly electionTicks: number
  /** Each election timeout gets up to this many random extra ticks, so that the members do not all campaign at once. */
  readonly jitterTicks: number
  /** One append carries about this many bytes of entries at most, but a single larger entry is still sent. */
  readonly appendBytesMax: number
  /**
   * Returns how many terms a campaign skips, which makes it unlikely that a term is won twice. A voter whose disk was reverted has forgotten its
   * votes, and no candidate can know that. If a term were won a second time, different entries would have the same index and term.
   */
  readonly termsToSkip?: () => number
  /** Uniform in [0, 1). */
  readonly random: () => number
}

/** What a member has on its disk when it starts. */
export interface Restored {
  readonly hardState: HardState
  readonly snapshot: Snapshot | null
  /** These follow the snapshot without gaps. */
  readonly entries: readonly Entry[]
}

export const NOTHING_RESTORED: Restored = { hardState: { term: 0, vote: null }, snapshot: null, entries: [] }

/**
 * The answer to a proposed entry. `accepted` means that it is in the leader's log, not that it is committed. `waiting` means that the leader cannot
 * accept the proposal now, but may soon.
 */
export type Proposed =
  | { readonly kind: 'accepted'; readonly index: number; readonly term: number }
  | { readonly kind: 'not-leader'; readonly leader: NodeId | null }
  | { readonly kind: 'waiting'; readonly reason: string }

export function nodeId(text: string): NodeId {
  return text as NodeId
}
