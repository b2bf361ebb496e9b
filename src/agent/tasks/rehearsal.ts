import { withDistance } from '../../cluster/distance.ts'
import type { Member } from '../../cluster/keys/member.ts'
import { leaderMember, lockOwner } from '../../cluster/keys/view.ts'
import { memberAddress } from '../../cluster/reports/member-rows.ts'
import { accessRulesOf, BY_ROLE, possibleUpstreams, type RehearsedLogin } from '../../cluster/reports/rehearsal.ts'
import { backoff, elapsedMs, type Instant, LONG_AGO, later } from '../../cluster/time.ts'
import type { Config } from '../../config/types.ts'
import type { Ha } from '../../ha/world.ts'
import { withBudget } from '../../ports/clock.ts'
import type { TaskOutcome } from '../../ports/scheduler.ts'
import { upstreamKeywords } from '../../postgres/connection/credentials.ts'
import { type TrialLoginResult, tryReplicationLogin } from '../../postgres/connection/trial-login.ts'
import { hasAccessByRole } from '../../postgres/monitoring/access-rules.ts'
import type { SqlSessions } from '../../postgres/sessions/sql-sessions.ts'

const MINUTE = 60_000
const LOGIN_MS = 5000
/** A server that has just appeared is left alone for this long, which keeps the logins out of a switchover. */
const FIRST_DELAY_MS = 3000
/** The time that a peer gets to apply new access rules. */
const APPLY_MS = 2000
/** The `xmin` of a role's row changes with each ALTER ROLE. */
const ROLE_VERSION = 'SELECT xmin::text AS version FROM pg_catalog.pg_authid WHERE rolname = $1'
const NOT_TRIED: TrialLoginResult = { outcome: 'untried', error: 'it has not been tried yet' }
/** A login to a standby proves nothing if its pg_hba rules change when it is promoted. */
const NOT_TESTABLE: TrialLoginResult = { outcome: 'untried', error: 'the access rules depend on the role' }

interface Parts {
  readonly ha: Pick<Ha, 'name' | 'clock' | 'memory' | 'log'>
  readonly config: () => Config
  readonly sql: Pick<SqlSessions, 'connector' | 'query' | 'lastObserved'>
  readonly roundTripMs: () => number
  readonly signal: AbortSignal
}

/** A member that could become this member's upstream, and the state of the trial logins to it. */
interface Peer {
  member: Member
  last: TrialLoginResult
  triedAt: Instant | null
  dueAt: Instant
  /** How often in a row the login has had the same outcome. */
  repeats: number
  running: Promise<void> | null
  /** What can cure a refusal, as it was last seen: the dynamic configuration, and whether this member streams from the peer. */
  circumstances?: string
}

/**
 * Tries the replication logins that this member would need after a change of leader, so that a wrong password or pg_hba rule shows before a
 * failover. Invariant: it has at most one login to each peer at a time. Unless a user asks or reloads, a login that has passed is repeated
 * only after a minute.
 */
export class Rehearsal {
  readonly #parts: Parts
  #peers = new Map<string, Peer>()
  /** The version of the replication role's row, while its password is refused. */
  #roleVersion: unknown = null

  constructor(parts: Parts) {
    this.#parts = parts
  }

