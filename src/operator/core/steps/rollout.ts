/*
 * Kubernetes does not know which pod is the leader, so the operator itself replaces, restarts and removes the members of a cluster. This file decides
 * the one next step from the state of the pods and members. `nextStep` is the entry point.
 */
import { defectsBeyond } from '../../../cluster/reports/fitness.ts'
import type { MemberProblem } from '../../../cluster/reports/member-problem.ts'
import { isNotReady, type NodeFacts } from '../nodes.ts'
import type { Protection } from '../objects/budgets.ts'
import { nextRestart, type WaitingMember } from './restart-order.ts'

/** Describes one member pod as Kubernetes reports it. */
export interface MemberPod {
  readonly name: string
  readonly uid: string
  readonly ordinal: number
  /** The pod was made from the current template. */
  readonly isCurrent: boolean
  readonly isReady: boolean
  /** The container of the agent and PostgreSQL is ready, even if a sidecar keeps the pod from being ready. */
  readonly isServerReady?: boolean
  /** The pod is terminating. */
  readonly isEnding: boolean
  /** Its node is being drained. */
  readonly isOnDrainedNode: boolean
  /** Which disruption budget selects the pod, according to the pod's labels. */
  readonly selectedByBudget?: 'leader' | 'critical' | null
  /** It is missing if the pod is not scheduled. */
  readonly nodeName?: string
  /** It is missing if the operator could not read the node. */
  readonly node?: NodeFacts
  /** The pod's agent has published this site. */
  readonly site?: string
  /** Why Kubernetes does not run it. */
  readonly trouble: string | null
  readonly hasRestarted?: boolean
  /** It has neither requests nor limits. */
  readonly isBestEffort?: boolean
  /** Describes the crash of a container that has only just been restarted. */
  readonly recentCrash?: string | null
  /** Describes a crash in every state of a crash loop, including the moments in which the container runs. */
  readonly presentCrash?: string | null
}

/** A member as the agents see it (`GET /cluster`). */
export interface Member {
  readonly name: string
  readonly isLeader: boolean
  /** It leads a standby cluster, and takes no writes. */
  readonly isStandbyLeader?: boolean
  /** A leader that does not answer, or leads without the DCS, cannot hand over. */
  readonly isOutOfReach?: boolean
  /** Its agent does not answer the leader's agent. */
  readonly isSilent?: boolean
  readonly isSynchronous: boolean
  /** PostgreSQL runs, and a replica also streams. */
  readonly isHealthy: boolean
  /** The replica's PostgreSQL runs but gets no WAL, although the leader runs too. Such a member is not healthy. */
  readonly isCutOff?: boolean
  /** The lag behind the leader, or `null` if it is unknown. */
  readonly lagBytes: number | null
  /** Its agent has published this problem. */
  readonly problem?: string
  /** Why PostgreSQL runs with its last good parameters instead of the configured ones. */
  readonly fallback?: string
  /** Whether it could take over if the leader were lost, as the agents forecast it. */
  readonly fitness?: 'fit' | 'unfit' | 'unknown'
  /** Its missing libraries and changed collations. */
  readonly defects?: readonly MemberProblem[]
  /** Logical slots for which the leader would refuse a switchover to it. */
  readonly unreadySlots?: readonly string[]
  /** Its agent reports that `unreadySlots` have been unready for longer than copying a slot should take. */
  readonly areSlotsOverdue?: boolean
}

export interface RolloutFacts {
  /** How many pods the manifest wants. */
  readonly wanted: number
  /** The StatefulSet's current `replicas`. */
  readonly replicas: number
  /** With `ordered_ready`, Kubernetes creates a pod only when the earlier ones are ready. */
  readonly isOrdered?: boolean
  /** How many pods the cluster had before it was stopped. */
  readonly stoppedWith?: number
  readonly pods: readonly MemberPod[]
  /** It is `null` if no agent answers. */
  readonly members: readonly Member[] | null
  /** In synchronous mode, only a synchronous standby can take over without losing commits. */
  readonly isSynchronous: boolean
  /** Which members the disruption budgets keep from eviction. */
  readonly protects?: Protection
  /** The members that wait for a restart because of changed parameters. */
  readonly restarts: readonly WaitingMember[]
  /** The dynamic configuration has just changed, so `restarts` may still lack members. */
  readonly isConfigPropagating: boolean
  /** In a pause, an agent does not start PostgreSQL in a new pod. */
  readonly isPaused: boolean
  /** Outside the maintenance windows, the leader stays on a node that is being drained. */
  readonly isInWindow: boolean
  /** Why no healthy pod may get the new template yet. */
  readonly hold?: Wait | null
}

