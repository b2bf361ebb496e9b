import { clusterTimeline } from '../../cluster/keys/history.ts'
import { withSlotRecords } from '../../cluster/keys/status.ts'
import { longAction } from '../../cluster/reports/long-action.ts'
import type { Instant } from '../../cluster/time.ts'
import { backlogAt } from '../../cluster/wal/archiving.ts'
import { maxLsn } from '../../cluster/wal/lsn.ts'
import { highestCredible, type Timeline, timeline, timelineHex } from '../../cluster/wal/timeline.ts'
import { lastLsnAfterElection } from '../leadership/own-position.ts'
import { observation, type ServerScope, walPosition } from '../local-server.ts'
import { isLeader } from '../lock/lease.ts'
import { beginOrBusy } from '../long-action.ts'
import type { Memory } from '../memory.ts'
import type { CycleResult } from '../messages.ts'
import { forgetDivergence } from '../recovery/divergence.ts'
import type { Promotion, PromotionReplay } from '../state/promotion.ts'
import { asLastLeader, currentSlotRecords } from '../status.ts'
import { type Cycle, did, inStore } from '../world.ts'

export const NO_PROMOTION: Promotion = {
  prePromote: 'none',
  failed: false,
  reserved: null,
  begun: false,
  replay: null,
  handedOverAt: null,
}

type Known = Pick<Memory, 'promotion'>

function change(memory: Known, changes: Partial<Promotion>): void {
  memory.promotion = { ...memory.promotion, ...changes }
}

/** What the script said holds for the lock that this member had then. */
export function forgetPrePromote(memory: Known): void {
  change(memory, { prePromote: 'none' })
}

export function forgetFailedPromotion(memory: Known): void {
  change(memory, { failed: false })
}

export function noteReplay(memory: Known, replay: PromotionReplay | null): void {
  change(memory, { replay })
}

export function noteHandover(memory: Known, handedOverAt: Instant): void {
  change(memory, { replay: null, handedOverAt })
}

/** The lock was lost before the script said yes: nothing is promoted. @returns false when it is too late for that */
export function cancelPromotion({ memory, actions }: Pick<Cycle, 'memory' | 'actions'>): boolean {
  if (memory.promotion.prePromote !== 'running') return false
  change(memory, { prePromote: 'cancelled' })
  actions.abort()
  return true
}

type Promoting = Pick<
  Cycle,
  'memory' | 'actions' | 'settings' | 'postgres' | 'lifecycle' | 'coordinator' | 'log' | 'clock' | 'journal' | 'signal'
> &
  Pick<Cycle, 'fence' | 'sql'>

/** Asks the `pre_promote` script, which may take long. The next cycle promotes, or gives the lock away. */
export function beginPrePromote(c: Promoting, begun: CycleResult): CycleResult {
  return beginOrBusy(c, longAction('promote'), begun, async (signal) => {
    await askScript(c, signal)
    return true
  })
}

/** Becomes a primary, beside the loop, which goes on renewing the lock (spec ha.md 9). */
export function beginPromotion(c: Promoting, begins: Timeline, begun: CycleResult): CycleResult {
  return beginOrBusy(c, longAction('promote'), begun, async (signal) => {
    const succeeded = await promote(c, begins, signal)
    // No demotion follows when a standby loses the lock: the fence would kill it, or reset its host.
    if (await staysStandby(c)) await c.fence.disable()
    return succeeded
  })
}

/** Certainly so. A server that got the request, or does not answer, may take writes at any moment and stays fenced. */
async function staysStandby({ postgres, sql, signal }: Promoting): Promise<boolean> {
  if (postgres.role === 'promoted' || postgres.role === 'primary') return false
  if (!postgres.isAlive()) return true
  const seen = await sql.look(signal)
  return seen.kind === 'observed' && seen.observation.inRecovery
}

/** @returns whether it says yes, and this member still has the lock */
async function askScript(c: Promoting, signal: AbortSignal): Promise<boolean> {
  const { memory, lifecycle, log } = c
  change(memory, { prePromote: 'running' })
  const passed = await lifecycle.prePromote(signal)
  // The lease is looked at as well: after a long sleep of this process nothing has told it yet that the lease is over.
  if (isCancelled(memory) || signal.aborted || !isLeader(c)) {
    forgetPrePromote(memory)
    log.info('PostgreSQL promote cancelled.')
    return false
  }
  change(memory, { prePromote: passed ? 'passed' : 'failed' })
  return passed
}

