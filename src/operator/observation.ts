/*
 * Finds out the state of a cluster's members for one reconcile: the pods and their nodes from Kubernetes, and roles, lag and problems from the first
 * agent that answers and from the leader's.
 */

import {
  type ClusterTopology,
  MatriarchClient,
  RefusedError,
  type TopologyMember,
  UnreachableError,
} from '../client/client.ts'
import { isDefect } from '../cluster/reports/fitness.ts'
import { type MemberProblem, parseProblems } from '../cluster/reports/member-problem.ts'
import { type OverloadSign, parseOverload } from '../cluster/reports/overload.ts'
import { errorText } from '../cluster/text/error-text.ts'
import { joinHostPort } from '../cluster/text/host-port.ts'
import { isObject, type JsonObject } from '../cluster/text/json.ts'
import { read } from '../cluster/text/schema.ts'
import { elapsedMs } from '../cluster/time.ts'
import type { Budget } from '../ports/clock.ts'
import type { KubernetesApi } from './api.ts'
import { AGENT_STATE, type AgentState, memberKeyOf } from './core/agent-answers.ts'
import { failoverCondition, fitnessOf } from './core/failover-ready.ts'
import type { Condition } from './core/kinds/status.ts'
import {
  annotationOf,
  containerStatusesOf,
  isDeleted,
  isPodReady,
  type Kinds,
  labelOf,
  nameOf,
  type Pod,
  serverStatusOf,
  uidOf,
} from './core/kubernetes.ts'
import { AGENT_USER, authoritySecret, ordinalOf, podsService, restSecret } from './core/names.ts'
import { type NodeFacts, readNode } from './core/nodes.ts'
import { selectingDisruptionBudget } from './core/objects/budgets.ts'
import { hasRestTls } from './core/objects/connections.ts'
import { type ListedProblem, listedProblems } from './core/problems.ts'
import { podTrouble, presentCrash, recentCrash } from './core/steps/pod-trouble.ts'
import type { WaitingMember } from './core/steps/restart-order.ts'
import type { Member, MemberPod } from './core/steps/rollout.ts'
import { type WriteVerdict, writeVerdict } from './core/writable.ts'
import { readData, type Scope } from './origin/variables.ts'
import { hasOwnCertificate } from './parts/leader-access.ts'
import type { ReconcileScope, ScopeByName } from './parts/reconcile-scope.ts'

export interface ReachablePod extends MemberPod {
  readonly ip: string
  /** The pod mounts the certificate of the cluster's own CA. A pod from before an adoption, or with `spec.tls`, has another. */
  readonly hasOwnCertificate: boolean
  readonly hasRestTls: boolean
  readonly problems: readonly MemberProblem[]
  readonly overload?: readonly OverloadSign[]
  /** It is empty if the agent has published none. */
  readonly agentVersion: string
}

/** Holds what Kubernetes and the agents report about a cluster. */
export interface Observation {
  readonly pods: readonly ReachablePod[]
  /** Why a node could not be read. */
  readonly unreadNodes: string | null
  /** It is `null` if no agent answers. */
  readonly members: readonly Member[] | null
  /** The leader's agent, or another member's if there is no leader. */
  readonly agent: MatriarchClient | null
  /** The key is the pod's name. */
  readonly agents: ReadonlyMap<string, MatriarchClient>
  /** The members with a pending restart. */
  readonly restarts: readonly WaitingMember[]
  readonly isPaused: boolean
  /** The major version of the running PostgreSQL, such as `17`. */
  readonly majorVersion: string | null
  readonly leader: ReachablePod | null
  /** The problems that the agents publish, but only of members whose pods have the current template. */
  readonly problems: readonly MemberProblem[]
  /** The problems of `matriarchctl status`, or `null` if no agent has listed them. */
  readonly listed?: readonly ListedProblem[] | null
  /** The dynamic configuration, or `null` if the agent has not sent it. */
  readonly configuration: JsonObject | null
  /** Why the operator refuses the certificate of an agent that it has asked. */
  readonly certificateRefusal: string | null
  /** The status condition that says whether a failover would work. It is `null` for a single member, which is not meant to fail over. */
  readonly failover?: Condition | null
  /** Whether clients can write. It is `null` if no member is known to lead. */
  readonly verdict: WriteVerdict | null
}

/** This annotation marks a pod for replacement. Zalando's operator leaves it on the pods that its rolling update has not replaced yet. */
export const UPDATE_REQUIRED = 'zalando-postgres-operator-rolling-update-required'

