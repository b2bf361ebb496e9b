/** Describes a cluster for the page of `kubectl matriarch ui`, from its manifest, the status that the operator writes, and its pods. */

import type { ManagedCluster } from '../diagnostics/kubernetes/overview.ts'
import type { MemberState } from '../diagnostics/status/state.ts'
import { memberKeyOf } from '../operator/core/agent-answers.ts'
import { HEALTH_CONDITIONS } from '../operator/core/health.ts'
import type { ClusterStatus } from '../operator/core/kinds/status.ts'
import { type Cluster, isGenerationObserved, nameOf, type Pod } from '../operator/core/kubernetes.ts'
import { ordinalOf } from '../operator/core/names.ts'
import { podState, whyStale } from './status.ts'

/** A cluster as the page lists it. Its members lack some fields, because Kubernetes knows only a part of what an agent reports. */
export type ListedCluster = Omit<ManagedCluster, 'members'> & { readonly members: readonly Partial<MemberState>[] }

/** @param allPods the namespace's pods, or `null` if the user may not list them */
export function listedCluster(cluster: Cluster, allPods: readonly Pod[] | null): ListedCluster {
  const name = nameOf(cluster)
  const status = cluster.status ?? {}
  const statusWord = status.PostgresClusterStatus ?? ''
  const pods = (allPods ?? []).filter((pod) => ordinalOf(nameOf(pod), name) >= 0)
  const wanted = cluster.spec?.numberOfInstances ?? 0
  const ready = status.readyInstances ?? 0
  const scheduled = pods.filter((pod) => Boolean(pod.spec?.nodeName)).length
  const hasFailed = statusWord === 'Invalid' || statusWord.endsWith('Failed')
  const stale = whyStale(status, pods)
  const isRunning = statusWord === 'Running' && isGenerationObserved(cluster) && stale === null
  const phase = status.phase ?? ''
  const isDown = phase === 'Unavailable' && statusWord !== 'Creating'
  const hasProblem = (status.conditions ?? []).some(
    (one) => HEALTH_CONDITIONS.includes(one.type) && one.status === 'False',
  )
  const asked = cluster.spec?.postgresql?.version ?? ''
  const running = status.majorVersion || asked
  const version = running === asked ? running : `${running} (the manifest asks for ${asked})`
  const reason = stale === null ? (status.reason ?? '') : `the status is stale: ${stale}`
  return {
    name,
    status: statusWord || 'Pending',
    tone: hasFailed || isDown ? 'bad' : isRunning && phase !== 'Degraded' && !hasProblem ? 'good' : 'unsure',
    reason: isGenerationObserved(cluster) || hasFailed ? reason : 'waiting for the operator to reconcile the manifest',
    summary: `PostgreSQL ${version}, ${ready} of ${wanted} instances ready, volume ${cluster.spec?.volume?.size ?? ''}`,
    poolers: (status.poolers ?? []).map((one) => ({ name: one.name })),
    steps: [
      { text: 'Manifest accepted by the operator', isDone: isGenerationObserved(cluster) && statusWord !== 'Invalid' },
      ...(allPods ? [{ text: `Pods scheduled: ${scheduled} of ${wanted}`, isDone: scheduled >= wanted }] : []),
      { text: 'Leader running', isDone: phase === 'Healthy' || phase === 'Degraded' },
      { text: `Instances ready: ${ready} of ${wanted}`, isDone: ready >= wanted },
      { text: 'Cluster reconciled', isDone: isRunning },
    ],
    members: pods.map((pod) => memberOf(pod, status, pods)),
  }
}

function memberOf(pod: Pod, status: ClusterStatus, pods: readonly Pod[]): Partial<MemberState> {
  const name = nameOf(pod)
  const instance = status.instances?.find((one) => one.name === name)
  const role = instance?.role ?? ''
  const state = podState(pod, pods)
  const unscheduled = pod.status?.conditions?.find((one) => one.type === 'PodScheduled' && one.status === 'False')
  return {
    name,
    role: role.replace('_', ' '),
    state,
    answers: true,
    isLeader: role === 'leader',
    isStreaming: state === 'streaming',
    syncState: role === 'sync_standby' ? 'sync' : role === 'replica' ? 'async' : null,
    replayedBehind: instance?.lagBytes ?? null,
    timeline: memberKeyOf(pod).timeline ?? null,
    stalls: unscheduled ? [unscheduled.message ?? ''] : [],
  }
}
