/**
 * Each agent publishes its server's role, state, WAL position and problems in the DCS key `members/<name>`. Other members, `matriarchctl` and the
 * operator know a member by that key, and treat it as gone when the key expires. This file builds and writes it.
 */
import { isStarting } from '../cluster/instance.ts'
import type { SlotStates } from '../cluster/keys/logical-slots.ts'
import { isNosync, type Tags } from '../cluster/keys/tags.ts'
import { problemsJson } from '../cluster/reports/member-problem.ts'
import { nextOverload, type OverloadSign, overloadSigns, STARVATION_SPAN_MS } from '../cluster/reports/overload.ts'
import { CONVERSION_KEY } from '../cluster/settings/default-replication.ts'
import { syncMode } from '../cluster/settings/settings.ts'
import type { Json, JsonObject } from '../cluster/text/json.ts'
import { elapsedMs, later } from '../cluster/time.ts'
import type { StoreOutcome } from '../ports/dcs.ts'
import type { Observation } from '../ports/postgres-sql.ts'
import { isUnrepaired } from './data/comparison-plan.ts'
import { hasWalPastFork, reportDeadTimeline } from './data/dead-timeline.ts'
import { CLAIM_KEY } from './data/rebuild-turn.ts'
import { isLeader } from './lease/lease.ts'
import { learnTimeline, rememberTimeline } from './local-server.ts'
import type { Memory, OwnReport } from './memory.ts'
import { reportArchiving } from './retention/archiving.ts'
import { reportForeignSenders } from './sync/foreign-senders.ts'
import { type Ha, journalSeen, withDcsBudget } from './world.ts'

/** What a new agent remembers of its own earlier member keys. */
export const NO_REPORT: OwnReport = {
  problems: [],
  archive: null,
  isPastFork: false,
  failedWrites: 0,
  overload: {},
}

function updateReport(memory: Pick<Memory, 'report'>, changes: Partial<OwnReport>): void {
  memory.report = { ...memory.report, ...changes }
}

type TagScope = Pick<Ha, 'memory' | 'identity' | 'actions' | 'name'>

/** Whether the agent is stopping or restarting this standby while it could be chosen as a synchronous standby, so that commits would wait for it. */
export function isStandbyBeingStopped(ha: TagScope): boolean {
  const { settings, store, sync } = ha.memory
  const stopsServer = sync.isAgentStopping || ha.actions.running?.kind === 'restart'
  return stopsServer && syncMode(settings) !== 'off' && store.owner !== ha.name && !isNosync(ha.identity().tags)
}

/**
 * The tags that the member key shows. A standby gets `nosync` while the agent stops or restarts it. A crashed primary whose WAL is unreadable gets it
 * too, because it cannot vote in an election, and it loses `clonefrom`.
 */
export function effectiveTags(ha: TagScope): Tags {
  const { tags } = ha.identity()
  const withoutSync = { ...tags, nosync: true, sync_priority: 0 }
  // A crashed primary with unreadable WAL may have tables that are newer than its WAL. A copy of them would look healthy, and could lead.
  if (ha.memory.wal.incomplete?.kind === 'unreadable primary') return { ...withoutSync, clonefrom: false }
  return isStandbyBeingStopped(ha) ? withoutSync : tags
}

/**
 * The states of this member's logical slots as the member key shows them. It shows none while its data have diverged: such a member cannot take over,
 * and its logical slots point into WAL that the cluster has left.
 */
export function usableSlots({ memory, slots }: Pick<Ha, 'memory' | 'slots'>): SlotStates | null {
  const { states } = slots
  return states && (isUnrepaired(memory.divergence) ? {} : states)
}

/** What the agent needs to build its member key. */
export type OwnMember = Pick<Ha, 'name' | 'identity' | 'actions' | 'problems' | 'routers' | 'configuration'> &
  Pick<Ha, 'memory' | 'clock' | 'postgres' | 'sql' | 'log' | 'journal' | 'fastFailover' | 'slots' | 'probes'>

