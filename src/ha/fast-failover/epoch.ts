/**
 * With fast failover the primary holds a short *peer lease* from its *voters* (standbys or a witness), and renews it by heartbeats. If these end, the
 * voters may revoke the leader key, and the lease guard, a separate process, suspends PostgreSQL before they can. To *disarm* is to end that lease
 * safely: enough voters release the primary from it, or the primary rewrites the key so that a revocation fails.
 *
 * Heartbeats, releases and rewrites of the leader key can be answered late, when the primary has other voters or has been replaced. So each peer
 * lease is an *epoch* with its own tickets (tokens that the voters chose when they enrolled), and an answer counts only for the epoch that has asked.
 * Once an epoch has ended, no answer to its heartbeats extends the guard's lease.
 */
import type { Member } from '../../cluster/keys/member.ts'
import { type LeaseTerms, leaseQuorums, type NonVoter, type Voter } from '../../cluster/keys/peer-lease.ts'
import type { Version } from '../../cluster/keys/stored.ts'
import type { ClusterView } from '../../cluster/keys/view.ts'
import { later } from '../../cluster/time.ts'
import { budgetOf, withBudget } from '../../ports/clock.ts'
import { withDcsBudget } from '../world.ts'
import { Acknowledgements, type SilenceRecorder } from './acknowledgements.ts'
import { type PeerLeaseContext, Wakeup } from './context.ts'
import { VoterEcho } from './echoes.ts'
import { isWitness, nonVotersAmong } from './enrollment.ts'
import { DCS_REPEAT_MS, type PeerTiming, peerTiming } from './timing.ts'

type Scope = Pick<
  PeerLeaseContext,
  'clock' | 'signal' | 'memory' | 'send' | 'lock' | 'guard' | 'echoes' | 'log' | 'isDcsRestorable'
>

/** How a peer lease ended. `disarmed`: the voters have not revoked the leader key, and no longer can. `lost`: they may have revoked it. */
export type EpochEnd = 'disarmed' | 'lost'

/**
 * One peer lease with fixed voters, as the primary holds it.
 * Invariant: no heartbeat counts for more than the timeout with which the voters enrolled.
 */
export class Epoch {
  readonly voters: readonly Voter[]
  /** The timeout with which the voters enrolled. A heartbeat may name a shorter one, but no longer one. */
  readonly enrolledMs: number
  /** An earlier agent began this epoch, so it can only be disarmed. */
  readonly isInherited: boolean
  /** The last view of the DCS while the lease held. A DCS with older keys than these has been restored since. */
  lastView: ClusterView | null = null
  readonly #c: Scope
  readonly #ended: Wakeup
  /** Records a *silence*, a time in which too few voters were heard, for the statistics that show which timeout is safe. */
  readonly #recordSilence: SilenceRecorder
  /** The heartbeats that each voter has acknowledged. `needed` is how many voters it takes to renew the lease. */
  #heard: Acknowledgements
  /**
   * An *echo* is a query from the guard to a voter's PostgreSQL, which renews the lease without this agent. These are its sessions, in the order of
   * the voters.
   */
  readonly #echoes: readonly VoterEcho[]
  /** The tickets of the voters that have released the primary. */
  readonly #releases = new Set<string>()
  /** The other members that are no voters. The guard saves them with the voters and the timeout, as the `terms` of the lease. */
  #nonVoters: readonly NonVoter[]
  /** The last argument of `recordCluster`, so that an unchanged list costs no work. */
  #others: readonly Member[] | null = null
  /** The version of the leader key that the heartbeats name. */
  #lockVersion: Version | null
  /** The number of heartbeats sent so far. */
  #sequence = 0
  #announcedMs: number
  #end: EpochEnd | null = null
  #wasReleaseRefused = false
  #hasLoggedFailure = false

