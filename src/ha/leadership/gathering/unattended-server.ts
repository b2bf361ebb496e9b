/**
 * A primary may have lost its agent, and with it the leader key, and go on taking writes because no lease guard stops
 * it. Only the server itself can say whether it still runs. So before an election this file chooses the servers to
 * suspect and gathers the evidence, which rules/unattended-verdict.ts judges.
 *
 * In fast failover the voters end the old primary's peer lease, which makes it the *revoked* leader, and then probe its
 * server beside the election (fast-failover/fence-check.ts). It is *unfenced* if that probe is answered although the
 * lease guard should have suspended the server.
 */
import { withDistance } from '../../../cluster/distance.ts'
import { pendingRequest } from '../../../cluster/keys/failover-request.ts'
import { isVersionBelow, type Member } from '../../../cluster/keys/member.ts'
import { leaderMember } from '../../../cluster/keys/view.ts'
import { memberAddress } from '../../../cluster/reports/member-rows.ts'
import { withBudget } from '../../../ports/clock.ts'
import type { ProbedRole } from '../../../ports/postgres-recovery.ts'
import type { Observation } from '../../../ports/postgres-sql.ts'
import { isReceiving, observeServer, type ServerScope, streamsFrom } from '../../local-server.ts'
import type { Suspect } from '../../state/free-lock.ts'
import { serverAt } from '../../upstream.ts'
import type { Cycle } from '../../world.ts'
import type { UnattendedServer } from '../facts/facts.ts'
import { updateFreeLock } from '../facts/free-lock.ts'
import { leaseOfLostSession, withLastLeader } from '../facts/last-leader.ts'
import { judgeUnattended, mayWrite } from '../rules/unattended-verdict.ts'
import { FORMER_LEADER_MS } from './ask-members.ts'

type ProbeScope = SuspectScope & ServerScope & Pick<Cycle, 'recovery' | 'probes' | 'peers'>

/** How long a server that was left in a pause, or has shown that it runs, may take to report its role. Its silence delays the election, so the limit is generous. */
const LONG_PROBE_MS = 3000

/**
 * Reports the suspected server that is most likely to take writes, in three stages:
 * 1. It asks all suspects for their role, side by side, and picks one: a primary, or else one that may write.
 * 2. If that one has not told its role, two weak signs of life count: its port replies while this standby streams from it, and its WAL arrives.
 * 3. It has the evidence judged, and remembers the suspect for the next cycle.
 * @param stopped the members whose agents have said that their servers are stopped
 * @param handingOver the leader of a switchover
 * @returns `null`: nothing suggests that there is such a primary
 */
export async function probeSuspectedPrimary(
  c: ProbeScope,
  stopped: Promise<readonly string[]> = Promise.resolve([]),
  handingOver: string | null = null,
): Promise<UnattendedServer | null> {
  const handedOver = stopped.then((names) => names.find((one) => one === handingOver) ?? null)
  // This member's own server shows whether WAL arrives, and from where.
  const local = await observeServer(c)
  const probed = await Promise.all(
    suspects(c, local).map(async (one) => ({
      suspect: one,
      replies: repliesWhileStreaming(c, one, local),
      role: await unlessHandedOver(one, probeRole(c, one), handedOver),
    })),
  )
  const likeliest =
    probed.find((one) => one.role === 'primary') ?? probed.find((one) => mayWrite(one.role)) ?? probed[0]
  if (!likeliest) return null
  const { suspect, role } = likeliest
  // The weak signs of life are ignored if the server has told its role, in a standby cluster, and if the server's agent has reported it stopped.
  const ignoresWeakSigns =
    role !== 'unknown' || c.settings.standbyCluster !== null || (await stopped).includes(suspect.name)
  const hasReplied = !ignoresWeakSigns && (await likeliest.replies)
  const verdict = judgeUnattended({
    suspect,
    wasSuspected: suspect === c.memory.freeLock.suspect,
    role,
    ignoresWeakSigns,
    hasReplied,
    isReceiving: isReceiving(c.memory, local),
    isSender: walShowsLife(suspect, local),
    now: c.clock.now(),
  })
  // A member that waits in the election stops streaming. The arriving WAL may have been the only sign of that primary, so the suspect is remembered.
  updateFreeLock(c.memory, { suspect: verdict.suspect })
  return verdict.server
}

/**
 * Whether WAL that this standby receives, if any, would be a sign of the suspect's life. For a suspect that its lease guard will stop, only a direct
 * stream counts. Nothing is known to stop the other suspects, so for them WAL that arrives through another standby counts too.
 */
function walShowsLife({ server, sign }: Suspect, local: Observation | null): boolean {
  return sign !== 'lease-may-run' || (server.kind === 'member' && local !== null && streamsFrom(local, server.member))
}

/** Whether this standby streams from the suspect, and the suspect's port still answers. */
async function repliesWhileStreaming(
  c: ProbeScope,
  { name, server }: Suspect,
  local: Observation | null,
): Promise<boolean> {
  const url = server.kind === 'member' && local && streamsFrom(local, server.member) ? server.member.data.connUrl : null
  if (url === null || name === c.fastFailover?.revokedLeader()) return false
  const limitMs = Math.min(withDistance(FORMER_LEADER_MS, 'greeting', c.peers), c.settings.retryTimeoutMs)
  return (await withBudget(c.clock, limitMs, c.signal, (budget) => c.probes.reaches(url, budget))) === true
}

