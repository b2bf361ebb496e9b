import { withDistance } from '../../cluster/distance.ts'
import { commitWaitJson } from '../../cluster/reports/commit-wait.ts'
import { loginsJson } from '../../cluster/reports/rehearsal.ts'
import { waitJson } from '../../cluster/reports/waits.ts'
import { progressDocument } from '../../cluster/reports/work-progress.ts'
import { syncMode } from '../../cluster/settings/settings.ts'
import type { JsonObject } from '../../cluster/text/json.ts'
import { windowDocument } from '../../cluster/wal/recovery-window.ts'
import { otherSiteDocument } from '../../diagnostics/status/sites/other-site-report.ts'
import type { Observation } from '../../ports/postgres-sql.ts'
import { type ReadingCall, withDetachedBudget } from '../call.ts'
import { type ServerQueryResult, statusDocument, takeMemberSnapshot, walHeldFor } from '../monitoring/snapshot.ts'
import type { StuckCommits } from './commit-watch.ts'

/** A member waits at most this long for its PostgreSQL, because the caller also wants the other members' answers. */
const QUERY_LIMIT_MS = 1_000
/** Only the newest reports of diverged WAL are included, to keep the document small. */
const DIVERGED_MAX = 10
/** Two observations this far apart show whether commits are stuck. */
const RECHECK_AFTER_MS = 600

/**
 * `GET /dashboard/member` returns the status document, with further facts about this member under `dashboard`. The member that answers
 * `status` collects this from all members.
 */
export async function memberDocument(call: ReadingCall): Promise<JsonObject> {
  const { observations, clock, control, dashboard, status } = call
  // `insight` has the agent's own facts. These three lookups are started now and awaited below, so that they overlap the query.
  const ports = control.insight.unreachedPorts?.()
  const log = control.insight.serverLog?.()
  const size = status.holdsLock && status.state === 'running' ? control.insight.dataSize?.() : null
  let query = await observations.recent(status, QUERY_LIMIT_MS)
  // The shared observation can be a second old. After a change of primary, `status` would warn of a standby that streams again by now.
  const shared = takeMemberSnapshot(status, query)
  if (shared.observation?.inRecovery && shared.replicationState !== 'streaming')
    query = await observations.fresh(control.status())
  let stuck = checkForStuckCommits(call, query)
  // A commit is waiting, and only a second query can tell whether it is stuck.
  if (dashboard.commits.isUnsure) {
    // Later requests can share this answer, so the pause goes on when this client has gone. `withDistance` adds the round trips to distant members.
    await clock.sleep(withDistance(RECHECK_AFTER_MS, 'message', control.insight), new AbortController().signal)
    query = await observations.fresh(control.status())
    stuck = checkForStuckCommits(call, query)
  }
  const observation = query.kind === 'observed' ? query.observation : null
  // `status` is from the arrival of the request, and `latest` from after the queries.
  const latest = withoutEndedWait(control.status(), observation)
  const wallMs = clock.wallMs()
  const { insight } = control
  const window = latest.backups?.window
  const warmth = control.warming?.warmth
  const commits = observation && mayCommitsWait(latest, observation) ? await commitSettingsOf(call) : null
  const unreached = (await ports) ?? []
  const serverLog = await log
  const sizeBytes = await size
  const archiveState = latest.archiving?.isBehind ? 'falling behind' : latest.archiving?.state
  const archive = observation?.archiver?.isOn === false ? 'off' : observation && archiveState
  // A standby whose WAL receiver has not heard from a sender reports why its streaming fails.
  const lacksStream = observation?.inRecovery && !observation.walReceiver?.latestEndLsn
  const streamError = lacksStream ? await insight.streamError?.() : null
  const otherSite = insight.otherSite?.()
  // A query that failed before the server ran does not show that the running server is silent.
  const isTooEarly = query.kind === 'failed' && status.state !== 'running'
  return {
    ...statusDocument(takeMemberSnapshot(isTooEarly ? status : latest, query)),
    dashboard: {
      now: wallMs,
      holds_lock: latest.holdsLock,
      lease_left_ms: Math.round(insight.leaseLeftMs()),
      store_heard_ms_ago: Math.round(insight.storeHeardMsAgo()),
      ...(insight.isStoreSilent() ? { store_silent: true } : {}),
      action: latest.longAction,
      ...waitJson(latest.wait, clock.now()),
      upstream: upstreamOf(observation),
      ...(stuck ? { stuck_ms: Math.round(stuck.forMs), stuck_on: stuck.on } : {}),
      ...(insight.isServerSuspended() ? { suspended: true } : {}),
      ...(latest.isClosed ? { closed: true } : {}),
      ...(latest.divergedWal?.length ? { diverged_wal: latest.divergedWal.slice(0, DIVERGED_MAX) } : {}),
      ...(observation?.replayDelayed ? { replay_delayed: true } : {}),
      ...(latest.settings.standbyCluster && observation?.withoutWalMs !== undefined
        ? { without_wal_ms: observation.withoutWalMs }
        : {}),
      ...(unreached.length > 0 ? { unreached_ports: unreached.map((one) => ({ ...one })) } : {}),
      ...(insight.rehearsal ? { replication_logins: loginsJson(insight.rehearsal.logins) } : {}),
      ...(insight.isCheckupPending?.() ? { checkup_pending: true } : {}),
      ...(insight.isAgentStopping?.() ? { agent_stopping: true } : {}),
      ...(latest.holdsLock ? fastFailoverOf(call) : {}),
      ...(commits ? { commit_settings: commits } : {}),
      ...(window ? { recovery_window: windowDocument(window) } : {}),
      ...(latest.backups ? { backups: { age_seconds: latest.backups.ageSeconds } } : {}),
      ...(insight.routers ? { routers: insight.routers().toSorted() } : {}),
      ...(insight.roundTrips ? { round_trips_ms: insight.roundTrips() } : {}),
      ...(warmth ? { warmth: { ...warmth } } : {}),
      ...(otherSite ? { other_site: otherSiteDocument(otherSite) } : {}),
      ...(serverLog ? { server_log: serverLog } : {}),
      ...(sizeBytes ? { size_bytes: sizeBytes } : {}),
      ...(archive ? { archive } : {}),
      ...(streamError ? { stream_error: { ...streamError } } : {}),
      work: insight.work().map((work) => ({ operation: work.operation, ...progressDocument(work) })),
      slots: slotsOf(observation),
      disks: insight.disks().map(({ of, freeBytes, totalBytes, fullInMs, retained, otherBytes }) => ({
        of,
        free_bytes: freeBytes,
        total_bytes: totalBytes,
        full_in_ms: fullInMs,
        ...(retained ? { retained_by: retained.by, retained_bytes: retained.bytes } : {}),
        ...(otherBytes === undefined ? {} : { other_bytes: otherBytes }),
      })),
    },
  }
}

