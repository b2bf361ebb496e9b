import { type ClusterView, lockOwner, memberNamed } from '../../../src/cluster/keys/view.ts'
import { problemsJson } from '../../../src/cluster/reports/member-problem.ts'
import { progressJson } from '../../../src/cluster/reports/progress.ts'
import { voteOf } from '../../../src/cluster/reports/vote.ts'
import { waitJson } from '../../../src/cluster/reports/waits.ts'
import type { JsonObject } from '../../../src/cluster/text/json.ts'
import { elapsedMs } from '../../../src/cluster/time.ts'
import { type ClusterFacts, readMemberAnswer, type SeenMember } from '../../../src/diagnostics/status/facts.ts'
import { needsFreshView } from '../../../src/diagnostics/status/verdict.ts'
import { voterFacts } from '../../../src/ha/leadership/gathering/own-position.ts'
import { previewStandbys, previewSuccession } from '../../../src/ha/leadership/succession/preview.ts'
import { isFailsafeActive } from '../../../src/ha/lease/failsafe.ts'
import { isLeader } from '../../../src/ha/lease/lease.ts'
import { progressVerdict } from '../../../src/ha/progress/watch.ts'
import { budgetOf } from '../../../src/ports/clock.ts'
import type { RaftGroup } from '../../../src/ports/insight.ts'
import type { PeerStatus } from '../../../src/ports/peers.ts'
import { observation } from '../pg/observe.ts'
import { createSimDcs } from '../store/dcs.ts'
import type { Agent } from '../world/agent.ts'
import { apiUrlOf } from '../world/host.ts'
import type { World } from '../world/world.ts'

const ASK_MS = 1500
const READ_MS = 800

/** Simulates the built-in Raft group for `status`. @returns a function that gives the group as its members see it, or `null` if the DCS is external */
export function standInForRaft(
  world: World,
  voters: readonly string[],
  lost: ReadonlySet<string>,
): () => RaftGroup | null {
  if (voters.length === 0) return () => null
  const runs = (name: string): boolean =>
    !lost.has(name) && (!world.hosts.has(name) || world.host(name).agent?.process.isRunning === true)
  let end: (() => void) | null = null
  const poll = (): void => {
    const hasMajority = voters.filter(runs).length * 2 > voters.length
    if (hasMajority) end?.()
    end = hasMajority ? null : (end ?? world.store.trouble('*', { kind: 'hung', applies: false }))
    world.scheduler.after(250, poll)
  }
  poll()
  return () => ({
    self: '',
    members: voters.map((address) => ({ address, isVoter: true, isConnected: runs(address) })),
  })
}

interface Asking {
  /** The members whose keys the asked agent has seen expire. By default an agent knows them all until its first restart, and none afterwards. */
  readonly lost?: readonly string[]
  /** The published REST address of these members is a loopback address, so a question to them reaches the agent that asks it. */
  readonly misaddressed?: readonly string[]
}

/** What the REST server of `reporter` gathers for `status`. The questions go over the simulated network. */
export async function factsSeenBy(
  world: World,
  reporter: Agent,
  group: () => RaftGroup | null,
  { lost = reporter.host.incarnations === 1 ? [...world.hosts.keys()] : [], misaddressed = [] }: Asking = {},
): Promise<ClusterFacts | null> {
  const { memory, peers, clock, name: self } = reporter.ha
  const view = memory.store.view ?? memory.store.lastLeaderView
  if (!view) return null
  const budget = budgetOf(clock, ASK_MS, new AbortController().signal)
  const heard: PeerStatus[] = []
  const members: SeenMember[] = []
  const names = [...world.hosts.keys()].filter((name) => lost.includes(name) || memberNamed(view, name))
  for (const name of names) {
    const reached = misaddressed.includes(name) ? self : name
    const address = { name, apiUrl: apiUrlOf(reached) }
    void Promise.all([peers.statuses([address], budget), peers.isAlive(address.apiUrl, budget)]).then(
      ([answers, isAlive]) => {
        const { agent } = world.host(reached)
        const answer = readMemberAnswer(name, agent?.servesStatus && isAlive ? documentOf(agent) : undefined)
        if (answer.report) heard.push(...answers)
        members.push({ ...address, ...answer, raftAddress: name, silentForMs: null })
      },
    )
  }
  if (!(await world.until(() => members.length === names.length, 2 * ASK_MS, 1))) return null
  const cluster = { view, settings: memory.settings }
  const leader = members.find(({ report }) => report?.holdsLock)?.name ?? lockOwner(view)
  const facts: ClusterFacts = {
    ...cluster,
    at: 0,
    reporter: self,
    scope: 'forecast',
    storeHeardMsAgo: elapsedMs(memory.store.trust.readAt, clock.now()),
    silentLeaderRole: null,
    members: members.sort((a, b) => a.name.localeCompare(b.name)),
    raftGroup: group(),
    ...(world.quorum && { storeServers: world.quorum.servers(self) }),
    candidates: previewSuccession(cluster, leader, heard),
    standbysOf: (primary, lost) => previewStandbys(cluster, primary, lost),
  }
  const fresh = needsFreshView(facts) ? await freshView(world, reporter) : null
  return fresh ? { ...facts, view: fresh, storeHeardMsAgo: 0 } : facts
}

async function freshView(world: World, { ha, host, process }: Agent): Promise<ClusterView | null> {
  const client = {
    name: ha.name,
    address: host.name,
    incarnation: 'status',
    store: world.store,
    process,
    clock: host.clock,
  }
  const store = createSimDcs(client, ha.log)
  const views: (ClusterView | null)[] = []
  void store
    .load(budgetOf(ha.clock, READ_MS, new AbortController().signal))
    .then((read) => views.push(read.kind === 'done' ? read.value : null))
  await world.until(() => views.length > 0, 2 * READ_MS, 1)
  void store.close()
  return views[0] ?? null
}

/** The parts of `GET /dashboard/member` that the verdict, the advice and the forecast read. */
function documentOf({ ha, host, isStopping }: Agent): JsonObject {
  const { postmaster } = host.server
  const isReady = postmaster?.phase === 'ready'
  const seen = isReady && postmaster.process.isRunning ? observation(postmaster, host.clock.now()) : null
  const { state, role } = ha.postgres
  const server = seen && {
    xlog: seen.inRecovery
      ? { received_location: seen.receivedLsn, replayed_location: seen.replayedLsn }
      : { location: seen.primaryLsn },
    ...(seen.inRecovery ? { vote: { wal_end: voteOf(seen, voterFacts(ha)).walEnd } } : {}),
    timeline: seen.inRecovery ? ha.memory.position.timeline : seen.timeline,
    replication_state: seen.walReceiver?.status ?? null,
    replication: seen.walSenders.map((one) => ({ application_name: one.applicationName, sync_state: one.syncState })),
  }
  return {
    state: state === 'running' && !seen ? 'unknown' : state,
    role,
    patroni: { name: ha.name },
    ...server,
    ...problemsJson(ha.problems.list),
    ...progressJson(progressVerdict(ha)),
    failsafe_mode_is_active: isFailsafeActive(ha),
    dashboard: {
      holds_lock: isLeader(ha),
      store_heard_ms_ago: elapsedMs(ha.memory.store.trust.readAt, ha.clock.now()),
      ...waitJson(ha.memory.wait, ha.clock.now()),
      agent_stopping: isStopping,
      action: ha.actions.running?.text ?? null,
      commit_settings: {
        fsync: true,
        synchronous_standby_names: seen?.synchronousStandbyNames ?? '',
        commit_wait: { loaded: true },
      },
    },
  }
}
