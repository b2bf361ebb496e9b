import { isStarting } from '../../cluster/instance.ts'
import { isNofailover } from '../../cluster/keys/tags.ts'
import { isLocked, leaderMember, lockOwner } from '../../cluster/keys/view.ts'
import { longAction } from '../../cluster/reports/long-action.ts'
import { timeline } from '../../cluster/wal/timeline.ts'
import type { Upstream } from '../../ports/upstream.ts'
import { livingPrimary } from '../leadership/free-lock.ts'
import { observation, streamedTimeline } from '../local-server.ts'
import { beginOrBusy } from '../long-action.ts'
import { type CycleResult, result } from '../messages.ts'
import type { Facts } from '../situation/situation.ts'
import { chooseUpstream, divergenceSource } from '../upstream.ts'
import { type Cycle, holdsLock } from '../world.ts'
import { endClearance } from './divergence.ts'
import { type FollowFacts, planFollowing } from './follow-plan.ts'
import { type RepairScope, repairDivergence } from './rejoin.ts'
import { startsOnAnotherTimeline } from './starting-standby.ts'

export type Follower = RepairScope & Pick<Cycle, 'sql' | 'configuration' | 'callbacks'>

export function followLeader(c: Follower, { lock, isStandbyCluster }: Facts): Promise<CycleResult> {
  if (lock === 'beaten') return follow(c, result('follow-race-lost'))
  if (lock === 'stood back')
    return follow(c, result(isNofailover(c.identity().tags) ? 'follow-not-allowed' : 'follow-not-healthiest'))
  return follow(
    c,
    result(isStandbyCluster ? 'following-standby-leader' : 'following-leader', c.name, lockOwner(c.view) ?? ''),
  )
}

/**
 * Reconciles a running standby with its upstream.
 * @param following the result if that needs no repair
 * @param isBehindRemote the remote primary of a standby cluster is on a later timeline
 */
export async function follow(c: Follower, following: CycleResult, isBehindRemote = false): Promise<CycleResult> {
  const { settings, postgres, lifecycle } = c
  const upstream = chooseUpstream(c)
  // In a pause the DBA may have made a standby of this server, and may have chosen its upstream.
  if (settings.paused && postgres.role !== 'standby_leader') postgres.becomes('replica')
  if (settings.paused && !upstream) return result('no-action', c.name)
  const facts = await followFacts(c, upstream, isBehindRemote)
  const { step, signs } = planFollowing(facts)
  const repair = await repairDivergence(c, signs)
  if (repair) return repair
  // PostgreSQL 14 and later pauses the replay when a parameter was raised on the primary.
  const mayResume = !settings.paused && c.sql.serverVersion >= 140000 && !isStarting(postgres.state)
  if (mayResume && (await observation(c))?.replayPaused) await c.sql.resumeReplay(c.signal)
  const request = { upstream, role: facts.role, timeoutMs: null, reload: step === 'reload' }
  const turn = async (signal: AbortSignal): Promise<boolean> => (await lifecycle.follow(request, signal)) !== 'failed'
  if (step === 'reload') await turn(c.signal)
  // The last comparison says nothing about the WAL that another upstream sends.
  if (signs.isTurning) await endClearance(c, divergenceSource(c))
  if (step === 'restart') return beginOrBusy(c, longAction('restart-to-follow'), following, turn)
  if (step === 'become standby leader') {
    postgres.becomes('standby_leader')
    c.callbacks.fire('on_role_change', 'standby_leader')
  }
  return step === 'keep the old leader' ? result('old-standby-leader') : following
}

async function followFacts(c: Follower, upstream: Upstream | null, isBehindRemote: boolean): Promise<FollowFacts> {
  const seen = await observation(c)
  const isStandbyCluster = c.settings.standbyCluster !== null
  const leaderTimeline = leaderMember(c.view)?.data.timeline ?? null
  // A promotion by hand in a standby cluster leaves the history file of a timeline that the leader does not have.
  const next =
    isStandbyCluster && leaderTimeline && (await c.dataDirectory.timelineHistory(timeline(leaderTimeline + 1)))
  return {
    isStandbyCluster,
    upstream,
    isFedByStranger: !isLocked(c.view) && livingPrimary(c)?.server.kind === 'remote',
    role: upstream?.kind === 'remote' && holdsLock(c) ? 'standby_leader' : 'replica',
    currentRole: c.postgres.role,
    difference: await c.configuration.recoveryDifference(upstream, c.signal),
    timeline: isStarting(c.postgres.state) ? null : c.memory.position.timeline,
    leaderTimeline,
    isStreaming: seen !== null && streamedTimeline(seen) !== null,
    mayHaveForked: isBehindRemote || Boolean(next) || (await startsOnAnotherTimeline(c)),
  }
}
