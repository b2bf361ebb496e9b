/**
 * The ports of fast failover (docs/development/peer-lease.md). The primary may write only while enough voters, its replicas and perhaps a Raft
 * witness, acknowledge its heartbeats. That is the peer lease. When it ends, the lease guard, a separate process, suspends the primary. The voters
 * may then revoke (delete) the leader key, so that an election need not wait for `ttl`.
 */
import type { Member } from '../cluster/keys/member.ts'
import type {
  EchoSession,
  FastFailoverState,
  LeaseTerms,
  PeerLeaseAnswer,
  PeerLeaseRequest,
} from '../cluster/keys/peer-lease.ts'
import type { Version } from '../cluster/keys/stored.ts'
import type { ClusterView } from '../cluster/keys/view.ts'
import type { SilenceReport } from '../cluster/silences.ts'
import type { Instant } from '../cluster/time.ts'
import type { Budget } from './clock.ts'
import type { Lease, StoreOutcome } from './dcs.ts'

/**
 * The leader key decides the races of fast failover. If the primary rewrites a version of the key while a voter revokes that same version, at
 * most one of the two requests is `done`.
 */
export interface RevocableLock {
  /** The version of the leader key, if this member knows without asking the DCS that it holds the key. */
  ownLockVersion(): Version | null
  /** A read that changes nothing. `done`: the DCS has answered it. */
  ping(budget: Budget): Promise<StoreOutcome>
  /** Asks the DCS itself, never only a cache, so `done` shows that it works. The members may come from the cache. It changes nothing. */
  latestView(budget: Budget): Promise<StoreOutcome<ClusterView>>
  /**
   * Gives our leader key a new version; never creates it. `refused`: it is gone or another member's.
   * @param replaces the version of the leader key that this member last announced to the voters
   */
  rewriteLock(replaces: Version | null, budget: Budget): Promise<StoreOutcome<Version>>
  /** Deletes another member's leader key at that version. `refused`: it has another version, or is gone. */
  revokeLock(leader: string, version: Version, budget: Budget): Promise<StoreOutcome>
}

/**
 * Controls the lease guard in fast failover. The guard suspends a PostgreSQL that is bound to it when the peer lease ends, even if the agent
 * hangs or has died.
 */
export interface PeerGuard {
  /**
   * Takes over the server that an earlier agent process left bound to the guard.
   * @returns `null` if there is no such server. `terms` is `null` if they cannot be read.
   */
  inherit(): Promise<{ readonly terms: LeaseTerms | null } | null>
  /**
   * Binds the running postmaster to the guard, which suspends it at `until` unless the lease is extended.
   * @param killAfterMs how long it may stay suspended
   * @param terms describe the lease and its voters, and are kept for `inherit`
   * @returns the reason for a failure, or `null` once the postmaster is bound
   */
  bind(until: Instant, killAfterMs: number, terms: LeaseTerms): Promise<string | null>
  /** Replaces the terms that are kept for `inherit`. */
  saveTerms(terms: LeaseTerms): void
  /** Never shortens the lease. */
  extend(until: Instant): void
  /**
   * Checks that the guard runs, and that the running postmaster is the bound one.
   * @param byPid it suffices that a process with the bound ID exists. PostgreSQL starts no second postmaster in that case either.
   */
  isWatching(byPid?: boolean): boolean
  /** Uses the guard's own clock, which keeps counting while the host is suspended. */
  hasExpired(): boolean
  /** Returns the time since the lease ended, by the guard's clock. It is 0 or less while the lease runs. */
  expiredForMs(): number
  /** Ends the guard's watch over the server, and resumes the server if it is suspended. */
  unbind(): Promise<void>
  /** Kills the bound server without resuming it. */
  kill(): Promise<void>
}

/** An echo is an SQL statement by which the lease guard renews the peer lease against one voter's PostgreSQL (docs/development/peer-lease.md). */
export interface EchoTerms {
  /** The voter's position in the `LeaseTerms`. */
  readonly voter: number
  readonly intervalMs: number
  /** How long the lease lasts after an answered echo was sent. */
  readonly leaseMs: number
  /** For how long echoes may stand in for the agent's heartbeats. */
  readonly graceMs: number
}

