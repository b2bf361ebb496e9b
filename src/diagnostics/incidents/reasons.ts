/* Writes the line "Why" of an incident for `matriarchctl why`, from the members' journals. */
import { namesText } from '../../cluster/text/quantities.ts'
import { printSeconds } from '../../cluster/text/timestamp.ts'
import { isStep, type JournalEvent, numberOf, textOf } from './events.ts'
import type { Incident, Outage } from './incident.ts'
import { causesOf } from './leader-changes.ts'
import { isLockAcquisition, isLockLoss, isLossAfterShutdown, isRelease, isStoreSilent } from './lock-events.ts'
import { isNotable, wasFollowing } from './notable.ts'
import { plannedWorkOf } from './planned.ts'
import { problemWords, reportedTexts } from './problems.ts'
import { stallReason } from './stalls.ts'
import { fromToPhrase, stepWords } from './step-words.ts'

/** Explains why the incident happened, and what delayed it. */
export function reasonWords(incident: Incident): string {
  const stall = stallReason(incident)
  // A stall is the whole cause, unless an operator asked for the change. It then follows the request as a second sentence.
  const cause =
    stall !== null && !incident.request ? [stall] : [firstCause(incident), ...(stall === null ? [] : [stall])]
  return [...new Set([...cause, ...problemWords(incident), ...delaySentences(incident)])].join(' ')
}

/** Explains what blocked a stop or a promotion. A shutdown reports each thing that it waits for, and the last one is what delayed it. */
function delaySentences({ events, subject }: Incident): readonly string[] {
  const waits = events.flatMap((event) => (event.member === subject ? reportedTexts(event, ['shutdown_waits']) : []))
  const unblocked = events.filter((event) => isStep(event, 'did', 'terminate sessions blocking replay'))
  return [
    ...waits.slice(-1).map((text) => `${subject} reported: ${text}.`),
    ...unblocked.slice(0, 1).map((event) => `${event.member} ${stepWords(event)}.`),
  ]
}

/**
 * Names the first cause of an incident. Planned work, requests, outages and special kinds of incident explain themselves. Otherwise the first of
 * these that says anything is used: a revocation by fast failover, the journal of the former leader or the subject, and what other members saw. The
 * text says "may" if the journal that would prove the cause cannot be read.
 */
function firstCause(incident: Incident): string {
  const { leaders, subject, request, anchor } = incident
  // A step of an upgrade or of a restore brings its own explanation.
  const plan = plannedWorkOf(anchor)
  if (plan) return plan.reason
  if (incident.kind === 'pause') return 'The cluster was paused, which turns automatic failover off.'
  if (incident.kind === 'resume') return 'The cluster was resumed, which turns automatic failover on.'
  if (incident.kind === 'promotion')
    return 'The standby cluster was configured as a primary cluster, as by promote-cluster or swap-clusters.'
  if (incident.kind === 'rejoin')
    return 'demote-cluster --rejoin told each member to set its data aside and to copy the partner site.'
  if (request?.isRecovery)
    return `matriarchctl recover founded a new Raft group with ${request.candidate} as the primary. Commits that only the lost hosts had are lost.`
  if (incident.outage) return outageWords(incident, incident.outage)
  if (request && leaders) {
    return `A ${request.action}${fromToPhrase(leaders.before ?? undefined, request.candidate ?? undefined)} was asked for.`
  }
  const events = causesOf(incident)
  if (incident.kind === 'bootstrap') return 'There was no cluster yet.'
  if (isRunningPrimaryAdopted(incident))
    return `${subject} ran as a primary already, and no member had the leader lock.`
  if (isLockRegainedUnexplained(incident))
    return `${subject} lost the leader lock and took it again, as after a restart or matriarchctl restore. Its journal cannot be read now.`
  if (incident.kind === 'refusal' || isStep(anchor, 'saw', 'backend crashed'))
    return `${anchor.member} ${stepWords(anchor) ?? ''}.`
  return (
    revocationWords(incident.events) ??
    causeInOwnJournal(leaders ? leaders.before : subject, events, incident) ??
    lossWords(incident, events) ??
    (leaders ? 'No member had the leader lock.' : ruleWords(incident))
  )
}

/** The last resort for a cause: the log line of the deciding cycle. */
function ruleWords(incident: Incident): string {
  const rule = decidingRule(incident)
  return rule?.text ? `${rule.member} logged: ${rule.text}.` : 'The journal does not say.'
}

/**
 * Describes an outage of all members. It says only what each journal shows, because a crash can erase a journal's end, and a journal may be missing.
 */