  /** @param lock `null` for the epoch of an earlier agent, which can only be disarmed */
  constructor(
    scope: Scope,
    { voters, nonVoters, timeoutMs }: LeaseTerms,
    lock: Version | null,
    recordSilence: SilenceRecorder,
  ) {
    this.#c = scope
    this.voters = voters
    this.#echoes = voters.map((_, i) => new VoterEcho(scope, i, timeoutMs))
    this.#nonVoters = nonVoters
    this.enrolledMs = timeoutMs
    this.#announcedMs = timeoutMs
    this.isInherited = lock === null
    this.#lockVersion = lock
    this.#ended = new Wakeup(scope.clock)
    this.#recordSilence = recordSilence
    this.#heard = new Acknowledgements(voters, { sentAt: scope.clock.now(), timeoutMs }, recordSilence)
  }

  /** The timeout in force. It changes only when enough voters have acknowledged a heartbeat with another timeout, as the lease does. */
  get timeoutMs(): number {
    return this.#heard.quorumHeartbeat.timeoutMs
  }

  /** The timeout that the newest heartbeat has named. It differs from `timeoutMs` until enough voters have acknowledged the change. */
  get announcedTimeoutMs(): number {
    return this.#announcedMs
  }

  get timing(): PeerTiming {
    return peerTiming(this.timeoutMs)
  }

