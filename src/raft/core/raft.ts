import { passTick } from './duties.ts'
import { preCampaign } from './election.ts'
import { flush } from './flush.ts'
import { sendHeartbeat } from './heartbeat.ts'
import { applyMembershipChange, isMember, type MembershipChange } from './membership.ts'
import { startRead } from './reads.ts'
import { receive } from './receive.ts'
import { appendAndReplicate } from './replication.ts'
import { takeHeartbeatAnswers } from './slow-disk.ts'
import { hearsMajority, newState, type State, schedule, send } from './state.ts'
import type {
  EntryBody,
  Learned,
  Membership,
  Message,
  NodeId,
  Proposed,
  RaftOptions,
  Restored,
  Role,
  Snapshot,
  Write,
} from './types.ts'

/** At most this many entries may be uncommitted, because a longer queue would only make every client wait longer. */
const UNCOMMITTED_MAX = 1000

/** The state of this member, for operators and for the code around the core. */
export interface RaftStatus {
  readonly id: NodeId
  readonly role: Role
  readonly term: number
  readonly leader: NodeId | null
  readonly membership: Membership
  readonly committed: number
  readonly applied: number
  readonly firstIndex: number
  readonly lastIndex: number
  /** Only a leader lists the progress of the other members. `match` is the last index that the member is known to have. */
  readonly followers: readonly { readonly id: NodeId; readonly match: number; readonly active: boolean }[]
}

/**
 * One member of a Raft group as a state machine that does nothing by itself: messages and ticks go in, and `flush` brings out
 * what they caused. It knows no clock, disk or network (Ongaro's dissertation, with pre-vote, check-quorum,
 * leader transfer, learners, read index, and one change of membership at a time).
 */
export class Raft {
  readonly #state: State
  #isFlushing = false

  constructor(options: RaftOptions, restored: Restored) {
    this.#state = newState(options, restored)
  }

  get status(): RaftStatus {
    const { options, role, hardState, leader, log, followers } = this.#state
    return {
      id: options.id,
      role,
      term: hardState.term,
      leader,
      membership: log.membership,
      committed: log.committed,
      applied: log.applied,
      firstIndex: log.firstIndex,
      lastIndex: log.lastIndex,
      followers: [...followers].map(([id, { match, isActive }]) => ({ id, match, active: isActive })),
    }
  }

  get isLeader(): boolean {
    return this.#state.role === 'leader'
  }

  get term(): number {
    return this.#state.hardState.term
  }

  get leader(): NodeId | null {
    return this.#state.leader
  }

  get log(): Pick<
    State['log'],
    'term' | 'committed' | 'applied' | 'lastIndex' | 'firstIndex' | 'membership' | 'slice' | 'savedAfter'
  > {
    return this.#state.log
  }

  /**
   * The caller must call this at regular intervals.
   * @param isWriting the caller is waiting for its disk
   * @returns messages to send at once, ahead of that write
   */
  tick(isWriting = false): readonly Message[] {
    const state = this.#state
    if (isWriting) state.syncTicks += 1
    passTick(state)
    return takeHeartbeatAnswers(state)
  }

  /** Handles a message, which may be late, duplicated or out of order, and may come from any sender. */
  step(message: Message): void {
    if (message.to === this.#state.options.id) receive(this.#state, message)
  }

  /** Asks that a command be appended to the log. Being accepted does not mean that it will be committed. */
  propose(command: string): Proposed {
    return this.#append(() => ({ kind: 'command', command }))
  }

  proposeMembership(change: MembershipChange): Proposed {
    const { log, hardState } = this.#state
    // A change must wait until the previous one is committed, and until this leader has committed an entry of its own term. Otherwise two
    // memberships could be in use whose majorities do not overlap.
    if (this.isLeader && (log.membershipIndex > log.committed || log.term(log.committed) !== hardState.term)) {
      return { kind: 'waiting', reason: 'an earlier change is not settled yet' }
    }
    return this.#append(() => {
      const membership = applyMembershipChange(log.membership, change)
      if (typeof membership === 'string') return membership
      // Without a live majority, the change could be neither committed nor undone.
      if (!hearsMajority(this.#state, membership)) return 'too few of the voters that would be left are there'
      return { kind: 'membership', membership }
    })
  }

  /** Appends the entry that `make` returns, if this member leads and has room. A string from `make` is the reason for a refusal. */
  #append(make: () => EntryBody | string): Proposed {
    const state = this.#state
    const { role, leader, log, options, transferTo } = state
    if (role !== 'leader') return { kind: 'not-leader', leader: leader === options.id ? null : leader }
    if (transferTo !== null) return { kind: 'waiting', reason: `${transferTo} is about to lead` }
    if (log.lastIndex - log.committed >= UNCOMMITTED_MAX) return { kind: 'waiting', reason: 'too much is under way' }
    const body = make()
    if (typeof body === 'string') return { kind: 'waiting', reason: body }
    const index = appendAndReplicate(state, body)
    return { kind: 'accepted', index, term: state.hardState.term }
  }

  /** Starts a linearizable read. Its answer appears under the same number in `Learned.reads`, but may never come. */
  read(read: number): void {
    startRead(this.#state, read)
  }

  /** Transfers the leadership to that voter as soon as it has the whole log. The transfer is abandoned after an election timeout. */
  transfer(to: NodeId): boolean {
    const state = this.#state
    const follower = state.followers.get(to)
    if (state.role !== 'leader' || !follower || !state.log.membership.voters.includes(to)) return false
    state.transferTo = to
    // The successor gets a whole election timeout, during which this member stays in office.
    schedule(state, 'end-transfer', state.options.electionTicks)
    schedule(state, 'check-majority', state.options.electionTicks)
    if (follower.match === state.log.lastIndex) send(state, to, { kind: 'campaign-now' })
    return true
  }

  /** Starts an election without waiting for the election timeout, as the founder of a group does. */
  campaign(): void {
    if (this.#state.role !== 'leader') preCampaign(this.#state)
  }

  /** Reports that a connection has broken or refused a message, so messages in flight to that member may be lost. */
  reportLost(id: NodeId): void {
    this.#state.followers.get(id)?.connectionLost()
  }

  /** Reports a new connection. A leader sends its heartbeat there at once, because a member that has just started waits for that. */
  reportConnected(id: NodeId): void {
    if (this.isLeader) sendHeartbeat(this.#state, id)
  }

  /** Compacts the log. `data` is the state after the applied entry `index`. The last `keep` entries stay for followers that lag. */
  compact(index: number, data: string, keep: number): Snapshot {
    const { log } = this.#state
    const term = log.term(index)
    if (term === undefined || index > log.applied) throw new Error(`entry ${index} cannot be compacted`)
    const { membership } = log.membershipAt(index)
    const snapshot = { index, term, membership, data }
    log.compact(snapshot, index - keep + 1)
    return snapshot
  }

  /**
   * Sends what is to be sent, and yields at most one write, which must be synced before the caller resumes it.
   * @returns `null`: there was nothing to do
   */
  *flush(transmit: (message: Message) => void): Generator<Write, Learned | null, void> {
    if (this.#isFlushing) throw new Error('the last flush has not ended')
    this.#isFlushing = true
    const learned = yield* flush(this.#state, transmit)
    this.#isFlushing = false
    return learned
  }

  /** Whether this member is a voter or a learner according to its own log, which may be out of date. */
  get isInGroup(): boolean {
    return isMember(this.#state.log.membership, this.#state.options.id)
  }
}
