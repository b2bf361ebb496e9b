/*
 * What an incident has cost: how long commits stopped, and whether any was lost. The journals give only bounds and proofs, so whatever they do not
 * show is reported as unknown.
 */
import type { JsonObject } from '../../cluster/text/json.ts'
import { divergedWalIn } from './diverged-commits.ts'
import { endOfPromotion, incidentDurations } from './durations.ts'
import { isStep, type JournalEvent, numberOf } from './events.ts'
import type { Incident } from './incident.ts'
import { isLeading, isLockAcquisition, isLockLoss, isPromotion } from './lock-events.ts'
import { duration } from './step-words.ts'

/** Marks each incident after which the former primary's own journal shows what became of its WAL. */
export function withComparedWal(incidents: readonly Incident[], events: readonly JournalEvent[]): readonly Incident[] {
  return incidents.map((incident) => {
    if (!concernsCommits(incident)) return incident
    const { leaders, subject, anchor } = incident
    const own = events.filter(({ member }) => member === (leaders ? leaders.before : subject))
    // A journal that begins later may have lost the record of a rewind, or be that of a new host.
    if (!own.some(({ at }) => at <= anchor.at)) return incident
    // Only the first comparison counts, because a rewind or a new copy makes every later one succeed.
    const since = own.filter(({ at }) => at >= anchor.at)
    const first = since.find(
      (one) => isPrefix(one) || isDivergence(one) || endsEvidence(one) || (!leaders && isPrimary(one)),
    )
    const save = since.find((one) => isStep(one, 'did', 'save diverged WAL') || isPrefix(one) || endsEvidence(one))
    const isSaved = save && isStep(save, 'did', 'save diverged WAL') && incident.events.includes(save)
    const isKnown = first && (leaders ? isPrefix(first) || isSaved : isPrimary(first))
    return isKnown ? { ...incident, isWalAccountedFor: true } : incident
  })
}

const isPrimary = (event: JournalEvent): boolean => isLeading(event) || isPromotion(event)

const isDivergence = (event: JournalEvent): boolean =>
  isStep(event, 'decided', 'history diverged') || isStep(event, 'did', 'throw away WAL')

const endsEvidence = (event: JournalEvent): boolean =>
  isStep(event, 'did', 'pg_rewind') || isStep(event, 'did', 'clone') || isLockAcquisition(event)

function isPrefix(event: JournalEvent): boolean {
  return isStep(event, 'decided', 'history is a prefix of the leader')
}

/** Whether the incident cost the cluster its primary for some time. */
function concernsCommits({ kind, anchor }: Incident): boolean {
  if (isStep(anchor, 'saw', 'PostgreSQL is not running') && anchor.detail.holdsLock === true) return true
  return ['failover', 'switchover', 'outage', 'demotion', 'leaderless', 'stall'].includes(kind)
}

/** The time without a primary. */
interface Bounds {
  readonly atLeastMs: number
  readonly atMostMs: number | null
}

function timeWithoutPrimary(incident: Incident): Bounds | null {
  const { events, outage, subject, anchor, leaders, from } = incident
  const [limit] = incidentDurations(incident).filter(({ isLimit }) => isLimit)
  if (outage) return outage.backAt && limit ? { atLeastMs: outage.backAt - outage.startedAt, atMostMs: limit.ms } : null
  const end = endOfPromotion(events)?.at
  if (end === undefined || end < anchor.at) return null
  const before = events.filter(({ at }) => at <= end)
  const stopped = before.find((event) => isLockLoss(event) || (event.member === subject && showsStop(event)))
  const stoppedAt = Math.min(stopped?.at ?? end, leaders ? anchor.at : end)
  if (stoppedAt === end) return null
  const servedUntil = lastServedAt(before, incident) ?? (limit ? from - limit.ms : null)
  return { atLeastMs: end - stoppedAt, atMostMs: servedUntil === null ? null : end - Math.min(servedUntil, stoppedAt) }
}

