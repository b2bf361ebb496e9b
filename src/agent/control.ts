// The REST server decides nothing itself. This file builds the core of `AgentControl`, through which its handlers read the member's state and pass requests, such
// as a restart or a reinitialization, to the HA code.

import type { Tags } from '../cluster/keys/tags.ts'
import { syncMode } from '../cluster/settings/settings.ts'
import { VERSION } from '../cluster/version.ts'
import type { DivergedWal } from '../cluster/wal/diverged-wal.ts'
import { bootstrapOnRequest } from '../ha/bootstrap/bootstrap.ts'
import { isOnDeadTimeline } from '../ha/data/dead-timeline.ts'
import { voterFacts } from '../ha/leadership/gathering/own-position.ts'
import { isFailsafeActive, receiveFailsafe, receiveFailsafeRelease } from '../ha/lease/failsafe.ts'
import { isLeader } from '../ha/lease/lease.ts'
import type { Loop } from '../ha/loop.ts'
import { effectiveTags, publishMember, scheduledRestartData } from '../ha/member-key.ts'
import { progressVerdict } from '../ha/progress/watch.ts'
import { Witness } from '../ha/progress/witness.ts'
import { reinitialize } from '../ha/requests/reinitialize.ts'
import { switchoverObstacle } from '../ha/requests/request-check.ts'
import { beginRestart, restartObjections, setScheduledRestart } from '../ha/requests/restart.ts'
import { checkSuccessors } from '../ha/requests/successor-check.ts'
import { offeredPartnerRecord } from '../ha/site/watch.ts'
import { loadView, newCycle } from '../ha/view-loading.ts'
import { decided, type Ha, journalSeen } from '../ha/world.ts'
import type { BackupApi } from '../ports/backups.ts'
import { aborted, withBudget } from '../ports/clock.ts'
import type { AgentControl, CloneProgress, MemberStatus, RestartAnswer, RestartRequest } from '../ports/control.ts'
import { knownMembers } from './ha-facts.ts'
import type { SharedStatusQuery } from './status-query.ts'

export interface ControlParts {
  readonly ha: Ha
  readonly loop: Loop
  readonly statusQuery: SharedStatusQuery
  readonly scope: string
  /** The tags of the current local configuration, filtered for publication. */
  readonly configuredTags: () => Tags
  readonly isClosedByUpgrade: () => boolean
  readonly cloneProgress: () => CloneProgress | null
  readonly divergedWal: () => readonly DivergedWal[]
  readonly logQueue: () => NonNullable<MemberStatus['logQueue']>
  readonly cycles: NonNullable<MemberStatus['cycles']>
  readonly backups: Pick<BackupApi, 'figures'>
}

/** The operations that the HA code does not carry out. The agent adds them from its other parts. */
type Others =
  | 'routing'
  | 'insight'
  | 'backups'
  | 'certificates'
  | 'warming'
  | 'coordinator'
  | 'relatedMembers'
  | 'receivePeerLease'
  | 'followUpgrade'
  | 'obstaclesToRejoin'
  | 'journal'
  | 'setSuperuserPassword'
  | 'reload'

/** The conditions that a restart request may set: the member's role, a PostgreSQL version, and that a restart is pending. */
const conditionsOf = (
  request: RestartRequest,
): { role: string | null; postgresVersion: string | null; restartPending: boolean } => ({
  role: request.role ?? null,
  postgresVersion: request.postgresVersion ?? null,
  restartPending: request.restartPending ?? false,
})

export function haControl(parts: ControlParts): Required<Omit<AgentControl, Others>> {
  const { ha, loop, statusQuery } = parts
  const { memory, dcs } = ha
  return {
    status: () => memberStatus(parts),
    observe: (maxAgeMs, budget) => statusQuery.observe(maxAgeMs, budget),
    loadView: (budget) => loadView(ha, budget.signal),
    dcs,
    knownMembers: () => knownMembers(ha),
    noteRequest: (request) => journalSeen(ha, 'REST request', request),
    // A primary that suspects its own stall asks this member to probe it.
    probe: new Witness(ha).answer,
    wake: loop.wake,
    restart: (request, budget) => restartNow(ha, request, budget.signal),
    scheduleRestart: async (request) => {
      if (memory.scheduledRestart) return { ok: false, text: 'Another restart is already scheduled' }
      const { schedule: _schedule, ...raw } = request.raw
      const seen = await withBudget(ha.clock, 2000, new AbortController().signal, (budget) =>
        statusQuery.observe(1000, budget),
      )
      setScheduledRestart(memory, {
        ...conditionsOf(request),
        at: request.schedule,
        request: raw,
        timeoutMs: request.timeoutMs ?? null,
        // If the server has another start time when the restart is due, it has been restarted in the meantime.
        postmasterStartTime: seen.kind === 'observed' ? seen.observation.postmasterStartTime : null,
      })
      await publishMember(ha, new AbortController().signal)
      loop.wake()
      return { ok: true, text: 'Restart scheduled' }
    },
    deleteScheduledRestart: async () => {
      if (!memory.scheduledRestart) return false
      setScheduledRestart(memory, null)
      await publishMember(ha, new AbortController().signal)
      return true
    },
    bootstrap: (budget) => bootstrapOnRequest(ha, budget.signal),
    reinitialize: (request, budget) => reinitialize(ha, request, budget.signal),
    switchoverObstacle: async (view, request, budget) => {
      const because = await switchoverObstacle(ha, view, request, budget.signal)
      const { leader, candidate } = request
      if (because !== null) decided(ha, 'refuse request', { because, leader, candidate })
      return because
    },
    checkSuccessors: (view, request, signal) => checkSuccessors(newCycle(ha, view, signal), request),
    receiveFailsafe: (body) => receiveFailsafe(ha, body),
    receiveFailsafeRelease: (release) => receiveFailsafeRelease(ha, release),
  }
}