/** The member key (spec dcs.md 2.5), with whatever can be known at this moment. */
export async function memberData(ha: OwnMember, signal: AbortSignal): Promise<JsonObject> {
  const { memory, actions, configuration, postgres, sql, problems } = ha
  const identity = ha.identity()
  const tags = effectiveTags(ha)
  const pending = configuration.pendingRestart
  const data: Record<string, Json> = { conn_url: identity.connUrl, api_url: identity.apiUrl }
  data['state'] = postgres.state
  data['role'] = postgres.role
  data['version'] = identity.version
  if (identity.proxyUrl !== null) data['proxy_url'] = identity.proxyUrl
  if (identity.site !== undefined) data['site'] = identity.site
  if (identity.raftAddress !== undefined) data['raft_addr'] = identity.raftAddress
  if (identity.accessRules !== undefined) data['access_rules'] = identity.accessRules
  if (identity.conversion !== undefined) data[CONVERSION_KEY] = identity.conversion
  if (Object.keys(tags).length > 0) data['tags'] = tags
  if (Object.keys(pending).length > 0) {
    data['pending_restart'] = true
    data['pending_restart_reason'] = pending
  }
  const restart = scheduledRestartData(ha)
  if (restart) data['scheduled_restart'] = restart
  if (memory.settings.paused) data['pause'] = true
  // This member was promoted on request during the present pause, so the standbys may be rewound in spite of the pause.
  if (memory.promotion.isOfThisPause) data['promoted_in_pause'] = true
  // The number of this primary's last DCS outage that has ended. Members that gave failsafe consent for that outage are released by it.
  if (memory.failsafe.endedOutage !== null) data['ended_outage'] = memory.failsafe.endedOutage
  // This field shows that the agent supports the swap, a planned exchange of roles with the standby cluster. An agent that does not would stop its
  // primary and never publish the shutdown checkpoint.
  if (memory.settings.clusterSwap) data['cluster_swap'] = memory.settings.clusterSwap.id
  // pg_rewind needs a source that has run a checkpoint since its promotion. Other members wait with a rewind while this field is false.
  if (isLeader(ha) && memory.checkpoint?.state !== 'announced') data['checkpoint_after_promote'] = false
  // Standbys that need a new copy of the data take turns, and this claim announces that it is this member's turn.
  if (memory.rebuild.claim !== null) data[CLAIM_KEY] = memory.rebuild.claim
  const fastFailover = ha.fastFailover?.state()
  if (fastFailover) data['fast_failover'] = fastFailover
  const overload = sampleOverload(ha)
  if (overload.length > 0) data['overload'] = overload
  const routers = isLeader(ha) ? ha.routers.present : []
  if (routers.length > 0) data['routers'] = [...routers].sort()
  const states = usableSlots(ha)
  if (states) data['logical_slots'] = states
  // These failover slots were created while this member was the primary, and the DCS has no record of them.
  const { unrecorded = {} } = ha.slots
  if (Object.keys(unrecorded).length > 0) data['unrecorded_slots'] = unrecorded
  // The server is queried for its WAL position only if no long action other than a promotion is working on it.
  const idle = actions.running === null || actions.running.kind === 'promote'
  if (
    idle &&
    postgres.isAlive() &&
    (postgres.state === 'running' || postgres.state === 'restarting' || isStarting(postgres.state))
  ) {
    const outcome = await sql.observe(signal)
    if (outcome.kind === 'observed') Object.assign(data, await walPositionFields(ha, outcome.observation, signal))
  }
  // These update two problems: this standby has diverged, or a foreign replication client confirms commits under a member's name.
  reportDeadTimeline(ha)
  reportForeignSenders(ha)
  journalProblemChanges(ha)
  Object.assign(data, problemsJson(problems.list))
  return data
}

/**
 * The signs that this member is overloaded. They are in the member key because the Kubernetes operator watches it, and does not poll a healthy
 * cluster.
 */
function sampleOverload({ memory, clock }: Pick<Ha, 'memory' | 'clock'>): readonly OverloadSign[] {
  const now = clock.now()
  const slow = memory.progress.stalls.find(({ cause }) => cause === 'connections_slow')
  const facts = {
    starvedMs: clock.starvedMs?.(later(now, -STARVATION_SPAN_MS)) ?? 0,
    slowForMs: slow ? elapsedMs(slow.beganAt, now) : 0,
  }
  updateReport(memory, { overload: nextOverload(memory.report.overload, facts, now) })
  return overloadSigns(memory.report.overload, now)
}