const AGENT_PORT = 8008
const AGENT_MS = 3000
/** Only this many agents are asked, because each one that does not answer costs a timeout. */
const ASKED_MAX = 5
/**
 * The size limit for an agent's answer. Kubernetes keeps at most this much in annotations, where the configuration is. The limit matters because a
 * parsed answer can take 30 times its size.
 */
const ANSWER_MAX = 256 * 1024
/** Matches the codes of the problems that keep a member from running or streaming. */
const BLOCKING_PROBLEM = /^(cannot_|data_unusable|disk_full)/
/** The states in `GET /cluster` in which a member's PostgreSQL runs. */
const HEALTHY = new Set(['running', 'streaming', 'in archive recovery'])

interface ObserveInput {
  /** The cluster's pods, as the Kubernetes API returns them. */
  readonly pods: readonly Pod[]
  /** Pods of these revisions need no replacement. It is `null` if they are not known. */
  readonly revisions: readonly string[] | null
  /** The password of the agents' REST API. */
  readonly password: string
}

type ObserverScope = ScopeByName & Pick<ReconcileScope, 'settings' | 'clock' | 'workingSince'>

export async function observe(
  { api, clock, manifest, settings, workingSince, budget }: ObserverScope,
  { pods: items, revisions, password }: ObserveInput,
): Promise<Observation> {
  const { signal } = budget
  // No node counts as steady just after the operator has begun to work, because the API server may have been down.
  const workedMs = workingSince === undefined ? Number.POSITIVE_INFINITY : elapsedMs(workingSince, clock.now())
  const factsOf = (node: Kinds['Node']): NodeFacts => readNode(node, settings, clock.wallMs(), workedMs)
  const { nodes, unreadNodes } = await readNodes(api, items, factsOf, budget)
  const pods = items
    .map((item) => ({
      ...readPod(item, manifest.name, revisions, nodes),
      selectedByBudget: selectingDisruptionBudget(item, settings),
      recentCrash: recentCrash(item, clock.wallMs()),
      presentCrash: presentCrash(item, clock.wallMs()),
    }))
    .filter(({ ordinal }) => ordinal >= 0)
    .sort((a, b) => a.ordinal - b.ordinal)
  // Ready pods are asked first, because one that is not ready may be cut off and answer late or with a stale view.
  const reachable = pods.filter(({ ip }) => ip !== '').sort((a, b) => Number(b.isReady) - Number(a.isReady))
  const scope = { api, namespace: manifest.namespace, budget }
  const caOrFailure = reachable.some((pod) => pod.hasRestTls)
    ? await restTrust(scope, manifest.name).catch(errorText)
    : null
  let certificateProblem = typeof caOrFailure === 'string' ? caOrFailure : null
  const agents = new Map(
    reachable.flatMap(({ name, ip, hasRestTls: isTls }) => {
      const tls = isTls ? caOrFailure : null
      return typeof tls === 'string' ? [] : [[name, agentAt(ip, password, tls)] as const]
    }),
  )
  // A silent leader is not asked twice.
  const silent = new Set<string>()
  for (const [pod, agent] of [...agents].slice(0, ASKED_MAX)) {
    const topology = await agent.cluster({ signal }).catch((error: unknown) => {
      if (error instanceof UnreachableError) silent.add(pod)
      if (/certificate/.test(errorText(error)))
        certificateProblem ??= `the REST API of ${pod} is not trusted: ${errorText(error)}`
      return null
    })
    if (topology === null || !Array.isArray(topology.members)) continue
    const hasRunningLeader = topology.members.some(({ role, state }) => leads(role) && HEALTHY.has(state))
    const members = topology.members.map((one) => readMember(one, hasRunningLeader))
    const leader = reachable.find((one) => members.some(({ name, isLeader }) => isLeader && name === one.name))
    const leaderAgent = agents.get(leader?.name ?? '')
    const [configuration, status, leaderState, endpoints] = await Promise.all([
      agent.configuration({ signal }).catch(() => null),
      agent.status({ signal }).catch(() => null),
      silent.has(leader?.name ?? '') ? null : dashboardStateOf(leaderAgent, signal),
      api.get({ kind: 'Endpoints', namespace: manifest.namespace, name: manifest.name }, budget),
    ])
    // The problems and the verdict on writes come from the leader's agent if it answers, and otherwise from the agent that has answered.
    const state = leaderState ?? (agent === leaderAgent ? null : await dashboardStateOf(agent, signal))
    const version = status?.server_version
    return {
      pods,
      unreadNodes,
      members: members.map((one) => withLeadersReport(one, leaderState, pods)),
      agents,
      agent: agents.get(leader?.name ?? '') ?? agent,
      restarts: waitingMembers(topology),
      isPaused: topology.pause === true,
      majorVersion: typeof version === 'number' ? String(Math.floor(version / 10_000)) : null,
      leader: leader ?? null,
      problems: pods.flatMap(({ isCurrent, problems }) => (isCurrent ? problems : [])),
      listed: listedProblems(state),
      configuration: isObject(configuration) ? configuration : null,
      certificateRefusal: certificateProblem,
      failover: pods.length > 1 ? failoverCondition(leaderState, pods) : null,
      verdict: writeVerdict({
        state,
        leader: members.find(({ isLeader }) => isLeader),
        leaderKey: memberKeyOf(items.find((one) => nameOf(one) === leader?.name)),
        leaderIp: leader?.ip ?? '',
        endpoints: endpoints.object,
      }),
    }
  }
  const unknown = { members: null, agent: null, majorVersion: null, leader: null, configuration: null, verdict: null }
  const failover = pods.length > 1 ? failoverCondition(null) : null
  return {
    ...unknown,
    failover,
    pods,
    unreadNodes,
    agents,
    restarts: [],
    problems: [],
    isPaused: false,
    certificateRefusal: certificateProblem,
  }
}

