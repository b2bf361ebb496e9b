/**
 * The replica's half of fast failover. The primary renews a short peer lease by sending heartbeats to its voters, mostly the replicas. Its lease
 * guard, a separate process, suspends PostgreSQL if that lease expires. The voters may then revoke (delete) the leader key without waiting for `ttl`.
 *
 * A replica that misses heartbeats cannot tell a lost primary from a broken link. If it deleted the leader key on its own, a second primary could
 * start beside the first. So each acknowledged heartbeat is a promise to wait, and a revocation needs the consent of so many voters that the rest
 * cannot renew the peer lease. Each such lease is an epoch, and a voter recognizes it by the ticket that it gave the primary when it enrolled.
 * To give the lease up (disarm), the primary asks its voters to release it, or rewrites the leader key.
 * A voter asks for consents, and gives its own, only while a failover would help (outlook.ts). Until then a primary that returns can resume.
 *
 * Invariant: a voter consents only after its promise has ended, and deletes only the version of the leader key that a heartbeat has named.
 */
import { withDistance } from '../../cluster/distance.ts'
import type { Heartbeat, PeerLeaseAnswer, Voter, VoterRequest } from '../../cluster/keys/peer-lease.ts'
import { memberNamed } from '../../cluster/keys/view.ts'
import { elapsedMs, type Instant, LONG_AGO, later } from '../../cluster/time.ts'
import { type Budget, withBudget } from '../../ports/clock.ts'
import type { UnfencedLeader } from '../../ports/peer-lease.ts'
import { isLeader } from '../lease/lease.ts'
import { cappedCycleWaitMs } from '../waiting.ts'
import { journalAction, journalSeen } from '../world.ts'
import { type PeerLeaseContext, Wakeup } from './context.ts'
import { EchoWatch } from './echo-watch.ts'
import { FenceCheck } from './fence-check.ts'
import { Outlook } from './outlook.ts'
import { AGENT_RESTART_MS, DCS_REPEAT_MS, DCS_RESTORE_MIN_MS, echoesEndMs, GUARD_SHARE, peerTiming } from './timing.ts'
import {
  fencedLeader,
  judgeRequest,
  mayBeOutvoted,
  newVote,
  type Revocation,
  revocationOf,
  type Vote,
  voteAfterEcho,
} from './vote.ts'

/** A voter acts on consents only within this time, which is shorter than any restore of the DCS. A restore could bring back the old key version. */
const REVOKE_WITHIN_MS = DCS_RESTORE_MIN_MS
/** A voter that has stalled past the end of its promise gives the old primary this long to show that it runs. */
const PROBE_MS = 100
/** How long to wait for another voter's notice of a revocation. The DCS watch may report the deleted leader key before that notice arrives. */
const NOTICE_MS = 250
const LEAVING_REPEAT_MS = 50
/** While an echo of the primary's guard may still hold the lease, the voter checks at this interval whether that has been ruled out. */
const ECHO_POLL_MS = 25
/** After this share of the timeout without a heartbeat, two heartbeats in a row are missing. */
const SILENT_SHARE = 0.45
const NOT_FOLLOWED = 'the sender is not the leader that this member follows'

/** A replica's part: it votes, and revokes the leader key when too few voters hear the primary to renew its lease. */
export class ReplicaSide {
  readonly #c: PeerLeaseContext
  readonly #revokedNotice: Wakeup
  #vote: Vote | null = null
  /** The ticket of the epoch whose heartbeats this voter watches. `#revokedTicket` has the ticket of the last epoch that was revoked. */
  #watchedTicket: string | null = null
  #revokedTicket: string | null = null
  #revocation: Revocation | null = null
  #lastFenceCheck: FenceCheck | null = null
  /** Watches the queries (echoes) by which the primary's lease guard can renew the lease while its agent is silent. */
  #echoWatch: EchoWatch | null = null
  #consentedAt: Instant = LONG_AGO
  /** When `#extendRevokeWindow` last restarted the time in which this voter may revoke the leader key. */
  #revokeWindowRenewedAt: Instant = LONG_AGO
  #noEnrollmentUntil: Instant = LONG_AGO
  /** The ticket of the last epoch whose primary has asked for its release. */
  #releaseAskedTicket: string | null = null

