/**
 * When the primary is gone, the members still need to know how far its WAL went and which timelines were used. So the leader keeps that in the
 * `status` key, which outlives its session. The winner of an election may be lost before its promotion ends, so the key must not lose what the last
 * primary has left there.
 */
import { slotName } from '../cluster/connections/slot-name.ts'
import type { SlotRecords } from '../cluster/keys/logical-slots.ts'
import { isVersionBelow } from '../cluster/keys/member.ts'
import { type LastLeader, NO_STATUS, type Status, withRemovedSlots, withSlotRecords } from '../cluster/keys/status.ts'
import { parsePartnerSite, serversOf } from '../cluster/partner-site.ts'
import { removedSlotRecords } from '../cluster/removed-slots.ts'
import { sitePromotion } from '../cluster/site-promotion.ts'
import { oldestUnarchived } from '../cluster/wal/archiving.ts'
import { type Lsn, ZERO_LSN } from '../cluster/wal/lsn.ts'
import { highestCredible, type Timeline, timeline, UNKNOWN_TIMELINE } from '../cluster/wal/timeline.ts'
import { inTime } from '../ports/clock.ts'
import type { Observation } from '../ports/postgres-sql.ts'
import { publishFailsafeRecord } from './lease/failsafe.ts'
import { observeServer, type ServerScope, slotPositions, walPosition } from './local-server.ts'
import { lacksTimeline, maintainHistory } from './lock/history.ts'
import { retainedSlots } from './retention/slots.ts'
import { type Cycle, type Ha, withDcsBudget } from './world.ts'

/** What the agent needs to build and write the `status` key. */
export type StatusScope = ServerScope &
  Pick<Cycle, 'name' | 'view' | 'settings' | 'clock' | 'dcs' | 'identity' | 'log' | 'slots'>

/** How long a renewal of the lock may wait for the content of the `status` key, so that both can be sent to the DCS in one request. */
const STATUS_WAIT_MS = 100

/** The status to send with a renewal; `undefined`: this DCS cannot write both in one request, or PostgreSQL does not answer at once. */
export async function statusForRenewal(c: StatusScope): Promise<Status | undefined> {
  if (!c.dcs.renewalTakesStatus) return undefined
  const end = new AbortController()
  const late = c.clock.sleep(STATUS_WAIT_MS, end.signal).then(() => null)
  const status = await Promise.race([currentStatus(c), late])
  end.abort()
  return status ?? undefined
}

/** Builds the key's content from the server's state; `null`: PostgreSQL does not answer. `hasHistory`: the `history` key was just updated. */
async function currentStatus(c: StatusScope, hasHistory = false): Promise<Status | null> {
  const seen = await observeServer(c)
  if (!seen) return null
  const slots = c.settings.useSlots ? slotPositions(c, seen) : null
  const { shutdownLsn, stallFailoverAt, crashFailoverAt } = c.view.status
  // With `member_slots_ttl: 0` no slot is kept for an absent member, so only the permanent slots and the leader's own are published.
  const permanentOnly = c.settings.memberSlotsTtlMs <= 0
  // This leader's own position is held back until it is promoted and the `history` key says where its timeline began (`lacksTimeline`).
  const keepsLastPrimaryLsn = seen.inRecovery || (!hasHistory && lacksTimeline(c.view, seen))
  const records = currentSlotRecords(c, seen)
  return {
    lastLsn: keepsLastPrimaryLsn ? positionBeforePromotion(c, walPosition(seen)) : walPosition(seen),
    // The old primary's shutdown position stays in the key, because the successor may still die before its promotion ends.
    ...(seen.inRecovery && !c.settings.standbyCluster && shutdownLsn !== undefined ? { shutdownLsn } : {}),
    slots: slots && permanentOnly ? onlyPermanent(c, slots) : slots,
    retainSlots: slots ? retainedSlots(c, Object.keys(slots)) : [],
    ...withSlotRecords(records),
    ...withRemovedSlots(
      seen.inRecovery ? c.view.status.removedSlots : removedSlotRecords(c.view.status, records, c.settings, seen),
    ),
    ...highestTimelineField(c, c.view.status, seen.timeline),
    followedTimeline: followedTimeline(c, seen),
    ...partnerField(c),
    stallFailoverAt,
    crashFailoverAt,
    // A winner that fails before its promotion ends has not moved the cluster to its site.
    currentSite: seen.inRecovery && !c.settings.standbyCluster ? c.view.status.currentSite : c.identity().site,
    ...lastLeader(c, seen),
  }
}

/** The records of the logical slots to publish: those that the key has, brought up to date with this server's slots. */
export function currentSlotRecords(
  c: Pick<Cycle, 'view' | 'settings' | 'slots'>,
  seen: Observation | null,
): SlotRecords {
  return c.slots.recordsToPublish(c.view.status.logicalSlots ?? {}, c, seen)
}

