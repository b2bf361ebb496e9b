/**
 * With fast failover the primary is armed: it holds a short peer lease from its voters, mostly the replicas, and renews it with heartbeats. An epoch
 * is one such lease with a fixed set of voters, from arming to disarming.
 *
 * While voters may revoke the leader key, the primary must take no writes beyond its peer lease. So the lease guard suspends PostgreSQL when that
 * lease expires. A primary that has only lost its voters should go on, and therefore disarms: it makes a revocation impossible, and then unbinds the
 * guard.
 *
 * The primary arms whether or not a failover would help. Only the voters can know that, when the time comes (outlook.ts).
 *
 * Invariant: the guard is bound before an epoch's first heartbeat, and is unbound only after that epoch was disarmed. If the leader key may have been
 * revoked, the server is killed instead.
 */
import type { Member } from '../../cluster/keys/member.ts'
import {
  armedState,
  type FastFailoverState,
  isShortTimeout,
  type PeerLeaseAnswer,
  stateText,
  type Voter,
} from '../../cluster/keys/peer-lease.ts'
import type { SilenceSummary } from '../../cluster/silences.ts'
import { elapsedMs, type Instant, LONG_AGO, later } from '../../cluster/time.ts'
import { forgetLease, isLeader } from '../lease/lease.ts'
import { journalSeen, withDcsBudget } from '../world.ts'
import { armingObstacle } from './arming.ts'
import { type PeerLeaseContext, Wakeup, wakeToPublish } from './context.ts'
import {
  type Candidate,
  candidatesOf,
  type Enrollment,
  enroll,
  hasRoomForWitness,
  isWitness,
  nonVotersAmong,
  votersAmong,
  withoutFormerLeader,
} from './enrollment.ts'
import { Epoch } from './epoch.ts'
import { TimeoutEvidence } from './evidence.ts'
import { mayHaveSuccessor } from './successor.ts'
import { AGENT_RESTART_MS, enrolledTimeoutMs, peerTiming } from './timing.ts'

/** The pause between two attempts to arm, or to add a voter. */
const RETRY_MS = 1000
const RETRY_MAX_MS = 8000
/**
 * A heartbeat checks only the guard and the voters. The other conditions are checked at this interval and after each cycle, in which they
 * mostly change.
 */
const FULL_CHECK_MS = 1000
/** The guard is timed again at this interval, because the time that it needs to suspend the server grows with the number of processes. */
const TIME_GUARD_MS = 60_000
/** An agent that was starved of CPU or memory arms again once it was starved for less than a quarter of this period. */
const STARVATION_WINDOW_MS = 5000
const STARVED = 'the agent is starved of CPU or memory, and has missed heartbeats; lower the load, or raise the limits'

/**
 * The primary's part of fast failover. It arms one epoch after another, and ends each before the next begins. A `fast_failover_timeout` below 1 s is
 * a "short timeout", which is used only while measurements show it to be safe. A change between it and the default timeout ends no epoch, because if
 * the host is lost between two epochs, the failover takes `ttl`.
 */
export class PrimarySide {
  readonly #c: PeerLeaseContext
  readonly #onLost: () => void
  /** These end a sleep early: `#tick` that between heartbeats, `#unbound` that of a caller of `disarm`, and `#retry` that between attempts to arm. */
  readonly #tick: Wakeup
  readonly #unbound: Wakeup
  readonly #retry: Wakeup
  /** The measured gaps in the heartbeats and the guard's speed, which decide whether a short timeout is safe. */
  readonly #evidence = new TimeoutEvidence()
  #guardTimedAt: Instant = LONG_AGO
  #fullCheckAt: Instant = LONG_AGO
  /** The epoch is set from before the guard is bound until after it is unbound. */
  #epoch: Epoch | null = null
  #isGuardStarting = false
  /** Why the epoch, or the attempt to arm one, has to end. */
  #endsBecause: string | null = null
  #state: FastFailoverState = { armed: false, reason: 'the replicas have not been asked yet' }
  /** The voters that last stopped acknowledging heartbeats, and when that was noticed. */
  #lostVoters: { readonly names: readonly string[]; readonly at: Instant } | null = null
  /** The member list is cached, so that the heartbeats between two cycles do not each filter it. */
  #members: Readonly<Record<'all' | 'others', readonly Member[]>> = { all: [], others: [] }
  /** The members that have answered an invitation to vote since this member began to arm. */
  readonly #invited = new Set<string>()
  /** The last epoch ended because too few voters were heard, as happens when this agent is starved. */
  #hadTooFewAcks = false
  /** The voters that enrolled in the last attempt to arm. */
  #voters: readonly Voter[] = []
  /** The members whose answers the suspended server waits for before it resumes. */
  #awaitedMembers: string | null = null
  /** The main loop, `#run`, is running. */
  #isRunning = false
  /** The agent is stopping, so no new epoch is armed. */
  #isEnding = false
  /** The primary does not arm before this time, because its agent is about to be killed and started again. */
  #unarmedUntil: Instant = LONG_AGO