function outageWords({ subject, request, leaders }: Incident, { gaps }: Outage): string {
  const gapTexts = gaps.map(
    ({ member, from, until }) => `${member} from ${printSeconds(from)} to ${printSeconds(until)}`,
  )
  const down = `The journals have a gap until the agents started again: ${namesText(gapTexts.sort())}. Commits may have gone on for a part of that time.`
  const cause = `${subject} led where its journal ends, and was not shut down: its host lost power or was reset, or its agent was killed.`
  const manual = request ? ` A ${request.action} to ${leaders?.after} was asked for.` : ''
  return `${down} ${cause}${manual}`
}

/** Whether the leader was shut down and released its lock, as in a reboot. Nothing has failed then. */
export function isCleanHandover(incident: Incident): boolean {
  const { kind, leaders, request, outage } = incident
  if (kind !== 'failover' || !leaders || request || outage) return false
  const events = causesOf(incident)
  const own = events.filter(({ member }) => member === leaders.before)
  if (own.some((event) => isStep(event, 'did', 'stop PostgreSQL for shutdown'))) return own.some(isRelease)
  return incident.isJournalMissing && events.some(isLossAfterShutdown)
}

/** Whether the primary was stopped because its cluster became a standby cluster. Nothing has failed then. */
export function isSiteDemotion(incident: Incident): boolean {
  const isClusterDemotion = (event: JournalEvent): boolean =>
    isStep(event, 'did', 'demote') && event.detail.mode === 'demote-cluster'
  return (incident.kind === 'failover' || incident.kind === 'demotion') && causesOf(incident).some(isClusterDemotion)
}

/** Whether a running primary took the lock, as after an adoption, a change of agent or a move to another DCS. Nothing has failed then. */
export function isRunningPrimaryAdopted(incident: Incident): boolean {
  const { kind, leaders, events } = incident
  if (kind !== 'failover' || !leaders || incident.outage || decidingRule(incident)?.rule !== 'acquired-lock')
    return false
  return (
    leaders.before === null ||
    (leaders.before === leaders.after && causeInOwnJournal(leaders.after, events, incident) === null)
  )
}

/** Whether the same member took the lock again, and only its unreadable journal could explain why the key was gone. */
export function isLockRegainedUnexplained({ kind, leaders, outage, request, isJournalMissing }: Incident): boolean {
  return kind === 'failover' && !outage && !request && isJournalMissing && leaders?.before === leaders?.after
}

/**
 * Returns the cause that the journal of `member` shows, or `null` if it shows none. That member is the former leader, or else the incident's subject.
 */
function causeInOwnJournal(member: string | null, events: readonly JournalEvent[], incident: Incident): string | null {
  const { kind } = incident
  const own = events.filter((event) => event.member === member)
  if (own.some((event) => isStep(event, 'did', 'stop PostgreSQL for shutdown')))
    return `The agent of ${member} received a stop signal.`
  if (kind === 'restart') return `A restart of ${member} was asked for.`
  const purpose = deliberateStopReason(own)
  if (purpose !== null) return purpose
  if (own.some((event) => isStep(event, 'saw', 'lease guard struck')))
    return `The agent of ${member} no longer renewed the lease: it was killed, suspended or starved of CPU time. So the lease guard killed PostgreSQL before another member could become primary.`
  const demoted = own.find((event) => isStep(event, 'did', 'demote'))
  const unreachable = own.find((event) => isStoreSilent(event) && (!demoted || event.at <= demoted.at))
  if (unreachable) {
    const reason = 'reason' in unreachable.detail ? textOf(unreachable.detail.reason) : null
    return `${member} got no answer from the DCS, so it could not renew the leader lock${reason ? ` (${reason})` : ''}.`
  }
  const stopped = own.find((event) => isStep(event, 'saw', 'PostgreSQL is not running'))
  if (stopped && isStep(stopped, 'saw', 'PostgreSQL is not running')) {
    const wasPrimary = stopped.detail.holdsLock === true
    // The agent may have stopped a standby leader itself, as for a rewind, so the text does not claim a crash.
    if (wasPrimary && stopped.detail.role === 'standby_leader')
      return `PostgreSQL of the standby leader ${member} was not running. ${releaseWords(own, incident) ?? ''}`.trim()
    const isWithAgent = own.some((event) => isStep(event, 'did', 'start agent') && event.cycle === stopped.cycle)
    if (wasPrimary && isWithAgent)
      return `The agent of ${member} was started and found its primary stopped, as after a reset of the host.`
    if (wasPrimary)
      return `PostgreSQL of ${member} had ended although it was the primary. ${releaseWords(own, incident) ?? ''}`.trim()
    if (kind === 'crash') return `PostgreSQL of ${member} had ended.`
  }
  if (own.some(isUnaskedPromotion))
    return `${member} had become a primary without the leader lock, and not by its agent: pg_ctl promote, pg_promote() or a trigger file does that. So the agent demoted it.`
  return kind === 'start' ? `The agent of ${member} was started.` : releaseWords(own, incident)
}

