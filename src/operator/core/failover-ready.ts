/**
 * `FailoverReady` says whether writes would go on after the loss of any one member or node. The agents forecast the loss of a member, but only
 * Kubernetes knows which members share a node. As a forecast, the condition changes neither `Ready` nor `phase`.
 */
import { namesText } from '../../cluster/text/quantities.ts'
import type { AgentState } from './agent-answers.ts'
import { type ClusterStatus, type Condition, newCondition } from './kinds/status.ts'
import type { Member, MemberPod } from './steps/rollout.ts'

const TYPE = 'FailoverReady'
/** An unsettled condition is checked again at this interval, until `RECHECK_FOR_MS` after the last change of any condition. */
const RECHECK_MS = 10_000
const RECHECK_FOR_MS = 120_000
const STANDBY_ELSEWHERE =
  'For a synchronous standby on another node, set synchronous_cross_site: prefer_remote in spec.patroni.dynamicConfig, ' +
  "and in an older cluster also operator.matriarch/defaults: '4' in spec.podAnnotations; this replaces the pods"

const isSynchronous = (state: AgentState): boolean => !['', 'off'].includes(state.settings?.sync ?? '')

/**
 * Builds the condition `FailoverReady`. Its message names neither the members that would take over nor amounts of WAL, because those change with
 * every write, and each change would update the status.
 * @param answer the leader's answer to `GET /dashboard/state`, or `null` if there is none
 */
export function failoverCondition(
  answer: AgentState | null,
  pods: readonly Pick<MemberPod, 'name' | 'nodeName'>[] = [],
): Condition {
  const state = answer ?? {}
  const forecasts = state.forecasts ?? []
  const verdict = (status: Condition['status'], reason: string, message: string): Condition =>
    newCondition(TYPE, status, reason, message)
  // This gives the reason of the first matching forecast, and names all hosts that share it.
  const hostsWithReason = (writes: (value: string) => boolean): string => {
    const found = forecasts.filter((one) => writes(one.writes ?? ''))
    const because = found[0]?.because ?? ''
    const hosts = found.filter((one) => (one.because ?? '') === because).map((one) => one.host ?? '')
    return hosts.length === 0 ? '' : `${namesText(hosts, 'or')}: ${because}`
  }
  if (forecasts.length === 0)
    return verdict(
      'Unknown',
      'NotReported',
      'there is no leader, it does not answer, or it runs Patroni or an older release',
    )
  const stopping = hostsWithReason((writes) => writes === 'stop')
  if (stopping !== '') return verdict('False', 'SinglePointOfFailure', `writes would stop without ${stopping}`)
  // A cluster on a single node is not meant to survive the loss of that node, and `NodesHealthy` reports the shared node.
  const shared = sharedNodes(pods).find(([, names]) => names.length < pods.length && !survives(state, names))
  if (shared) {
    const [node, names] = shared
    const remedy = isSynchronous(state) && names.includes(state.lockOwner ?? '') ? `. ${STANDBY_ELSEWHERE}` : ''
    return verdict(
      'False',
      'SharedNode',
      `writes would stop without node ${node}, which runs ${namesText(names)}${remedy}`,
    )
  }
  const unknown = hostsWithReason((writes) => writes !== 'continue')
  if (unknown !== '') return verdict('Unknown', 'NotKnown', `writes might stop without ${unknown}`)
  return verdict('True', TYPE, 'writes would continue after the loss of any one member')
}

/** Lists the nodes that run more than one member, with the names of those members. */
export function sharedNodes(
  pods: readonly Pick<MemberPod, 'name' | 'nodeName'>[],
): readonly (readonly [string, readonly string[]])[] {
  const nodes = new Set(pods.flatMap(({ nodeName }) => nodeName ?? []))
  return [...nodes]
    .map((node) => [node, pods.filter(({ nodeName }) => nodeName === node).map(({ name }) => name)] as const)
    .filter(([, names]) => names.length > 1)
}

/** Tells whether the members that remain without `lost` have a leader, and in strict mode a standby for it. */
function survives(state: AgentState, lost: readonly string[]): boolean {
  const remains = (name: string): boolean => !lost.includes(name)
  const rest = (state.members ?? []).filter((one) => remains(one.name ?? '') && one.answers === true)
  if (isSynchronous(state) && state.settings?.strict === true && rest.length < 2) return false
  if (remains(state.lockOwner ?? '')) return true
  // A new leader needs more than `quorum` voters of the `sync` key, so that one of them is sure to have every acknowledged commit.
  const hasVotes = (state.sync?.voters ?? []).filter(remains).length > (state.sync?.quorum ?? 0)
  return (!isSynchronous(state) || hasVotes) && rest.some((one) => one.takeover?.can === true)
}

/**
 * Reads from an answer to `GET /dashboard/state` whether a member could take over, in a failover or at least by a switchover. Patroni does not report that.
 */
export function fitnessOf(state: AgentState | null, name: string): NonNullable<Member['fitness']> {
  const { can, unknown, onlyBySwitchover } = state?.members?.find((one) => one.name === name)?.takeover ?? {}
  if (can === undefined || unknown) return 'unknown'
  return can || onlyBySwitchover ? 'fit' : 'unfit'
}

/**
 * Decides whether to poll for a change of `FailoverReady`. A standby becomes synchronous a cycle or two after its pod is ready or its zone is
 * known, and no watched object changes then.
 * @returns the milliseconds until the next reconcile, or `null` if the conditions have settled
 */
export function failoverRecheckMs(status: ClusterStatus, nowMs: number): number | null {
  const conditions = status.conditions ?? []
  const own = conditions.find((one) => one.type === TYPE)
  // `FailoverReady` has settled if it is true, absent or not reported. The reason `SharedZone`, which the condition about the nodes gives, is polled
  // too.
  const isSettled = !own || own.status === 'True' || own.reason === 'NotReported'
  if (isSettled && !conditions.some((one) => one.reason === 'SharedZone')) return null
  const changedAt = Math.max(...conditions.map((one) => Date.parse(one.lastTransitionTime ?? '') || 0))
  return nowMs - changedAt < RECHECK_FOR_MS ? RECHECK_MS : null
}
