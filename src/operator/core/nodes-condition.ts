/**
 * Builds `NodesHealthy`, a condition in the status of a cluster's Kubernetes object. It reports problems with the members' nodes, and a node drain
 * that the cluster's disruption budgets block. It changes neither `Ready` nor `phase`.
 */
import { namesText } from '../../cluster/text/quantities.ts'
import { sharedNodes } from './failover-ready.ts'
import { type Condition, newCondition } from './kinds/status.ts'
import { isNotReady } from './nodes.ts'
import type { Protection } from './objects/budgets.ts'
import { type DrainFacts, drainStep, isEvictable } from './steps/rollout.ts'

export const NODES_HEALTHY = 'NodesHealthy'
/** The reasons that are worth a Warning event. */
export const NODE_WARNINGS: readonly string[] = ['NodeNotReady', 'DrainBlocked']

export interface NodesFacts extends DrainFacts {
  /** Why a node could not be read. */
  readonly unreadNodes: string | null
  /** Says which members the cluster's disruption budgets protect. */
  readonly protects: Protection
}

/** The condition's reason is the most urgent finding, and its message lists all findings. */
export function nodesCondition(facts: NodesFacts): Condition {
  const { pods, unreadNodes } = facts
  const unscheduled = pods.filter(({ nodeName, trouble }) => nodeName === undefined && trouble !== null)
  const findings = Object.entries({
    NodeNotReady: pods
      .filter(({ node }) => isNotReady(node))
      .map(({ name, nodeName }) => `node ${nodeName} of ${name} is not ready`),
    DrainBlocked: [drainBlockedByLeader(facts), drainBlockedByStandby(facts), ...drainsBlockedByLabels(facts)].filter(
      (one) => one !== null,
    ),
    TooFewNodes: [
      ...unscheduled.map(({ name }) => `no node takes ${name}`),
      ...sharedNodes(pods).map(([node, names]) => `${namesText(names)} share node ${node}`),
    ],
    SharedZone: sharedZone(facts),
    NodesUnreadable: unreadNodes === null ? [] : [`the operator sees no drains, lost nodes or zones: ${unreadNodes}`],
  }).filter(([, texts]) => texts.length > 0)
  const reason = findings[0]?.[0] ?? NODES_HEALTHY
  const message =
    findings.flatMap(([, texts]) => texts).join('; ') ||
    'no member shares a node, and none is on a node that is not ready'
  const status = reason === NODES_HEALTHY ? 'True' : reason === 'NodesUnreadable' ? 'Unknown' : 'False'
  return newCondition(NODES_HEALTHY, status, reason, message)
}

/**
 * Says why a drain waits for the leader's pod, or returns `null`. The leader's budget blocks the eviction until the operator has switched over
 * (`drainStep`), which it does only in a maintenance window (`isInWindow`). The only member of a cluster may be evicted instead (`isEvictable`).
 */
function drainBlockedByLeader(facts: NodesFacts): string | null {
  const { pods, members, protects, isPaused, isInWindow } = facts
  const leader = members?.find(({ isLeader }) => isLeader)
  const pod = pods.find(({ name }) => name === leader?.name)
  if (protects === 'nothing' || !pod?.isOnDrainedNode || pod.isEnding || isEvictable(facts)) return null
  const drain = `a drain of node ${pod.nodeName} waits for the leader ${pod.name}`
  if (isPaused) return `${drain}: the cluster is paused`
  if (!isInWindow) return `${drain}, which moves in the next of spec.maintenanceWindows`
  if (leader?.isOutOfReach) return `${drain}: it cannot hand over while it does not answer, or leads without the DCS`
  const step = drainStep(facts)
  return step.kind === 'wait' ? `${drain}: ${step.reason}` : null
}

/** Lists the drains that a pod's label blocks. A disruption budget selects by label, so it blocks even if no agent is left to remove the label. */
function drainsBlockedByLabels(facts: NodesFacts): readonly string[] {
  const { pods, members, protects } = facts
  const isLeaderless = !members?.some(({ isLeader }) => isLeader) && !isEvictable(facts)
  return pods.flatMap(({ name, nodeName, isOnDrainedNode, isEnding, selectedByBudget }) => {
    if (protects === 'nothing' || !isOnDrainedNode || isEnding) return []
    const drain = `a drain of node ${nodeName} waits`
    if (selectedByBudget === 'critical') return `${drain} until the data of ${name} are created, copied or upgraded`
    return selectedByBudget === 'leader' && isLeaderless
      ? `${drain} for ${name}: it has the leader's label, and no member leads`
      : []
  })
}

/** Says that a drain waits for the last ready standby, which a budget protects if commits need one. Returns `null` if no drain does. */
function drainBlockedByStandby({ pods, members, protects }: NodesFacts): string | null {
  const [last, ...others] = pods.filter(
    ({ name, isReady, isEnding }) => isReady && !isEnding && members?.some((one) => one.name === name && !one.isLeader),
  )
  if (protects !== 'leader and standby' || !last?.isOnDrainedNode || others.length > 0) return null
  return `a drain of node ${last.nodeName} waits until another replica is ready: commits need ${last.name}, the last standby`
}

/** A shared zone is reported only if a replica in another zone could be the synchronous standby. */
function sharedZone({ pods, members }: NodesFacts): readonly string[] {
  const placed = (members ?? []).map((member) => ({
    ...member,
    zone: pods.find(({ name }) => name === member.name)?.node?.zone,
  }))
  const leader = placed.find(({ isLeader }) => isLeader)
  const remote = placed.filter(({ zone, isHealthy }) => isHealthy && zone && zone !== leader?.zone)
  const standbys = placed.filter(({ isSynchronous }) => isSynchronous)
  if (!leader?.zone || remote.length === 0 || standbys.length === 0) return []
  return standbys.every(({ zone }) => zone === leader.zone)
    ? [`the leader ${leader.name} and its synchronous standbys are all in zone ${leader.zone}`]
    : []
}
