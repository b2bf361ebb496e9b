import { isObject } from '../text/json.ts'
import type { DivergedWal } from '../wal/diverged-wal.ts'
import type { LongActionKind } from './long-action.ts'
import type { FailoverBlocker, StallCause } from './progress.ts'
import type { HandoverReason } from './routing.ts'

/**
 * The journal records what each cycle has seen, asked, decided and done, so that `matriarchctl why` can explain an incident. These types list those
 * steps by kind and name, each with its details.
 *
 * The names and details are stored in files and served by `GET /journal`, where other versions read them. `matriarchctl why` prints a step that it
 * does not know unchanged. So you may add names and details, but must not change the meaning of old ones. Positions are WAL offsets in bytes, and
 * fields that end in `Ms` are milliseconds.
 */

/** What the agent noticed. A step of type `null` has no details. */
export type Seen = {
  /** The leader key changed hands, as this member saw it. `null`: no member holds the key. `wasShutDown`: the old leader stopped PostgreSQL cleanly. */
  readonly leader: {
    readonly from: string | null
    readonly to: string | null
    readonly ttlMs: number
    readonly wasShutDown?: true
  }
  /**
   * The member that holds the leader key, or held it last. The agent records this at its first read of the DCS after it has started, and after a
   * read has failed. Since release 5.4.
   */
  readonly 'last leader': { readonly member: string; readonly hasKey: boolean }
  /**
   * A primary in a synchronous mode records when its commits begin or cease to wait. `doWait` is derived from the server's settings, as far as the
   * agent can see them.
   */
  readonly 'commits wait for a standby': { readonly timeline: number; readonly doWait: boolean }
  /** `stalledMs` counts from the first cycle that saw the stall, which may be up to `loop_wait` after it began. */
  readonly 'synchronous standby stalled': {
    readonly member: string
    readonly stalledMs: number
    readonly lagBytes: number
  }
  /** `pause` has changed in the dynamic configuration while this agent ran. */
  readonly pause: { readonly isPaused: boolean }
  readonly 'standby caught up': { readonly member: string }
  readonly 'promotion stalled': { readonly stalledMs: number; readonly pendingBytes: number }
  /** The server has left recovery. This is recorded only after a slow promotion, whose long action had already stopped waiting for it. */
  readonly 'promotion finished': null
  /**
   * This member has not yet set its data aside for `demote-cluster --rejoin`. `isFirst`: no other member has either. `hasNewLeader`: a member that
   * has done so is the leader.
   */
  readonly 'rejoin of the site': { readonly isFirst: boolean; readonly hasNewLeader: boolean }
  readonly 'store unreachable': { readonly reason: string }
  readonly 'PostgreSQL is not running': {
    readonly role: string
    readonly state: string
    readonly holdsLock: boolean
  }
  /** The postmaster has replaced all its children, as it does when one of them has crashed. */
  readonly 'backend crashed': null
  /** The lease had ended, so the lease guard has fenced the server. `at` is when, in milliseconds since 1970. The agent learns of it only later. */
  readonly 'lease guard struck': { readonly at: number; readonly pid: number }
  /** The guard had suspended PostgreSQL. If `lost`, the leader key was gone and the server was killed. Otherwise the server was resumed. */
  readonly 'peer lease expired': { readonly because: string; readonly lost: boolean }
  /** A voter has reported that it revoked the leader key. This member records that too, because the voter's journal may be unreadable later. */
  readonly 'leader key revoked': { readonly leader: string }
  /** The `failover` key as it is stored: `member` is the candidate. */
  readonly 'failover request': {
    readonly leader?: string
    readonly member?: string
    readonly scheduled_at?: string
    readonly recovery?: boolean
  }
  /** A client asks for a change. `by` is the user whose password it gave, and `from` is its address. */
  readonly 'REST request': {
    readonly request: string
    readonly by: string | null
    readonly from: string
    /** The operation that a restart is part of, such as a restore. */
    readonly for?: RestartPurpose
  }
  /** Each change of this member's problems is recorded. An empty list means that all are resolved. */
  readonly problems: { readonly texts: readonly string[]; readonly codes?: readonly string[] }
  /** `forMs`: how long the stall had lasted when the agent recognized it. */
  readonly 'stall began': StallDetail
  /** `forMs`: how long the stall lasted in total. */
  readonly 'stall ended': Omit<StallDetail, 'detail'>
  /** The DCS has no `initialize` key, but the cluster may already have data, so this member does not bootstrap a new one. */
  readonly 'no initialize key, yet there may be data': { readonly member: string | null }
}