  /** @param onLost is called when the leader key may have been revoked */
  constructor(context: PeerLeaseContext, onLost: () => void) {
    this.#c = context
    this.#onLost = onLost
    this.#tick = new Wakeup(context.clock)
    this.#unbound = new Wakeup(context.clock)
    this.#retry = new Wakeup(context.clock)
  }

  /** Whether the lease guard is bound to PostgreSQL, which means that it suspends the server if the peer lease expires. */
  get isBound(): boolean {
    return this.#epoch !== null
  }

  /**
   * Why the guard no longer protects the server that it is bound to; `null`: it does. A guard that is still starting is not reported, because
   * no voter can revoke before the first heartbeat.
   */
  get guardFailure(): string | null {
    if (!this.isBound || this.#isGuardStarting) return null
    if (this.#c.guard.hasExpired()) return 'the peer lease expired'
    return this.#c.guard.isWatching() ? null : 'the lease guard or PostgreSQL has exited'
  }

  /**
   * After an expiry PostgreSQL stays suspended, even if the DCS confirms the leader key, until the members that may have succeeded it have answered
   * (successor.ts). This names those members; `null`: there are none.
   */
  get awaitedMembers(): string | null {
    return this.#awaitedMembers
  }

  get state(): FastFailoverState {
    const reason = this.#whyNotArm()
    return reason === null ? this.#state : { armed: false, reason }
  }

  get silences(): SilenceSummary {
    return this.#evidence.summary(this.#c.clock.now())
  }

  /**
   * The voters that have just stopped acknowledging heartbeats. Their silence wakes a cycle, which checks the synchronous standbys and remembers
   * the result itself, so this list expires once a cycle must have run.
   */
  get lostVoters(): readonly string[] {
    const lost = this.#lostVoters
    const { retryTimeoutMs, loopWaitMs } = this.#c.memory.settings
    return lost && elapsedMs(lost.at, this.#c.clock.now()) < retryTimeoutMs + loopWaitMs ? lost.names : []
  }

  /**
   * Takes over the peer lease of an earlier agent that was killed. The guard is still bound to that agent's PostgreSQL, and has probably suspended
   * it by now.
   */
  async adoptEarlierLease(): Promise<void> {
    const left = await this.#c.guard.inherit()
    if (!left) return
    // This epoch exists only to be disarmed, so it needs no version of the leader key and no measurements.
    this.#epoch = new Epoch(this.#c, left.terms ?? { voters: [], nonVoters: [], timeoutMs: RETRY_MS }, null, () => {})
    this.#endsBecause = 'the agent was restarted'
    void this.#run()
  }

  /** Runs after each cycle, because settings, members or the version of the leader key may have changed. */
  afterCycle(): void {
    if (this.#isRunning) this.#checkNow()
    else this.begin()
  }

  /** Starts the main loop, unless it runs already or arming is ruled out. */
  begin(): void {
    if (!this.#isRunning && this.#whyNotArm() === null) void this.#run()
  }

  /** @returns whether the peer lease has ended, and the guard has let go of the server, by the deadline */
  async disarm(because: string, deadline: Instant): Promise<boolean> {
    this.#endsBecause ??= because
    if (!this.#epoch) return true
    this.#tick.wake()
    await this.#unbound.sleep(elapsedMs(this.#c.clock.now(), deadline))
    return !this.isBound
  }

  /** Disarms for a while, so that the agent can be killed and started again without a failover. */
  expectReplacement(): void {
    this.#unarmedUntil = later(this.#c.clock.now(), AGENT_RESTART_MS)
    this.#checkNow()
  }

  /** Makes the heartbeat loop run its full check at once. */
  #checkNow(): void {
    this.#fullCheckAt = LONG_AGO
    this.#tick.wake()
  }

  /**
   * Handles a voter's notice that it is leaving. The notice only starts a disarm, which still needs the voters' releases or a rewrite of the leader
   * key. A running attempt to arm is ended too, because it may count on that voter. The answer is `granted` only once no epoch relies on the voter.
   */
  voterLeaves(ticket: string): PeerLeaseAnswer {
    const voter = this.#epoch?.voters.find((one) => one.ticket === ticket)
    if (!this.#epoch) this.#endsBecause ??= "a replica's agent is stopping"
    if (!voter) return { kind: 'granted', ticket }
    this.#endsBecause ??= `the agent of ${voter.name} is stopping`
    this.#tick.wake()
    return { kind: 'refused', reason: 'fast failover is still active on the primary' }
  }

  end(deadline: Instant): Promise<boolean> {
    this.#isEnding = true
    this.#retry.wake()
    return this.disarm('the agent is stopping', deadline)
  }

  /** The main loop: arms an epoch, renews it until it has to end, disarms it, and starts over while arming is allowed. */
  async #run(): Promise<void> {
    const { clock, signal, log } = this.#c
    this.#isRunning = true
    this.#invited.clear()
    let pauseMs = RETRY_MS
    while (!signal.aborted && (this.#epoch !== null || this.#whyNotArm() === null)) {
      const begunAt = clock.now()
      try {
        if (!this.#epoch) await this.#armAndRenew()
        if (this.#epoch) await this.#unbind(this.#epoch)
      } catch (error) {
        log.error('Unexpected exception', error)
      }
      // After a failed attempt to arm, or an epoch that ended within seconds, the next attempt waits, and each time longer. A sleep of 1 ms only
      // yields. An attempt without voters costs no write to the DCS, so its pause does not grow, and a returning standby soon votes.
      const hasLasted = elapsedMs(begunAt, clock.now()) > 2 * RETRY_MS
      await this.#retry.sleep(hasLasted ? 1 : pauseMs)
      pauseMs = hasLasted || this.#voters.length === 0 ? RETRY_MS : Math.min(2 * pauseMs, RETRY_MAX_MS)
    }
    this.#isRunning = false
  }

  /**
   * Arms one epoch and renews it until it has to end. A new `fast_failover_timeout` (`peerLeaseMs`) ends the epoch only if the voters would have to
   * enroll with another timeout. For any setting below 1 s they enroll with the default, and only the heartbeats name the shorter one.
   */
  async #armAndRenew(): Promise<void> {
    const { signal, memory } = this.#c
    if (memory.settings.peerLeaseMs === null) return
    this.#endsBecause = null
    const epoch = await this.#arm(enrolledTimeoutMs(memory.settings.peerLeaseMs))
    if (typeof epoch === 'string') return this.#publish({ armed: false, reason: epoch })
    // The guard's start took a moment, in which the cycle may have asked for a disarm.
    while (!signal.aborted && this.#endsBecause === null) {
      const wantedMs: number | null = memory.settings.peerLeaseMs
      if (wantedMs !== null && enrolledTimeoutMs(wantedMs) === epoch.enrolledMs) await this.#renew(epoch, wantedMs)
      else this.#endsBecause = this.#whyNotArm() ?? 'fast_failover_timeout has changed'
    }
  }

  /**
   * Whether the last epoch ended for missed heartbeats, and the agent is still starved of CPU or memory. A new epoch begins without the sessions
   * through which the guard renews the lease (echoes.ts). So the next late heartbeat would suspend the server in spite of
   * `fast_failover_agent_grace`.
   */
  #isStillStarved(): boolean {
    const { clock, memory } = this.#c
    if (memory.settings.agentGraceMs === 0 || !this.#hadTooFewAcks) return false
    return (clock.starvedMs?.(later(clock.now(), -STARVATION_WINDOW_MS)) ?? 0) >= STARVATION_WINDOW_MS / 4
  }

  /**
   * Sends heartbeats until the epoch has to end, or the setting changes. Each round
   * 1. checks whether the epoch has to end,
   * 2. chooses between the short and the default timeout, and sends the heartbeat,
   * 3. publishes the state, and
   * 4. starts the side work that is due: the guard's echo sessions, invitations, and timing the guard.
   */
  async #renew(epoch: Epoch, wantedMs: number): Promise<void> {
    const { clock, signal, memory } = this.#c
    const { intervalMs } = peerTiming(wantedMs)
    const begunAt = clock.now()
    this.#evidence.setHeartbeatInterval(intervalMs, begunAt)
    // If this host leads Raft and is lost, a revocation would wait longer for Raft's election than for the short timeout. So Raft's leadership
    // is handed on to another voter as soon as the primary begins to measure the silences.
    if (isShortTimeout(wantedMs)) void this.#c.transferRaftLeadership?.()
    let [inviteAt, sentAt, missedHeartbeatAt] = [later(begunAt, 2 * RETRY_MS), begunAt, LONG_AGO]
    this.#fullCheckAt = LONG_AGO
    while (!signal.aborted && memory.settings.peerLeaseMs === wantedMs) {
      const now = clock.now()
      const isFullCheck = elapsedMs(this.#fullCheckAt, now) >= FULL_CHECK_MS
      // If this agent has missed a heartbeat (`missedHeartbeatAt`), the voters' silence is its own fault, and is excused for a moment. With a short
      // timeout the voters get one round trip to answer, so that the primary can fall back to the default timeout without a disarm. They get longer
      // (`silenceMs`) if the guard can renew the lease by echoes, because a new epoch would begin without the guard's sessions.
      const { hasEchoes, timing } = epoch
      if ((hasEchoes || isShortTimeout(epoch.timeoutMs)) && elapsedMs(sentAt, now) >= 2 * intervalMs)
        missedHeartbeatAt = now
      const isSilenceExcused = elapsedMs(missedHeartbeatAt, now) < (hasEchoes ? timing.silenceMs : timing.roundTripMs)
      this.#endsBecause ??=
        (isFullCheck ? this.#whyNotArm() : null) ?? this.#whyEpochMustEnd(epoch, isFullCheck, isSilenceExcused)
      if (this.#endsBecause !== null) return
      const shortTimeoutObstacle = isShortTimeout(wantedMs)
        ? this.#evidence.obstacle(wantedMs, epoch, elapsedMs(begunAt, now), now)
        : null
      const timeoutMs = shortTimeoutObstacle === null ? wantedMs : epoch.enrolledMs
      const isChange = timeoutMs !== epoch.announcedTimeoutMs
      epoch.sendHeartbeat(timeoutMs)
      sentAt = now
      if (isFullCheck) this.#fullCheckAt = now
      if (isFullCheck || isChange) this.#publish(armedState(epoch.terms, shortTimeoutObstacle, epoch.echoFailure))
      epoch.keepEchoSessionsOpen(this.#others())
      epoch.recordCluster(this.#others(), memory.store.lastLeaderView)
      // A returning member should vote before it streams, because a host that is lost between two epochs costs `ttl`.
      if (now >= inviteAt) {
        inviteAt = later(now, RETRY_MS)
        void this.#inviteOthers(epoch)
      }
      if (isShortTimeout(wantedMs) && elapsedMs(this.#guardTimedAt, now) >= TIME_GUARD_MS) void this.#timeGuard()
      await this.#tick.sleep(Math.min(intervalMs, epoch.timing.intervalMs))
    }
  }

  /**
   * Arming takes a round trip to enroll the voters, one DCS write, the guard's start, and a second round trip for the first heartbeat.
   * @returns the new epoch, or the reason why arming failed
   */
  async #arm(timeoutMs: number): Promise<Epoch | string> {
    const c = this.#c
    const others = this.#others()
    // A former leader is left out until it has answered an invitation. From then on it must be included, because its answer ends the running epoch.
    const uninvited = others.filter(({ name }) => !this.#invited.has(name))
    const candidates = withoutFormerLeader(this.#candidates(), uninvited)
    const { voters: enrolled, refusals } = await this.#enroll(candidates, timeoutMs)
    const voters = votersAmong(enrolled)
    this.#updateLostVoters(voters)
    if (this.#isStillStarved()) return STARVED
    if (voters.length === 0) return `no replica takes part${refusals.length > 0 ? ` (${refusals.join('; ')})` : ''}`
    // The leader key is rewritten first. Some DCSs let the voters delete it by its version only after such a rewrite. It also shows that a later
    // disarm, which may need a rewrite, is possible.
    const lock = await withDcsBudget(c, (budget) => c.lock.rewriteLock(c.lock.ownLockVersion(), budget))
    if (lock.kind !== 'done') return `the leader key cannot be rewritten: ${lock.reason}`
    const obstacle = this.#endsBecause ?? this.#whyNotArm()
    if (obstacle !== null) return obstacle
    const terms = { voters, nonVoters: nonVotersAmong(others, voters), timeoutMs }
    const epoch = new Epoch(c, terms, lock.value, this.#evidence.noteSilence)
    this.#hadTooFewAcks = false
    this.#epoch = epoch
    this.#isGuardStarting = true
    const failure = await epoch.bind(c.memory.settings.ttlMs).finally(() => {
      this.#isGuardStarting = false
    })
    if (failure === null) return epoch
    this.#forgetEpoch()
    return `the lease guard does not start: ${failure}`
  }

  #enroll(candidates: readonly Candidate[], timeoutMs: number): Promise<Enrollment> {
    return enroll({ ...this.#c, evidence: this.#evidence }, candidates, timeoutMs)
  }

  async #timeGuard(): Promise<void> {
    this.#guardTimedAt = this.#c.clock.now()
    this.#evidence.guard = await this.#c.measureGuardMs()
  }

  /**
   * Takes the members that have enrolled again off the list of lost voters. A voter that fell silent just after another joins that list here,
   * because the next epoch begins without it.
   */
  #updateLostVoters(voters: readonly Voter[]): void {
    const lost = this.#lostVoters
    const suspects = this.lostVoters.length > 0 ? [...this.lostVoters, ...this.#voters.map(({ name }) => name)] : []
    const names = [...new Set(suspects)].filter((one) => !voters.some(({ name }) => name === one))
    this.#lostVoters = lost && { ...lost, names }
    this.#voters = voters
  }

  /**
   * Why the epoch has to end; `null`: it goes on. It ends if the guard or PostgreSQL has exited, the lease has expired, too few voters are heard to
   * renew it, or some voters are lost while others answer. A failed network looks like lost voters. So does a pause of this agent that outlasts the
   * peer lease, or half of a timeout of 1 s or more.
   */
  #whyEpochMustEnd(epoch: Epoch, isFullCheck: boolean, isSilenceExcused: boolean): string | null {
    const { guard } = this.#c
    // This is only a quick check, by the postmaster's process ID (`true`). Each cycle makes the full one, in `guardFailure`.
    if (!guard.isWatching(true)) return 'the lease guard or PostgreSQL has exited'
    const hearsAll = epoch.silentFor(epoch.timing.silenceMs).length === 0
    // While all voters answer, the lease can expire only if the host was suspended, so the expiry is then checked only at intervals.
    const hasExpired = (isFullCheck || !hearsAll) && guard.hasExpired()
    if ((hearsAll || isSilenceExcused) && !hasExpired) return null
    // A voter gets the whole timeout before it counts as lost, unless the lease or the commits depend on it.
    const isUnheard = epoch.isUnheard || hasExpired
    this.#hadTooFewAcks = isUnheard
    const silent = epoch.silentFor(isUnheard || epoch.hearsNoReplica ? epoch.timing.silenceMs : epoch.timeoutMs)
    if (silent.length > 0) this.#lostVoters = { names: silent, at: this.#c.clock.now() }
    if (silent.length === 0 || silent.length === epoch.voters.length)
      return isUnheard ? 'no replica acknowledged the heartbeats' : null
    return `${silent.join(', ')} did not acknowledge the heartbeats`
  }

  /** Asks the members that are not voters whether they can vote. The voters of an epoch are fixed, so an answer ends this epoch. */
  async #inviteOthers(epoch: Epoch): Promise<void> {
    const missing = this.#candidates()
      .filter(({ name }) => !epoch.voters.some((voter) => voter.name === name))
      .filter((one) => !isWitness(one) || hasRoomForWitness(epoch.voters))
    const [joined] = (await this.#enroll(missing, epoch.enrolledMs)).voters
    if (joined) this.#invited.add(joined.name)
    if (joined && this.#epoch === epoch) this.#endsBecause ??= `${joined.name} is being added to the voters`
  }

  /** Disarms the epoch and releases the server from the guard. If the leader key is lost or a successor may exist, it kills the server instead. */
  async #unbind(epoch: Epoch): Promise<void> {
    const c = this.#c
    const because = this.#endsBecause ?? 'the agent is stopping'
    this.#publish({ armed: false, reason: because })
    const { lostVoters } = this
    const end = await epoch.disarm()
    if (end === null) return
    const hasExpired = c.guard.hasExpired()
    // The cycle can act on a lost standby only from now on, however long the DCS was away.
    if (lostVoters.length > 0) this.#lostVoters = { names: lostVoters, at: c.clock.now() }
    const reportAwaited = (who: string | null): void => {
      this.#awaitedMembers = who
      // A cycle that waits for the disarm is let go on, because it has to renew the leader key meanwhile.
      if (who !== null) this.#unbound.wake()
    }
    const lost = end === 'lost' || (hasExpired && (await mayHaveSuccessor(c, epoch, reportAwaited)))
    if (lost) {
      this.#onLost()
      forgetLease(c.memory)
      await c.guard.kill()
      c.log.warning('Fast failover: the peer lease expired and the leader key is lost, PostgreSQL was killed')
    } else {
      await c.guard.unbind()
      if (hasExpired) c.log.warning('Fast failover: the peer lease expired but was not revoked, the suspension is over')
    }
    if (hasExpired) journalSeen(c, 'peer lease expired', { because, lost })
    this.#forgetEpoch()
    if (hasExpired) c.wake()
  }

  #forgetEpoch(): void {
    this.#epoch = null
    this.#unbound.wake()
  }

  #publish(state: FastFailoverState): void {
    if (JSON.stringify(state) === JSON.stringify(this.#state)) return
    this.#state = state
    this.#c.log.info(`Fast failover is ${stateText(state)}`)
    wakeToPublish(this.#c)
  }

  #others(): readonly Member[] {
    const all = this.#c.memory.store.lastLeaderView?.members ?? []
    if (all !== this.#members.all) this.#members = { all, others: all.filter(({ name }) => name !== this.#c.name) }
    return this.#members.others
  }

  #candidates(): readonly Candidate[] {
    return candidatesOf(this.#others(), this.#c.raftGroup?.() ?? null)
  }

  /** Why fast failover must not be armed now; `null`: it may be. */
  #whyNotArm(): string | null {
    if (this.#isEnding) return 'the agent is stopping'
    if (this.#c.clock.now() < this.#unarmedUntil) return 'the agent is about to be replaced'
    const { memory, postgres, actions, localObstacle } = this.#c
    return armingObstacle({
      settings: memory.settings,
      isLeader: isLeader(this.#c),
      isRunningPrimary: postgres.role === 'primary' && postgres.state === 'running',
      action: actions.running?.text ?? null,
      localObstacle: localObstacle(),
      others: this.#others(),
    })
  }
}
