import { withDivergedCommits } from './diverged-commits.ts'
import { isStep, type JournalEvent } from './events.ts'
import { type Incident, type IncidentKind, incidentAt } from './incident.ts'
import { leaderChanges } from './leader-changes.ts'
import { isStoreSilent } from './lock-events.ts'
import { minorIncidents } from './minor-incidents.ts'
import { withOutages } from './outages.ts'
import { withPlannedWork } from './planned.ts'
import { withStandingProblems } from './problems.ts'
import { acrossRejoins, withPromotions } from './sites.ts'
import { isEndedStall, withStalls } from './stalls.ts'

/*
 * Groups the members' merged journal events into the incidents of `matriarchctl why`. Changes of leader are found first, and the remaining
 * events form minor incidents. Later passes regroup these where they were really planned work, a stall or an outage of all hosts.
 */

/** Finds the incidents in the merged journals, oldest first. */
export function findIncidents(events: readonly JournalEvent[]): readonly Incident[] {
  // A rejoin and a promotion of a whole site are incidents of their own, and the events between two rejoins are examined separately.
  const all = withPromotions(acrossRejoins(events, incidentsIn), events)
  const incidents = all
    .map((incident) => withLateStartFlag(incident, events))
    .sort((one, other) => one.from - other.from)
  const explained = withDivergedCommits(withStandingProblems(incidents, events), events)
  return [...explained, ...pausesIn(events)].sort((one, other) => one.from - other.from)
}

/** Every member journals a pause or a resume. The first to see it gives its time. */
function pausesIn(events: readonly JournalEvent[]): readonly Incident[] {
  return events
    .filter((event) => isStep(event, 'saw', 'pause'))
    .filter(({ detail }, i, all) => detail.isPaused !== all[i - 1]?.detail.isPaused)
    .map((event) => incidentAt(event.detail.isPaused === true ? 'pause' : 'resume', event))
}

function incidentsIn(events: readonly JournalEvent[]): readonly Incident[] {
  const changes = leaderChanges(events)
  const rest = minorIncidents(events, changes)
  return withOutages(withStalls(withPlannedWork([...changes, ...rest], events), events), events)
}

/**
 * Sets `isSeenLate` on an incident whose first event is from a member that had missed reads of the DCS, because the incident then began earlier than
 * it seems.
 */
function withLateStartFlag(incident: Incident, events: readonly JournalEvent[]): Incident {
  const first = incident.events.find((event) => event.at === incident.from && isStep(event, 'saw', 'leader'))
  // An agent journals `last leader` at its first read of the DCS after its start, or after a failed read.
  const isLate = events.some(
    (one) => one.member === first?.member && one.cycle === first.cycle && isStep(one, 'saw', 'last leader'),
  )
  return isLate && !incident.request ? { ...incident, isSeenLate: true } : incident
}

/** These often follow an outage, and must not hide it. */
const ROUTINE_KINDS: readonly IncidentKind[] = ['start', 'shutdown', 'pause', 'resume']
/** For this long after a failover, a stall that has ended is the smaller news. */
const FAILOVER_OUTRANKS_MS = 24 * 3_600_000

/** Returns the last incident that a DBA cares about. */
export function lastMajorIncident(incidents: readonly Incident[]): Incident | null {
  const significant = incidents.filter(({ kind }) => !ROUTINE_KINDS.includes(kind))
  const last = significant.at(-1)
  const lasting = significant.findLast((incident) => !isEndedStall(incident))
  if (last && lasting?.kind === 'failover' && last.from - lasting.until < FAILOVER_OUTRANKS_MS) return lasting
  // A DCS timeout without consequences must not hide the failover before it.
  const lastSerious = significant.findLast(({ kind, anchor }) => kind !== 'bootstrap' && !isStoreSilent(anchor))
  return (last && isStoreSilent(last.anchor) ? lastSerious : null) ?? last ?? incidents.at(-1) ?? null
}

/**
 * Whether the incident is that a member declined to lead. Its text gives advice for a cluster without a primary, and is outdated once there is a
 * primary.
 */
export function isRefusalToLead({ kind, anchor }: Incident): boolean {
  return kind === 'refusal' && isStep(anchor, 'decided', 'stand back')
}

/**
 * Whether the leader changed again after this incident without any journal recording it, as when the new leader runs Patroni, which keeps no
 * journal.
 */
export function hasLeaderChangedSince({ leaders }: Incident, leader: string | null): boolean {
  return leaders !== null && leader !== null && leaders.after !== leader
}

export function leaderChangedText(leader: string | null): string {
  return `${leader} took over later, and no journal has that change: see matriarchctl history.`
}