type StallDetail = { readonly cause: StallCause; readonly forMs: number; readonly detail: string }

/** Values of `for` in the query of `POST /restart`. */
export const RESTART_PURPOSES = ['restore', 'failed-restore'] as const
export type RestartPurpose = (typeof RESTART_PURPOSES)[number]

/** The agent's requests for the leader lock. */
export type Asked = {
  readonly 'acquire lock': StoreAnswer
  /** The member that has just bootstrapped the cluster takes the lock this way. */
  readonly 'take lock': StoreAnswer
  readonly 'renew lock': StoreAnswer
}

/**
 * The DCS's answer to a request for the leader lock. `asSynchronous` means that the `sync` key named this member when it acquired the lock, and that
 * no manual failover or switchover was pending.
 */
type StoreAnswer =
  | { readonly answer: 'done'; readonly tookMs: number; readonly asSynchronous?: true }
  | { readonly answer: 'refused' | 'unknown'; readonly reason: string }

/** What the agent decided, apart from the rule that ended its cycle. */
export type Decided = {
  /** This member does not take the free lock. `rule` names one of the rules in src/ha/leadership. */
  readonly 'stand back': { readonly because: string; readonly rule: string }
  /** `leader` and `candidate` are the names that the operator gave. */
  readonly 'refuse request': {
    readonly because: string
    readonly leader: string | null
    readonly candidate: string | null
  }
  readonly 'fail over stalled primary': StallDetail
  readonly 'keep stalled primary': { readonly cause: StallCause; readonly blockedBy: FailoverBlocker }
  readonly 'history diverged': HistoryComparison
  readonly 'history is a prefix of the leader': HistoryComparison
}

/** A member's WAL history beside the leader's. `switchpoint` is where the leader left the member's timeline. */
type HistoryComparison = {
  readonly because: string
  readonly localTimeline: number
  readonly localLsn: number | null
  readonly leaderTimeline: number
  readonly switchpoint: number | null
}

/** What the agent did, or began to do. */
export type Done = {
  readonly 'start agent': { readonly version: string }
  readonly 'begin action': ActionDetail
  readonly 'end action': ActionDetail & { readonly tookMs: number; readonly failed?: true }
  readonly 'accept request': { readonly action: string; readonly candidate: string | null }
  /** `because` is `null` if the request has expired. */
  readonly 'dismiss request': { readonly because: string | null }
  readonly demote: { readonly mode: string }
  /** `routers` counts the routers that were asked to hold their clients, `held` those with no open transaction, and `open` the open transactions. */
  readonly 'let clients wait': {
    readonly because: HandoverReason
    readonly routers: number
    readonly held: number
    readonly open: number
    readonly tookMs: number
  }
  readonly 'stop PostgreSQL': { readonly mode: string; readonly outcome: string; readonly tookMs: number }
  readonly 'stop PostgreSQL for shutdown': { readonly outcome: string; readonly releasedEarly: boolean }
  /** In fast failover, `voters` consented to the revocation. `silentMs` is the time since the last heartbeat of `leader`. */
  readonly 'revoke leader key': {
    readonly leader: string
    readonly voters: readonly string[]
    readonly silentMs: number
  }
  readonly 'delete leader key': { readonly outcome: string }
  readonly 'archive the shutdown checkpoint': { readonly archived: boolean }
  readonly restart: null
  readonly promote: { readonly outcome: string; readonly timeline: number }
  readonly 'terminate sessions blocking replay': { readonly pids: readonly number[] }
  readonly 'undo ALTER SYSTEM': { readonly parameter: string; readonly value: string }
  /** A cluster that named no mode has got the default. `removed` has the settings that had been without effect. */
  readonly 'turn on quorum commit': { readonly removed: readonly string[] }
  readonly 'reserve timeline': { readonly timeline: number; readonly outcome: string }
  /** This member has created the `initialize` key, and so is the one that bootstraps the cluster. */
  readonly 'win initialize': null
  readonly 'open new cluster': { readonly systemIdentifier: string; readonly leader: string }
  readonly clone: { readonly source: string; readonly cloned: boolean }
  readonly pg_rewind: { readonly source: string; readonly outcome: string; readonly reason?: string }
  readonly 'save diverged WAL': DivergedWal
  /** WAL of this member that the leader lacks is discarded. */
  readonly 'throw away WAL': {
    readonly timeline: number
    readonly from: number | null
    readonly to: number
    readonly bytes: number | null
    readonly by: string
  }
  /** `from`, `to`: the old and the new major version. `because`: why the upgrade was called off. */
  readonly 'upgrade in place': {
    readonly phase: 'upgraded' | 'returned' | 'called off'
    readonly from: number
    readonly to: number
    readonly because: string | null
  }
  /** This cluster is the old or the new cluster of a major upgrade, and was opened or closed to clients. */
  readonly 'admit clients': { readonly isOpen: boolean }
  readonly 'keep the data': { readonly because: string }
  /** The primary has lost the DCS, and has asked the members whether it may go on. `end failsafe` releases them from that consent. */
  readonly 'ask failsafe': { readonly asked: readonly string[]; readonly accepted: readonly string[] }
  readonly 'end failsafe': { readonly asked: readonly string[]; readonly released: readonly string[] }
  readonly 'write sync key': {
    readonly leader: string | null
    readonly voters: readonly string[]
    readonly quorum: number
    readonly outcome: string
  }
  readonly 'set synchronous_standby_names': { readonly text: string | null }
}

