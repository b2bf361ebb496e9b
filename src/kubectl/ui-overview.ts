/** Describes a cluster for the page of `kubectl matriarch ui`, from its manifest, the status that the operator writes, and its pods. */

import type { Json, JsonObject } from '../cluster/text/json.ts'
import type { ManagedCluster } from '../diagnostics/kubernetes/overview.ts'
import type { MemberState } from '../diagnostics/status/state.ts'
import { isGenerationObserved, listAt, mapAt, textAt, valueAt } from '../operator/core/fields.ts'
import { HEALTH_CONDITIONS } from '../operator/core/health.ts'
import { memberKeyOf } from '../operator/core/member-key.ts'
import { ordinalOf } from '../operator/core/names.ts'
import { podState, whyStale } from './status.ts'

/** A cluster as the page lists it. Its members lack some fields, because Kubernetes knows only a part of what an agent reports. */
export type ListedCluster = Omit<ManagedCluster, 'members'> & { readonly members: readonly Partial<MemberState>[] }

/** @param allPods the namespace's pods, or `null` if the user may not list them */
export function listedCluster(cluster: JsonObject, allPods: readonly JsonObject[] | null): ListedCluster {
  const name = textAt(cluster, 'metadata', 'name')
  const status = mapAt(cluster, 'status')
  const statusWord = textAt(status, 'PostgresClusterStatus')
  const pods = (allPods ?? []).filter((pod) => ordinalOf(textAt(pod, 'metadata', 'name'), name) >= 0)
  const wanted = numberAt(cluster, 'spec', 'numberOfInstances') ?? 0
  const ready = numberAt(status, 'readyInstances') ?? 0
  const scheduled = pods.filter((pod) => textAt(pod, 'spec', 'nodeName') !== '').length
  const hasFailed = statusWord === 'Invalid' || statusWord.endsWith('Failed')
  const stale = whyStale(status, pods)
  const isRunning = statusWord === 'Running' && isGenerationObserved(cluster) && stale === null
  const phase = textAt(status, 'phase')
  const isDown = phase === 'Unavailable' && statusWord !== 'Creating'
  const hasProblem = listAt(status, 'conditions').some(
    (one) => HEALTH_CONDITIONS.includes(textAt(one, 'type')) && textAt(one, 'status') === 'False',
  )
  const asked = textAt(cluster, 'spec', 'postgresql', 'version')
  const running = textAt(status, 'majorVersion') || asked
  const version = running === asked ? running : `${running} (the manifest asks for ${asked})`
  const reason = stale === null ? textAt(status, 'reason') : `the status is stale: ${stale}`
  return {
    name,
    status: statusWord || 'Pending',
    tone: hasFailed || isDown ? 'bad' : isRunning && phase !== 'Degraded' && !hasProblem ? 'good' : 'unsure',
    reason: isGenerationObserved(cluster) || hasFailed ? reason : 'waiting for the operator to reconcile the manifest',
    summary: `PostgreSQL ${version}, ${ready} of ${wanted} instances ready, volume ${textAt(cluster, 'spec', 'volume', 'size')}`,
    poolers: listAt(status, 'poolers').map((one) => ({ name: textAt(one, 'name') })),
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

function memberOf(pod: JsonObject, status: JsonObject, pods: readonly JsonObject[]): Partial<MemberState> {
  const name = textAt(pod, 'metadata', 'name')
  const instance = listAt(status, 'instances').find((one) => textAt(one, 'name') === name)
  const role = textAt(instance, 'role')
  const state = podState(pod, pods)
  const unscheduled = listAt(pod, 'status', 'conditions').find(
    (one) => textAt(one, 'type') === 'PodScheduled' && textAt(one, 'status') === 'False',
  )
  return {
    name,
    role: role.replace('_', ' '),
    state,
    answers: true,
    isLeader: role === 'leader',
    isStreaming: state === 'streaming',
    syncState: role === 'sync_standby' ? 'sync' : role === 'replica' ? 'async' : null,
    replayedBehind: numberAt(instance, 'lagBytes'),
    timeline: numberAt(memberKeyOf(pod), 'timeline'),
    stalls: unscheduled ? [textAt(unscheduled, 'message')] : [],
  }
}

function numberAt(object: Json | undefined, ...path: readonly string[]): number | null {
  const value = valueAt(object, ...path)
  return typeof value === 'number' ? value : null
}