  get terms(): LeaseTerms {
    return { voters: this.voters, nonVoters: this.#nonVoters, timeoutMs: this.enrolledMs }
  }

  /**
   * Records the view, and the members that are no voters. Call this only while the lease holds: afterwards the DCS may have been restored from a
   * snapshot, and may not list this primary's successor.
   */
  recordCluster(others: readonly Member[], view: ClusterView | null): void {
    this.lastView = view
    if (others === this.#others) return
    this.#others = others
    const members = nonVotersAmong(others, this.voters)
    if (JSON.stringify(members) === JSON.stringify(this.#nonVoters)) return
    this.#nonVoters = members
    this.#c.guard.saveTerms(this.terms)
  }

  /**
   * Keeps the guard's sessions on the voters open. The logins begin only after the second heartbeat, so that they do not compete with the standbys
   * that connect to a new primary.
   */
  keepEchoSessionsOpen(others: readonly Member[]): void {
    if (this.#sequence < 2) return
    for (const [i, voter] of this.voters.entries())
      void this.#echoes[i]?.maintainSession(others.find(({ name }) => name === voter.name))
  }

  /** Whether enough voters have an echo session for the guard to renew the lease by itself. */
  get hasEchoes(): boolean {
    return this.#echoes.filter(({ announcement }) => announcement).length >= this.#heard.needed
  }

  /** Why the guard cannot renew the lease by itself; `null`: no reason is known. */
  get echoFailure(): string | null {
    const failed = this.voters.flatMap(({ name }, i) =>
      this.#echoes[i]?.failure ? [`${name}: ${this.#echoes[i].failure}`] : [],
    )
    const usable = this.voters.filter((one) => !isWitness(one)).length - failed.length
    return usable < this.#heard.needed ? (failed[0] ?? null) : null
  }

  /** The voters that have acknowledged nothing for `ms`. */
  silentFor(ms: number): readonly string[] {
    return this.#heard.silentFor(ms, this.#c.clock.now())
  }

  /** Whether too few voters acknowledge the heartbeats to renew the lease. */
  get isUnheard(): boolean {
    return this.voters.length - this.silentFor(this.timing.silenceMs).length < this.#heard.needed
  }

  /** Whether no replica acknowledges the heartbeats. A witness may still keep the lease alive, but commits wait for a replica. */
  get hearsNoReplica(): boolean {
    const silent = this.silentFor(this.timing.silenceMs)
    return this.voters.every((one) => isWitness(one) || silent.includes(one.name))
  }

  /**
   * Binds the lease guard to the server, so that it suspends the server when the peer lease expires. Before the first heartbeat no voter can
   * answer, and none can revoke. So the lease needs no acknowledgement, and is extended for as long as the guard takes to start, which on a
   * busy host is longer than the lease.
   * @returns why the guard does not start; `null`: it is bound
   */
  async bind(killAfterMs: number): Promise<string | null> {
    const { clock, guard } = this.#c
    const { leaseMs, intervalMs } = this.timing
    const started = new AbortController()
    const binding = guard.bind(later(clock.now(), leaseMs), killAfterMs, this.terms).finally(() => started.abort())
    const extendUntilStarted = async (): Promise<void> => {
      for (; !started.signal.aborted; await clock.sleep(intervalMs, started.signal))
        guard.extend(later(clock.now(), leaseMs))
    }
    const [failure] = await Promise.all([binding, extendUntilStarted()])
    if (failure !== null) return failure
    guard.extend(later(clock.now(), leaseMs))
    // The voters count as last heard now, so that the start of the guard is not taken for their silence.
    this.#heard = new Acknowledgements(
      this.voters,
      { sentAt: clock.now(), timeoutMs: this.enrolledMs },
      this.#recordSilence,
    )
    return null
  }

  /**
   * Sends one heartbeat to every voter, and extends the guard's lease once enough of them have acknowledged it. `wantedMs` is the timeout to
   * announce. The first heartbeat arms the epoch, so the guard must be bound by then. No heartbeat is sent once `disarm` was called.
   */
  sendHeartbeat(wantedMs: number): void {
    // Some DCSs change the version of the leader key with every renewal.
    const lock = this.#c.lock.ownLockVersion() ?? this.#lockVersion
    if (lock === null) return
    this.#lockVersion = lock
    const { voters } = this
    const { consents } = leaseQuorums(voters.length)
    const sequence = ++this.#sequence
    const { clock, signal, send, guard } = this.#c
    const timeoutMs = Math.min(wantedMs, this.enrolledMs)
    this.#announcedMs = timeoutMs
    const shorter = timeoutMs < this.enrolledMs && { timeout_ms: timeoutMs }
    const sent = { sentAt: clock.now(), timeoutMs }
    const budget = budgetOf(clock, peerTiming(timeoutMs).leaseMs, signal)
    for (const [i, { name, url, ticket }] of voters.entries()) {
      // If the guard has an echo session on this voter, the heartbeat names it, so that the voter can watch it.
      const echo = this.#echoes[i]?.announcement
      const optional = { ...shorter, ...(echo && { echo }) }
      void send(url, { kind: 'heartbeat', ticket, sequence, lock, voters, consents, ...optional }, budget).then(
        (answer) => {
          const leaseEnd = answer.kind === 'granted' ? this.#heard.record(name, sent, clock.now()) : null
          if (this.#end !== null) return
          if (leaseEnd !== null) guard.extend(leaseEnd)
          this.#echoes[i]?.handleAnswer(echo, sent, answer)
        },
      )
    }
  }

  /**
   * Ends the epoch. To revoke the leader key, a voter needs the consent of enough voters, and the key's version from the heartbeats. So the epoch is
   * over when so many voters have released the primary that too few are left to consent, or when the key has a new version. Until then the guard
   * stays bound, and limits the wait by killing the server.
   *
   * Disarming can delay a failover: if only the packets to this primary are dropped, its rewrite can still reach the DCS on an idle connection. The
   * voters must then assume that it takes writes, and wait for `ttl`. A request for a release could reach a voter in the same way, but usually finds
   * no idle connection, because unanswered heartbeats occupy them.
   * @returns `null` if the agent is exiting
   */
  async disarm(): Promise<EpochEnd | null> {
    const { signal, guard } = this.#c
    for (let round = 0; this.#end === null && !signal.aborted; round++) {
      // A new agent does not know what became of the leader key while it was down, so it has to hear that from the DCS.
      if (!this.isInherited) for (const voter of this.voters) void this.#askForRelease(voter)
      // The key is rewritten only if the releases have not ended the epoch in the first round, or cannot be expected to.
      if (round > 0 || this.isUnheard || this.isInherited) void this.#rewriteLock()
      const pauseMs = guard.hasExpired() ? DCS_REPEAT_MS * Math.min(round + 1, 2) : this.timing.intervalMs
      await this.#ended.sleep(pauseMs)
    }
    return this.#end
  }

  /**
   * Repeats the disarm of an earlier agent's epoch. After the first disarm the primary waits for the other members to say that none was promoted, and
   * the leader key may have been lost during that wait.
   */
  disarmAgain(): Promise<EpochEnd | null> {
    this.#end = null
    return this.disarm()
  }

  /** Whether a voter has refused the release, now or earlier. It has then consented to a failover, or may have forgotten that it did. */
  async isReleaseRefused(): Promise<boolean> {
    const asked = this.voters.filter(({ ticket }) => !this.#releases.has(ticket))
    await Promise.all(asked.map((voter) => this.#askForRelease(voter, this.timing.silenceMs)))
    return this.#wasReleaseRefused
  }

  /** Whether so many voters have released the primary that the others are too few to revoke the leader key. */
  get #isReleased(): boolean {
    return this.#releases.size >= this.#heard.needed
  }

  async #askForRelease({ url, ticket }: Voter, limitMs = this.timeoutMs): Promise<void> {
    const { clock, signal, send } = this.#c
    const answer = await withBudget(clock, limitMs, signal, (budget) => send(url, { kind: 'release', ticket }, budget))
    if (answer.kind === 'refused' && !answer.isSilent) this.#wasReleaseRefused = true
    if (answer.kind !== 'granted') return
    const wasReleased = this.#isReleased
    this.#releases.add(ticket)
    // A silence of the voters is normally measured when they acknowledge the next heartbeat. No heartbeat is sent during a disarm, so the silence is
    // measured up to their releases instead. A release never extends the lease.
    if (this.#isReleased && !wasReleased && this.#sequence > 0)
      this.#recordSilence(this.#heard.quorumHeartbeat.sentAt, clock.now())
    if (this.#isReleased) this.#finish('disarmed')
  }

  /** Gives the leader key a new version, so that a revocation fails. `isDcsRestorable` is true for every DCS but the built-in Raft. */
  async #rewriteLock(): Promise<void> {
    const { lock, guard, log, isDcsRestorable } = this.#c
    // If the DCS rewrites the leader key but its answer is lost, the voters cannot revoke the key, and this server stays suspended. That is likely
    // with the built-in Raft when the voters are silent, because Raft runs on their hosts. So Raft must answer a read before the rewrite is sent.
    // With an external DCS that read is skipped, because little time is left before the guard suspends the server.
    const mayLoseAnswer = !isDcsRestorable && !this.isInherited && this.isUnheard
    const ping = mayLoseAnswer ? await withDcsBudget(this.#c, (budget) => lock.ping(budget)) : null
    if (this.#end !== null) return
    const outcome =
      ping === null || ping.kind === 'done'
        ? await withDcsBudget(this.#c, (budget) => lock.rewriteLock(this.#lockVersion, budget))
        : ({ kind: 'unknown', reason: ping.reason } as const)
    if (this.#end !== null) return
    if (outcome.kind === 'done') this.#finish('disarmed')
    // A refusal means that the leader key is gone or has changed. If the peer lease still holds, the voters cannot have revoked the key, so the
    // cycle deals with the lost key as it does without fast failover.
    else if (outcome.kind === 'refused') this.#finish(guard.hasExpired() ? 'lost' : 'disarmed')
    else if (!this.#hasLoggedFailure) {
      this.#hasLoggedFailure = true
      log.warning(
        `Fast failover cannot be deactivated, PostgreSQL is suspended when its peer lease ends: ${outcome.reason}`,
      )
    }
  }

  #finish(end: EpochEnd): void {
    this.#end ??= end
    this.#ended.wake()
  }
}
