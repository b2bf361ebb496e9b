/*
 * After an outage of the DCS, the members ask whether their standby cluster (the partner) was promoted. If so, they keep their site closed: they
 * start no PostgreSQL, because there would be two primaries. A promotion from before the outage, as in a drill, must not cause that. So the running
 * primary asks the partner's servers too, in rounds, and records the `signs` of promotion that it has already seen: timeline switches and errors.
 * After an outage it offers that record to the members, which then ignore those signs.
 *
 * Invariant: the record is only in this agent's memory, and is offered only if the agent lost the DCS while its server was the primary. So a record
 * proves that the site was not lost. After a restart of that agent, or while its host is down, the members judge the partner without one.
 */
import { clusterTimeline } from '../../cluster/keys/history.ts'
import type { ClusterView } from '../../cluster/keys/view.ts'
import type { ServerAddress } from '../../cluster/partner-site.ts'
import type { PartnerRecord } from '../../cluster/reports/partner-record.ts'
import { elapsedMs, type Instant, LONG_AGO, later } from '../../cluster/time.ts'
import { type Timeline, timeline } from '../../cluster/wal/timeline.ts'
import type { PartnerWatch } from '../state/partner.ts'
import type { Cycle, Ha } from '../world.ts'
import { askPartner, type PartnerScope } from './ask-partner.ts'
import { changePartner, type PartnerMemory } from './partner-memory.ts'
import { NO_SIGNS, signsAfter } from './partner-news.ts'
import { ordinaryFailoverMs, whyClosedBy } from './partner-verdict.ts'

/** Each round logs in to every server of the partner, so rounds are rare. `askPartnerAgainNow` brings the next one forward. */
const QUIET_PAUSE_MS = 60_000
/** A reason to close the site is checked again after this time, and is reported only then, so that a restart in the partner site raises no alarm. */
const CONFIRMED_MS = 10_000

type Scope = PartnerScope & Pick<Cycle, 'memory' | 'postgres'>

function setWatch(memory: PartnerMemory, watch: PartnerWatch | null): void {
  changePartner(memory, { watch })
}

function changeWatch(memory: PartnerMemory, changes: Partial<PartnerWatch>): void {
  if (memory.partner.watch) setWatch(memory, { ...memory.partner.watch, ...changes })
}

/** The site's timeline according to the `history` key, and 1 if it has none. */
export const siteTimeline = ({ history }: ClusterView): Timeline => timeline(Math.max(clusterTimeline(history), 1))

/** Runs in each cycle in which this member is the primary, and has the lock. */
export function watchPartner(c: Scope, servers: readonly ServerAddress[]): void {
  const { memory } = c
  const now = c.clock.now()
  // `dueAt` is when the next round is due, `round` is set while one runs, and `outageAt` is the time of the last cycle without the DCS. `primaryAt`,
  // set below, is the time of the last cycle as the primary.
  const watch = memory.partner.watch ?? { signs: null, dueAt: LONG_AGO, round: null, closure: null, outageAt: null }
  // The first cycle after an outage may still find a primary that is about to be deposed, so the record is offered for another `ttl` plus `loop_wait`
  // (`ordinaryFailoverMs`).
  const isOutageOver = watch.outageAt === null || elapsedMs(watch.outageAt, now) > ordinaryFailoverMs(c.settings)
  // A new primary has reserved its timeline, but reads it in `history` only some cycles later.
  const ownTimeline = timeline(Math.max(siteTimeline(c.view), c.view.status.timeline ?? 0))
  setWatch(memory, { ...watch, timeline: ownTimeline, primaryAt: now, ...(isOutageOver && { outageAt: null }) })
  if (watch.round === null && now >= watch.dueAt) void askRound(c, servers, now)
}

/**
 * Asks the partner's servers once. The watch stores `startedAt` as `round`, which identifies the running round. Its `closure` stores a reason to
 * close the site.
 */
async function askRound(c: Scope, servers: readonly ServerAddress[], startedAt: Instant): Promise<void> {
  const { memory, postgres } = c
  changeWatch(memory, { round: startedAt, dueAt: later(startedAt, QUIET_PAUSE_MS) })
  const findings = await askPartner(c, servers).catch((error: unknown) => {
    c.log.error('Unexpected exception while asking the partner site', error)
    return null
  })
  const watch = memory.partner.watch
  // The watch was ended or begun anew while this round ran.
  if (watch?.round !== startedAt) return
  changeWatch(memory, { round: null })
  // A promotion that was first seen after this site had stopped taking writes stays out of the record, so that it closes the site.
  if (!findings || c.signal.aborted || !postgres.isAlive() || postgres.role !== 'primary') return
  const reason = whyClosedBy(findings)
  const recheckAt = later(startedAt, CONFIRMED_MS)
  changeWatch(memory, {
    signs: signsAfter(watch.signs ?? NO_SIGNS, findings),
    closure: reason === null ? null : { reason, since: watch.closure?.since ?? startedAt },
    ...(reason !== null && recheckAt < watch.dueAt && { dueAt: recheckAt }),
  })
}

/** A server of the partner answers differently than before, so the primary asks again at once. */
export function askPartnerAgainNow({ memory, wake }: { readonly memory: PartnerMemory } & Pick<Ha, 'wake'>): void {
  if (!memory.partner.watch) return
  changeWatch(memory, { dueAt: LONG_AGO })
  wake()
}

/** Runs in each cycle without the DCS. It records the outage only if that began while this member was the primary, or shortly after. */
export function recordDcsOutage({ memory, clock, settings }: Pick<Cycle, 'memory' | 'clock' | 'settings'>): void {
  const [watch, now] = [memory.partner.watch, clock.now()]
  if (watch && (watch.outageAt !== null || elapsedMs(watch.primaryAt, now) < ordinaryFailoverMs(settings)))
    changeWatch(memory, { outageAt: now })
}

export function endPartnerWatch({ memory }: { readonly memory: PartnerMemory }): void {
  if (memory.partner.watch) setWatch(memory, null)
}

/** @returns `null`: this agent has not lost the DCS while its server was the primary */
export function offeredPartnerRecord({ partner: { watch } }: PartnerMemory): PartnerRecord | null {
  return watch?.signs && watch.outageAt !== null ? { ...watch.signs, timeline: watch.timeline } : null
}

/** Why this site would stay closed after a restart of its members, or `null` if it would not. */
export function whySiteWouldClose({ partner: { watch } }: PartnerMemory, now: Instant): string | null {
  return watch?.closure && elapsedMs(watch.closure.since, now) >= CONFIRMED_MS ? watch.closure.reason : null
}