/** `reason` appears in the cluster's status. An overdue wait counts as a failure, because it needs a person. */
export interface Wait {
  readonly kind: 'wait'
  readonly reason: string
  readonly isOverdue?: boolean
  /** The wait becomes overdue after this time. It is not set while a member copies the data, which may take any time. */
  readonly patienceMs?: number
  /** The operator waits because a pod or its member does not work. Any other wait is a normal part of a change. */
  readonly isForPods?: boolean
  /** A container of the awaited pod has crashed, so the pod is not merely slow to start. */
  readonly hasCrashed?: boolean
}

/** A pod that Kubernetes refuses to run is a failure after this time. The operator goes on by itself if it runs later. */
export const POD_FAILURE_MS = 60_000
/** A pod that shows no error gets this long to attach its volumes and to start. */
export const START_MS = 100_000

/** A wait for a pod or member that does not work. Without `patienceMs` it never becomes overdue. */
const podTroubleWait = (reason: string, patienceMs?: number): Wait => ({
  kind: 'wait',
  reason,
  isForPods: true,
  ...(patienceMs === undefined ? {} : { patienceMs }),
})

/** The operator takes one step at a time, and reads the whole cluster again after each. */
export type RolloutStep =
  | { readonly kind: 'nothing' }
  | Wait
  | { readonly kind: 'replace'; readonly pod: MemberPod; readonly reason: string }
  | { readonly kind: 'switchover'; readonly from: string; readonly to: string; readonly reason: string }
  | { readonly kind: 'restart'; readonly member: string; readonly parameters: readonly string[] }
  /** This sets the StatefulSet's `replicas`. */
  | { readonly kind: 'scale'; readonly to: number }

/** A replica that lags more has not caught up. Replacing the next pod would then leave the cluster with stale copies only. */
const CAUGHT_UP_BYTES = 16 * 1024 * 1024

/**
 * Decides the next step of a rolling update, a scaling or a drain. Replicas are replaced first, and the leader's pod last, after a switchover.
 * No working pod is removed until all others stream again, so that a failure never meets a cluster whose copies are all being rebuilt.
 */
export function nextStep(facts: RolloutFacts): RolloutStep {
  const { pods, members, wanted, replicas: currentSize } = facts
  if (wanted === 0 && currentSize > 0) return { kind: 'scale', to: 0 }
  const leader = members?.find(({ isLeader }) => isLeader)
  const leaderPod = pods.find(({ name }) => name === leader?.name)
  const drain = drainStep(facts)
  if (drain.kind === 'switchover') return drain
  const terminating = pods.find(({ isEnding, ordinal }) => isEnding || ordinal >= currentSize)
  // A terminating pod does not block a scale-up, because a pod on a lost node never ends, and the cluster then needs a new member. Only the pods
  // that an earlier scale-down removes have to end first.
  const mayGrow = wanted > currentSize && pods.every(({ ordinal }) => ordinal < currentSize)
  if (terminating && !mayGrow) return waitForPod(terminating)
  // Any member of a stopped cluster may be the only one with the last commits. So all of them start before the cluster shrinks.
  if (wanted > currentSize) return { kind: 'scale', to: Math.max(wanted, facts.stoppedWith ?? 0) }
  if (wanted === 0) return { kind: 'nothing' }
  const step = wanted < currentSize ? scaleDownStep(facts, leaderPod) : updateStep(facts, leaderPod)
  // In a pause no step of an update or a scale-down is taken, because an agent would not start PostgreSQL in a new pod.
  if (!facts.isPaused || step.kind === 'nothing') return step
  return { kind: 'wait', reason: 'the cluster is paused', isForPods: step.kind === 'wait' && step.isForPods === true }
}

