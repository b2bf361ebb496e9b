/*
 * The leader of a site asks its partner in rounds, and publishes what it has seen in the `status` key. A partner that was `sound` must answer before
 * this site opens again, and one that has become `production` closes it. The leader also keeps the site's own record `site_promotion` up to date.
 *
 * Invariant: trouble of the partner is excused only by the record in this agent's memory, which is offered only if the agent lost the DCS while its
 * server was the primary. So that record proves that the site was not lost.
 */
import { clusterTimeline } from '../../cluster/keys/history.ts'
import type { ClusterView } from '../../cluster/keys/view.ts'
import { isKeptOpen, type ServerAddress } from '../../cluster/partner-site.ts'
import type { PartnerRecord } from '../../cluster/reports/partner-record.ts'
import { nextPromotion, sitePromotion } from '../../cluster/site-promotion.ts'
import { elapsedMs, type Instant, LONG_AGO, later } from '../../cluster/time.ts'
import { type Timeline, timeline } from '../../cluster/wal/timeline.ts'
import type { Memory } from '../memory.ts'
import type { Partner, PartnerWatch } from '../state/partner.ts'
import { type Cycle, type Ha, withDcsBudget } from '../world.ts'
import { askPartner, type PartnerScope } from './ask-partner.ts'
import { ordinaryFailoverMs, whyClosedBy } from './partner-verdict.ts'
import { stateOf } from './partner-word.ts'

/** Each round logs in to every server of the partner, so rounds are rare. `askPartnerAgainNow` brings the next one forward. */
const QUIET_PAUSE_MS = 60_000
/** A reason to close the site is checked again after this time, and is reported only then, so that a restart in the partner site raises no alarm. */
const CONFIRMED_MS = 10_000

type Scope = PartnerScope & Pick<Cycle, 'memory' | 'postgres' | 'dcs' | 'wake'>

const NEW_WATCH = {
  seen: null,
  heardNumber: 0,
  isWithoutPrimary: false,
  absentSince: null,
  round: null,
  closure: null,
  outageAt: null,
}

function changeWatch(memory: PartnerMemory, changes: Partial<PartnerWatch>): void {
  if (memory.partner.watch) changePartner(memory, { watch: { ...memory.partner.watch, ...changes } })
}

/** The site's timeline according to the `history` key, and 1 if it has none. */
export const siteTimeline = ({ history }: ClusterView): Timeline => timeline(Math.max(clusterTimeline(history), 1))

/** Runs in each cycle in which this member has the lock, as the primary or as a standby leader. */
export async function watchPartner(c: Scope, servers: readonly ServerAddress[]): Promise<void> {
  const { memory } = c
  const now = c.clock.now()
  const watch = memory.partner.watch ?? { ...NEW_WATCH, dueAt: LONG_AGO }
  // The first cycle after an outage may still find a primary that is about to be deposed, so the record is offered for another `ttl` plus `loop_wait`
  // (`ordinaryFailoverMs`).
  const isOutageOver = watch.outageAt === null || elapsedMs(watch.outageAt, now) > ordinaryFailoverMs(c.settings)
  // A new primary has reserved its timeline, but reads it in `history` only some cycles later.
  const ownTimeline = timeline(Math.max(siteTimeline(c.view), c.view.status.timeline ?? 0))
  const outageAt = isOutageOver ? null : watch.outageAt
  const seen = c.settings.standbyCluster ? null : watch.seen
  changePartner(memory, { watch: { ...watch, seen, timeline: ownTimeline, primaryAt: now, outageAt } })
  if (watch.round === null && (now >= watch.dueAt || (!seen && !c.settings.standbyCluster)))
    void askRound(c, servers, now)
  // The standbys must know of the closure before this primary stops, or one of them would take over.
  if (seen?.was === 'production')
    await withDcsBudget(c, (budget) => c.dcs.writeStatus({ ...c.view.status, partner: seen }, budget))
  else await recordPromotion(c, watch)
}

/**
 * A standby cluster keeps only the highest number that it has heard. A site that was promoted otherwise than by `promote-cluster` gets the record
 * that this command would have stored. Where the command would have refused, the purpose stays `unstated`.
 */
