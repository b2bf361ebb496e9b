/*
 * An observer (`matriarch observe`) runs beside Patroni, and exchanges heartbeats with the leader's observer as fast failover would. This file
 * records what one observer measures: the silences between heartbeats, and each change of leader.
 *
 * An uncertain figure is resolved against Matriarch. So the time that it would have saved in a failover (its *head start*) counts only from the last
 * heartbeat that arrived to the last read that still showed the old leader lock. And a silence between two heartbeats includes the time in which this
 * observer itself was stalled.
 */

import * as v from 'valibot'
import { pendingRequest } from '../cluster/keys/failover-request.ts'
import { type ClusterView, lockOwner } from '../cluster/keys/view.ts'
import type { ClusterSettings } from '../cluster/settings/settings.ts'
import { Silences } from '../cluster/silences.ts'
import * as s from '../cluster/text/schema.ts'
import { epochMs, parseTimestamp } from '../cluster/text/timestamp.ts'
import { elapsedMs, type Instant, later } from '../cluster/time.ts'

/** A longer time between two reads of the DCS counts as a gap in the observation. */
export const DCS_GAP_MS = 3000
/** Heartbeats that are missing for this long count as stopped. */
const STOPPED_MS = 1000
const CHANGES_MAX = 100

/**
 * The causes of a change of leader: a switchover or failover request; the end of the leader's PostgreSQL; another cause while host and
 * PostgreSQL were up; a host that fell silent; or none that was observed. If observers disagree, the one that comes first in this list wins.
 * For example, an observer that still heard the old leader refutes `silent`.
 */
export const CAUSES = ['requested', 'server_ended', 'other', 'silent', 'unobserved'] as const
export type Cause = (typeof CAUSES)[number]

const Duration = s.lazy(() => v.pipe(s.number, v.toMinValue(0), v.toMaxValue(1e12)))
const duration = s.or(Duration, 0)
const MemberName = s.lazy(() => s.line(1000, s.nonEmptyText))

export type LeaderChange = s.Output<typeof LeaderChange>
export const LeaderChange = s.lazy(() =>
  s.object({
    from: MemberName,
    to: MemberName,
    cause: s.or(v.picklist(CAUSES), 'unobserved'),
    /**
     * How much sooner a failover could have begun: the time from the old leader's last heartbeat, or from the end of its PostgreSQL, until its lock was
     * last seen. It is `null` if a Matriarch agent would have been no faster than Patroni.
     */
    headStartMs: s.orNull(v.pipe(s.number, v.finite())),
    agoMs: duration,
  }),
)

/** What one observer has measured. It has only durations and no times of day, because the clocks of hosts differ. */
export type Measured = s.Output<typeof Measured>
export const Measured = s.lazy(() =>
  s.object({
    runningMs: Duration,
    /** For this long the observer's own member led, so it received no heartbeats. */
    leadingMs: duration,
    /** For this long the observer has received heartbeats. */
    heartbeatMs: duration,
    dcsGapMs: duration,
    silences: s.atMost(CHANGES_MAX, s.listOf(s.object({ ms: duration, agoMs: duration }))),
    changes: s.atMost(CHANGES_MAX, s.listOf(LeaderChange)),
  }),
)

export type Heartbeat = s.Output<typeof Heartbeat>
export const Heartbeat = s.lazy(() =>
  s.object({
    /** Identifies the sender's process, so that its restart is not measured as a silence. */
    run: s.line(1000, s.nonEmptyText),
    /** For how long no postmaster has listened on the sender's host, or `null` if one does. */
    serverDownMs: s.orNull(v.pipe(s.number, v.finite())),
  }),
)

type Ending = Pick<LeaderChange, 'cause' | 'headStartMs'>

/** One member's time as leader, until another takes the lock. */
interface LeaderTerm {
  readonly leader: string
  /** When the last read was sent that showed this leader's lock. */
  lockSeenAt: Instant
  /** A switchover or failover request was due. */
  isRequested: boolean
  /** The last heartbeat from this leader's observer. */
  lastHeartbeat: { readonly at: Instant; readonly run: string } | null
  /** The leader's host has refused the connection for the next heartbeat. So the host is up, and only its observer has ended. */
  hasObserverEnded: boolean
  /** Since when the leader's PostgreSQL was down, and when a heartbeat last said so. */
  serverDown: { readonly since: Instant; readonly seenAt: Instant } | null
  /** Why the term ended. This is judged when the lock disappears, before the old leader can come back. */
  ending: Ending | null
}

export class Recorder {
  readonly #name: string
  readonly #startedAt: Instant
  readonly #silences = new Silences()
  readonly #changes: (Omit<LeaderChange, 'agoMs'> & { readonly at: Instant })[] = []
  #term: LeaderTerm | null = null
  #readAt: Instant
  #leadingMs = 0
  #dcsGapMs = 0

  constructor(name: string, now: Instant) {
    this.#name = name
    this.#startedAt = now
    this.#readAt = now
  }

  /** The last member that had the lock. */
  get leader(): string | null {
    return this.#term?.leader ?? null
  }

