/**
 * The REST API checks a switchover or a manual failover before it writes the request to the DCS, so that the operator learns at once why it cannot
 * succeed.
 */
import { actionName, bareAction, type FailoverRequest } from '../../cluster/keys/failover-request.ts'
import { type ClusterView, leaderMember, lockOwner } from '../../cluster/keys/view.ts'
import { checkPossibility, noGoodCandidates } from '../../cluster/switchover-check.ts'
import { observedWalEnd, provenWalEnd, walEnd } from '../../cluster/wal/wal-end.ts'
import type { PeerStatus } from '../../ports/peers.ts'
import { missingRouters } from '../demotion/waiting-clients.ts'
import { addressesOf } from '../leadership/facts/known-members.ts'
import { askMembers } from '../leadership/gathering/ask-members.ts'
import { consideredAs, isUnproven, whyCannotTakeOver } from '../leadership/rules/member-rules.ts'
import type { ServerScope } from '../local-server.ts'
import { newCycle } from '../view-loading.ts'
import { type Cycle, considered, type Ha } from '../world.ts'

/**
 * Why no member could take over by this request; `null`: one could. The answer is the same on every member, because a candidate that
 * receives the request judges itself by the same rules as the others would.
 */
export async function switchoverObstacle(
  ha: Pick<
    Ha,
    'name' | 'memory' | 'clock' | 'identity' | 'fence' | 'peers' | 'routers' | 'journal' | 'log' | 'postgres' | 'sql'
  >,
  view: ClusterView,
  request: Omit<FailoverRequest, 'version'>,
  signal: AbortSignal,
): Promise<string | null> {
  const c = newCycle(ha, view, signal)
  const action = bareAction(actionName({ ...request, version: null }))
  const possible = checkPossibility(view, c.settings, { ...request, action })
  if (possible.kind === 'refused') return possible.text
  const { name } = ha
  // A gentle switchover, or `routing.required`, needs routers that can hold the clients. The leader knows its routers, and publishes them for others.
  const routers = lockOwner(view) === name ? ha.routers.present : (leaderMember(view)?.data.routers ?? [])
  const missing = action === 'switchover' ? missingRouters(c.settings, request.gentle === true, routers) : null
  if (missing !== null) return `${action} is not possible: ${missing}`
  const others = possible.members.filter((member) => member.name !== name)
  // If this member is among the possible candidates, it judges itself first. The others are asked only if it cannot take over.
  const own = others.length < possible.members.length ? [await ownStatus(c)] : []
  // A request that names no leader is a manual failover. It may also go to a standby that has not yet proven where its WAL ends.
  const isAble = (answer: PeerStatus): boolean =>
    whyCannotTakeOver(answer) === null || (request.leader === null && isUnproven(answer))
  const answers = own.some(isAble) ? own : [...own, ...(await askMembers(c, addressesOf(others)))]
  for (const answer of answers) {
    // Each verdict goes into the journal, from which `why` explains a refusal.
    const { member, verdict } = consideredAs(answer, whyCannotTakeOver(answer))
    considered(ha, member, verdict)
  }
  return answers.some(isAble) ? null : noGoodCandidates(action).text
}

/** What this member would answer if another one asked it. */
async function ownStatus(c: ServerScope & Pick<Cycle, 'name' | 'fence' | 'identity'>): Promise<PeerStatus> {
  const { memory, signal, name, sql, postgres, fence, identity } = c
  const outcome = await sql.observeNow(signal)
  if (outcome.kind !== 'observed') return { kind: 'unreachable', name }
  const { observation } = outcome
  const { inRecovery } = observation
  const lsn = inRecovery
    ? (provenWalEnd(observation, memory.position.proof) ?? observedWalEnd(observation))
    : walEnd(observation.primaryLsn)
  // A standby whose WAL end is not proven, or whose WAL may be incomplete, has no position with which it could enter an election.
  if (lsn === null || memory.wal.incomplete !== null) return { kind: 'unreachable', name, unproven: true }
  return {
    kind: 'reachable',
    name,
    inRecovery,
    lsn,
    role: postgres.role,
    timeline: inRecovery ? memory.position.timeline : observation.timeline,
    tags: identity().tags,
    watchdogFailed: !fence.isHealthy,
  }
}
