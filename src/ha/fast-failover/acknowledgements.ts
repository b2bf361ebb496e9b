/**
 * With fast failover the primary holds a short peer lease from its voters, mostly the replicas. A voter that acknowledges a heartbeat promises not to
 * revoke the leader key for one timeout.
 *
 * Voters answer heartbeats late, out of order or not at all, and each promise begins when its heartbeat arrives. The primary's lease must end
 * before those promises do. So it counts from when a heartbeat was sent, and only as far as enough voters have acknowledged.
 */
import { leaseQuorums, type Voter } from '../../cluster/keys/peer-lease.ts'
import { elapsedMs, type Instant, later } from '../../cluster/time.ts'
import { peerTiming } from './timing.ts'

/** Records a time span in which too few voters were heard, for the statistics that show which timeout is safe. */
export type SilenceRecorder = (from: Instant, to: Instant) => void

export interface SentHeartbeat {
  readonly sentAt: Instant
  readonly timeoutMs: number
}

/**
 * Tracks the newest heartbeat that enough voters have acknowledged, with its send time on the primary's clock.
 * Invariant: a voter counts only for a heartbeat that it has acknowledged itself. It may have missed an earlier one with a longer timeout.
 */
export class Acknowledgements {
  /** The number of voters that it takes to renew the lease, or to release the primary from it. */
  readonly needed: number
  /** By voter: the newest heartbeat that it acknowledged. */
  readonly #heard: Map<string, SentHeartbeat>
  readonly #noteSilence: SilenceRecorder
  #heardByEnough: SentHeartbeat

  constructor(voters: readonly Voter[], start: SentHeartbeat, noteSilence: SilenceRecorder) {
    this.needed = leaseQuorums(voters.length).acknowledgements
    this.#heard = new Map(voters.map(({ name }) => [name, start]))
    this.#heardByEnough = start
    this.#noteSilence = noteSilence
  }

  /** The newest heartbeat that enough voters have acknowledged, with the shortest timeout among those voters' promises. */
  get quorumHeartbeat(): SentHeartbeat {
    return this.#heardByEnough
  }

  /**
   * Records an acknowledgement. It also measures the gap that the lease had to cover: the time from sending one heartbeat that enough voters
   * acknowledged until enough have acknowledged a later one. One silent voter does not lengthen that gap if the others are enough.
   * @returns the end of the lease that enough voters have granted; `null`: they have heard nothing new
   */
  record(voter: string, heartbeat: SentHeartbeat, now: Instant): Instant | null {
    if (heartbeat.sentAt > (this.#heard.get(voter) ?? heartbeat).sentAt) this.#heard.set(voter, heartbeat)
    if (heartbeat.sentAt <= this.#heardByEnough.sentAt) return null
    // These are the `needed` newest acknowledgements, one for each voter. The oldest of them is as far as all those voters have heard.
    const enough = [...this.#heard.values()].sort((a, b) => b.sentAt - a.sentAt).slice(0, this.needed)
    const oldest = enough.at(-1)
    if (oldest === undefined || oldest.sentAt <= this.#heardByEnough.sentAt) return null
    this.#noteSilence(this.#heardByEnough.sentAt, now)
    // The shortest timeout bounds the lease, and the primary has to disarm before the lease ends.
    this.#heardByEnough = { sentAt: oldest.sentAt, timeoutMs: Math.min(...enough.map((one) => one.timeoutMs)) }
    return Math.min(...enough.map(({ sentAt, timeoutMs }) => later(sentAt, peerTiming(timeoutMs).leaseMs))) as Instant
  }

  /** The voters that have acknowledged nothing for `ms`. */
  silentFor(ms: number, now: Instant): readonly string[] {
    return [...this.#heard.keys()].filter((name) => elapsedMs(this.#heard.get(name)?.sentAt ?? now, now) >= ms)
  }
}
