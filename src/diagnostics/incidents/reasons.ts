import type { Json } from '../../cluster/json.ts'
import { isStep, type JournalEvent, numberOf, textOf } from './events.ts'
import { isLoss, isStoreSilent, isTaking } from './leader-changes.ts'
import { isNotable } from './notable.ts'
import { planOf } from './planned.ts'
import { revocationWords } from './revocation.ts'
import { stallReason } from './stalls.ts'
import { actionText, aimed, stepWords } from './step-words.ts'
import type { Story } from './story.ts'

/** Why it happened, and what held it up. */
export function reasonWords(story: Story): string {
  const stall = stallReason(story)
  const cause = stall !== null && !story.request ? [stall] : [firstSign(story), ...(stall === null ? [] : [stall])]
  return [...new Set([...cause, ...obstacles(story)])].join(' ')
}

/** What blocked a stop or a promotion. A shutdown reports each thing that it waits for: the last one held it up. */
function obstacles({ events, subject }: Story): readonly string[] {
  const problems = events.flatMap((event) =>
    event.member === subject && isStep(event, 'saw', 'problems') && Array.isArray(event.detail.texts)
      ? (event.detail.texts as readonly Json[])
      : [],
  )
  const waits = problems.flatMap(
    (text) => /^the shutdown of PostgreSQL waits for (.+)/.exec(textOf(text) ?? '')?.[1] ?? [],
  )
  const unblocked = events.filter((event) => isStep(event, 'did', 'terminate sessions blocking replay'))
  return [
    ...waits.slice(-1).map((what) => `The shutdown of ${subject} had to wait for ${what}.`),
    ...unblocked.slice(0, 1).map((event) => `${event.member} ${stepWords(event)}.`),
  ]
}

/** In one sentence. Where the journal that would know cannot be read, it says "may". */
function firstSign(story: Story): string {
  const { leaders, subject, request, anchor } = story
  const plan = planOf(anchor)
  if (plan) return plan.reason
  if (request && leaders) {
    return `A ${request.action}${aimed(leaders.before ?? undefined, request.candidate ?? undefined)} was asked for.`
  }
  // What the former leader did when it came back is no reason.
  const events = story.events.filter(({ at }) => !leaders || at <= anchor.at)
  if (story.kind === 'bootstrap') return 'There was no cluster yet.'
  if (isTakenOverRunning(story)) return `${subject} ran as a primary already, and no member had the leader key.`
  if (story.kind === 'refusal') return `${anchor.member} ${stepWords(anchor) ?? ''}.`
  return (
    revocationWords(story.events) ??
    ofMember(leaders ? leaders.before : subject, events, story) ??
    lossWords(story, events) ??
    (leaders ? 'No member had the leader key.' : 'The journal does not say.')
  )
}

/** A server that was adopted, or whose agent was exchanged or moved to another store: nothing has failed. */
export function isTakenOverRunning(story: Story): boolean {
  const { kind, leaders, events } = story
  if (kind !== 'failover' || !leaders || decidingRule(story)?.rule !== 'acquired-lock') return false
  return (
    leaders.before === null || (leaders.before === leaders.after && ofMember(leaders.after, events, story) === null)
  )
}

/** What the member whose part changed says itself. */
function ofMember(member: string | null, events: readonly JournalEvent[], story: Story): string | null {
  const { kind } = story
  const own = events.filter((event) => event.member === member)
  if (own.some((event) => isStep(event, 'did', 'stop PostgreSQL for shutdown')))
    return `The agent of ${member} received a stop signal.`
  if (kind === 'restart') return `A restart of ${member} was asked for.`
  const purpose = onPurpose(own)
  if (purpose !== null) return purpose
  if (own.some((event) => isStep(event, 'saw', 'lease guard struck')))
    return `The agent of ${member} no longer renewed the lease: it had been killed, was stopped or had no time. So the lease guard killed PostgreSQL before another member could become primary.`
  const demoted = own.find((event) => isStep(event, 'did', 'demote'))
  const unreachable = own.find((event) => isStoreSilent(event) && (!demoted || event.at <= demoted.at))
  if (unreachable) {
    const reason = 'reason' in unreachable.detail ? textOf(unreachable.detail.reason) : null
    return `${member} got no answer from the DCS, so it could not know that its lock was still its own${reason ? ` (${reason})` : ''}.`
  }
  const stopped = own.find((event) => isStep(event, 'saw', 'PostgreSQL is not running'))
  if (stopped && isStep(stopped, 'saw', 'PostgreSQL is not running')) {
    const wasPrimary = stopped.detail.holdsLock === true
    if (wasPrimary) return `PostgreSQL of ${member} had ended although it was the primary.`
    if (kind === 'crash') return `PostgreSQL of ${member} had ended.`
  }
  return kind === 'start' ? `The agent of ${member} was started.` : releaseWords(own, story)
}