interface RestTrust {
  readonly ca: string
  readonly servername: string
}

/**
 * Reads the CA and the server name against which a cluster's REST certificates are verified.
 * @throws if the CA is not known
 */
export async function restTrust(scope: Scope, cluster: string): Promise<RestTrust> {
  // The CA's own Secret is the fallback, because a deleted Secret is not restored while the manifest is invalid.
  const ca =
    (await readData(scope, 'Secret', restSecret(cluster)))['ca.crt'] ||
    (await readData(scope, 'Secret', authoritySecret(cluster)))['tls.crt']
  if (!ca) throw new Error(`Secret ${restSecret(cluster)} has no ca.crt`)
  return { ca, servername: podsService(cluster) }
}

/**
 * @param password only requests that change something need it
 * @param tls `null` if the pod has plain HTTP
 */
export function agentAt(ip: string, password: string, tls: RestTrust | null): MatriarchClient {
  const url = `${tls ? 'https' : 'http'}://${joinHostPort(ip, String(AGENT_PORT))}`
  return new MatriarchClient({
    url,
    ...(tls ? { tls } : {}),
    credentials: { username: AGENT_USER, password },
    timeoutMs: AGENT_MS,
    maxAnswerBytes: ANSWER_MAX,
  })
}

export function readPod(
  pod: Pod,
  cluster: string,
  revisions: ObserveInput['revisions'],
  nodes: ReadonlyMap<string, NodeFacts>,
): ReachablePod {
  const name = nameOf(pod)
  const nodeName = pod.spec?.nodeName ?? ''
  const node = nodes.get(nodeName)
  const key = memberKeyOf(pod)
  return {
    name,
    uid: uidOf(pod),
    ordinal: ordinalOf(name, cluster),
    isCurrent:
      revisions === null ||
      (revisions.includes(labelOf(pod, 'controller-revision-hash')) && annotationOf(pod, UPDATE_REQUIRED) !== 'true'),
    isReady: isPodReady(pod),
    isServerReady: serverStatusOf(pod)?.ready === true,
    isEnding: isDeleted(pod),
    isOnDrainedNode: node?.isDrained ?? false,
    ...(nodeName === '' ? {} : { nodeName }),
    ...(node ? { node } : {}),
    site: key.site ?? '',
    trouble: podTrouble(pod),
    hasRestarted: containerStatusesOf(pod).some(
      (one) => one.restartCount > 0 || (one.state?.terminated?.exitCode ?? 0) > 0,
    ),
    ip: pod.status?.podIP ?? '',
    hasRestTls: hasRestTls(pod),
    // An agent's topology has the problems too, but is as old as its last cycle.
    problems: parseProblems(key.problems),
    overload: parseOverload(key.overload),
    isBestEffort: pod.status?.qosClass === 'BestEffort',
    agentVersion: key.version ?? '',
    hasOwnCertificate: hasOwnCertificate(pod, cluster),
  }
}

async function dashboardStateOf(agent: MatriarchClient | undefined, signal: AbortSignal): Promise<AgentState | null> {
  return read(AGENT_STATE, await agent?.state({ signal }).catch(() => null))
}