/** Waits for a pod that is ending. On a lost node it never ends by itself, so that wait is overdue at once. */
function waitForPod({ name, nodeName, node }: MemberPod): Wait {
  const reason = `pod ${name} is ending${nodeName === undefined ? '' : ` on node ${nodeName}`}`
  if (node?.state !== 'lost') return podTroubleWait(reason)
  const advice = 'If that node is switched off for good, delete the Node; a local volume also needs its claim deleted'
  return { ...podTroubleWait(`${reason}, which is not ready. ${advice}`), isOverdue: true }
}

export type DrainFacts = Pick<
  RolloutFacts,
  'pods' | 'members' | 'isSynchronous' | 'protects' | 'isPaused' | 'isInWindow'
>

/**
 * Moves the leader off a drained or lost node. It does not wait for the whole cluster to be healthy, because the drain is blocked meanwhile and a
 * switchover removes no copy of the data. The operator does not move replicas: the drain evicts them, and a node that is only cordoned keeps them.
 */
export function drainStep(facts: DrainFacts): RolloutStep {
  const { pods, members, isPaused, isInWindow } = facts
  const leader = members?.find(({ isLeader }) => isLeader)
  const pod = pods.find(({ name }) => name === leader?.name)
  // Kubernetes will evict the pod of a lost node, whatever the maintenance windows say. Until then the Service sends clients to it.
  if (pod?.node?.state === 'lost' && !leader?.isOutOfReach && !isPaused) {
    const steady = pods.filter(({ node, isReady }) => node?.state === 'steady' && isReady)
    const step = switchoverStep(facts, pod, steady, `its node ${pod.nodeName} is not ready`)
    if (step.kind === 'switchover') return step
  }
  // Otherwise the leader moves only off a drained node, within a maintenance window and outside a pause.
  const isDue = pod?.isOnDrainedNode && !pod.isEnding && !isPaused && isInWindow
  if (!isDue) return { kind: 'nothing' }
  // The drain evicts the former leader as soon as it has stepped down. In strict mode the new leader then needs a third member to commit.
  const standbys = pods.filter((one) => one !== pod && !one.isEnding && isHealthy(facts, one.name))
  if (facts.protects === 'leader and standby' && standbys.length === 1)
    return {
      kind: 'wait',
      reason: `a second replica has to stream first, or ${standbys[0]?.name} could not commit as the leader`,
    }
  return switchoverStep(facts, pod, pods, DRAINED)
}

/**
 * Tells whether the leader may be evicted, because it is the only member and its node is being drained. The operator does not delete that pod
 * itself, because `kubectl drain` would then go on to evict the new pod.
 */
export function isEvictable({
  pods,
  isPaused,
  isInWindow,
}: Pick<DrainFacts, 'pods' | 'isPaused' | 'isInWindow'>): boolean {
  return pods.length === 1 && pods.every(({ isOnDrainedNode }) => isOnDrainedNode) && !isPaused && isInWindow
}

const DRAINED = 'its node is being drained'
const OUTDATED = 'its template has changed'

/**
 * The next step for a cluster of the wanted size: replace an outdated replica, then move the leader and replace its pod, then restart members for
 * changed parameters.
 */