/** The agent itself set out to stop its primary. If the stop then outlasted the lease, that is not the cause. */
function onPurpose(own: readonly JournalEvent[]): string | null {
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

/** A lock that was released did not expire: the rule of that cycle says why. */
function releaseWords(own: readonly JournalEvent[], { events }: Story): string | null {
  const released = own.find((event) => isStep(event, 'did', 'delete leader key'))
  if (!released) return null
  // That cycle may end after the successor has taken the lock.
  const result = events.find(
    (event) =>
      event.member === released.member && event.kind === 'result' && event.cycle === released.cycle && isNotable(event),
  )
  return `${released.member} released the leader lock${result ? `: ${stepWords(result)}` : ''}.`
}

/** What others saw of a leader that was gone. */
function lossWords({ isFormerSilent }: Story, events: readonly JournalEvent[]): string | null {
  const gone = events.find(isLoss)
  if (!gone || !isStep(gone, 'saw', 'leader')) return null
  const leader = textOf(gone.detail.from) ?? 'The leader'
  const ttl = numberOf(gone.detail.ttlMs)
  const lease = ttl === null ? 'its lease' : `its lease of ${ttl / 1000} s`
  return isFormerSilent
    ? `The leader key of ${leader} was gone. Its agent may have been stopped or killed, or its host or its connection to the DCS lost: its journal cannot be read now.`
    : `${leader} did not renew ${lease}: its agent, its host or its connection to the DCS was gone.`
}

/** The rule by which it was decided, with its words: how the very cycle ended in which it happened. */
export function decidingRule({ anchor, events, leaders }: Story): {
  readonly member: string
  readonly rule: string
  readonly text: string
} | null {
  const chosen = events.find(
    (event) =>
      event.kind === 'result' &&
      event.member === anchor.member &&
      // Of a change of the leader that is seen from outside only there is no rule.
      (!leaders || isTaking(anchor)) &&
      (event.cycle === anchor.cycle || (leaders !== null && event.at >= anchor.at)) &&
      isNotable(event),
  )
  if (!chosen || isLoss(anchor) || planOf(anchor)) return null
  return {
    member: chosen.member,
    rule: chosen.what,
    text: (chosen.kind === 'result' && textOf(chosen.detail.text)) || '',
  }
}

/** The end of a promotion that worked. */
export function isPromotion(event: JournalEvent): boolean {
  return isStep(event, 'did', 'promote') && event.detail.outcome === 'promoted'
}

/** The action may end while PostgreSQL is still in recovery: that is no new primary yet. */
function endOfPromotion(events: readonly JournalEvent[]): JournalEvent | undefined {
  const attempt = events.findLast((event) => isStep(event, 'did', 'promote'))
  if (attempt && !isPromotion(attempt)) return events.find((event) => isStep(event, 'saw', 'promotion finished'))
  return events.findLast((event) => isStep(event, 'did', 'end action') && event.detail.action === 'promote')
}

/** How long the steps of a story took, in milliseconds. */
export interface StoryTime {
  readonly what: string
  readonly ms: number
  /** Nobody wrote down how long it was. */
  readonly isLimit?: true
}

export function storyTimes({ kind, events, leaders, from, request, anchor }: Story): readonly StoryTime[] {
  const times: StoryTime[] = []
  const gone = events.find(isLoss)
  const ttlMs = gone && isStep(gone, 'saw', 'leader') ? numberOf(gone.detail.ttlMs) : null
  // A key that was given back in good order made nobody wait.
  if (leaders && !request && gone?.at === from && ttlMs !== null && revocationWords(events) === null)
    times.push({
      what: `before that, waiting for the lease of ${leaders.before ?? 'the leader'} to end`,
      ms: ttlMs,
      isLimit: true,
    })
  if (leaders && isTaking(anchor)) {
    times.push({ what: 'from the first sign to the new lock', ms: anchor.at - from })
    const promoted = endOfPromotion(events)
    if (promoted && promoted.at >= anchor.at)
      times.push({ what: 'from the first sign to a new primary', ms: promoted.at - from })
  }
  const again = kind === 'demotion' ? events.find(isPromotion) : undefined
  if (again) times.push({ what: `until ${again.member} was a primary again`, ms: again.at - from })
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
