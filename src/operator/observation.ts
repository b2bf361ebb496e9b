import { type ClusterTopology, MatriarchClient, type TopologyMember } from '../client/client.ts'
import { isObject, type JsonObject } from '../cluster/json.ts'
import type { Budget } from '../ports/clock.ts'
import type { KubernetesApi } from './api.ts'
import { listAt, textAt, valueAt } from './core/fields.ts'
import type { Manifest } from './core/manifest/manifest.ts'
import { labelsOf, ordinalOf } from './core/names.ts'
import type { Settings } from './core/settings.ts'
import type { WaitingMember } from './core/steps/restart-order.ts'
import type { Member, Pod } from './core/steps/rollout.ts'

/** A cluster as it is: what Kubernetes and the agents say of it. */
export interface Observation {
  readonly pods: readonly (Pod & { readonly ip: string })[]
  /** `null`: no agent answers. */
  readonly members: readonly Member[] | null
  /** The agent of the leader, or of another member where there is none. */
  readonly agent: MatriarchClient | null
  readonly leaderIp: string | null
  readonly configuration: JsonObject | null
}

const AGENT_PORT = 8008
const AGENT_MS = 3000
const HEALTHY = new Set(['running', 'streaming', 'in archive recovery'])

/** @param revision of the template as it is now. @returns why the pods are not known, as text */
export async function observe(
  api: KubernetesApi,
  manifest: Manifest,
  settings: Settings,
  revision: string | null,
  budget: Budget,
): Promise<Observation | string> {
  const listed = await api.list(
    { apiVersion: 'v1', kind: 'Pod' },
    manifest.namespace,
    labelsOf(manifest, settings),
    budget,
  )
  if (typeof listed === 'string') return listed
  const cordoned = await cordonedNodes(api, listed.items, budget)
  const pods = listed.items
    .map((item) => readPod(item, manifest.name, revision, cordoned))
    .filter(({ ordinal }) => ordinal >= 0)
    .sort((a, b) => a.ordinal - b.ordinal)
  const asked = pods.filter(({ ip }) => ip !== '').map((pod) => ({ pod, agent: agentAt(pod.ip) }))
  for (const { agent } of asked) {
    const topology = await agent.cluster({ signal: budget.signal }).catch(() => null)
    if (topology === null || !Array.isArray(topology.members)) continue
    const members = topology.members.map(readMember)
    const leader = members.find(({ isLeader }) => isLeader)
    const at = asked.find(({ pod }) => pod.name === leader?.name)
    const configuration = await agent.configuration({ signal: budget.signal }).catch(() => null)
    return {
      pods,
      members,
      agent: at?.agent ?? agent,
      leaderIp: at?.pod.ip ?? null,
      configuration: isObject(configuration) ? configuration : null,
    }
  }
  return { pods, members: null, agent: null, leaderIp: null, configuration: null }
}

export function agentAt(ip: string): MatriarchClient {
  return new MatriarchClient({ url: `http://${ip.includes(':') ? `[${ip}]` : ip}:${AGENT_PORT}`, timeoutMs: AGENT_MS })
}

function readPod(
  pod: JsonObject,
  cluster: string,
  revision: string | null,
  cordoned: ReadonlySet<string>,
): Observation['pods'][number] {
  const conditions = listAt(pod, 'status', 'conditions')
  const name = textAt(pod, 'metadata', 'name')
  return {
    name,
    uid: textAt(pod, 'metadata', 'uid'),
    ordinal: ordinalOf(name, cluster),
    isCurrent: revision === null || textAt(pod, 'metadata', 'labels', 'controller-revision-hash') === revision,
    isReady: conditions.some((one) => textAt(one, 'type') === 'Ready' && textAt(one, 'status') === 'True'),
    isEnding: textAt(pod, 'metadata', 'deletionTimestamp') !== '',
    mustMove: cordoned.has(textAt(pod, 'spec', 'nodeName')),
    ip: textAt(pod, 'status', 'podIP'),
  }
}

function readMember({ name, role, state, lag }: TopologyMember): Member {
  const isLeader = role === 'leader' || role === 'standby_leader'
  return {
    name,
    isLeader,
    isSynchronous: role === 'sync_standby' || role === 'quorum_standby',
    isHealthy: HEALTHY.has(state) && (isLeader || state !== 'running' || typeof lag === 'number'),
    lagBytes: typeof lag === 'number' ? lag : null,
  }
}

export function waitingMembers({ members }: ClusterTopology): readonly WaitingMember[] {
  return members
    .filter(({ pending_restart: isWaiting }) => isWaiting === true)
    .map(({ name, role, pending_restart_reason: reasons = {} }) => ({
      name,
      isLeader: role === 'leader' || role === 'standby_leader',
      reasons: Object.entries(reasons).map(([parameter, { old_value: from, new_value: to }]) => ({
        parameter,
        from,
        to,
      })),
    }))
}

/** Nodes that take no new pods: somebody drains them. Without the right to see nodes there are none. */
async function cordonedNodes(
  api: KubernetesApi,
  pods: readonly JsonObject[],
  budget: Budget,
): Promise<ReadonlySet<string>> {
  const names = new Set(pods.map((pod) => textAt(pod, 'spec', 'nodeName')))
  names.delete('')
  const nodes = await Promise.all(
    [...names].map((name) => api.get({ apiVersion: 'v1', kind: 'Node', namespace: '', name }, budget)),
  )
  const cordoned = nodes.flatMap((outcome) => {
    const isClosed = outcome.kind === 'done' && valueAt(outcome.object, 'spec', 'unschedulable') === true
    return isClosed ? [textAt(outcome.object, 'metadata', 'name')] : []
  })
  return new Set(cordoned)
}