function updateStep(facts: RolloutFacts, leaderPod: MemberPod | undefined): RolloutStep {
  const { pods, members, replicas: currentSize } = facts
  const outdated = pods.filter((pod) => !pod.isCurrent && pod !== leaderPod)
  // Replacing a pod that does not work loses nothing, and it may be the old template that keeps the pod from working. A pod that is not ready
  // although its member is healthy is replaced here only if all other members are healthy too.
  const broken = outdated.find(
    ({ name, isReady }) =>
      !isReady && (!isHealthy(facts, name) || pods.every((pod) => pod.name === name || isHealthy(facts, pod.name))),
  )
  const isNoMemberHealthy = !members?.some((member) => member.isHealthy)
  // While no pod is known to lead and some member is healthy, an election may be under way, so that pod is not replaced yet.
  if (broken && (leaderPod || isNoMemberHealthy)) return { kind: 'replace', pod: broken, reason: OUTDATED }
  const areAllReady = pods.every(({ isReady }) => isReady)
  // A missing pod can become overdue only once all existing pods are ready, because with `ordered_ready` Kubernetes does not create it earlier.
  if (pods.length < currentSize)
    return podTroubleWait(`${pods.length} of ${currentSize} pods are there`, areAllReady ? POD_FAILURE_MS : undefined)
  // The old template may also keep a replica from streaming, for example with an outdated replication password. Such replicas are replaced one at a
  // time, each once the previous one streams.
  const cutOff = outdated.filter((pod) => members?.some(({ name, isCutOff }) => name === pod.name && isCutOff))
  if (cutOff[0] && !facts.hold && pods.every((pod) => cutOff.includes(pod) || isHealthy(facts, pod.name)))
    return { kind: 'replace', pod: cutOff[0], reason: OUTDATED }
  // The new template may be the repair of a sidecar. So the update does not wait for the leader's old pod, as long as the leader itself works.
  // The exception is a pod that has to be ready before Kubernetes would create a deleted replica again.
  const blocksLaterPods = ({ ordinal }: MemberPod): boolean => facts.isOrdered === true && ordinal < currentSize - 1
  const awaited = pods.filter((pod) => pod.isCurrent || !isWorkingLeader(facts, pod) || blocksLaterPods(pod))
  const obstacle = whyNotCaughtUp(facts, awaited)
  if (obstacle !== null) return obstacle
  if (!leaderPod) return podTroubleWait('no member is the leader')
  if (facts.hold) return facts.hold
  // A pod with the new template that has just crashed may show that the template is faulty, so the update goes no further yet.
  const recentlyCrashed = pods.find(({ isCurrent, recentCrash }) => isCurrent && recentCrash)
  if (recentlyCrashed && pods.some(({ isCurrent }) => !isCurrent))
    return podTroubleWait(
      `pod ${recentlyCrashed.name} has to keep running first: ${recentlyCrashed.recentCrash}`,
      START_MS,
    )
  // The replica that lags most is replaced first, and of equal ones that with the highest ordinal.
  const [next] = outdated.sort((a, b) => lagOf(facts, b.name) - lagOf(facts, a.name) || b.ordinal - a.ordinal)
  if (next) return { kind: 'replace', pod: next, reason: OUTDATED }
  // All replicas are current. The leader has to move only if its pod is outdated, or is on a drained node and not the only one.
  if (leaderPod.isCurrent && !leaderPod.isOnDrainedNode) return restartStep(facts)
  if (leaderPod.isCurrent && isEvictable(facts)) return restartStep(facts)
  if (leaderPod.isCurrent && !facts.isInWindow)
    return { kind: 'wait', reason: `${leaderPod.name} leaves its drained node in the next of spec.maintenanceWindows` }
  const reason = leaderPod.isOnDrainedNode ? DRAINED : OUTDATED
  if (pods.length === 1) return { kind: 'replace', pod: leaderPod, reason: `${reason}, and there is no other member` }
  return switchoverStep(facts, leaderPod, pods, reason)
}

/** The leader's agent has to answer too, because the member key and the container's status can both outlive the agent. */
function isWorkingLeader({ members }: RolloutFacts, { name, isServerReady = false, node }: MemberPod): boolean {
  const leader = members?.find((member) => member.isLeader && member.name === name)
  return leader !== undefined && leader.isHealthy && !leader.isOutOfReach && isServerReady && !isNotReady(node)
}

/** Restarts happen only in a healthy cluster, so a value with which PostgreSQL does not start is tried on one member at most. */
function restartStep({ restarts, isConfigPropagating, members }: RolloutFacts): RolloutStep {
  if (isConfigPropagating) return { kind: 'wait', reason: 'the members are reading the configuration' }
  const failed = members?.find(({ fallback }) => fallback)
  if (failed) return { kind: 'wait', reason: `member ${failed.name}: ${failed.fallback}`, isOverdue: true }
  const next = nextRestart(restarts)
  if (!next) return { kind: 'nothing' }
  return { kind: 'restart', member: next.name, parameters: next.reasons.map(({ parameter }) => parameter) }
}