/** Assembles the member's status from memory, without a query to PostgreSQL or the DCS. */
function memberStatus({
  ha,
  loop,
  scope,
  configuredTags,
  isClosedByUpgrade,
  cloneProgress,
  divergedWal,
  logQueue,
  cycles,
  backups,
}: ControlParts): MemberStatus {
  const { memory, actions, postgres, configuration, sql, fence, name, problems } = ha
  const { store, position, report, settings } = memory
  const { view, proof, ...voteFields } = voterFacts(ha)
  return {
    name,
    scope,
    site: ha.identity().site,
    version: VERSION,
    role: postgres.role,
    state: postgres.state,
    stateSince: postgres.stateSince,
    holdsLock: isLeader(ha),
    isClosed: isClosedByUpgrade(),
    // In a synchronous mode, a member with the lock is promoted only after its standbys have caught up.
    awaitsStandbys: syncMode(settings) !== 'off' && postgres.role !== 'primary',
    view,
    dcsLastSeen: store.lastSeen,
    settings,
    dynamicConfig: store.dynamicConfig,
    configuredTags: configuredTags(),
    effectiveTags: effectiveTags(ha),
    pendingRestart: configuration.pendingRestart,
    problems: problems.list,
    ignoredSettings: problems.ignoredSettings,
    progress: progressVerdict(ha),
    silences: ha.fastFailover?.silences() ?? null,
    archiving: report.archive?.now ?? null,
    get backups() {
      return backups.figures()
    },
    scheduledRestart: scheduledRestartData(ha),
    failsafeActive: isFailsafeActive(ha),
    watchdogFailed: !fence.isHealthy,
    partnerRecord: offeredPartnerRecord(memory),
    systemIdentifier: memory.bootstrap.systemIdentifier,
    serverVersion: sql.serverVersion,
    walOnDisk: memory.start.walOnDisk,
    walProof: proof,
    ...voteFields,
    wait: memory.wait,
    localTimeline: position.timeline,
    onDeadTimeline: isOnDeadTimeline(ha),
    nextRunAt: loop.nextRunAt,
    longAction: actions.running?.text ?? null,
    cloneProgress: cloneProgress(),
    get divergedWal() {
      return divergedWal()
    },
    // This is a getter, because it reads the process table and a health check must not cost a file read.
    get postmasterAlive() {
      return postgres.isAlive()
    },
    failsafeTopology: store.lastLeaderView?.failsafe?.document ?? null,
    logQueue: logQueue(),
    cycles,
  }
}

/** Begins a requested restart between two cycles, and waits for its result (spec rest-api.md 11.1). */
async function restartNow(ha: Ha, request: RestartRequest, signal: AbortSignal): Promise<RestartAnswer> {
  const { unmet, answer } = restartObjections(ha, conditionsOf(request))
  if (answer !== null) {
    ha.log.info(`PostgreSQL is not restarted: ${unmet.join('; ')}`)
    return { ok: false, text: answer }
  }
  const begun = await ha.mutex.run(async () => beginRestart(ha, request.timeoutMs ?? null))
  if (begun.kind === 'busy') return { ok: false, text: `${begun.running.text} already in progress` }
  ha.wake()
  const outcome = await Promise.race([begun.ended, aborted(signal)])
  // A server that runs again only because the agent has reverted its new parameters counts as a failed restart.
  const hasFallenBack = ha.problems.list.some(({ code }) => code === 'parameters_reverted')
  if (outcome === 'running' && !hasFallenBack) return { ok: true, text: 'restarted successfully' }
  if (outcome === 'failed' || outcome === 'running') return { ok: false, text: 'restart failed' }
  return { ok: null, text: 'postgres is still starting' }
}
