import type { Json, JsonObject } from '../../cluster/json.ts'
import type { Manifest } from './manifest/manifest.ts'
import type { FieldProblem } from './manifest/reader.ts'
import type { Member, RolloutStep } from './steps/rollout.ts'

/** The one word that other tools look for. */
export type ClusterWord =
  | 'Creating'
  | 'Updating'
  | 'Running'
  | 'CreateFailed'
  | 'UpdateFailed'
  | 'SyncFailed'
  | 'Invalid'

export interface StatusFacts {
  readonly manifest: Pick<Manifest, 'generation' | 'ignored' | 'spec'>
  readonly members: readonly Member[] | null
  readonly step: RolloutStep
  /** What could not be done, with its reason. */
  readonly failures: readonly string[]
  /** The status as it is. */
  readonly previous: JsonObject
}

/**
 * What the object says of its cluster: can clients write, what is going on, what does it wait for.
 * @param nowIso when a condition changes, this is the time of it
 */
export function clusterStatus(facts: StatusFacts, nowIso: string): JsonObject {
  const { manifest, members, step, failures, previous } = facts
  const leader = members?.find(({ isLeader }) => isLeader) ?? null
  const healthy = members?.filter(({ isHealthy }) => isHealthy).length ?? 0
  const wanted = manifest.spec.instances
  const isWhole = healthy >= wanted && step.kind === 'nothing'
  const reason = failures[0] ?? reasonOf(step, healthy, wanted)
  const hasRun = previous['PostgresClusterStatus'] !== undefined && previous['PostgresClusterStatus'] !== 'Creating'
  const word = wordOf(failures.length > 0, isWhole, hasRun)
  return {
    PostgresClusterStatus: word,
    observedGeneration: manifest.generation,
    phase: isWhole ? 'Healthy' : leader ? 'Degraded' : wanted === 0 ? 'Stopped' : 'Unavailable',
    reason,
    currentPrimary: leader?.name ?? null,
    targetPrimary: step.kind === 'switchover' ? step.to : (leader?.name ?? null),
    readyInstances: healthy,
    instances: (members ?? []).map(memberJson),
    conditions: [
      condition('Writable', leader !== null && leader.isHealthy, leader ? `${leader.name} is the leader` : reason),
      condition('Ready', isWhole, reason),
      condition('Reconciled', failures.length === 0, failures.join('; ') || 'the cluster is as the manifest says'),
      condition('FieldsUnderstood', manifest.ignored.length === 0, ignoredText(manifest.ignored)),
    ].map((now) => withTime(now, previous['conditions'], nowIso)),
  }
}

/** Of a manifest that cannot be understood. The cluster stays as it is. */
export function invalidStatus(problems: readonly FieldProblem[], previous: JsonObject, nowIso: string): JsonObject {
  const reason = problems.map(({ key, message }) => `${key} ${message}`).join('; ')
  const now = condition('Reconciled', false, reason)
  return {
    ...previous,
    PostgresClusterStatus: 'Invalid',
    reason,
    conditions: [withTime(now, previous['conditions'], nowIso)],
  }
}

function wordOf(hasFailed: boolean, isWhole: boolean, hasRun: boolean): ClusterWord {
  if (hasFailed) return hasRun ? 'UpdateFailed' : 'CreateFailed'
  if (isWhole) return 'Running'
  return hasRun ? 'Updating' : 'Creating'
}

function reasonOf(step: RolloutStep, healthy: number, wanted: number): string {
  switch (step.kind) {
    case 'wait':
      return `waits: ${step.reason}`
    case 'replace':
      return `replaces pod ${step.pod.name}: ${step.reason}`
    case 'switchover':
      return `${step.to} takes over from ${step.from}: ${step.reason}`
    case 'scale':
      return `the number of pods becomes ${step.to}`
    case 'nothing':
      return `${healthy} of ${wanted} members run`
  }
}

function memberJson({ name, isLeader, isSynchronous, isHealthy, lagBytes }: Member): JsonObject {
  return {
    name,
    role: isLeader ? 'leader' : isSynchronous ? 'sync_standby' : 'replica',
    healthy: isHealthy,
    ...(isLeader ? {} : { lagBytes: lagBytes === null ? null : roundedLag(lagBytes) }),
  }
}

/** A status that changed with every transaction would be written without end. */
function roundedLag(bytes: number): number {
  const MEGABYTE = 1024 * 1024
  return Math.floor(bytes / MEGABYTE) * MEGABYTE
}

function ignoredText(ignored: readonly string[]): string {
  return ignored.length === 0 ? 'all fields are supported' : `not supported, and ignored: ${ignored.join(', ')}`
}

interface Condition {
  readonly type: string
  readonly status: 'True' | 'False'
  readonly reason: string
  readonly message: string
}

function condition(type: string, isTrue: boolean, message: string): Condition {
  return {
    type,
    status: isTrue ? 'True' : 'False',
    reason: isTrue ? type : `Not${type}`,
    message: message.slice(0, 1000),
  }
}

function withTime(now: Condition, previous: Json | undefined, nowIso: string): JsonObject {
  const before = (Array.isArray(previous) ? (previous as readonly JsonObject[]) : []).find(
    ({ type }) => type === now.type,
  )
  const hasChanged = before?.['status'] !== now.status
  return { ...now, lastTransitionTime: hasChanged ? nowIso : (before?.['lastTransitionTime'] ?? nowIso) }
}