/** Whether a member that was a healthy replica in the cycle before had to demote a primary, which the agent therefore has not promoted. */
function isUnaskedPromotion(event: JournalEvent): boolean {
  return event.kind === 'result' && event.what === 'demote-no-lock' && wasFollowing(event)
}

/**
 * Returns the reason if the agent began to stop its primary on purpose. That reason counts as the cause even if the lease expired during the stop.
 */
function deliberateStopReason(own: readonly JournalEvent[]): string | null {
  for (const event of own) {
    if (isStep(event, 'did', 'accept request'))
      return `${event.member} ${stepWords(event)}, and began to stop PostgreSQL.`
    if (isStep(event, 'did', 'demote') && event.detail.mode === 'demote-cluster')
      return 'The cluster was configured as a standby cluster, as by demote-cluster or swap-clusters.'
    if (event.kind === 'result' && event.what === 'stopped-idle-primary')
      return `${event.member} gave up the leader lock because its PostgreSQL took no writes.`
  }
  return null
}

/** Explains why the leader released its lock, from the rule that decided that cycle. Returns `null` if the lock was not released. */
function releaseWords(own: readonly JournalEvent[], { events }: Incident): string | null {
  const released = own.find(isRelease)
  if (!released) return null
  // The cycle that released the lock may end after the successor has taken the lock.
  const result = events.find(
    (event) =>
      event.member === released.member && event.kind === 'result' && event.cycle === released.cycle && isNotable(event),
  )
  return `${released.member} released the leader lock${result ? `: ${stepWords(result)}` : ''}.`
}

/** Explains the loss of the leader key from what the other members saw. */
function lossWords({ isJournalMissing }: Incident, events: readonly JournalEvent[]): string | null {
  const lockLoss = events.find(isLockLoss)
  if (!lockLoss || !isStep(lockLoss, 'saw', 'leader')) return null
  const leader = textOf(lockLoss.detail.from) ?? 'The leader'
  if (events.some(isLossAfterShutdown))
    return `PostgreSQL of ${leader} was shut down cleanly, as in a switchover or a reboot, or when its agent is stopped.`
  const ttl = numberOf(lockLoss.detail.ttlMs)
  const lease = ttl === null ? 'its lease' : `its lease of ${ttl / 1000} s`
  return isJournalMissing
    ? `The leader lock of ${leader} was gone. Its agent may have been stopped or killed, or its host or its connection to the DCS lost: its journal cannot be read now.`
    : `${leader} did not renew ${lease}: its agent, its host or its connection to the DCS was gone.`
}

/** Returns the rule and the log line of the cycle that decided the incident. */
export function decidingRule({ anchor, events, leaders }: Incident): {
  readonly member: string
  readonly rule: string
  readonly text: string
} | null {
  // The candidates are the result of the anchor's own cycle and, for a change of leader, the later results of that member. Routine results are not
  // notable.
  const results = events.filter(
    (event) =>
      event.kind === 'result' &&
      event.member === anchor.member &&
      // If only other members saw the change of leader, its rule is unknown.
      (!leaders || isLockAcquisition(anchor)) &&
      (event.cycle === anchor.cycle || (leaders !== null && event.at >= anchor.at)) &&
      isNotable(event),
  )
  // A cycle that postponed the promotion decided nothing.
  const chosen = results.find(({ what }) => !what.startsWith('promotion-postponed')) ?? results[0]
  if (!chosen || isLockLoss(anchor) || plannedWorkOf(anchor)) return null
  return {
    member: chosen.member,
    rule: chosen.what,
    text: (chosen.kind === 'result' && textOf(chosen.detail.text)) || '',
  }
}

/** Why fast failover replaced or suspended the leader; `null`: it did neither. */
export function revocationWords(events: readonly JournalEvent[]): string | null {
  const revoked =
    events.find((event) => isStep(event, 'did', 'revoke leader key')) ??
    events.find((event) => isStep(event, 'saw', 'leader key revoked'))
  if (revoked) return `Fast failover: ${revoked.member} ${stepWords(revoked) ?? ''}.`
  const expired = events.find((event) => isStep(event, 'saw', 'peer lease expired'))
  return expired ? `Fast failover: on ${expired.member} ${stepWords(expired) ?? ''}.` : null
}
