/**
 * Finds out whether a primary really enforces its `synchronous_standby_names` ("the names"). A backend waits for standbys only if a flag in shared
 * memory says that `synchronous_standby_names` is set. The checkpointer updates that flag when it handles a reload, which it does not while it syncs
 * files or is behind its schedule. Meanwhile the setting and pg_stat_replication show the new names, and commits are acknowledged without any
 * standby. Empty names take effect just as late.
 *
 * Invariant: names count as enforced only after a commit was seen waiting, or the checkpointer was seen asleep at a point where it has handled every
 * signal. A change from one non-empty value to another does not touch the flag.
 *
 * If the value was empty in between, a waiting commit can mislead in two ways. The checkpointer may have read the empty value, and be about to clear
 * the flag. Or the commit may be released already, and keep its wait event until it gets a CPU. So a waiting commit counts only if its statement
 * began after the checkpointer was seen outside a reload.
 */
import { STRICT_PLACEHOLDER } from '../../cluster/connections/standby-names.ts'
import { elapsedMs, type Instant, LONG_AGO } from '../../cluster/time.ts'
import { IDLE_CHECKPOINTER_WAITS } from '../../cluster/wal/checkpointer-waits.ts'
import type { Observation } from '../../ports/postgres-sql.ts'

/**
 * The wait events of an idle checkpointer. If wait events are not tracked, only the process's state counts: a checkpointer that syncs a file is
 * in uninterruptible sleep.
 */
const IDLE: readonly string[] = [...IDLE_CHECKPOINTER_WAITS, 'untracked']
/** During a reload the checkpointer has no wait event, except for the lock that guards the flag. */
const IN_RELOAD: readonly string[] = ['', 'SyncRep', 'SyncRepLock']
/**
 * The time after which the checkpointer is assumed to have got the reload signal, if the postmaster is never seen asleep, as in a storm of
 * connections. The postmaster signals its children one by one, so a session can show the new standby names before the checkpointer has the signal.
 * A postmaster that sleeps again has signalled them all.
 */
const SIGNAL_ARRIVED_MS = 100
/**
 * The least time from the first sight of new standby names until an idle checkpointer proves that they are enforced. A session that handles an
 * earlier reload can read the new file, and show the names, just before the agent signals the postmaster.
 */
const MIN_PROOF_MS = 10

/** The evidence with which a checkpointer begins when the agent sees it for the first time. */
const UNWATCHED_CHECKPOINTER = { since: LONG_AGO, doubt: 'unproven' } as const

/** The state is `S` for a sleeping process. A process that is stopped or waits for a CPU has another state, but keeps its last wait event. */
type ProcessLookup = (pid: number) => { readonly state: string; readonly parent: number } | null

/** What is known about one checkpointer since `synchronous_standby_names` was last seen to change between empty and not empty. */
interface Evidence {
  readonly checkpointer: number | null
  readonly hasNames: boolean
  /** When the standby names were first seen in their present state, empty or not. */
  readonly since: Instant
  /** When the postmaster was first seen asleep after `since`. By then it has signalled the checkpointer. */
  signalledAt: Instant | null
  /** When the checkpointer was first seen outside a reload after the names changed, by the server's clock. */
  outsideReloadAt: number | null
  /**
   * Why the flag may not agree with the names. `reload pending`: they have changed, and the checkpointer may not know yet. `unproven`: the agent has
   * not watched this checkpointer before.
   */
  doubt: Observation['syncDoubt']
}

export class SyncEnforcement {
  readonly #process: ProcessLookup
  #evidence: Evidence | null = null
  #wereEmptied = false

  constructor(lookup: ProcessLookup) {
    this.#process = lookup
  }

  /** Call this when the agent writes empty standby names. The checkpointer may read them although no observation ever shows them. */
  recordNamesEmptied(): void {
    this.#wereEmptied = this.#evidence?.hasNames === true
  }

  /**
   * Adds `syncDoubt` to an observation if commits may not wait although the names are set, and `mayWaitWithoutNames` in the opposite case. It also
   * hides the WAL receiver with which the agent itself releases waiting commits (commit-release.ts).
   */
  annotate(found: Observation, now: Instant): Observation {
    const receivers = found.walSenders.filter(({ applicationName }) => applicationName === STRICT_PLACEHOLDER)
    const seen = { ...found, walSenders: found.walSenders.filter((one) => !receivers.includes(one)) }
    const evidence = this.#evidenceFor(seen, now)
    // A commit that waits although the names are empty shows that the flag is still set.
    if (!evidence.hasNames && seen.commitsWaitFor === 'standby') evidence.doubt = 'reload pending'
    if (evidence.doubt && this.#isProven(evidence, seen, now)) evidence.doubt = undefined
    const { checkpointer, hasNames, doubt } = evidence
    if (!hasNames)
      return doubt === 'reload pending' && checkpointer !== null ? { ...seen, mayWaitWithoutNames: true } : seen
    // While the WAL sender of the agent's own receiver has a `sync_priority`, that receiver can confirm commits in place of a real standby.
    if (receivers.some(({ syncPriority }) => syncPriority > 0)) return { ...seen, syncDoubt: 'reload pending' }
    return doubt ? { ...seen, syncDoubt: doubt } : seen
  }

  /** Returns the evidence so far. It begins anew for another checkpointer, and when the names have changed between empty and not empty. */
  #evidenceFor(seen: Observation, now: Instant): Evidence {
    const [checkpointer, hasNames] = [seen.activity?.checkpointerPid ?? null, seen.synchronousStandbyNames !== '']
    const known = this.#evidence
    if (known?.checkpointer === checkpointer && known.hasNames === hasNames && !this.#wereEmptied) return known
    this.#wereEmptied = false
    const isSameCheckpointer = known?.checkpointer === checkpointer
    const start = isSameCheckpointer ? ({ since: now, doubt: 'reload pending' } as const) : UNWATCHED_CHECKPOINTER
    this.#evidence = { checkpointer, hasNames, signalledAt: null, outsideReloadAt: null, ...start }
    return this.#evidence
  }

  /** Whether this observation proves that the flag agrees with the names, by an idle checkpointer or by a commit that waits. */
  #isProven(evidence: Evidence, seen: Observation, now: Instant): boolean {
    const { checkpointerWait, serverTime = null, newestWaitingCommit } = seen.activity ?? {}
    const checkpointer = evidence.checkpointer === null ? null : this.#process(evidence.checkpointer)
    const isIdle = IDLE.includes(checkpointerWait ?? '') && checkpointer?.state === 'S'
    const isSignalled = evidence.signalledAt !== null && seen.at >= evidence.signalledAt
    if (isIdle && elapsedMs(evidence.since, seen.at) >= (isSignalled ? MIN_PROOF_MS : SIGNAL_ARRIVED_MS)) return true
    if (checkpointer && this.#process(checkpointer.parent)?.state === 'S') evidence.signalledAt ??= now
    if (!evidence.hasNames) return false
    // If the checkpointer cannot be seen, any waiting commit has to do as proof.
    if (evidence.checkpointer === null) return seen.commitsWaitFor === 'standby'
    // An observation over another connection may have begun before the standby names were set, and then does not count.
    if (!IN_RELOAD.includes(checkpointerWait ?? '') && seen.at >= evidence.since)
      evidence.outsideReloadAt ??= serverTime
    return (newestWaitingCommit ?? 0) > (evidence.outsideReloadAt ?? Number.POSITIVE_INFINITY)
  }
}
