import { namesText } from '../../cluster/text/quantities.ts'
import { causeWords } from '../stall-words.ts'
import { isStep, type JournalEvent, numberOf, textOf } from './events.ts'
import { type Incident, type IncidentKind, incidentAt } from './incident.ts'
import { isStoreSilent } from './lock-events.ts'
import { duration, stepWords } from './step-words.ts'

/**
 * In a stall a server runs but makes no progress, as on a hung disk. For `matriarchctl why`, this file decides from the journal whether a stall
 * caused a failover, only accompanied one, or is an incident of its own. A DCS outage that cost no primary its role is reported as a stall too.
 */

/** Stalls that begin within this time are one incident, as when a standby's disk hangs and commits wait for that standby. */
const SAME_INCIDENT_MS = 30_000
/**
 * A stall that ended up to this long before a demotion can still be its cause. Stopping the server ends the stall a moment before the demotion is
 * journalled.
 */
const CAUSE_GAP_MS = 2_000
/** These stalls can cost a primary its role. */
const DISABLING = ['disk_stalled', 'not_responding', 'login_fails', 'unreachable', 'wal_stalled']
const LOST_ROLE: readonly IncidentKind[] = ['failover', 'demotion', 'leaderless']

/** One stall of one member. */
interface StallEpisode {
  readonly began: JournalEvent
  /** `null` if the journal shows no end. */
  readonly ended: JournalEvent | null
  /** When the fault began, which is before the agent recognized it. */
  readonly from: number
  readonly isDisabling: boolean
  readonly sentence: string
}

/**
 * Finds the stalls in the journal. A stall lasts until its member journals its end or starts a new agent. A stalled synchronous standby is a single
 * event, which counts as both the beginning and the end.
 */
function episodesIn(events: readonly JournalEvent[]): readonly StallEpisode[] {
  return events.flatMap((began, i): StallEpisode[] => {
    const { member, at } = began
    if (isStep(began, 'saw', 'synchronous standby stalled')) {
      const from = at - (numberOf(began.detail.stalledMs) ?? 0)
      return [{ began, ended: began, from, isDisabling: false, sentence: `${member} ${stepWords(began)}.` }]
    }
    if (!isStep(began, 'saw', 'stall began') || began.detail.cause === 'probe_unavailable') return []
    const { cause, forMs, detail } = began.detail
    const isEnd = (event: JournalEvent): boolean =>
      isStep(event, 'did', 'start agent') || (isStep(event, 'saw', 'stall ended') && event.detail.cause === cause)
    const ended = events.find((event, j) => j > i && event.member === member && isEnd(event)) ?? null
    const lastedMs = ended && isStep(ended, 'saw', 'stall ended') ? numberOf(ended.detail.forMs) : null
    const lasted = lastedMs === null ? '' : ` for ${duration(lastedMs)}`
    const evidence = textOf(detail) === null ? '' : ` (${textOf(detail)})`
    const sentence = `${member}: ${causeWords(cause)}${lasted}${evidence}.`
    const isDisabling = DISABLING.includes(textOf(cause) ?? '')
    return [{ began, ended, from: at - (numberOf(forMs) ?? 0), isDisabling, sentence }]
  })
}

/** Adds each stall to the change of primary that it caused or accompanied. The other stalls become incidents of their own. */
export function withStalls(incidents: readonly Incident[], events: readonly JournalEvent[]): readonly Incident[] {
  const all = [...incidents]
  // Stalls that can cost a primary its role come first, because they move the beginning of their incidents, and so decide which other stalls belong
  // to those incidents.
  for (const episode of episodesIn(events).toSorted((a, b) => Number(b.isDisabling) - Number(a.isDisabling))) {
    const incident = all.find((one) => isCauseOf(episode, one)) ?? all.findLast((one) => accompanies(episode, one))
    if (incident) all[all.indexOf(incident)] = withEpisode(incident, episode, events)
    else all.push(withEpisode(incidentAt('stall', episode.began), episode, events))
  }
  return [...all, ...dcsStalls(all, events)]
}