  /** The last result for each possible upstream. Reading it starts no login. */
  get logins(): readonly RehearsedLogin[] {
    const now = this.#parts.ha.clock.now()
    return [...this.#peers.values()].map(({ member, last: { outcome, error }, triedAt }) => ({
      member: member.name,
      outcome,
      error,
      ageMs: triedAt === null ? null : elapsedMs(triedAt, now),
      isStreaming: this.#streamsFrom(member),
    }))
  }

  /** A reload may have brought another password or certificate, so the next run tries every login. */
  reloaded(): void {
    for (const peer of this.#peers.values()) void Promise.allSettled([peer.running]).then(() => (peer.dueAt = LONG_AGO))
  }

  /** Tries the login to one member, or to all, whatever its backoff. */
  async tryNow(member?: string): Promise<readonly RehearsedLogin[]> {
    const isAsked = (name: string): boolean => name === (member ?? name)
    const asked = this.#currentPeers().filter((peer) => isAsked(peer.member.name))
    await Promise.all(asked.map((peer) => this.#startOrJoinLogin(peer)))
    return this.logins.filter((one) => isAsked(one.member))
  }

  /** Tries the logins that are due. During a change of leader it tries none, because the standbys then need the WAL senders. */
  async runDue(): Promise<TaskOutcome> {
    const { clock, memory } = this.#parts.ha
    const peers = this.#currentPeers()
    const role = memory.store.view && leaderMember(memory.store.view)?.data.role
    if (role !== 'primary' && role !== 'standby_leader') return {}
    for (const peer of peers) this.#retryIfChanged(peer)
    await Promise.all(peers.filter(({ dueAt }) => dueAt <= clock.now()).map((peer) => this.#startOrJoinLogin(peer)))
    await this.#retryAfterAlterRole(peers.filter(({ last }) => last.isBadPassword))
    const leftMs = Math.min(...peers.map(({ dueAt }) => elapsedMs(clock.now(), dueAt)))
    // A login that is due before the next cycle gets a run of its own (`repeatMs`). Otherwise it would be late by up to `loop_wait`.
    return leftMs < memory.settings.loopWaitMs ? { repeatMs: Math.max(1, Math.ceil(leftMs)) } : {}
  }

  /**
   * Updates the peers from the last view and returns them. A server that has stopped is forgotten, and one with a new address counts as new. While
   * the DCS does not answer, the peers stay as they were.
   */
  #currentPeers(): readonly Peer[] {
    const { name, clock, memory } = this.#parts.ha
    const { view } = memory.store
    if (!view) return [...this.#peers.values()]
    const dueAt = later(clock.now(), FIRST_DELAY_MS)
    const peers = possibleUpstreams(view, name).map((member): Peer => {
      const known = this.#peers.get(member.name)
      if (known?.member.data.connUrl === member.data.connUrl) return Object.assign(known, { member })
      return { member, last: NOT_TRIED, triedAt: null, dueAt, repeats: 0, running: null }
    })
    this.#peers = new Map(peers.map((peer) => [peer.member.name, peer]))
    return peers
  }

  /** A refusal must not outlast its repair by a whole backoff. A rejected password keeps its backoff, because repeating it can lock the account. */
  #retryIfChanged(peer: Peer): void {
    const { clock, memory } = this.#parts.ha
    if (peer.last.outcome !== 'refused' || peer.last.isBadPassword) return
    const before = peer.circumstances
    peer.circumstances = JSON.stringify([memory.store.view?.config?.document, this.#streamsFrom(peer.member)])
    if (peer.circumstances === before || before === undefined) return
    peer.repeats = 0
    peer.dueAt = later(clock.now(), APPLY_MS)
  }

  #startOrJoinLogin(peer: Peer): Promise<void> {
    peer.running ??= this.#logIn(peer).finally(() => (peer.running = null))
    return peer.running
  }

  async #logIn(peer: Peer): Promise<void> {
    const { clock, log } = this.#parts.ha
    const [begunAt, before] = [clock.now(), peer.last]
    const trial = await this.#trial(peer.member)
    const isRepeated = trial.outcome === before.outcome && trial.isBadPassword === before.isBadPassword
    peer.repeats = isRepeated ? peer.repeats + 1 : 0
    peer.last = trial
    peer.triedAt = trial === NOT_TESTABLE ? null : begunAt
    peer.dueAt = later(begunAt, pauseAfter(trial, peer.repeats))
    if (trial.outcome === 'refused' && trial.error !== before.error)
      log.warning(`A new replication connection to ${peer.member.name} would fail: ${trial.error}`)
  }

  async #trial(member: Member): Promise<TrialLoginResult> {
    const { ha, config, sql, signal } = this.#parts
    const { view } = ha.memory.store
    const { postgresql } = config()
    // A member publishes `BY_ROLE` if its pg_hba rules change with its role. One that publishes nothing is assumed to be configured like this one.
    const rules = accessRulesOf(member)
    const dependsOnRole = rules === null ? hasAccessByRole(postgresql) : rules === BY_ROLE
    if (dependsOnRole && !(view && lockOwner(view) === member.name)) return NOT_TESTABLE
    const keywords = upstreamKeywords({ kind: 'member', member }, postgresql.replication, config())
    if (!keywords) return { outcome: 'untried', error: 'the member publishes no address' }
    return withBudget(ha.clock, withDistance(LOGIN_MS, 'login', this.#parts), signal, (budget) =>
      tryReplicationLogin(sql.connector, keywords, this.#streamsFrom(member), budget),
    )
  }

  /**
   * Retries the logins whose password was rejected as soon as the replication role has changed, despite their backoff. An ALTER ROLE reaches this
   * server by replication, so a repaired password is noticed without another rejected login.
   */
  async #retryAfterAlterRole(withBadPassword: readonly Peer[]): Promise<void> {
    const { config, sql, signal } = this.#parts
    const before = this.#roleVersion
    this.#roleVersion = null
    if (withBadPassword.length === 0) return
    const outcome = await sql.query(ROLE_VERSION, [config().postgresql.replication.username], signal)
    this.#roleVersion = outcome.kind === 'rows' ? (outcome.rows[0]?.['version'] ?? 'no role') : before
    if (before === null || before === this.#roleVersion) return
    // The pause lets the other servers replay the change too.
    for (const peer of withBadPassword) peer.dueAt = later(this.#parts.ha.clock.now(), 1000)
  }

  #streamsFrom(member: Member): boolean {
    const receiver = this.#parts.sql.lastObserved?.walReceiver
    const { host, port } = memberAddress(member)
    return receiver?.status === 'streaming' && `${receiver.sender?.host}:${receiver.sender?.port}` === `${host}:${port}`
  }
}

/** Only a rejected password can lock an account, so other failures are tried again sooner, and at least once a minute. */
function pauseAfter({ outcome, isBadPassword }: TrialLoginResult, repeats: number): number {
  if (isBadPassword) return backoff(MINUTE, 10 * MINUTE, repeats)
  return outcome === 'refused' || outcome === 'unanswered' ? backoff(5000, MINUTE, repeats) : MINUTE
}
