import { isStep, type JournalEvent, textOf } from './events.ts'
import { type Incident, type IncidentKind, incidentAt } from './incident.ts'
import { isLockLoss } from './lock-events.ts'
import { stepWords } from './step-words.ts'

/*
 * An upgrade or a restore stops PostgreSQL and may take the lock anew, which in the journals looks like a crash or a failover. This file makes
 * `matriarchctl why` report the planned work instead.
 */

/** In an upgrade or a restore, the server is stopped and the lock is taken within this time before or after the step that journals that work. */
const AROUND_MS = 30_000
/** The kinds of incident that a server's planned stop looks like in its agent's journal. */
const LOOKS_LIKE: readonly IncidentKind[] = ['crash', 'restart', 'leaderless']

interface PlannedWork {
  readonly kind: 'upgrade' | 'restore'
  readonly reason: string
  /** The member that journalled the step restarts its server on other data, and then takes the leader lock. */
  readonly takesLock: boolean
}

/** `null`: this is no step of an upgrade or of a restore. */
export function plannedWorkOf(event: JournalEvent): PlannedWork | null {
  const { member } = event
  if (isStep(event, 'did', 'upgrade in place') || isStep(event, 'did', 'admit clients')) {
    // The phase `returned` is the end of a rollback, in which the replica with the old data takes over.
    const takesLock = event.what === 'upgrade in place' && event.detail.phase === 'returned'
    return { kind: 'upgrade', reason: `${member} ${stepWords(event)}.`, takesLock }
  }
  switch (isStep(event, 'saw', 'REST request') ? (textOf(event.detail.for) ?? '') : '') {
    case 'restore':
      return {
        kind: 'restore',
        reason: `matriarchctl restore gave ${member} the data of an earlier moment.`,
        takesLock: true,
      }
    case 'failed-restore':
      return {
        kind: 'restore',
        reason: `matriarchctl restore failed, and gave ${member} its own data back.`,
        takesLock: true,
      }
    default:
      return null
  }
}

/** Adds an incident for each step of an upgrade or a restore. That incident replaces any crash or failover for which the step was mistaken. */
export function withPlannedWork(incidents: readonly Incident[], events: readonly JournalEvent[]): readonly Incident[] {
  let all = incidents
  for (const anchor of events) {
    const plan = plannedWorkOf(anchor)
    if (!plan) continue
    const parts = plan.takesLock ? incidentsCausedByWork(all, anchor, plan.kind) : []
    const merged = [...new Set([anchor, ...parts.flatMap((part) => part.events)])].sort(
      (one, other) => one.at - other.at,
    )
    const incident: Incident = {
      ...incidentAt(plan.kind, anchor),
      from: Math.min(anchor.at, ...parts.map(({ from }) => from)),
      until: Math.max(anchor.at, ...parts.map(({ until }) => until)),
      events: merged,
    }
    all = [...all.filter((one) => !parts.includes(one)), incident]
  }
  return all
}

/**
 * Returns the incidents that are only effects of a planned step. A failover to another member is a real incident, and so is a primary that goes
 * down after the step.
 */
function incidentsCausedByWork(
  incidents: readonly Incident[],
  { at, member }: JournalEvent,
  work: PlannedWork['kind'],
): readonly Incident[] {
  const distance = ({ anchor }: Incident): number => Math.abs(anchor.at - at)
  const near = incidents
    .filter((incident) => distance(incident) <= AROUND_MS)
    .sort((one, other) => distance(one) - distance(other))
  // A restore runs on the leader, so a change from another known leader was a real failover before the restore.
  const apparentFailover = near.find(
    ({ kind, leaders }) =>
      kind === 'failover' && leaders?.after === member && (work === 'upgrade' || (leaders.before ?? member) === member),
  )
  // An apparent crash or restart of this member belongs to the work, unless it begins after the step and shows the end of a primary.
  const isStop = ({ kind, subject, from, anchor }: Incident): boolean =>
    subject === member && LOOKS_LIKE.includes(kind) && (from <= at || !isEndOfPrimary(anchor))
  return near.filter((incident) => incident === apparentFailover || isStop(incident))
}

function isEndOfPrimary(event: JournalEvent): boolean {
  return isLockLoss(event) || (isStep(event, 'saw', 'PostgreSQL is not running') && event.detail.role === 'primary')
}