/** Journals each change of the problems, so that `why` can tell when a problem began and ended. */
export function journalProblemChanges(ha: Pick<Ha, 'memory' | 'journal' | 'problems'>): void {
  const { list } = ha.problems
  const { problems } = ha.memory.report
  if (list === problems || (list.length === 0 && problems.length === 0)) return
  updateReport(ha.memory, { problems: list })
  journalSeen(ha, 'problems', { texts: list.map(({ text }) => text), codes: list.map(({ code }) => code) })
}

/**
 * The member key's fields for the WAL position, timeline and replication state. The same observation also updates the problems of archiving and
 * checksums, and whether this standby has WAL past the point where the cluster left its timeline (`isPastFork`).
 */
async function walPositionFields(ha: OwnMember, observation: Observation, signal: AbortSignal): Promise<JsonObject> {
  updateReport(ha.memory, { archive: reportArchiving(ha, observation) })
  ha.problems.report('checksum_failures', observation.checksumFailures ? {} : null, (text) => ha.log.error(text))
  // The timeline that the agent remembers for this server may be outdated after a promotion.
  rememberTimeline(ha.memory, observation)
  if (!observation.inRecovery) {
    updateReport(ha.memory, { isPastFork: false })
    return {
      xlog_location: observation.primaryLsn,
      ...(observation.timeline > 0 ? { timeline: observation.timeline } : {}),
    }
  }
  const reached = Math.max(observation.receivedLsn, observation.replayedLsn)
  const data: Record<string, Json> = { xlog_location: reached }
  if (observation.replayedLsn > 0) data['replay_lsn'] = observation.replayedLsn
  if (observation.receivedLsn > 0) data['receive_lsn'] = observation.receivedLsn
  if (observation.walReceiver?.status === 'streaming') data['replication_state'] = 'streaming'
  else if (observation.hasRestoreCommand) data['replication_state'] = 'in archive recovery'
  const timeline = await learnTimeline(ha, observation, signal)
  if (timeline !== null && timeline > 0) data['timeline'] = timeline
  updateReport(ha.memory, { isPastFork: hasWalPastFork(ha, observation, timeline) ?? ha.memory.report.isPastFork })
  return data
}

/** The scheduled restart as the member key shows it. It includes the postmaster's start time, which changes if the server is restarted earlier. */
export function scheduledRestartData(ha: Pick<Ha, 'memory'>): JsonObject | null {
  const scheduled = ha.memory.scheduledRestart
  if (!scheduled) return null
  return { ...scheduled.request, schedule: scheduled.at, postmaster_start_time: scheduled.postmasterStartTime }
}

/** Publishes the member key. After a failure the next cycle writes again. */
export async function publishMember(
  ha: OwnMember & Pick<Ha, 'dcs'>,
  signal: AbortSignal,
): Promise<StoreOutcome['kind']> {
  const data = await memberData(ha, signal)
  const outcome = await withDcsBudget({ ...ha, signal }, (budget) => ha.dcs.touchMember(data, budget))
  if (!signal.aborted) reportWrite(ha, outcome)
  return outcome.kind
}

/**
 * This many writes of the member key may go unanswered in a row before a problem is reported, because a few answers are lost in every election in the
 * DCS. A refused write is reported at once.
 */
const LOST_WRITES_TOLERATED = 2

/** Reports failed writes of the member key as a problem. That problem changes the key, so each cycle tries a real write until one succeeds. */
function reportWrite(ha: Pick<Ha, 'memory' | 'problems' | 'log'>, outcome: StoreOutcome): void {
  const failedWrites = outcome.kind === 'done' ? 0 : ha.memory.report.failedWrites + 1
  updateReport(ha.memory, { failedWrites })
  if (outcome.kind === 'done') return void ha.problems.report('dcs_write_fails', null)
  if (outcome.kind === 'unknown' && failedWrites <= LOST_WRITES_TOLERATED) return
  ha.problems.report('dcs_write_fails', { error: outcome.reason }, (text) => ha.log.error(text))
}