/** Kubernetes removes the pods with the highest ordinals, even if one of them is the leader. So the leader has to move first. */
function scaleDownStep(facts: RolloutFacts, leaderPod: MemberPod | undefined): RolloutStep {
  const { wanted, pods, replicas: currentSize } = facts
  if (!leaderPod) return podTroubleWait('no member is the leader: it is not known which pods can go')
  // Strict mode may not have ended yet, and commits would then wait for a pod that is gone.
  if (facts.isSynchronous && facts.isConfigPropagating)
    return { kind: 'wait', reason: 'the members are reading the configuration' }
  const below = (limit: number): readonly MemberPod[] => pods.filter(({ ordinal }) => ordinal < limit)
  const countHealthy = (some: readonly MemberPod[]): number => some.filter(({ name }) => isHealthy(facts, name)).length
  // No pod is removed while those that stay have fewer healthy members than the smaller cluster could have.
  if (countHealthy(below(wanted)) < Math.min(wanted, countHealthy(pods))) {
    const wait = whyNotCaughtUp(facts, below(wanted)) ?? podTroubleWait('a pod is missing', POD_FAILURE_MS)
    return { ...wait, reason: `no good copy goes before those that stay are well: ${wait.reason}` }
  }
  if (leaderPod.ordinal < wanted) return { kind: 'scale', to: wanted }
  const reason = `pod ${leaderPod.name} is one of those that go`
  // The leader's pod is to be removed, so a member that stays should take over.
  const direct = switchoverStep(facts, leaderPod, below(wanted), reason)
  if (direct.kind === 'switchover' || !facts.isSynchronous || whyNotCaughtUp(facts, below(wanted)) !== null)
    return direct
  // The synchronous standby is among the pods to remove too. So the cluster shrinks in stages, until the agents choose a standby that stays.
  if (leaderPod.ordinal + 1 < currentSize) return { kind: 'scale', to: leaderPod.ordinal + 1 }
  return switchoverStep(facts, leaderPod, below(leaderPod.ordinal), reason)
}

/** Chooses among `candidates` the member that takes over from the leader `from`, or waits if none can. */
function switchoverStep(
  facts: DrainFacts,
  from: MemberPod,
  candidates: readonly MemberPod[],
  reason: string,
): RolloutStep {
  const streaming = (facts.members ?? []).filter(
    (member) =>
      !member.isLeader &&
      member.isHealthy &&
      candidates.some(
        (pod) => pod.name === member.name && !pod.isOnDrainedNode && !pod.isEnding && !isNotReady(pod.node),
      ),
  )
  // The forecast says who could take over from a lost leader, and a switchover has weaker conditions. So if the forecast names no member, the
  // operator still proposes a plausible one, which the leader may refuse. Otherwise a drain could hang.
  const plausible = streaming.filter(
    ({ lagBytes, isSynchronous }) => lagBytes !== null && (isSynchronous || !facts.isSynchronous),
  )
  // The first of these groups that is not empty is used. Within it, synchronous standbys come first, and then those with the least lag.
  const choices = [
    streaming.filter(({ fitness }) => fitness === 'fit'),
    plausible.filter(({ fitness }) => fitness !== 'unfit'),
    plausible,
  ]
  const lag = ({ lagBytes }: Member): number => lagBytes ?? Number.MAX_SAFE_INTEGER
  const ranked = (choices.find((some) => some.length > 0) ?? []).toSorted(
    (a, b) => Number(b.isSynchronous) - Number(a.isSynchronous) || lag(a) - lag(b),
  )
  const [best] = ranked
  if (!best) return { kind: 'wait', reason: `no member can take over from ${from.name}` }
  // With the fitness `unknown`, the leader may not have checked yet whether it has the same defects.
  const leaders = facts.members?.find(({ name }) => name === from.name)?.defects ?? []
  const defectOf = ({ fitness, defects = [] }: Member): MemberProblem | undefined =>
    fitness === 'unfit' ? defectsBeyond(defects, leaders)[0] : undefined
  const fit = ranked.filter((member) => !defectOf(member))
  if (!fit[0])
    return { kind: 'wait', reason: unfitText(from.name, best.name, defectOf(best)?.text ?? ''), isOverdue: true }
  const ready = fit.find(({ unreadySlots = [] }) => unreadySlots.length === 0)
  return ready ? { kind: 'switchover', from: from.name, to: ready.name, reason } : waitForSlots(from, fit[0])
}