/** Returns the DCS outages that no other incident reports, because the primary outlasted them. */
function dcsStalls(incidents: readonly Incident[], events: readonly JournalEvent[]): readonly Incident[] {
  // A run is a series of unanswered DCS requests, each within `SAME_INCIDENT_MS` of the one before.
  const runs: [JournalEvent, ...JournalEvent[]][] = []
  for (const event of events.filter(isStoreSilent)) {
    const run = runs.at(-1)
    if (run && event.at - (run.at(-1)?.at ?? 0) <= SAME_INCIDENT_MS) run.push(event)
    else runs.push([event])
  }
  const roleLosses = incidents.filter(({ kind }) => LOST_ROLE.includes(kind))
  return runs.flatMap((run): Incident[] => {
    const [began] = run
    const until = run.at(-1)?.at ?? began.at
    if (roleLosses.some((incident) => incident.from <= until + SAME_INCIDENT_MS && incident.until >= began.at))
      return []
    return [{ ...incidentAt('stall', began), until, events: run }]
  })
}

function isCauseOf({ began, ended, isDisabling }: StallEpisode, incident: Incident): boolean {
  const { kind, subject, anchor, from } = incident
  if (!isDisabling || began.member !== subject || !LOST_ROLE.includes(kind)) return false
  // The stall is the cause only if the primary was demoted or fenced, or a request replaced it. Otherwise its host was lost during the stall.
  const steppedDown = incident.events.some(
    (one) =>
      one.member === subject &&
      one.at <= anchor.at &&
      (isStep(one, 'did', 'demote') || isStep(one, 'saw', 'lease guard struck')),
  )
  return (
    (steppedDown || incident.request !== null) &&
    began.at <= anchor.at &&
    (ended === null || ended.at >= from - CAUSE_GAP_MS)
  )
}

/** Whether a stall belongs to an incident without being its cause: it began close to another stall, or during a change of leader. */
function accompanies({ from, began }: StallEpisode, incident: Incident): boolean {
  if (incident.kind === 'stall') return Math.abs(from - incident.from) <= SAME_INCIDENT_MS
  if (incident.kind === 'bootstrap' || !incident.leaders || began.at < incident.from) return false
  // A stall of the former leader counts until the incident ends. That of any other member counts only if it began by the time of the anchor, so that
  // a stall of the new primary is another incident.
  return from <= (began.member === incident.leaders.before ? incident.until : incident.anchor.at)
}

/** Adds the events of a stall, and the agent's responses to it, to an incident. */
function withEpisode(incident: Incident, episode: StallEpisode, events: readonly JournalEvent[]): Incident {
  const { began, ended } = episode
  const isStallIncident = incident.kind === 'stall'
  const lastAt = isStallIncident ? (ended?.at ?? Number.POSITIVE_INFINITY) + CAUSE_GAP_MS : incident.until
  const reactions = events.filter(
    (one) => one.member === began.member && one.at >= began.at && one.at <= lastAt && isReaction(one),
  )
  const merged = [...new Set([...incident.events, began, ...reactions, ended ?? began])].sort((a, b) => a.at - b.at)
  return {
    ...incident,
    from: isStallIncident || isCauseOf(episode, incident) ? Math.min(incident.from, episode.from) : incident.from,
    until: isStallIncident ? (merged.at(-1)?.at ?? incident.until) : incident.until,
    events: merged,
  }
}

/** Whether the event is an agent's response to a stall. */
function isReaction(event: JournalEvent): boolean {
  return (
    isStep(event, 'decided', 'keep stalled primary') ||
    isStep(event, 'decided', 'fail over stalled primary') ||
    isStep(event, 'did', 'set synchronous_standby_names')
  )
}

export function isEndedStall({ kind, events }: Incident): boolean {
  return kind === 'stall' && episodesIn(events).every(({ ended }) => ended !== null)
}

/** Describes the stalls that an incident is about or that cost the primary its role. Returns `null` if there were none. */
export function stallReason(incident: Incident): string | null {
  if (isStoreSilent(incident.anchor))
    return `${namesText([...new Set(incident.events.map(({ member }) => member))].sort())} got no answer from the DCS.`
  const episodes = episodesIn(incident.events).filter((one) => incident.kind === 'stall' || isCauseOf(one, incident))
  if (episodes.length === 0) return null
  const decision = incident.events.findLast((event) => event.kind === 'decided' && isReaction(event))
  const decided = decision ? [`${decision.member} ${stepWords(decision)}.`] : []
  return [...new Set(episodes.map(({ sentence }) => sentence)), ...decided].join(' ')
}
