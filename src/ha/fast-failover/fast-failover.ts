/**
 * The leader key of a lost primary expires only after `ttl`. With fast failover the primary also holds a short peer lease from its voters, who revoke
 * the key when that lease has ended (docs/development/peer-lease.md). The primary is armed while it holds such a lease, and the lease guard is then
 * bound to it: the guard suspends PostgreSQL when the lease ends. To *disarm* is to end that lease safely, so that the voters can no longer revoke
 * the key. This file joins both sides of the protocol, the primary's and the voter's, to the cycle.
 *
 * Invariant: a primary never creates the leader key while the guard is bound to its peer lease.
 */
import type { FastFailoverState, PeerLeaseAnswer, PeerLeaseRequest } from '../../cluster/keys/peer-lease.ts'
import { type SilenceReport, silenceReport } from '../../cluster/silences.ts'
import { type Instant, LONG_AGO, later } from '../../cluster/time.ts'
import type { Budget } from '../../ports/clock.ts'
import { DONE, type Lease, type StoreOutcome } from '../../ports/dcs.ts'
import type { FastFailoverHooks } from '../../ports/peer-lease.ts'
import { isLeader } from '../lease/lease.ts'
import type { Ha } from '../world.ts'
import { type PeerLeaseContext, type PeerLeasePorts, wakeToPublish } from './context.ts'
import { PrimarySide } from './primary-side.ts'
import { ReplicaSide } from './replica-side.ts'
import { StandbyWatch } from './standby-watch.ts'

const NOT_DISARMED = { kind: 'unknown', reason: 'fast failover could not be deactivated in time' } as const
const REVOKED = { kind: 'refused', reason: 'the peer lease expired and the leader key is lost' } as const

export class FastFailover implements FastFailoverHooks {
  /** The HA core with these hooks installed. The agent must run this object, not the one without the hooks. */
  readonly ha: Ha
  readonly #c: PeerLeaseContext
  readonly #primary: PrimarySide
  readonly #replica: ReplicaSide
  readonly #standbys: StandbyWatch
  readonly #closing = new AbortController()
  /**
   * Set if the peer lease has expired and the leader key was lost with it, until the DCS confirms the key as this member's again.
   * - `in this cycle`: the cycle's facts may be older than the loss, so it may neither take nor keep the lock.
   * - `earlier`: a cycle has begun since the guard was unbound, and may write the key anew.
   */
  #keyLost: 'in this cycle' | 'earlier' | null = null
  /** The fast failover state that the last cycle published, and whether it differed from the one before. */
  #published = { text: 'null', isNew: false }
  /** The value of `postgres.stateSince` at the end of the last cycle. A different value shows that the server has changed its state since. */
  #stateSince: Instant = LONG_AGO
  /** The statistics of the gaps between acknowledged heartbeats. They are computed once after each cycle, so that health checks compute nothing. */
  #silences: SilenceReport | null = null