  constructor(context: PeerLeaseContext) {
    this.#c = context
    this.#revokedNotice = new Wakeup(context.clock)
  }

  /** The former leader, if its key was just revoked and no probe has found its PostgreSQL running. The election need not ask that member. */
  readonly revokedLeader = (): string | null =>
    this.#fenceCheck?.isUnfenced
      ? null
      : fencedLeader(this.#revocation, this.#c.memory.store.lastLeaderView?.leader ?? null, this.#c.clock.now())

  /**
   * The old primary, if its PostgreSQL has answered after its guard should have suspended it. This is forgotten `ttl` after that answer, because by
   * then the lock is free and the election probes that server itself. A member that has won the lock makes no such probe, so it keeps the finding.
   */
  unfencedLeader(): UnfencedLeader | null {
    const { clock, memory } = this.#c
    const check = this.#fenceCheck
    const vote = this.#vote
    if (!check?.isUnfenced || !vote || vote.state === 'released') return null
    // A primary that has rewritten the leader key has disarmed, and runs by right.
    if (vote.ticket !== this.#revokedTicket && vote.heartbeat?.lock !== memory.store.lastLeaderView?.leader?.version)
      return null
    const { primary, answeredAt } = check
    if (elapsedMs(answeredAt, clock.now()) >= memory.settings.ttlMs && !isLeader(this.#c)) return null
    // With `fast_failover_agent_grace`, echoes to the other voters may have kept the lease running, so the server may have answered by right.
    const mayBeInGrace = memory.settings.agentGraceMs > 0 && vote.state === 'promised' && mayBeOutvoted(vote)
    return { primary, answeredAt, mayBeInGrace }
  }

  /** Waits until the answer to the probe of the old primary is due, but at most for half a `loop_wait`. */
  async awaitFenceCheck(signal: AbortSignal): Promise<void> {
    const { clock } = this.#c
    const leftMs = elapsedMs(clock.now(), this.#fenceCheck?.answerDueAt ?? LONG_AGO)
    if (leftMs > 0) await clock.sleep(cappedCycleWaitMs(this.#c, leftMs), signal)
  }

  /** The check that belongs to the present gap in the heartbeats. A new heartbeat outdates it. */
  get #fenceCheck(): FenceCheck | null {
    return this.#lastFenceCheck?.dueAt === this.#vote?.promisedUntil ? this.#lastFenceCheck : null
  }

  /**
   * Answers the primary (`enroll`, `heartbeat`, `release`) or another voter (`consent`, `revoked`). A consent is refused while the primary's
   * PostgreSQL may still run, or its guard may still renew the lease.
   */
  receive(request: VoterRequest): PeerLeaseAnswer {
    const { clock, log } = this.#c
    const vote = request.kind === 'enroll' ? this.#enroll(request) : judgeRequest(this.#vote, request, clock.now())
    if (typeof vote === 'string') return { kind: 'refused', reason: vote }
    // A vote that was never needed outlives the leader key's expiry, and must not then let a primary go on whose machine was paused.
    const { owner } = this.#c.memory.store
    if ((request.kind === 'heartbeat' || request.kind === 'release') && owner && owner !== vote.leader)
      return { kind: 'refused', reason: NOT_FOLLOWED }
    if (request.kind === 'consent' && this.#fenceCheck?.showsLife)
      return { kind: 'refused', reason: "the primary's PostgreSQL still answers this member, or sends it WAL" }
    if (request.kind === 'consent' && this.#echoWatch?.mayHoldLease(vote))
      return { kind: 'refused', reason: "the primary's lease guard may still reach this member's PostgreSQL" }
    if (request.kind === 'consent') this.#endEchoes()
    if (request.kind === 'enroll') this.#echoWatch = null
    // The first heartbeat of an epoch shows that the primary relies on the peer lease, so the watch for missing heartbeats begins.
    const isArmedNow = vote.heartbeat !== null && !this.#vote?.heartbeat
    this.#vote = vote
    if (isArmedNow)
      this.#watchHeartbeats(vote.ticket).catch((error: unknown) => log.error('Unexpected exception', error))
    if (request.kind === 'consent') this.#consentedAt = clock.now()
    if (request.kind === 'release') this.#releaseAskedTicket = vote.ticket
    if (request.kind === 'revoked') {
      journalSeen(this.#c, 'leader key revoked', { leader: vote.leader })
      this.#recordRevocation(vote)
    }
    const watchesEcho = request.kind === 'heartbeat' && this.#watchEchoes(vote, request)
    return { kind: 'granted', ticket: vote.ticket, ...(watchesEcho && { watchesEcho }) }
  }

  /** Watches the guard's session that a heartbeat names, so that each echo prolongs this voter's promise. Returns whether it is watched. */
  #watchEchoes(vote: Vote, { echo, ticket }: Heartbeat): boolean {
    if (this.#echoWatch?.session.name !== echo?.name) {
      const current = (): Vote | null =>
        this.#vote?.ticket === ticket && this.#vote.state === 'promised' ? this.#vote : null
      const prolong = (since: Instant | null): void => {
        const promised = current()
        if (promised) this.#vote = voteAfterEcho(promised, since, this.#c.clock.now())
      }
      this.#echoWatch?.close()
      this.#echoWatch = echo ? new EchoWatch(this.#c, echo, { current, prolong }) : null
    }
    return echo !== undefined && this.#echoWatch?.onHeartbeat(vote, echo.grace_ms) === true
  }

  /**
   * Terminates the guard's session when this voter consents. The clock of a paused machine may have stood still, and its guard would then go on
   * renewing the lease for the whole `fast_failover_agent_grace`.
   */
  #endEchoes(): void {
    if (this.#echoWatch) void this.#c.echoes.terminate(this.#echoWatch.session, this.#c.signal)
    this.#echoWatch = null
  }

  /** Waits for the outcome of a running revocation of the leader key. A race that began without it would wait for the silent primary. */
  async awaitOutcome(): Promise<void> {
    const vote = this.#vote
    if (vote && vote.ticket !== this.#revokedTicket && this.#mayBeRevokedNow(vote))
      await this.#revokedNotice.sleep(withDistance(NOTICE_MS, 'message', this.#c.peers))
  }

  /**
   * Whether another voter may be revoking the leader key now: this one has just consented, or has missed heartbeats and its consent is not needed.
   */
  #mayBeRevokedNow(vote: Vote): boolean {
    const now = this.#c.clock.now()
    if (vote.state === 'consented') return elapsedMs(this.#consentedAt, now) < REVOKE_WITHIN_MS
    // The other voters may revoke the leader key while this voter's promise still runs, if it has heard the primary last. It then often has the
    // most WAL, so it needs the outcome too.
    const isSilent = elapsedMs(now, vote.promisedUntil) <= peerTiming(vote.timeoutMs).silenceMs
    return vote.state === 'promised' && mayBeOutvoted(vote) && isSilent && this.#leftToRevokeMs(vote) > 0
  }

  /**
   * Gives up the vote before this agent exits. A restarted agent has forgotten its vote, and so could not release the primary. If the voters are also
   * the DCS, the primary may be unable to rewrite the leader key too, and would have no way to disarm.
   * Invariant: the vote is released by the same rule as on the primary's request, so never after a consent, and no consent follows.
   * Returns when the primary no longer counts on this voter, or would have noticed its silence.
   */
  async leave(): Promise<void> {
    const { clock, signal, memory, send, log } = this.#c
    this.#noEnrollmentUntil = later(clock.now(), AGENT_RESTART_MS)
    const vote = this.#vote && judgeRequest(this.#vote, { kind: 'release', ticket: this.#vote.ticket }, clock.now())
    if (vote === null || typeof vote === 'string') return
    this.#vote = vote
    const { leader, ticket, timeoutMs, promisedUntil } = vote
    const { roundTripMs, silenceMs } = peerTiming(timeoutMs)
    const url = memory.store.lastLeaderView && memberNamed(memory.store.lastLeaderView, leader)?.data.apiUrl
    const deadline = later(promisedUntil, silenceMs)
    if (clock.now() >= deadline) return
    while (!signal.aborted && this.#releaseAskedTicket !== ticket) {
      if (clock.now() >= deadline) return log.warning(`Fast failover: ${leader} has not taken the release of this vote`)
      const answer = url
        ? await withBudget(clock, roundTripMs, signal, (budget) => send(url, { kind: 'leaving', ticket }, budget))
        : null
      if (answer?.kind === 'granted') return
      await clock.sleep(LEAVING_REPEAT_MS, signal)
    }
  }

  /** Begins a new epoch with a new ticket, at the primary's request. A string says why this member refuses to be a voter. */
  #enroll({ leader, timeout_ms: timeoutMs }: Extract<VoterRequest, { kind: 'enroll' }>): Vote | string {
    const { memory, clock, newTicket, name } = this.#c
    if (memory.settings.peerLeaseMs === null) return 'fast_failover is off'
    if (clock.now() < this.#noEnrollmentUntil) return 'its agent is about to stop'
    if (leader === name || leader !== memory.store.owner) return NOT_FOLLOWED
    return newVote(newTicket(), leader, timeoutMs, clock.now())
  }

  /**
   * Watches one epoch until it is released, revoked or replaced. Each heartbeat moves the end of the promise, and each turn of the loop acts by the
   * time to that end:
   * - Long before it, the voter sleeps. Once two heartbeats are missing, it begins to check the primary's PostgreSQL, and to judge a failover.
   * - Shortly before it, the voter probes that server.
   * - After it, the voter only waits if its time to revoke has run out, the cluster is paused, or an echo may still hold the lease.
   * - Otherwise it tries to revoke the leader key whenever a failover would help.
   */
  async #watchHeartbeats(ticket: string): Promise<void> {
    const { clock, signal, memory, log } = this.#c
    this.#watchedTicket = ticket
    let outlook: Outlook | undefined
    let logged: string | null = null
    for (let vote = this.#watchedVote(ticket); vote?.heartbeat; vote = this.#watchedVote(ticket)) {
      // These three count from the end of the promise, so they are negative before it. The probe begins as soon as the guard should have acted, so
      // that it does not delay the revocation.
      const overdueMs = elapsedMs(vote.promisedUntil, clock.now())
      const silentAtMs = -vote.timeoutMs * (1 - SILENT_SHARE)
      const probeAtMs = -vote.timeoutMs / GUARD_SHARE
      if (this.#echoWatch?.mayHoldLease(vote)) this.#extendRevokeWindow(vote)
      if (overdueMs < silentAtMs) {
        await clock.sleep(Math.ceil(silentAtMs - overdueMs), signal)
        continue
      }
      if (outlook === undefined || outlook.dueAt !== vote.promisedUntil) outlook = this.#beginGap(vote)
      // Heartbeats may return and stop again during a sleep, and that new gap needs attention after `SILENT_SHARE` of the timeout.
      if (overdueMs < probeAtMs)
        await clock.sleep(Math.ceil(Math.min(probeAtMs - overdueMs, vote.timeoutMs * SILENT_SHARE)), signal)
      else if (overdueMs < 0) await this.#probe(Math.ceil(-overdueMs))
      else if (this.#leftToRevokeMs(vote) <= 0 || memory.settings.paused)
        await this.#waitWithoutRevoking(vote, overdueMs)
      else if (this.#echoWatch?.mayHoldLease(vote)) await clock.sleep(ECHO_POLL_MS, signal)
      else if (this.#fenceCheck?.hasProbed === false) await this.#probe(PROBE_MS)
      else if (this.#fenceCheck?.showsLife) {
        log.info(`Fast failover: no heartbeat from ${vote.leader}, but its PostgreSQL answers`)
        await this.#probe(DCS_REPEAT_MS)
      } else {
        this.#extendRevokeWindow(vote)
        const { obstacle } = outlook
        if (obstacle !== null && obstacle !== logged)
          log.info(`Fast failover: no heartbeat from ${vote.leader}, but a failover would not help now: ${obstacle}`)
        logged = obstacle
        await (obstacle === null ? this.#tryToRevoke(vote, vote.heartbeat) : outlook.awaitHelpful(DCS_REPEAT_MS))
      }
    }
  }

  /** The vote of this epoch, until the epoch is released, revoked or replaced. */
  #watchedVote(ticket: string): Vote | null {
    const isWatched = !this.#c.signal.aborted && this.#watchedTicket === ticket && this.#revokedTicket !== ticket
    return isWatched && this.#vote?.ticket === ticket && this.#vote.state !== 'released' ? this.#vote : null
  }

  /**
   * Waits while this voter may not revoke the key itself. Echoes may keep the primary running, and another voter will need this one's consent when
   * they end. So the probes go on, or an old answer of the primary would prevent that consent.
   */
  #waitWithoutRevoking({ enrolledMs }: Vote, overdueMs: number): Promise<void> {
    const { clock, signal, memory } = this.#c
    const { agentGraceMs } = memory.settings
    const mayBeAsked = agentGraceMs > 0 && overdueMs < echoesEndMs(enrolledMs, agentGraceMs) + REVOKE_WITHIN_MS
    return mayBeAsked && this.#fenceCheck?.showsLife ? this.#probe(DCS_REPEAT_MS) : clock.sleep(DCS_REPEAT_MS, signal)
  }

  /** Begins to check the silent primary's PostgreSQL, and to judge a failover. A first query measures an answer while the lease still runs. */
  #beginGap(vote: Vote): Outlook {
    const { leader, promisedUntil, ticket } = vote
    const { lastLeaderView } = this.#c.memory.store
    const primary = lastLeaderView && memberNamed(lastLeaderView, leader)
    this.#lastFenceCheck = primary && new FenceCheck(this.#c, primary, promisedUntil)
    void this.#lastFenceCheck?.measure()
    const outlook = new Outlook(this.#c, vote)
    void outlook.watch(
      () => this.#watchedVote(ticket)?.promisedUntil === promisedUntil && this.#leftToRevokeMs(vote) > 0,
      (sentAt) => this.#extendRevokeWindow(vote, sentAt),
    )
    return outlook
  }

  /** Probes the old primary's PostgreSQL for this long, or only waits if there is no check. */
  #probe(forMs: number): Promise<void> {
    return this.#fenceCheck?.probe(forMs) ?? this.#c.clock.sleep(forMs, this.#c.signal)
  }

  /** How much longer this voter may delete the leader key. `revocableFrom` is normally the end of its promise. */
  #leftToRevokeMs({ revocableFrom }: Vote): number {
    return (
      REVOKE_WITHIN_MS - elapsedMs(Math.max(revocableFrom, this.#revokeWindowRenewedAt) as Instant, this.#c.clock.now())
    )
  }

  /**
   * Extends the time in which this voter may revoke the leader key, so that it can wait for a member's return or an election within the DCS. That is
   * safe only if the DCS has not been restored, which could bring back an old version of the key. So either the DCS cannot be restored, or it has
   * answered before the time ran out, which leaves no room for a restore. A voter whose time has run out, as after a stall, gets no extension.
   * @param readSentAt when a read was sent that the DCS has just answered
   */
  #extendRevokeWindow(vote: Vote, readSentAt: Instant = LONG_AGO): void {
    const { clock, memory, isDcsRestorable } = this.#c
    const mayKeyLive = elapsedMs(vote.promisedUntil, clock.now()) < memory.settings.ttlMs
    const at = isDcsRestorable ? readSentAt : clock.now()
    if (mayKeyLive && this.#leftToRevokeMs(vote) > 0 && at > this.#revokeWindowRenewedAt)
      this.#revokeWindowRenewedAt = at
  }

  /** Asks the other voters for their consent, and revokes the leader key if enough give it. Returns when the next attempt is due. */
  async #tryToRevoke(vote: Vote, heartbeat: Heartbeat): Promise<void> {
    const needed = heartbeat.consents - 1
    const others = await this.#askOthers(vote, heartbeat, 'consent', needed)
    // This voter consents last, because a consent is final. If it alone has lost the primary for a moment, it can go on acknowledging.
    if (others.length >= needed && this.receive({ kind: 'consent', ticket: vote.ticket }).kind === 'granted')
      void this.#revoke(vote, heartbeat, [this.#c.name, ...others])
    await (this.#fenceCheck?.showsLife
      ? this.#probe(DCS_REPEAT_MS)
      : this.#c.clock.sleep(DCS_REPEAT_MS, this.#c.signal))
  }

  /**
   * Deletes the leader key at the version that the heartbeat names (`lock`), and tells the other voters. If the DCS refuses, this voter stops
   * watching the epoch.
   */
  async #revoke(vote: Vote, heartbeat: Heartbeat, consenting: readonly string[]): Promise<void> {
    const c = this.#c
    const { leader, ticket, timeoutMs, promisedUntil } = vote
    const leftMs = this.#leftToRevokeMs(vote)
    if (leftMs <= 0 || this.#revokedTicket === ticket) return
    const outcome = await withBudget(c.clock, leftMs, c.signal, (budget) =>
      c.lock.revokeLock(leader, heartbeat.lock, budget),
    )
    if (outcome.kind === 'refused' && this.#watchedTicket === ticket) this.#watchedTicket = null
    if (outcome.kind !== 'done') {
      c.log.info(`Fast failover: this member did not revoke the leader key of ${leader}: ${outcome.reason}`)
      return
    }
    const silentMs = Math.round(timeoutMs + elapsedMs(promisedUntil, c.clock.now()))
    const voters = heartbeat.voters.map(({ name }) => name).filter((name) => consenting.includes(name))
    c.log.warning(
      `Fast failover: revoked the leader key of ${leader} after ${silentMs} ms without a heartbeat, with the consent of ${voters.join(', ')}`,
    )
    journalAction(c, 'revoke leader key', { leader, voters, silentMs })
    this.#recordRevocation(vote)
    await this.#askOthers(vote, heartbeat, 'revoked', heartbeat.voters.length - 1)
  }

  /** Remembers that the leader key was revoked, by this voter or another, and starts a cycle for the election. */
  #recordRevocation(vote: Vote): void {
    const { ticket } = vote
    const { memory, clock, wake } = this.#c
    // A stalled agent may hear of a revocation so late that the old leader could have the lock again, so late news is ignored.
    if (this.#revokedTicket === ticket || this.#leftToRevokeMs(vote) < 0) return
    this.#revokedTicket = ticket
    this.#revocation = revocationOf(vote, memory.store.lastLeaderView?.leader ?? null, clock.now())
    this.#revokedNotice.wake()
    wake()
  }

  /** @returns the voters that have granted the request, as soon as they are `enough`, so that a silent voter delays nothing */
  #askOthers(
    vote: Vote,
    { voters }: Heartbeat,
    kind: 'consent' | 'revoked',
    enough: number,
  ): Promise<readonly string[]> {
    const { clock, signal, send } = this.#c
    const others = voters.filter(({ ticket }) => ticket !== vote.ticket)
    const granted: string[] = []
    return new Promise((resolve, reject) => {
      const ask = async ({ name, url, ticket }: Voter, budget: Budget): Promise<void> => {
        if ((await send(url, { kind, ticket }, budget)).kind === 'granted') granted.push(name)
        if (granted.length >= enough) resolve([...granted])
      }
      withBudget(clock, peerTiming(vote.timeoutMs).silenceMs, signal, (budget) =>
        Promise.all(others.map((voter) => ask(voter, budget))),
      ).then(() => resolve(granted), reject)
    })
  }
}