async function recordPromotion(
  c: Scope,
  watch: Pick<PartnerWatch, 'seen' | 'heardNumber' | 'isWithoutPrimary'>,
): Promise<void> {
  const { config, status } = c.view
  // A swap fails if another writer changes the configuration.
  if (!config || c.settings.clusterSwap) return
  const own = sitePromotion(config.document)
  const number = Math.max(own.number, watch.heardNumber)
  const isUnrecorded = own.kind === null && status.partner?.was === 'source' && watch.seen !== null
  if (c.settings.standbyCluster ? own.kind === null && number === own.number : !isUnrecorded) return
  const record = nextPromotion(watch.isWithoutPrimary ? 'production' : 'unstated', c.clock.wallMs(), [number])
  const document = { ...config.document, site_promotion: c.settings.standbyCluster ? { number } : record }
  await withDcsBudget(c, (budget) => c.dcs.writeConfig(document, config.version, budget))
}

/** Asks the partner's servers once. */
async function askRound(c: Scope, servers: readonly ServerAddress[], startedAt: Instant): Promise<void> {
  const { memory, postgres } = c
  changeWatch(memory, { round: startedAt, dueAt: later(startedAt, QUIET_PAUSE_MS) })
  const notes = (await c.siteSql?.notes(c.signal)) ?? []
  const before = memory.partner.watch?.seen ?? c.view.status.partner
  const api = notes[0]?.api ?? before?.api
  const answers = await askPartner(c, servers, api).catch((error: unknown) => {
    c.log.error('Unexpected exception while asking the partner site', error)
    return null
  })
  const watch = memory.partner.watch
  // The watch was ended or begun anew while this round ran.
  if (watch?.round !== startedAt) return
  changeWatch(memory, { round: null, heardNumber: Math.max(watch.heardNumber, answers?.number ?? 0) })
  // A promotion that was first seen after this site had stopped taking writes stays out of the record, so that it closes the site.
  if (!answers || c.signal.aborted || !postgres.isAlive() || postgres.role !== 'primary' || c.settings.standbyCluster)
    return
  const { findings, word, number, isFromPrimary } = answers
  const isProven = word === 'production' && (isFromPrimary || notes.some(({ says }) => says === number))
  const state =
    isProven && !isKeptOpen(c.view.config?.document ?? {}) ? 'production' : stateOf(answers, notes, before?.was)
  // The link often fails a moment before the whole site does, so a partner counts as absent only after a second round.
  const absentSince = state === 'absent' && before?.was === 'sound' ? (watch.absentSince ?? startedAt) : null
  const was = absentSince !== null && elapsedMs(absentSince, startedAt) < CONFIRMED_MS ? 'sound' : state
  const reason = whyClosedBy(answers, was)
  const recheckAt = later(startedAt, CONFIRMED_MS)
  // A partner in a drill, or one that refuses this site, can become production without any change in its servers' answers.
  const isUnclear = was === 'sound' ? !findings.some(({ kind }) => kind === 'standby') : was !== 'absent'
  changeWatch(memory, {
    seen: { was, ...(api && { api }) },
    absentSince,
    isWithoutPrimary: findings.every(({ kind }) => kind === 'standby' || kind === 'absent'),
    closure: reason === null ? null : { reason, since: watch.closure?.since ?? startedAt },
    ...((reason !== null || isUnclear) && recheckAt < watch.dueAt && { dueAt: recheckAt }),
  })
  if (was !== before?.was) c.wake()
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
  if (memory.partner.watch) changePartner(memory, { watch: null })
}

/** @returns `null`: this agent has not lost the DCS while its server was the primary */
export function offeredPartnerRecord({ partner: { watch } }: PartnerMemory): PartnerRecord | null {
  return watch?.seen && watch.outageAt !== null ? { was: watch.seen.was, timeline: watch.timeline } : null
}

/** Why this site would stay closed after a restart of its members, or `null` if it would not. */
export function whySiteWouldClose({ partner: { watch } }: PartnerMemory, now: Instant): string | null {
  return watch?.closure && elapsedMs(watch.closure.since, now) >= CONFIRMED_MS ? watch.closure.reason : null
}

export type PartnerMemory = Pick<Memory, 'partner'>

/** The one writer of `memory.partner`. This file decides the field `watch`, and inquiry.ts all others. */
export function changePartner(memory: PartnerMemory, changes: Partial<Partner>): void {
  memory.partner = { ...memory.partner, ...changes }
}