/**
 * Builds `status.leader`, the record of the last leader, which the DCS stores as `last_leader`. Only a primary writes its own name there, because
 * readers conclude from the record that `status.timeline` is kept up to date. A standby cluster does not keep that timeline up to date, so it has no
 * such record.
 */
function lastLeader(c: StatusScope, seen: Observation): Pick<Status, 'leader'> {
  const isPrimary = !seen.inRecovery || c.postgres.role === 'promoted'
  const leader = isPrimary ? { ...asLastLeader(c, seen.inRecovery), ...archiveBacklog(c, seen) } : c.view.status.leader
  return leader && !c.settings.standbyCluster ? { leader } : {}
}

/** The oldest WAL segment that is not archived yet, so that a successor knows what the archive lacks. */
function archiveBacklog({ view }: StatusScope, seen: Observation): Pick<LastLeader, 'unarchived'> {
  if (seen.inRecovery || !seen.archiver?.isOn) return {}
  const now = { timeline: seen.timeline, lsn: walPosition(seen) }
  return { unarchived: oldestUnarchived(seen.archiver, now, view.status.leader?.unarchived) }
}

/**
 * The record by which later members know this leader after its keys have expired: its addresses, its version and the length of its lease.
 * @param isStandby this leader is still in recovery. Its promotion may fail, so the record keeps the old primary's `hasPeerLease`, which tells the
 * next leader that the lease guard may have suspended the old primary.
 */
export function asLastLeader(
  { name, identity, memory, dcs, view }: Pick<Cycle, 'name' | 'identity' | 'memory' | 'dcs' | 'view'>,
  isStandby: boolean,
): LastLeader {
  const { connUrl, apiUrl, version: agentVersion } = identity()
  const leaseMs = Math.round(memory.lease.termMs || memory.settings.ttlMs)
  // A DCS such as Consul can end a session early. There the record changes with each renewal, which shows others that the lease may still run.
  const renewal = dcs.losesSessions ? { renewal: Math.max(0, Math.round(memory.lease.until)) } : {}
  const mayHavePeerLease = memory.settings.peerLeaseMs !== null || (isStandby && view.status.leader?.hasPeerLease)
  const peerLease = mayHavePeerLease ? { hasPeerLease: true } : {}
  return { name, connUrl, apiUrl, agentVersion, paused: memory.settings.paused, leaseMs, ...peerLease, ...renewal }
}

/** Publishes `status`, and `failsafe` where it is on. Failures are left to the next cycle. */
export async function publishStatus(c: StatusScope): Promise<void> {
  const status = await currentStatus(c)
  if (status) {
    await withDcsBudget(c, (budget) => c.dcs.writeStatus(status, budget))
    // Patroni before 2.1.0 reads the leader's position only from the key `optime/leader`.
    if (c.view.members.some((member) => isVersionBelow(member.data.agentVersion, [2, 1, 0]))) {
      await withDcsBudget(c, (budget) => c.dcs.writeLegacyOptime(status.lastLsn, budget))
    }
  }
  await publishFailsafeRecord(c)
}

/**
 * Publishes the `history` key of a new primary, and then its WAL position. The renewal of the lock holds that position back until `history`
 * includes the new timeline.
 */
export async function publishHistory(c: StatusScope & Pick<Cycle, 'dataDirectory'>): Promise<void> {
  const seen = await observeServer(c)
  const isDue = (await maintainHistory(c)) === 'settled' && seen !== null && lacksTimeline(c.view, seen)
  const status = isDue ? await currentStatus(c, true) : null
  if (status) await withDcsBudget(c, (budget) => c.dcs.writeStatus(status, budget))
}

/**
 * The WAL position that a lock holder publishes before it is a primary. It has acknowledged no commit yet, so the last primary's position stays.
 * Its own position may be on a timeline that the last primary had left. Used in an election, that could exclude a member that has the last
 * primary's commits, or allow one that lacks them. A standby leader publishes its own position, because its cluster has no primary.
 */
function positionBeforePromotion({ view, settings }: Pick<Cycle, 'view' | 'settings'>, own: Lsn): Lsn {
  const { lastLsn } = view.status
  return settings.standbyCluster || lastLsn === ZERO_LSN ? own : lastLsn
}

/**
 * Returns the field `timeline` of the `status` key: the highest timeline that was used or reserved. It is left out if there was never a promotion.
 */
function highestTimelineField({ memory }: Pick<Ha, 'memory'>, stored: Status, own: Timeline): Pick<Status, 'timeline'> {
  const seen = own === UNKNOWN_TIMELINE ? (stored.timeline ?? own) : highestCredible(own, [stored.timeline])
  const highest = timeline(Math.max(seen, memory.promotion.reserved ?? UNKNOWN_TIMELINE))
  return highest > 1 ? { timeline: highest } : {}
}