/** The session in which the guard sends echoes to one voter. It outlives the agent, and ends when the guard is unbound. */
export interface Echo {
  readonly session: EchoSession
  /**
   * Lets the guard send echoes for `graceMs`, beginning at `from`. A later call replaces that time.
   * @param leaseEnd the end of the lease that the voter's agent has granted
   */
  permit(from: Instant, leaseEnd: Instant): void
  /** No echo is sent after this call. */
  close(): void
}

/** What a voter sees of the guard's session in its own PostgreSQL. While `mark` keeps changing, the guard may be renewing the lease. */
export type EchoSessionState =
  /** `mark` is a fingerprint of the session's activity. It changes before the session answers a statement. */
  { readonly kind: 'seen'; readonly mark: string } | { readonly kind: 'gone' | 'unknown' }

export interface EchoSessions {
  /** Logs in to a voter's PostgreSQL for the bound guard. @returns the reason, if that fails */
  open(member: Member, terms: EchoTerms): Promise<Echo | string>
  /** Reads the state of the guard's session on this member's PostgreSQL. */
  inspect(session: EchoSession, signal: AbortSignal): Promise<EchoSessionState>
  terminate(session: EchoSession, signal: AbortSignal): Promise<void>
}

/** Sends one request to another member, without retries. A missing answer counts as a refusal, with the transport error as its reason. */
export type SendPeerLease = (apiUrl: string, request: PeerLeaseRequest, budget: Budget) => Promise<PeerLeaseAnswer>

/** A former leader whose PostgreSQL has answered although its lease guard should have suspended it by then. */
export interface UnfencedLeader {
  readonly primary: Member
  readonly answeredAt: Instant
  /** Echoes to the other voters may have kept the peer lease running when the server answered (`fast_failover_agent_grace`). */
  readonly mayBeInGrace?: boolean
}

/** What the cycle sees of fast failover. */
export interface FastFailoverHooks {
  /** Returns the state for the member key, or `null` if the setting is off. */
  state(): FastFailoverState | null
  /** The longest gaps between heartbeats in the last 24 hours. `null` if this member is not the leader, or has sent no heartbeats. */
  silences(): SilenceReport | null
  /**
   * The voters that have not answered heartbeats for a whole timeout. Half of the timeout suffices if too few other voters are left to renew the
   * lease. A synchronous standby whose WAL receiver hangs counts as lost too.
   */
  lostVoters(): readonly string[]
  /**
   * Disarms fast failover before PostgreSQL is started, because the guard would not know the new postmaster.
   * @returns false if the voters may still revoke the lock
   */
  allowsLaunch(): Promise<boolean>
  /**
   * If the DCS may have been restored, a suspended primary resumes only once the other members have answered that none of them was promoted. This
   * names those whose answer is missing; `null`: the primary does not wait.
   */
  awaitedBeforeResuming(): string | null
  /**
   * Names the former leader whose leader key was just revoked. For a few seconds the revocation proves that its server is fenced. At other times the
   * result is `null`.
   */
  revokedLeader(): string | null
  /** The former leader if its server has answered after its peer lease had ended, so that no lease guard has suspended it. */
  unfencedLeader(): UnfencedLeader | null
  /** Waits until a former leader's server that still runs has had the time to answer. A lost host causes no wait. */
  awaitFenceCheck(signal: AbortSignal): Promise<void>
  /** Runs `write`, which creates the leader key, once no peer lease binds this member's server. */
  gateCreation(budget: Budget, write: () => Promise<StoreOutcome<Lease>>): Promise<StoreOutcome<Lease>>
  /**
   * Runs `renew`, the renewal of the leader key, and reports its success only if the leader key cannot have been revoked. `mayCreate` tells `renew`
   * whether it may create a key that is missing.
   */
  gateRenewal(budget: Budget, renew: (mayCreate: boolean) => Promise<StoreOutcome<Lease>>): Promise<StoreOutcome<Lease>>
}
