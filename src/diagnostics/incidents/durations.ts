/* Works out for `matriarchctl why` how long the phases of an incident took. */
import { isStep, type JournalEvent, numberOf } from './events.ts'
import type { Incident } from './incident.ts'
import { causesOf } from './leader-changes.ts'
import { isLockAcquisition, isLockLoss, isLossAfterShutdown, isPromotion, isRelease } from './lock-events.ts'
import { revocationWords } from './reasons.ts'
import { actionText } from './step-words.ts'

/** The duration of one phase of an incident, in milliseconds. */
export interface Phase {
  readonly what: string
  readonly ms: number
  /** No journal has the exact duration, so `ms` is an upper bound. */
  readonly isLimit?: true
}

/** Divides a change of leader into consecutive phases. A phase whose ends no journal has is left out. */
export function takeoverPhases(incident: Incident): readonly Phase[] {
  const { events, anchor, from, request, outage } = incident
  if (!isLockAcquisition(anchor) || outage) return []
  const revoked = causesOf(incident).find((event) => isStep(event, 'did', 'revoke leader key'))
  const silentMs = numberOf(revoked?.detail.silentMs)
  // Without an outage, the only time that `incidentDurations` marks with `isLimit` is the wait for the lease.
  const leaseMs = incidentDurations(incident).find(({ isLimit }) => isLimit)?.ms
  const start = revoked ? 'then' : request ? 'the request' : 'the first sign'
  const promoted = endOfPromotion(events)
  const phases: Phase[] = []
  if (leaseMs !== undefined) phases.push({ what: 'until the lease ended', ms: leaseMs, isLimit: true })
  if (silentMs !== null) phases.push({ what: 'without a heartbeat until the leader lock was revoked', ms: silentMs })
  phases.push({
    what: `from ${start} until ${anchor.member} had the leader lock`,
    ms: anchor.at - (revoked?.at ?? from),
  })
  if (promoted && promoted.at >= anchor.at) phases.push({ what: 'for its promotion', ms: promoted.at - anchor.at })
  return phases
}

/** Lists the durations that `why` prints for an incident: the outage, the wait for the lease, the takeover, and each long action. */
export function incidentDurations(incident: Incident): readonly Phase[] {
  const { kind, events, leaders, from, request, anchor, outage } = incident
  const times: Phase[] = []
  // The time without a primary counts from the end of the leader's own journal, because the replicas may have run for longer.
  const ledUntil = outage?.gaps.find(({ member }) => member === incident.subject)?.from ?? from
  if (outage?.backAt)
    times.push(
      { what: 'without a primary', ms: outage.backAt - ledUntil, isLimit: true },
      { what: 'from the first start of an agent to a primary', ms: outage.backAt - outage.startedAt },
    )
  const wasReleased = causesOf(incident).some((event) => isRelease(event) || isLossAfterShutdown(event))
  const lockLoss = events.find(isLockLoss)
  const ttlMs = lockLoss && isStep(lockLoss, 'saw', 'leader') ? numberOf(lockLoss.detail.ttlMs) : null
  // The members waited for the lease to end only if the key was neither released nor revoked. That wait is listed if the loss of the key was the
  // first sign, and was not noticed late by a member that had been without the DCS.
  if (
    leaders &&
    !request &&
    !wasReleased &&
    lockLoss?.at === from &&
    !incident.isSeenLate &&
    ttlMs !== null &&
    revocationWords(events) === null
  )
    times.push({
      what: `before that, waiting for the lease of ${leaders.before ?? 'the leader'} to end`,
      ms: ttlMs,
      isLimit: true,
    })
  if (leaders && !outage && isLockAcquisition(anchor)) {
    times.push({ what: 'from the first sign to the new leader lock', ms: anchor.at - from })
    const promoted = endOfPromotion(events)
    if (promoted && promoted.at >= anchor.at)
      times.push({ what: 'from the first sign to a new primary', ms: promoted.at - from })
  }
  const repromotion = kind === 'demotion' ? events.find(isPromotion) : undefined
  if (repromotion) times.push({ what: `until ${repromotion.member} was a primary again`, ms: repromotion.at - from })
  for (const event of events) {
    const { member } = event
    if (!isStep(event, 'did', 'end action') && !isStep(event, 'did', 'stop PostgreSQL')) continue
    const ms = numberOf(event.detail.tookMs)
    if (ms === null || ms < 1) continue
    const what = event.what === 'end action' ? actionText(event.detail) : 'stop PostgreSQL'
    times.push({ what: `${member}: ${what}`, ms })
  }
  return times
}

/** The promote action may end while PostgreSQL is still in recovery. The step `promotion finished` then marks the new primary. */
export function endOfPromotion(events: readonly JournalEvent[]): JournalEvent | undefined {
  const attempt = events.findLast((event) => isStep(event, 'did', 'promote'))
  if (attempt && !isPromotion(attempt)) return events.find((event) => isStep(event, 'saw', 'promotion finished'))
  return events.findLast((event) => isStep(event, 'did', 'end action') && event.detail.action === 'promote')
}