/** Whether the member's PostgreSQL took no commits at the time of this event. */
function showsStop(event: JournalEvent): boolean {
  return (
    isStep(event, 'saw', 'PostgreSQL is not running') ||
    isStep(event, 'saw', 'lease guard struck') ||
    isStep(event, 'saw', 'peer lease expired') ||
    (isStep(event, 'did', 'stop PostgreSQL') && event.detail.outcome === 'stopped')
  )
}

/** The last moment at which the former primary is known to have worked: when it began to hand over, or sent its last heartbeat. */
function lastServedAt(events: readonly JournalEvent[], { kind, subject, from }: Incident): number | null {
  for (const event of events) {
    // A fault that was seen before the last heartbeat may have stopped the commits earlier.
    if (isStep(event, 'did', 'revoke leader key'))
      return Math.min(from, event.at - (numberOf(event.detail.silentMs) ?? 0))
    const isHandover = isStep(event, 'did', 'let clients wait') || isStep(event, 'did', 'stop PostgreSQL')
    if (kind === 'switchover' && event.member === subject && isHandover)
      return event.at - (numberOf(event.detail.tookMs) ?? 0)
  }
  return kind === 'switchover' ? from : null
}

interface Loss {
  readonly code: 'none' | 'none_acknowledged' | 'none_synchronous' | 'some' | 'unknown'
  readonly text: string
}

function lossIn(incident: Incident): Loss {
  const { leaders, anchor, kind, subject, isWalAccountedFor } = incident
  const reports = divergedWalIn(incident)
  const lost = reports.filter(({ commits, unacknowledged }) => commits > 0 && !unacknowledged)
  if (lost.length > 0) return { code: 'some', text: `yes, on ${lost.map(({ member }) => member).join(', ')}` }
  if (reports.some(({ read_error }) => read_error !== null))
    return { code: 'unknown', text: 'unknown, because the diverged WAL could not be read whole' }
  if (kind === 'leaderless') return { code: 'unknown', text: 'unknown until a member leads' }
  if (!leaders && kind !== 'stall' && !isWalAccountedFor)
    return { code: 'unknown', text: `unknown, because no journal shows that ${subject} went on as the primary` }
  if (!leaders || leaders.before === leaders.after) return { code: 'none', text: 'none by a change of primary' }
  const { before, after } = leaders
  if (isWalAccountedFor && reports.some(({ commits }) => commits > 0))
    return { code: 'none_acknowledged', text: 'none that a synchronous standby had confirmed' }
  if (isWalAccountedFor) return { code: 'none', text: `none; ${after} has every commit of ${before}` }
  const uncompared = `no journal compares the WAL of ${before ?? 'the former primary'} with that of ${after}`
  return isStep(anchor, 'asked', 'acquire lock') && anchor.detail.asSynchronous === true
    ? {
        code: 'none_synchronous',
        text: `none that waited for a synchronous standby. Others are unknown: ${uncompared}`,
      }
    : { code: 'unknown', text: `unknown, because ${uncompared}` }
}

function stopText(bounds: Bounds | null): string {
  if (bounds === null) return 'unknown; the journals do not show for how long'
  const least = duration(bounds.atLeastMs)
  const span = bounds.atMostMs === null ? `at least ${least}` : `between ${least} and ${duration(bounds.atMostMs)}`
  return `${span}, until there was a primary again`
}

export function costLines(incident: Incident): readonly string[] {
  if (!concernsCommits(incident)) return []
  return [`  Commits stopped: ${stopText(timeWithoutPrimary(incident))}.`, `  Commits lost: ${lossIn(incident).text}.`]
}

export function costDocument(incident: Incident): JsonObject | null {
  if (!concernsCommits(incident)) return null
  const { atLeastMs = null, atMostMs = null } = timeWithoutPrimary(incident) ?? {}
  return { stopped_at_least_ms: atLeastMs, stopped_at_most_ms: atMostMs, lost: lossIn(incident).code }
}