const promoteCommand = (from: string, to: string): string =>
  `kubectl matriarch promote ${from.replace(/-\d+$/, '')} ${to}`

/** Only a person may move the leader to an unfit member. The command comes early, because a status may cut the text. */
export function unfitText(from: string, to: string, defect: string): string {
  return `${to} is unfit to take over from ${from}. Go back to the old image, or run ${promoteCommand(from, to)} --allow-unfit and then repair this (docs/monitoring.md#unfit-members): ${defect}`
}

/**
 * Only a person may give up a logical slot, because its consumer then needs a new snapshot. So the cluster's status names the slots, and the wait
 * counts as a failure once the agent reports `slot_not_ready`.
 */
function waitForSlots(from: MemberPod, { name, unreadySlots = [], areSlotsOverdue = false }: Member): RolloutStep {
  const slots = `logical slot${unreadySlots.length > 1 ? 's' : ''} ${unreadySlots.join(', ')}`
  const command = `${promoteCommand(from.name, name)} --allow-slot-loss`
  const reason = `${name} cannot take over from ${from.name} before it is ready for ${slots}. Keep the consumer running, or accept a gap: ${command}`
  return { kind: 'wait', reason, isOverdue: areSlotsOverdue }
}

/** Explains why not all of these pods run, stream and have caught up. It returns `null` if they do. */
function whyNotCaughtUp(facts: RolloutFacts, pods: readonly MemberPod[]): Wait | null {
  const stuck = pods.find(({ trouble }) => trouble !== null)
  if (stuck) {
    const wait = podTroubleWait(`pod ${stuck.name} does not run: ${stuck.trouble}`, waitLimitFor(stuck))
    return stuck.hasRestarted ? { ...wait, hasCrashed: true } : wait
  }
  if (facts.members === null) return podTroubleWait('no agent answers', START_MS)
  const absent = pods.find(({ name }) => !isHealthy(facts, name))
  const problem = facts.members.find(({ name }) => name === absent?.name)?.problem
  if (absent) {
    // A restart counts as a sign of failure, because between two crashes the container runs and Kubernetes reports no error.
    const patienceMs = problem || absent.hasRestarted ? POD_FAILURE_MS : undefined
    return podTroubleWait(`member ${absent.name} does not stream${problem ? `: ${problem}` : ' yet'}`, patienceMs)
  }
  const behind = pods.find(({ name }) => lagOf(facts, name) > CAUGHT_UP_BYTES)
  // Readiness is checked too, because an agent's member key stays in the DCS after the agent has died.
  const unready = pods.find(({ isReady }) => !isReady)
  if (unready) return podTroubleWait(`pod ${unready.name} is not ready`, behind ? undefined : POD_FAILURE_MS)
  return behind ? podTroubleWait(`member ${behind.name} is still behind the leader`) : null
}

/** Returns how long to wait for a pod that does not run. There is no limit while an init container works, because it may take any time. */
function waitLimitFor({ trouble, hasRestarted }: MemberPod): number | undefined {
  if (trouble === 'PodInitializing' && !hasRestarted) return undefined
  return trouble === 'ContainerCreating' ? START_MS : POD_FAILURE_MS
}

function isHealthy({ members }: Pick<RolloutFacts, 'members'>, name: string): boolean {
  return members?.find((member) => member.name === name)?.isHealthy ?? false
}

/** Returns a member's lag in bytes: 0 for the leader, and infinity if it is unknown. */
function lagOf({ members }: RolloutFacts, name: string): number {
  const member = members?.find((one) => one.name === name)
  return member?.isLeader ? 0 : (member?.lagBytes ?? Number.POSITIVE_INFINITY)
}

export const hasHealthyLeader = (members: readonly Member[] | null): boolean =>
  members?.some(({ isLeader, isHealthy }) => isLeader && isHealthy) === true