/**
 * Returns the timeline that this standby leader streams from the other site, or else the one that is recorded. The sender is checked, because a new
 * standby leader may still stream from a member of its own cluster.
 */
function followedTimeline({ view, settings }: StatusScope, seen: Observation): Timeline | undefined {
  const { standbyCluster, clusterSwap } = settings
  // A site that a swap (a planned exchange of the sites' roles) has demoted streams its own last timeline from the partner, and a rollback of the
  // swap promotes it from that timeline. So nothing new is recorded during a swap.
  const receiver = seen.walReceiver?.status === 'streaming' && !clusterSwap ? seen.walReceiver : null
  if (standbyCluster?.host && receiver?.sender && parsePartnerSite(view.config?.document['partner_site'])) {
    const [sender] = serversOf(receiver.sender)
    const sources = serversOf({ host: standbyCluster.host, port: standbyCluster.port ?? '' })
    const isSource = sources.some(({ host, port }) => host === sender?.host && port === sender.port)
    if (isSource && receiver.timeline) return receiver.timeline
  }
  const recorded = view.status.followedTimeline
  // After its promotion, a site is on a later timeline than the one that it followed. If a primary is not, its data were replaced, as in a major
  // upgrade, and the recorded timeline no longer applies.
  return seen.inRecovery || seen.timeline > (recorded ?? 0) ? recorded : undefined
}

/** How the partner site looks. `source` stays until the promotion of this site is recorded (site/watch.ts). */
function partnerField({ view, settings, memory }: StatusScope): Pick<Status, 'partner'> {
  const [stored, document] = [view.status.partner, view.config?.document ?? {}]
  const isSource = settings.standbyCluster || (stored?.was === 'source' && sitePromotion(document).kind === null)
  const partner = isSource ? ({ was: 'source' } as const) : (memory.partner.watch?.seen ?? stored)
  return partner && parsePartnerSite(document['partner_site']) ? { partner } : {}
}

function onlyPermanent(c: Pick<Cycle, 'name' | 'settings'>, slots: Record<string, Lsn>): Record<string, Lsn> {
  const own = slotName(c.name)
  return Object.fromEntries(Object.entries(slots).filter(([name]) => name === own || name in c.settings.permanentSlots))
}

/** The time limit for finding the slots in the data directory. A disk that hangs must not hold up the release of the lock. */
const SLOT_FILES_MS = 500

/**
 * Publishes the final position of a primary that stops, with the slots as they were last published, however long ago that was.
 * @returns whether the position was written
 */
export async function writeLastLsn(
  ha: Pick<Cycle, 'memory' | 'clock' | 'signal' | 'dcs' | 'log'> & Partial<Pick<Cycle, 'slots'>>,
  lastLsn: Lsn,
): Promise<boolean> {
  const { view, lastLeaderView } = ha.memory.store
  const last = view ?? lastLeaderView
  const { version: _, logicalSlots, leader, ...stored } = last?.status ?? NO_STATUS
  // The logical slots are recorded anew from the data directory. `hasRecordedSlots` below tells the next leader that these records are complete.
  const reading = last && ha.slots?.recordsAtShutdown?.({ view: last, settings: ha.memory.settings })
  const records = reading && (await inTime(ha.clock, SLOT_FILES_MS, reading))
  const status: Status = {
    ...stored,
    lastLsn,
    shutdownLsn: lastLsn,
    ...withSlotRecords(records ?? logicalSlots),
    ...highestTimelineField(ha, stored, UNKNOWN_TIMELINE),
    ...(leader && { leader: { ...leader, ...(records && { hasRecordedSlots: true }) } }),
  }
  const outcome = await withDcsBudget(ha, (budget) => ha.dcs.writeStatus(status, budget))
  if (outcome.kind !== 'done') ha.log.warning(`Failed to publish the last WAL position: ${outcome.reason}`)
  return outcome.kind === 'done'
}

type LastFailovers = Pick<Status, 'stallFailoverAt' | 'crashFailoverAt'>

/** Tells later leaders that a stalled or crashed primary fails over now. @returns whether the record was written */
export async function recordFailover(c: StatusScope, failover: LastFailovers): Promise<boolean> {
  const current = c.postgres.state === 'running' ? await currentStatus(c) : null
  const status = { ...(current ?? c.view.status), ...failover }
  const outcome = await withDcsBudget(c, (budget) => c.dcs.writeStatus(status, budget))
  if (outcome.kind !== 'done')
    c.log.warning(`The failover is postponed: the DCS has not recorded it: ${outcome.reason}`)
  return outcome.kind === 'done'
}