/** Adds what the leader reports about a member, such as whether it answers. */
function withLeadersReport(member: Member, state: AgentState | null, pods: readonly MemberPod[]): Member {
  const { name, isLeader, isHealthy } = member
  const reported = state?.members?.find((one) => one.name === name)
  const isSilent = reported?.answers === false
  // The member key of a lost node says "streaming" until its pod is evicted.
  const isGone = isSilent && pods.some((pod) => pod.name === name && !pod.isReady)
  return {
    ...member,
    isHealthy: isHealthy && !isGone,
    isSilent,
    fitness: fitnessOf(state, name),
    // The leader's agent has not answered, or its verdict says that it takes writes without the DCS.
    isOutOfReach: isLeader && (state === null || state.verdict?.code === 'writable-without-store'),
  }
}

export const leads = (role: TopologyMember['role']): boolean => role === 'leader' || role === 'standby_leader'

/** @param hasRunningLeader whether a leader runs, from which replicas can stream */
function readMember(member: TopologyMember, hasRunningLeader: boolean): Member {
  const { name, role, state, lag, tags, unready_slots: slots } = member
  const problems = parseProblems(member.problems)
  const isLeader = leads(role)
  const getsNoWal =
    state === 'in archive recovery' ||
    (state === 'running' && problems.some(({ code }) => code === 'cannot_reach_leader'))
  const isCutOff = hasRunningLeader && !isLeader && getsNoWal && !tags?.['nostream']
  return {
    name,
    isLeader,
    isStandbyLeader: role === 'standby_leader',
    isSynchronous: role === 'sync_standby' || role === 'quorum_standby',
    isCutOff,
    // A replica that is only `running`, and not known to stream, counts as healthy only if its lag is known.
    isHealthy: HEALTHY.has(state) && !isCutOff && (isLeader || state !== 'running' || typeof lag === 'number'),
    lagBytes: typeof lag === 'number' ? lag : null,
    problem: problems.find(({ code }) => BLOCKING_PROBLEM.test(code))?.text ?? '',
    fallback: problems.find(({ code }) => code === 'parameters_reverted')?.text ?? '',
    defects: problems.filter(isDefect),
    unreadySlots: Array.isArray(slots) ? slots.map(String) : [],
    areSlotsOverdue: problems.some(({ code }) => code === 'slot_not_ready'),
  }
}

function waitingMembers({ members }: ClusterTopology): readonly WaitingMember[] {
  return members
    .filter(({ pending_restart: isWaiting }) => isWaiting === true)
    .map(({ name, role, pending_restart_reason: reasons = {} }) => ({
      name,
      isLeader: leads(role),
      reasons: Object.entries(reasons).map(([parameter, { old_value: from, new_value: to }]) => ({
        parameter,
        from,
        to,
      })),
    }))
}

/** Reads the pods' nodes by name. Without RBAC for nodes the map is empty. */
async function readNodes(
  api: KubernetesApi,
  pods: readonly Pod[],
  factsOf: (node: Kinds['Node']) => NodeFacts,
  budget: Budget,
): Promise<{ readonly nodes: ReadonlyMap<string, NodeFacts> } & Pick<Observation, 'unreadNodes'>> {
  const names = new Set(pods.map((pod) => pod.spec?.nodeName ?? ''))
  names.delete('')
  const found = await Promise.all([...names].map((name) => api.get({ kind: 'Node', namespace: '', name }, budget)))
  const nodes = [...names].flatMap((name, i) => (found[i]?.object ? [[name, factsOf(found[i].object)] as const] : []))
  return { nodes: new Map(nodes), unreadNodes: found.find((one) => 'reason' in one)?.failure ?? null }
}

/**
 * Observes the cluster with the REST password that the leader accepts. After a change, the leader has the previous password until its pod is
 * replaced, and until then the operator sends commands to no other member.
 */
export async function observeWithEither(
  scope: Parameters<typeof observe>[0],
  request: Parameters<typeof observe>[1],
  previousPassword: string,
): Promise<Observation> {
  const { signal } = scope.budget
  const seen = await observe(scope, request)
  if (['', request.password].includes(previousPassword) || !seen.agent) return seen
  // An empty patch tests the password without changing anything, while a read would need no password.
  const answer: unknown = await seen.agent.configure({}, { signal }).catch((error: unknown) => error)
  const isRefused = answer instanceof RefusedError && answer.status === 401
  return isRefused ? observe(scope, { ...request, password: previousPassword }) : seen
}