  constructor(ha: Ha, ports: PeerLeasePorts) {
    this.#c = { ...ha, ...ports, signal: this.#closing.signal }
    this.#primary = new PrimarySide(this.#c, () => {
      this.#keyLost = 'in this cycle'
    })
    this.#replica = new ReplicaSide(this.#c)
    this.#standbys = new StandbyWatch(this.#c)
    this.ha = { ...ha, fastFailover: this }
    ports.onSessionLost?.(() => this.#suspectCrash())
  }

  /** Call this before the agent first connects to PostgreSQL, which may be suspended. */
  start(): Promise<void> {
    return this.#primary.adoptEarlierLease()
  }

  beforeCycle(): Promise<void> {
    // Once the guard is no longer bound, a loss of the key counts as `earlier`: the facts that this cycle gathers are newer than that loss.
    if (this.#keyLost !== null && !this.#primary.isBound) this.#keyLost = 'earlier'
    // Arming begins at once. The first cycle after a promotion may wait for standbys, and if this host is lost before it has armed, the
    // failover takes `ttl`.
    if (this.#keyLost === null) this.#primary.begin()
    // If the voters are revoking the leader key, the cycle waits for the outcome. An election that began without it would wait for the lost primary.
    return this.#replica.awaitOutcome()
  }

  afterCycle(): void {
    const isOn = this.#c.memory.settings.peerLeaseMs !== null
    this.#silences = isOn && isLeader(this.#c) ? silenceReport(this.#primary.silences) : null
    if (!isOn) return
    this.#primary.afterCycle()
    this.#standbys.run().catch((error: unknown) => this.#c.log.error('Unexpected exception', error))
    const { role, state, stateSince } = this.#c.postgres
    if (state === 'starting' && stateSince !== this.#stateSince) this.#suspectCrash()
    this.#stateSince = stateSince
    // `status` shows the view that a cycle read at its start, and a member's own writes do not wake its loop. So another cycle is run to show the new
    // state. A leader whose server is still a standby gets no such cycle: its state changes with each attempt to promote it, so a failed attempt
    // would be repeated without its backoff.
    if (this.#published.isNew && isLeader(this.#c) && role !== 'replica') wakeToPublish(this.#c)
    this.#published.isNew = false
  }

  /** Answers another member. With `leaving` a voter tells the primary that its agent is about to exit. The other requests are those to a voter. */
  receive(request: PeerLeaseRequest): PeerLeaseAnswer {
    return request.kind === 'leaving' ? this.#primary.voterLeaves(request.ticket) : this.#replica.receive(request)
  }

  /** Returns the state for the member key, and notes for `afterCycle` whether it has changed. */
  state(): FastFailoverState | null {
    if (this.#c.memory.settings.peerLeaseMs === null) return null
    const { state } = this.#primary
    const text = JSON.stringify(state)
    if (text !== this.#published.text) this.#published = { text, isNew: true }
    return state
  }

  silences(): SilenceReport | null {
    return this.#silences
  }

  lostVoters(): readonly string[] {
    return [...this.#primary.lostVoters, ...this.#standbys.hung]
  }

  /**
   * After its peer lease has expired, a primary stays suspended until the members that may have succeeded it have answered. This names those members,
   * or is `null` if it waits for none.
   */
  awaitedBeforeResuming(): string | null {
    return this.#primary.awaitedMembers
  }

  /** The former leader whose key was just revoked. For a few seconds that proves that its server is fenced. */
  revokedLeader(): string | null {
    return this.#replica.revokedLeader()
  }

  /** The former leader if its server has answered after its peer lease had ended, which shows that no guard has suspended it. */
  unfencedLeader(): ReturnType<FastFailoverHooks['unfencedLeader']> {
    return this.#replica.unfencedLeader()
  }

  /** Waits until a former leader's server that still runs has had the time to give such an answer. */
  awaitFenceCheck(signal: AbortSignal): Promise<void> {
    return this.#replica.awaitFenceCheck(signal)
  }

  /**
   * Whether PostgreSQL may be started as a primary. The guard must be disarmed first, and the leader key must not have been lost with a peer lease.
   */
  async allowsLaunch(): Promise<boolean> {
    if (!(await this.#primary.disarm('PostgreSQL is starting', this.#deadline()))) return false
    // In pause an operator may start a primary without the lock.
    return this.#keyLost === null || this.#c.memory.settings.paused
  }

  /** Disarms for a while, so that this agent can be killed and started again without a failover. */
  expectReplacement(): void {
    this.#primary.expectReplacement()
    void this.#replica.leave()
  }

  /** Call this before the agent's shutdown. */
  async end(): Promise<void> {
    await this.#replica.leave()
    if (!(await this.#primary.end(this.#deadline()))) {
      this.#c.log.error('Fast failover could not be deactivated: killing PostgreSQL, which would stay suspended')
      await this.#c.guard.kill()
    }
    this.#closing.abort()
  }

  /** Wakes the leader's loop after a possible crash of a backend. The postmaster survives such a crash, so no process exit would wake the loop. */
  #suspectCrash(): void {
    const c = this.#c
    if (c.memory.settings.failsOverOnCrash && isLeader(c) && !c.actions.running) c.wake()
  }

  #deadline(): Instant {
    return later(this.#c.clock.now(), this.#c.memory.settings.retryTimeoutMs)
  }

  /** Whether lock operations need no check: the guard is not bound, and the leader key was not lost with a peer lease. */
  get #needsNoLockCheck(): boolean {
    return !this.#primary.isBound && this.#keyLost === null
  }

  /**
   * A primary never creates the leader key while the guard is bound to its peer lease. Otherwise the disarm, which rewrites the leader key, could
   * succeed on the new key although the voters had revoked the old one.
   */
  async gateCreation(budget: Budget, write: () => Promise<StoreOutcome<Lease>>): Promise<StoreOutcome<Lease>> {
    if (this.#needsNoLockCheck) return write()
    if (!(await this.#primary.disarm('the leader key is gone', budget.deadline))) return NOT_DISARMED
    // The peer lease was lost during this cycle, and the server was killed. The cycle's facts are older than that, so this cycle must not take
    // the lock.
    if (this.#keyLost === 'in this cycle') return REVOKED
    const outcome = await write()
    if (outcome.kind === 'done') this.#keyLost = null
    return outcome
  }

  /**
   * Wraps each renewal of the lock, so that none succeeds on a leader key that the voters have revoked. While the guard is bound, a renewal may not
   * create a missing key. If it is refused, it is repeated after the disarm, and may then create the key if this member's lease still runs.
   */
  async gateRenewal(
    budget: Budget,
    renew: (mayCreate: boolean) => Promise<StoreOutcome<Lease>>,
  ): Promise<StoreOutcome<Lease>> {
    const wasBound = this.#primary.isBound
    const outcome = await renew(this.#needsNoLockCheck)
    if (outcome.kind === 'refused' && wasBound) return this.gateCreation(budget, () => renew(isLeader(this.#c)))
    if (outcome.kind !== 'done' || this.#needsNoLockCheck) return outcome
    const confirmed = await this.#confirmRenewal(budget)
    return confirmed.kind === 'done' ? outcome : confirmed
  }

  /**
   * A successful renewal does not prove that the leader key exists: it may have prolonged just the DCS session, which outlives a revocation of the
   * key. That is enough for the running server that the peer lease guards, but not for starting or promoting a server. So if the guard no longer
   * protects the server (`guardFailure`), the primary disarms first. After an `earlier` loss, the key is written anew to prove that it is this
   * member's.
   */
  async #confirmRenewal(budget: Budget): Promise<StoreOutcome> {
    const { guardFailure } = this.#primary
    const isAwaitingMembers = (): boolean => this.#primary.awaitedMembers !== null
    // A server that waits for the answers of possible successors stays suspended, and the situation `suspended` keeps the cycle away from it.
    if (isAwaitingMembers()) return DONE
    if (guardFailure !== null && !(await this.#primary.disarm(guardFailure, budget.deadline)))
      return isAwaitingMembers() ? DONE : NOT_DISARMED
    if (this.#keyLost !== 'earlier') return this.#keyLost === null ? DONE : REVOKED
    const rewritten = await this.#c.lock.rewriteLock(null, budget)
    if (rewritten.kind !== 'done') return rewritten
    this.#keyLost = null
    return DONE
  }
}