/** `text` is the action's name in the log. */
type ActionDetail = { readonly action: LongActionKind; readonly text: string }

/**
 * The verdict on a member that might take over. `fit` means that it could. `primary` means that it runs as a primary, and `passed-over` that it is on
 * a timeline which the cluster has skipped. `ahead`, `behind` and `equal` compare its WAL with that of the member that judges; with equal WAL, a
 * higher `failover_priority` or the preferred site breaks the tie. `not-allowed` is for `nofailover`, and `too-few-votes` for a quorum election that
 * too few standbys answer.
 */
export type Verdict =
  | 'fit'
  | 'unreachable'
  | 'primary'
  | 'passed-over'
  | 'ahead'
  | 'behind'
  | 'equal'
  | 'equal-with-priority'
  | 'equal-in-preferred-site'
  | 'not-allowed'
  | 'watchdog-failed'
  | 'not-synchronous'
  | 'too-few-votes'
  | 'too-far-behind'
  | 'old-timeline'

/** `lsn` and `timeline` belong to the candidate, and `ownLsn` to the member that judged it. */
export type Position = {
  readonly lsn?: number
  readonly ownLsn?: number
  readonly timeline?: number | null
}

/** Every named step, by its kind. */
export interface JournalSteps {
  readonly saw: Seen
  readonly asked: Asked
  readonly decided: Decided
  readonly did: Done
}

/** The union of `{ kind, what, detail }` over all steps of one kind. */
type Step<K extends keyof JournalSteps> = {
  readonly [W in keyof JournalSteps[K]]: {
    readonly kind: K
    readonly what: W
    readonly detail: JournalSteps[K][W]
  }
}[keyof JournalSteps[K]]

/** The WAL position that another member reported. */
interface MemberAsked {
  readonly kind: 'asked'
  readonly what: `status of ${string}`
  readonly detail:
    | { readonly answer: 'unreachable' }
    | { readonly lsn: number; readonly inRecovery: boolean; readonly timeline: number | null }
}

/** Whether a step is a `MemberAsked`, or a summary of several, and no request for the leader lock. */
export function isMemberAsked({ kind, detail }: { readonly kind: string; readonly detail?: unknown }): boolean {
  if (kind !== 'asked' || !isObject(detail)) return false
  return 'lsn' in detail || detail['answer'] === 'unreachable' || detail['answer'] === 'reachable'
}

/** `what` is the member that might take over. */
interface MemberConsidered {
  readonly kind: 'considered'
  readonly what: string
  readonly detail: { readonly verdict: Verdict } & Position
}

/** One step, as the HA code records it. */
export type JournalEvent = Step<'saw'> | Step<'asked'> | Step<'decided'> | Step<'did'> | MemberAsked | MemberConsidered

/** The remaining arguments of a call that records a step: its details, or none if the step has no details. */
export type Details<T> = T extends null ? readonly [] : readonly [detail: T]