  /**
   * Records a read of the DCS. The term's ending is judged when its lock is first missed, and the change is recorded when another member has the
   * lock.
   * @param at when the read was sent
   */
  recordView(view: ClusterView, settings: ClusterSettings, at: Instant, wallMs: number): void {
    const sinceMs = elapsedMs(this.#readAt, at)
    this.#readAt = at
    if (sinceMs > DCS_GAP_MS) this.#dcsGapMs += sinceMs
    if (this.leader === this.#name) this.#leadingMs += sinceMs
    const owner = lockOwner(view)
    const term = this.#term
    if (term?.leader === owner) {
      Object.assign(term, { lockSeenAt: at, isRequested: isRequestDue(view, wallMs), ending: null })
      return
    }
    if (term) {
      term.isRequested ||= isRequestDue(view, wallMs)
      term.ending ??= endingOf(term, settings, at)
    }
    if (owner === null) return
    if (term?.ending && this.#changes.push({ from: term.leader, to: owner, ...term.ending, at }) > CHANGES_MAX)
      this.#changes.shift()
    const unheard = { lastHeartbeat: null, hasObserverEnded: false, serverDown: null, ending: null }
    this.#term = { leader: owner, lockSeenAt: at, isRequested: false, ...unheard }
  }

  /** @param answer `refused` means that the host answers, but not the member's observer */
  recordHeartbeat(from: string, answer: Heartbeat | 'refused', now: Instant): void {
    const term = this.#term
    if (term?.leader !== from) return
    if (answer === 'refused') {
      // Only a refusal soon after the last heartbeat counts. A later one may come from a host that was lost and has booted again.
      if (term.lastHeartbeat && elapsedMs(term.lastHeartbeat.at, now) < 2 * STOPPED_MS) term.hasObserverEnded = true
      return
    }
    if (term.lastHeartbeat?.run === answer.run) this.#silences.record(term.lastHeartbeat.at, now)
    term.lastHeartbeat = { at: now, run: answer.run }
    term.hasObserverEnded = false
    if (answer.serverDownMs !== null) term.serverDown = { since: later(now, -answer.serverDownMs), seenAt: now }
  }

  measured(now: Instant): Measured {
    const { observedMs, longest } = this.#silences.summary(now)
    const sinceMs = elapsedMs(this.#readAt, now)
    return {
      runningMs: elapsedMs(this.#startedAt, now),
      leadingMs: this.#leadingMs + (this.leader === this.#name ? sinceMs : 0),
      heartbeatMs: observedMs,
      dcsGapMs: this.#dcsGapMs + (sinceMs > DCS_GAP_MS ? sinceMs : 0),
      silences: longest.map(({ ms, endedAt }) => ({ ms, agoMs: elapsedMs(endedAt, now) })),
      changes: this.#changes.map(({ at, ...change }) => ({ ...change, agoMs: elapsedMs(at, now) })),
    }
  }
}

/** Whether a switchover or failover request is pending, and is unscheduled or has reached its time. */
function isRequestDue(view: ClusterView, wallMs: number): boolean {
  const request = pendingRequest(view.failover)
  const scheduled = request?.scheduledAt ? parseTimestamp(request.scheduledAt) : null
  return request !== null && ((scheduled && epochMs(scheduled)) ?? 0) <= wallMs
}

/** Judges why a leader has lost the lock, and how much sooner an agent would have failed over. */
function endingOf(term: LeaderTerm, settings: ClusterSettings, now: Instant): Ending {
  const { lastHeartbeat, serverDown, lockSeenAt } = term
  const verdict = (cause: Cause, ms: number | null): Ending => ({ cause, headStartMs: settings.paused ? null : ms })
  // How long the lock outlasted the last heartbeat. It is infinite, and so proves no lost host, if none arrived or only the leader's observer has
  // ended.
  const silentMs =
    lastHeartbeat && !term.hasObserverEnded ? elapsedMs(lastHeartbeat.at, lockSeenAt) : Number.POSITIVE_INFINITY
  // The lock of a lost host expires after `ttl`, or somewhat later if the DCS servers elect a leader of their own meanwhile. So a silence of up to
  // twice `ttl` counts as a lost host.
  if (silentMs > STOPPED_MS && silentMs <= 2 * settings.ttlMs) return verdict('silent', silentMs)
  if (term.isRequested) return verdict('requested', null)
  if (silentMs > STOPPED_MS || elapsedMs(lockSeenAt, now) > DCS_GAP_MS) return verdict('unobserved', null)
  // Heartbeats arrived for as long as the lock was seen. They show whether PostgreSQL was down at that time.
  if (!serverDown || elapsedMs(serverDown.seenAt, lockSeenAt) > STOPPED_MS) return verdict('other', null)
  const downMs = Math.max(0, elapsedMs(serverDown.since, lockSeenAt))
  // An agent would fail over sooner only with `primary_start_timeout` 0. Otherwise it restarts the server, as Patroni does. No gain is claimed
  // either if the lock outlasted the crash by more than a cycle: Patroni was not working then, and whatever stopped it might have stopped an
  // agent too.
  const isGain = settings.primaryStartTimeoutMs === 0 && downMs <= settings.loopWaitMs + DCS_GAP_MS
  return verdict('server_ended', isGain ? downMs : null)
}

/** Reads `null` if the document is not an observer's. */
export const readMeasured = s.reader(Measured)
