import { type ClusterView, leaderMember, lockOwner } from './keys/view.ts'
import { StatusDocument } from './reports/member-status.ts'
import { writeObstacle } from './reports/write-obstacle.ts'
import { type ClusterSettings, requiresStandby, syncMode } from './settings/settings.ts'
import type { ManualAction } from './switchover-check.ts'
import { parseJson } from './text/json.ts'
import * as s from './text/schema.ts'

const NO_STANDBY = 'no synchronous standby streams from it'

/** Sends a GET to a member. Returns `null` if it does not answer. */
type Get = (apiUrl: string, endpoint: string) => Promise<{ readonly status: number; readonly body: string } | null>

/**
 * Explains why the new leader takes no writes yet. It goes by the leader's own answer, or else by its member key.
 * @returns `null` if it takes writes, or leads a standby cluster
 */
export async function whyNoWrites(
  view: ClusterView,
  settings: ClusterSettings,
  action: ManualAction,
  get: Get,
): Promise<string | null> {
  if (settings.standbyCluster) return null
  const leader = leaderMember(view)?.data
  if (!leader) return 'it has no member key'
  // A manual failover may be meant to give a lone member the lock, so only a switchover waits for a standby.
  const awaitsStandby = action === 'switchover' && commitsNeedStandby(view, settings)
  const hasStreamingStandby = view.members.some(
    ({ data }) => data.replicationState === 'streaming' && data.timeline === leader.timeline,
  )
  // This is what the member keys say against writes. It is the answer if the leader cannot be asked.
  const publishedObstacle =
    writeObstacle(leader.role, leader.problems) ?? (awaitsStandby && !hasStreamingStandby ? NO_STANDBY : null)
  const { apiUrl } = leader
  if (apiUrl === null) return publishedObstacle
  const reply = await get(apiUrl, 'leader?writable=true')
  if (reply === null || (reply.status !== 200 && reply.status !== 503)) return publishedObstacle
  // Patroni ignores `writable`. Its role is `primary` once recovery has ended.
  const { role, replication = [] } = s.readFields(StatusDocument, parseJson(reply.body))
  const isWritable = reply.status === 200 && role === 'primary'
  if (!isWritable) return publishedObstacle ?? 'GET /leader?writable=true fails there'
  // `/leader?writable=true` still answers 200 during the first seconds in which commits wait, so the list of WAL senders is checked too.
  const hasStandby = replication.some(({ sync_state }) => sync_state === 'sync' || sync_state === 'quorum')
  return awaitsStandby && !hasStandby ? NO_STANDBY : null
}

/**
 * Whether the leader's commits wait for a standby: in strict mode, or if the `sync` key names one. That is not so in a pause, or while strict mode is
 * suspended.
 */
function commitsNeedStandby(view: ClusterView, settings: ClusterSettings): boolean {
  if (syncMode(settings) === 'off' || settings.paused) return false
  if (leaderMember(view)?.data.problems.some(({ code }) => code === 'strict_mode_suspended')) return false
  return requiresStandby(settings) || view.sync.voters.some((name) => name !== lockOwner(view))
}