/**
 * Removes the stall `commits_wait` from the status if the observation shows no waiting commit. The HA cycle would notice that only in its next run.
 */
function withoutEndedWait(status: ReadingCall['status'], seen: Observation | null): ReadingCall['status'] {
  const { progress } = status
  if (!progress || !seen || seen.commitsWaitFor) return status
  return {
    ...status,
    progress: { ...progress, stalls: progress.stalls.filter(({ cause }) => cause !== 'commits_wait') },
  }
}

/**
 * The leader reports the state of fast failover itself. Another member's view of the DCS can be `loop_wait` old, and would promise a fast
 * failover after the leader has disarmed it.
 */
function fastFailoverOf({ control }: ReadingCall): JsonObject {
  const state = control.insight.fastFailover?.()
  if (state === undefined) return {}
  return { fast_failover: state && { ...state, configured_ms: control.status().settings.peerLeaseMs } }
}

function mayCommitsWait({ settings }: ReadingCall['status'], seen: Observation): boolean {
  return syncMode(settings) !== 'off' || seen.synchronousStandbyNames !== ''
}

/** The query outlives a client that has gone, such as a scrape, because cancelling it would close the connection that health checks use. */
async function commitSettingsOf(call: ReadingCall): Promise<JsonObject | null> {
  const found = await withDetachedBudget(call, QUERY_LIMIT_MS, ({ signal }) =>
    call.control.insight.commitSettings(signal),
  )
  return (
    found && {
      fsync: found.fsync,
      synchronous_standby_names: found.standbyNames,
      ...(found.standbyNamesSource ? { standby_names_source: found.standbyNamesSource } : {}),
      local_commit_sources: found.localCommitSources,
      ...(found.commitWait ? { commit_wait: commitWaitJson(found.commitWait) } : {}),
      ...(found.applyDelayMs ? { apply_delay_ms: found.applyDelayMs } : {}),
    }
  )
}

function checkForStuckCommits({ dashboard, control }: ReadingCall, query: ServerQueryResult): StuckCommits | null {
  return query.kind === 'observed' ? dashboard.commits.sample(query.observation, control.insight) : null
}

function upstreamOf(observation: Observation | null): string | null {
  const sender = observation?.walReceiver?.sender
  return sender ? `${sender.host}:${sender.port}` : null
}

function slotsOf(observation: Observation | null): JsonObject[] {
  if (!observation) return []
  return observation.slots.map((slot) => ({
    name: slot.name,
    active: slot.active,
    held_bytes: walHeldFor(observation, slot),
    wal_status: slot.walStatus ?? null,
  }))
}