/**
 * In a switchover, ends the wait for the old leader's answer as soon as its agent says that the server is stopped. A postmaster that exits keeps its
 * port while it frees `shared_buffers`, and answers nothing, which would delay the switchover.
 */
function unlessHandedOver(
  { name, sign, isPrimary }: Suspect,
  role: Promise<ProbedRole>,
  handedOver: Promise<string | null>,
): Promise<ProbedRole> {
  if (sign !== 'lease-may-run' || isPrimary) return role
  return Promise.race([role, handedOver.then((leader) => (leader === name ? 'unknown' : role))])
}

function probeRole(c: ProbeScope, { sign, server, isPrimary }: Suspect): Promise<ProbedRole> {
  // A revoked leader counts as not running without being asked, so that its silence delays nothing. The voters probe it beside the election.
  const isRevoked = server.kind === 'member' && server.member.name === c.fastFailover?.revokedLeader()
  if (isRevoked) return Promise.resolve('not-running')
  const workMs = sign === 'left-in-pause' || isPrimary ? LONG_PROBE_MS : FORMER_LEADER_MS
  const limitMs = Math.min(withDistance(workMs, 'login', c.peers), c.settings.retryTimeoutMs)
  const question = sign === 'left-in-pause' ? 'roleAfterPause' : 'roleOf'
  return withBudget(c.clock, limitMs, c.signal, (budget) => c.recovery[question](server, budget.signal))
}

type SuspectScope = Pick<Cycle, 'name' | 'view' | 'settings' | 'memory' | 'clock' | 'fastFailover'>

/**
 * Lists at most two servers to probe. The first is the suspect of the previous cycle, or else an unfenced leader, or else the server that sends WAL
 * to this standby. The second is the last leader.
 */
function suspects(c: SuspectScope, local: Observation | null): readonly Suspect[] {
  const { lastLeaderView } = c.memory.store
  const viewWithLastLeader = withLastLeader(lastLeaderView, c.view)
  const leader = suspectFromLeader(c, viewWithLastLeader && leaderMember(viewWithLastLeader))
  const leaderSeenByAgent = lastLeaderView && leaderMember(lastLeaderView)
  // If this agent has not seen the last leader itself, the record of that leader in `status` may be outdated. The server that sends WAL to this
  // standby is then suspected first.
  const hasSeenLastLeader =
    leaderSeenByAgent && (leaderSeenByAgent.name === c.name || memberAddress(leaderSeenByAgent).host !== null)
  // In a pause the DBA may let this standby stream from any server for a while, which must not block a later failover.
  const isLeftToDba = c.settings.paused && !pendingRequest(c.view.failover)
  const sender = hasSeenLastLeader || isLeftToDba ? null : suspectFromWalSender(c, local)
  const first = c.memory.freeLock.suspect ?? unfencedLeader(c) ?? sender
  return [first, leader?.name === first?.name ? null : leader].filter((one) => one !== null)
}

/** The old primary, if fast failover has seen its server answer after the lease guard should have suspended it. */
function unfencedLeader(c: SuspectScope): Suspect | null {
  const check = c.fastFailover?.unfencedLeader()
  const suspect = check && suspectFromLeader(c, check.primary)
  // During `fast_failover_agent_grace` the server is allowed to run and answer, so an answer to the voters' probe
  // proves nothing then. The election goes by `probeRole`.
  return suspect && !check.mayBeInGrace ? { ...suspect, isPrimary: true, heardAt: check.answeredAt } : null
}

function suspectFromLeader({ name: self, view, memory, clock }: SuspectScope, member: Member | null): Suspect | null {
  if (!member || member.name === self || memberAddress(member).host === null) return null
  const { name, data } = member
  const now = clock.now()
  const suspect = { name, server: { kind: 'member', member }, isPrimary: false, heardAt: now, since: now } as const
  if (data.paused) return { ...suspect, sign: 'left-in-pause' }
  if (isVersionBelow(data.agentVersion, FIRST_WITH_GUARD)) return { ...suspect, sign: 'no-lease-guard' }
  const leaseUntil = leaseOfLostSession(view, memory.store.trust, now)
  return { ...suspect, sign: 'lease-may-run', ...(leaseUntil === null ? {} : { leaseUntil }) }
}

function suspectFromWalSender({ settings, clock }: SuspectScope, local: Observation | null): Suspect | null {
  const receiver = local?.walReceiver
  // The leader of a standby cluster streams from a primary that is not of this cluster.
  if (settings.standbyCluster || receiver?.status !== 'streaming' || !receiver.sender) return null
  const name = `${receiver.sender.host}:${receiver.sender.port}`
  const [server, now] = [serverAt(name, receiver.sender), clock.now()]
  return { name, sign: 'sends-wal', server, isPrimary: false, heardAt: now, since: now }
}

/** The first agent version that has a lease guard. */
const FIRST_WITH_GUARD = [5]
