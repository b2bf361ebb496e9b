import { isStarting } from '../../cluster/instance.ts'
import { isNofailover } from '../../cluster/keys/tags.ts'
import { isLocked, leaderMember, lockOwner } from '../../cluster/keys/view.ts'
import { longAction } from '../../cluster/reports/long-action.ts'
import { timeline } from '../../cluster/wal/timeline.ts'
import type { StandbyRole, Upstream } from '../../ports/upstream.ts'
import { livingPrimary } from '../leadership/free-lock.ts'
import { observation, streamedTimeline } from '../local-server.ts'
import { beginOrBusy } from '../long-action.ts'
import { type CycleResult, result } from '../messages.ts'
import type { Facts } from '../situation/situation.ts'
import { chooseUpstream } from '../upstream.ts'
import { type Cycle, holdsLock } from '../world.ts'
import { repairIsPending, requestDivergenceCheck } from './divergence.ts'
import { type FollowFacts, planFollowing } from './follow-plan.ts'
import { type RepairScope, repairDivergence } from './rejoin.ts'
import { startsOnAnotherTimeline } from './starting-standby.ts'

export function followLeader(c: Cycle, { lock, isStandbyCluster }: Facts): Promise<CycleResult> {
  if (lock === 'beaten') return follow(c, result('follow-race-lost'))
  if (lock === 'stood back')
    return follow(c, result(isNofailover(c.identity().tags) ? 'follow-not-allowed' : 'follow-not-healthiest'))
  return follow(
    c,
    result(isStandbyCluster ? 'following-standby-leader' : 'following-leader', c.name, lockOwner(c.view) ?? ''),
  )
}

/** Points a standby at its upstream. @param following the result if that needs no repair */
export async function follow(c: Cycle, following: CycleResult): Promise<CycleResult> {
  const { settings, postgres } = c
  const upstream = chooseUpstream(c)
  if (settings.paused && (!isLocked(c.view) || !(await repairIsPending(c, c.signal)))) {
    if (postgres.role !== 'standby_leader') postgres.becomes('replica')
    if (!upstream) return result('no-action', c.name)
  }
  if ((await isPromotedBehindOurBack(c)) || (await startsOnAnotherTimeline(c)))
    await requestDivergenceCheck(c, c.signal)
  const repair = await repairDivergence(c)
  if (repair) return repair
  await resumeReplay(c)
  return pointAt(c, upstream, following)
}

/** Standby cluster: somebody promoted this server by hand; its next timeline exists here but not in the source. */
async function isPromotedBehindOurBack(c: Pick<Cycle, 'view' | 'settings' | 'dataDirectory'>): Promise<boolean> {
  const known = leaderMember(c.view)?.data.timeline ?? null
  if (!c.settings.standbyCluster || known === null) return false
  return (await c.dataDirectory.timelineHistory(timeline(known + 1))) !== null
}

/** PostgreSQL 14 and later pauses replay instead of stopping when a primary's parameter was raised: go on. */
async function resumeReplay(c: Pick<Cycle, 'settings' | 'sql' | 'postgres' | 'memory' | 'signal'>): Promise<void> {
  const { sql, postgres } = c
  if (c.settings.paused || sql.serverVersion < 140000 || isStarting(postgres.state)) return
  const seen = await observation(c)
  if (seen?.replayPaused) await sql.resumeReplay(c.signal)
}

async function pointAt(
  c: RepairScope & Pick<Cycle, 'sql' | 'configuration' | 'callbacks'>,
  upstream: Upstream | null,
  following: CycleResult,
): Promise<CycleResult> {
  const { lifecycle, postgres, callbacks } = c
  const role: StandbyRole = upstream?.kind === 'remote' && holdsLock(c) ? 'standby_leader' : 'replica'
  switch (planFollowing(await followFacts(c, upstream, role))) {
    case 'keep the old leader':
      return result('old-standby-leader')
    case 'restart':
      await requestDivergenceCheck(c, c.signal)
      return beginOrBusy(c, longAction('restart-to-follow'), following, async (signal) => {
        const outcome = await lifecycle.follow({ upstream, role, timeoutMs: null, reload: false }, signal)
        return outcome !== 'failed'
      })
    case 'reload':
      await lifecycle.follow({ upstream, role, timeoutMs: null, reload: true }, c.signal)
      await requestDivergenceCheck(c, c.signal)
      return following
    case 'become standby leader':
      postgres.becomes('standby_leader')
      callbacks.fire('on_role_change', 'standby_leader')
      return following
    case 'compare histories':
      await requestDivergenceCheck(c, c.signal)
      return (await repairDivergence(c)) ?? following
    case 'nothing':
      return following
  }
}

async function followFacts(
  c: Pick<Cycle, 'view' | 'settings' | 'memory' | 'clock' | 'signal' | 'configuration' | 'postgres' | 'sql'>,
  upstream: Upstream | null,
  role: StandbyRole,
): Promise<FollowFacts> {
  const seen = await observation(c)
  return {
    isStandbyCluster: c.settings.standbyCluster !== null,
    upstream,
    isFedByStranger: !isLocked(c.view) && livingPrimary(c)?.server.kind === 'remote',
    role,
    currentRole: c.postgres.role,
    difference: await c.configuration.recoveryDifference(upstream, c.signal),
    timeline: isStarting(c.postgres.state) ? null : c.memory.position.timeline,
    leaderTimeline: leaderMember(c.view)?.data.timeline ?? null,
    isStreaming: seen !== null && streamedTimeline(seen) !== null,
  }
}
