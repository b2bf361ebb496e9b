import { lockOwner } from '../../../src/cluster/keys/view.ts'
import { problemsJson } from '../../../src/cluster/reports/member-problem.ts'
import { progressJson } from '../../../src/cluster/reports/progress.ts'
import type { JsonObject } from '../../../src/cluster/text/json.ts'
import { elapsedMs } from '../../../src/cluster/time.ts'
import type { ClusterFacts, SeenMember } from '../../../src/diagnostics/status/facts.ts'
import { readReport } from '../../../src/diagnostics/status/report.ts'
import { previewStandbys, previewSuccession } from '../../../src/ha/leadership/preview.ts'
import { isFailsafeActive } from '../../../src/ha/lock/failsafe.ts'
import { isLeader } from '../../../src/ha/lock/lease.ts'
import { progressVerdict } from '../../../src/ha/progress/watch.ts'
import { budgetOf } from '../../../src/ports/clock.ts'
import type { RaftGroup } from '../../../src/ports/insight.ts'
import type { PeerStatus } from '../../../src/ports/peers.ts'
import { observation } from '../pg/observe.ts'
import type { Agent } from '../world/agent.ts'
import { apiUrlOf } from '../world/host.ts'
import type { World } from '../world/world.ts'

const ASK_MS = 1500

/** What the REST server of `teller` gathers for `status`. The questions go over the simulated network. */
export async function factsSeenBy(
  world: World,
  teller: Agent,
  group: () => RaftGroup | null,
): Promise<ClusterFacts | null> {
  const { memory, peers, clock, name: self } = teller.ha
  const view = memory.store.view ?? memory.store.lockedView
  if (!view) return null
  const budget = budgetOf(clock, ASK_MS, new AbortController().signal)
  const heard: PeerStatus[] = []
  const members: SeenMember[] = []
  // An agent remembers the members whose keys it has seen expire.
  const names = teller.host.incarnations === 1 ? [...world.hosts.keys()] : view.members.map(({ name }) => name)
  for (const address of names.map((name) => ({ name, apiUrl: apiUrlOf(name) })))
    void Promise.all([peers.statuses([address], budget), peers.isAlive(address.apiUrl, budget)]).then(
      ([answers, isAlive]) => {
        const { agent } = world.host(address.name)
        const report = agent?.servesStatus && isAlive ? readReport(documentOf(agent)) : null
        if (report) heard.push(...answers)
        members.push({ ...address, raftAddress: address.name, report, silentBecause: null, silentForMs: null })
      },
    )
  if (!(await world.until(() => members.length === names.length, 2 * ASK_MS, 1))) return null
  const cluster = { view, settings: memory.settings }
  const leader = members.find(({ report }) => report?.holdsLock)?.name ?? lockOwner(view)
  return {
    ...cluster,
    at: 0,
    teller: self,
    scope: 'forecast',
    storeHeardMsAgo: elapsedMs(memory.store.trust.readAt, clock.now()),
    silentOwner: null,
    members: members.sort((a, b) => a.name.localeCompare(b.name)),
    raftGroup: group(),
    candidates: previewSuccession(cluster, leader, heard),
    standbysOf: (primary, lost) => previewStandbys(cluster, primary, lost),
  }
}

/** The parts of `GET /dashboard/member` that the forecast reads. */
function documentOf({ ha, host, isStopping }: Agent): JsonObject {
  const { postmaster } = host.server
  const isReady = postmaster?.phase === 'ready'
  const seen = isReady && postmaster.process.isRunning ? observation(postmaster, host.clock.now()) : null
  const { state, role } = ha.postgres
  const server = seen && {
    xlog: seen.inRecovery
      ? { received_location: seen.receivedLsn, replayed_location: seen.replayedLsn }
      : { location: seen.primaryLsn },
    timeline: seen.inRecovery ? ha.memory.position.timeline : seen.timeline,
    replication_state: seen.walReceiver?.status ?? null,
    replication: seen.walSenders.map((one) => ({ application_name: one.applicationName, sync_state: one.syncState })),
  }
  return {
    state: state === 'running' && !seen ? 'unknown' : state,
    role,
    ...server,
    ...problemsJson(ha.problems.list),
    ...progressJson(progressVerdict(ha)),
    failsafe_mode_is_active: isFailsafeActive(ha),
    dashboard: {
      holds_lock: isLeader(ha),
      store_heard_ms_ago: elapsedMs(ha.memory.store.trust.readAt, ha.clock.now()),
      agent_stopping: isStopping,
      action: ha.actions.running?.text ?? null,
      commit_settings: { fsync: true, synchronous_standby_names: seen?.synchronousStandbyNames ?? '' },
    },
  }
}