function isCancelled(memory: Known): boolean {
  return memory.promotion.prePromote === 'cancelled'
}

async function promote(c: Promoting, begins: Timeline, signal: AbortSignal): Promise<boolean> {
  const { memory, settings, postgres, lifecycle, coordinator } = c
  if (postgres.role === 'promoted' || postgres.role === 'primary') return true
  if (memory.promotion.prePromote !== 'passed' && !(await askScript(c, signal))) return true
  // Between this look and the promotion there is no await: a lock lost meanwhile has cancelled the promotion, or comes after.
  if (signal.aborted || !isLeader(c)) return true
  change(memory, { prePromote: 'none', begun: true, replay: null })
  forgetDivergence(memory)
  coordinator.announcePromotion()
  const outcome = await lifecycle.promote(settings.loopWaitMs, signal, begins)
  change(memory, { failed: outcome === 'failed' })
  did(c, 'promote', { outcome, timeline: begins })
  return outcome !== 'failed'
}

/**
 * Takes the number of the timeline that the coming promotion will begin, and says so in the store before PostgreSQL is
 * promoted. PostgreSQL only knows the numbers in its own files: a member that was promoted and lost, and one that
 * never heard of it, would both call their history by the same number, and neither PostgreSQL nor a comparison of
 * numbers could tell them apart later: one would replay the other's WAL.
 * @returns `null` when the number could not be taken: then nobody is promoted now
 */
export async function reserveTimeline(
  c: Pick<
    Cycle,
    'name' | 'identity' | 'view' | 'memory' | 'sql' | 'dcs' | 'signal' | 'clock' | 'journal' | 'settings' | 'slots'
  > &
    ServerScope &
    Pick<Cycle, 'archiveWatch'>,
): Promise<Timeline | null> {
  const { view, memory, sql, dcs } = c
  const { reserved, begun } = memory.promotion
  // Taken in a cycle before, for a promotion that was postponed.
  if (reserved !== null && !begun && view.status.timeline === reserved) return reserved
  const own = await sql.identifyTimeline(c.signal)
  if (own === null) return null
  // The write below replaces the last primary's record.
  await inheritBacklog(c, own)
  const told = [...view.members, ...(memory.store.lockedView?.members ?? [])].map((member) => member.data.timeline)
  const seenBefore = timeline(Math.max(own, memory.store.trust.timeline))
  const archived = c.archiveWatch?.newestTimeline()
  const used = highestCredible(own, [
    clusterTimeline(view.history),
    view.status.timeline,
    seenBefore,
    archived,
    ...told,
  ])
  const next = timeline(used + 1)
  const status = {
    ...view.status,
    ...withSlotRecords(currentSlotRecords(c, null)),
    lastLsn: await lastLsnAfterElection(c),
    timeline: next,
    leader: asLastLeader(c, true),
  }
  const written = await inStore(c, (budget) => dcs.writeStatus(status, budget))
  did(c, 'reserve timeline', { timeline: next, outcome: written.kind })
  if (written.kind !== 'done') return null
  change(memory, { reserved: next, begun: false })
  return next
}

/** In a switchover the former primary archives its WAL itself. A record of another timeline is left over from an earlier leader. */
async function inheritBacklog(
  c: ServerScope & Pick<Cycle, 'name' | 'view' | 'archiveWatch'>,
  own: Timeline,
): Promise<void> {
  const { leader, lastLsn } = c.view.status
  const oldest = leader?.unarchived
  if (!oldest?.startsWith(timelineHex(own)) || leader?.name === c.name || c.view.failover?.leader) return
  const seen = await observation(c)
  if (!seen?.archiver) return
  const at = { primary: lastLsn, own: maxLsn(walPosition(seen), c.memory.position.proof?.end) }
  c.archiveWatch?.inherit(backlogAt(oldest, at, seen.archiver.segmentBytes))
}
