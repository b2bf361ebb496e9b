import type { Json, JsonObject } from '../../cluster/text/json.ts'
import { listAt, textAt } from './fields.ts'
import { type Condition, firstComplaint, type HealthFacts, healthConditions } from './health.ts'
import type { Manifest } from './manifest/manifest.ts'
import type { FieldProblem } from './manifest/reader.ts'
import type { WaitingMember } from './steps/restart-order.ts'
import type { Member, RolloutStep, Wait } from './steps/rollout.ts'
import type { WriteVerdict } from './writable.ts'

/** Other tools read this word from `status.PostgresClusterStatus`. */
export type ClusterWord =
  | 'Creating'
  | 'Updating'
  | 'Running'
  | 'CreateFailed'
  | 'UpdateFailed'
  | 'SyncFailed'
  | 'Invalid'

export type PoolerState = { readonly name: string; readonly readyInstances: number }

/** Says whether the roles of team members match the teams. `unknown` means that this reconcile has not checked. */
export type TeamsState = { readonly isSynced: boolean; readonly message: string } | 'unknown'

export interface StatusFacts extends HealthFacts {
  readonly manifest: Pick<Manifest, 'generation' | 'ignored' | 'spec' | 'isDeleted' | 'deletionAwaits'>
  readonly members: readonly Member[] | null
  readonly failover?: Condition | null
  readonly nodes?: Condition
  readonly verdict?: WriteVerdict | null
  readonly step: RolloutStep
  readonly restarts: readonly WaitingMember[]
  readonly poolers: readonly PoolerState[]
  readonly poolerRollout?: Wait | null
  readonly teams?: TeamsState | null
  /** These two are the cluster's real values, or `null` if they are not known now. */
  readonly majorVersion: string | null
  readonly volumeSize: string | null
  /** What could not be done, with its reason. */
  readonly failures: readonly string[]
  /** The current status. */
  readonly previous: JsonObject
}

/**
 * Builds the status, which says whether clients can write, what is going on, and what the operator waits for.
 * @param nowIso the `lastTransitionTime` of a condition that changes
 */
export function clusterStatus(facts: StatusFacts, nowIso: string): JsonObject {
  const { manifest, members, failures, previous } = facts
  const healthy = members?.filter(({ isHealthy }) => isHealthy).length ?? 0
  const wanted = manifest.spec.instances
  const waiting = waitsFor(facts)
  const isWhole = waiting === null
  const ignored = manifest.ignored.length === 0 ? '' : `; ${ignoredText(manifest.ignored)}`
  const teams = teamsCondition(facts)
  const unsynced = teams?.status === 'False' ? `; ${teams.message}` : ''
  const health = healthConditions(facts, previous)
  const refusal = facts.verdict?.writes === 'no' ? facts.verdict.message : null
  const running = [`${healthy} of ${wanted} members run`, refusal, firstComplaint(health)].filter(Boolean).join('; ')
  const state = failures[0] ?? waiting ?? `${running}${ignored}${unsynced}`
  const reason = manifest.isDeleted ? `${PROTECTED} ${manifest.deletionAwaits.join(' and ')}; ${state}` : state
  const word = wordOf(failures.length > 0, isWhole, previous)
  return {
    PostgresClusterStatus: word,
    observedGeneration: manifest.generation,
    reason,
    ...memberFields(facts, wanted),
    poolers: facts.poolers.length > 0 ? facts.poolers : null,
    secureConnections: manifest.spec.pod.secureConnections === true,
    verifyServerCertificates: manifest.spec.pod.verifiesServers === true,
    majorVersion: facts.majorVersion ?? previous['majorVersion'] ?? null,
    volumeSize: facts.volumeSize ?? previous['volumeSize'] ?? null,
    conditions: [
      writable(facts, reason),
      condition('Ready', word === 'Running', reason),
      condition('Reconciled', failures.length === 0, failures.join('; ') || 'nothing has failed'),
      condition('FieldsUnderstood', manifest.ignored.length === 0, ignoredText(manifest.ignored)),
      ...(teams ? [teams] : []),
      ...(facts.failover ? [facts.failover] : []),
      ...health,
      ...(facts.nodes ? [facts.nodes] : []),
    ].map((now) => withTime(now, previous['conditions'], nowIso)),
  }
}

function teamsCondition({ teams, previous }: StatusFacts): Condition | null {
  if (teams !== 'unknown') return teams ? condition('TeamsSynced', teams.isSynced, teams.message) : null
  const last = listAt(previous, 'conditions').find((one) => textAt(one, 'type') === 'TeamsSynced')
  return last ? condition('TeamsSynced', textAt(last, 'status') === 'True', textAt(last, 'message')) : null
}

type MemberFacts = Pick<StatusFacts, 'members' | 'step' | 'restarts' | 'failover' | 'verdict' | 'nodes'>

function memberFields({ members, step, restarts, verdict }: MemberFacts, wanted: number): JsonObject {
  const leader = members?.find(({ isLeader }) => isLeader)
  const healthy = members?.filter(({ isHealthy }) => isHealthy).length ?? 0
  const serves = leader?.isHealthy && verdict?.writes !== 'no'
  // The member key of a lost leader says "running" until the failover.
  const isWhole = healthy >= wanted && !(verdict?.writes === 'unknown' && leader?.isOutOfReach)
  return {
    phase: wanted === 0 ? 'Stopped' : !serves ? 'Unavailable' : isWhole ? 'Healthy' : 'Degraded',
    currentPrimary: leader?.name ?? null,
    targetPrimary: step.kind === 'switchover' ? step.to : (leader?.name ?? null),
    readyInstances: healthy,
    instances: (members ?? []).map((member) => memberJson(member, restarts)),
  }
}

/** @param otherwise the message where there is no leader */
function writable({ verdict }: Pick<MemberFacts, 'verdict'>, otherwise: string): Condition {
  const known = condition('Writable', verdict?.writes === 'yes', verdict?.message ?? otherwise)
  return verdict?.writes === 'unknown' ? { ...known, status: 'Unknown', reason: 'NotKnown' } : known
}

/** Updates a `Writable` condition that is no longer true, and changes nothing else. */
export function endOfWrites(facts: Pick<MemberFacts, 'verdict'>, previous: JsonObject, nowIso: string): JsonObject {
  const now = writable(facts, 'no member is known to be the leader')
  const wasTrue = listAt(previous, 'conditions').some(
    (one) => textAt(one, 'type') === now.type && textAt(one, 'status') === 'True',
  )
  return wasTrue && now.status !== 'True' ? { conditions: withConditions(previous, [now], nowIso) } : {}
}

/** The part of the status that needs no manifest. */
export function membersStatus(
  facts: MemberFacts & HealthFacts,
  pods: number,
  previous: JsonObject,
  nowIso: string,
): JsonObject {
  const changed = [writable(facts, 'no member is the leader'), ...healthConditions(facts, previous)]
  const conditions = withConditions(
    previous,
    [...changed, ...[facts.failover, facts.nodes].flatMap((one) => one ?? [])],
    nowIso,
  )
  return { ...memberFields(facts, pods), conditions }
}

const PROTECTED = 'the object was deleted, and the cluster goes with it as soon as'

/** Describes what is under way, or returns `null` if the cluster matches its manifest. */
export function waitsFor({
  step,
  poolers,
  poolerRollout,
  manifest,
}: Pick<StatusFacts, 'step' | 'poolers' | 'poolerRollout' | 'manifest'>): string | null {
  if (step.kind !== 'nothing') return stepText(step)
  if (poolerRollout) return stepText(poolerRollout)
  const wanted = manifest.spec.instances === 0 ? 0 : (manifest.spec.pooler?.instances ?? 0)
  const short = poolers.find(({ readyInstances }) => readyInstances < wanted)
  return short ? `waits: ${short.readyInstances} of ${wanted} pods of ${short.name} are ready` : null
}

interface Before {
  readonly generation: number
  readonly previous: JsonObject
}

/** Builds the status for an invalid manifest. The cluster itself stays as it is. */
export function invalidStatus(before: Before, problems: readonly FieldProblem[], nowIso: string): JsonObject {
  const reason = problems.map(({ key, message }) => `${key} ${message}`).join('; ')
  return { ...failedStatus(before, reason, nowIso), PostgresClusterStatus: 'Invalid' }
}

/** Builds the status for a reconcile that has ended early. The fields about the members stay. */
export function failedStatus({ generation, previous }: Before, reason: string, nowIso: string): JsonObject {
  const changed = [condition('Ready', false, reason), condition('Reconciled', false, reason)]
  return {
    PostgresClusterStatus: wordOf(true, false, previous),
    observedGeneration: generation,
    reason,
    conditions: withConditions(previous, changed, nowIso),
  }
}

export function deletingStatus(obstacle: string): JsonObject {
  return {
    PostgresClusterStatus: 'Updating',
    phase: 'Deleting',
    reason: `is being deleted: ${obstacle}`,
    currentPrimary: null,
    targetPrimary: null,
  }
}

function wordOf(hasFailed: boolean, isWhole: boolean, previous: JsonObject): ClusterWord {
  const word = textAt(previous, 'PostgresClusterStatus')
  const isNew = ['', 'Creating', 'CreateFailed'].includes(word) || (word === 'Invalid' && !previous['majorVersion'])
  if (hasFailed) return isNew ? 'CreateFailed' : 'UpdateFailed'
  if (isWhole) return 'Running'
  return isNew ? 'Creating' : 'Updating'
}

export function stepText(step: Exclude<RolloutStep, { kind: 'nothing' }>): string {
  switch (step.kind) {
    case 'wait':
      return `waits: ${step.reason}`
    case 'replace':
      return `replaces pod ${step.pod.name}: ${step.reason}`
    case 'switchover':
      return `${step.to} takes over from ${step.from}: ${step.reason}`
    case 'scale':
      return `the number of pods becomes ${step.to}`
    case 'restart':
      return `restarts PostgreSQL of ${step.member} for ${step.parameters.join(', ')}`
  }
}

function memberJson(
  { name, isLeader, isSynchronous, isHealthy, lagBytes }: Member,
  restarts: readonly WaitingMember[],
): JsonObject {
  const waiting = restarts.find((one) => one.name === name)
  return {
    name,
    role: isLeader ? 'leader' : isSynchronous ? 'sync_standby' : 'replica',
    healthy: isHealthy,
    ...(isLeader || lagBytes === null ? {} : { lagBytes: roundedLag(lagBytes) }),
    ...(waiting ? { pendingRestart: waiting.reasons.map(({ parameter }) => parameter) } : {}),
  }
}

/** A status that changed with every transaction would be written without end. */
function roundedLag(bytes: number): number {
  const MEGABYTE = 1024 * 1024
  return Math.floor(bytes / MEGABYTE) * MEGABYTE
}

function ignoredText(ignored: readonly string[]): string {
  return ignored.length === 0
    ? 'all fields are supported'
    : `misspelt or not supported, and ignored: ${ignored.join(', ')}`
}

function condition(type: string, isTrue: boolean, message: string): Condition {
  return {
    type,
    status: isTrue ? 'True' : 'False',
    reason: isTrue ? type : `Not${type}`,
    message: message.slice(0, 1000),
  }
}

/** The conditions keep their order: another one would count as a change of the status. */
function withConditions(previous: JsonObject, changed: readonly Condition[], nowIso: string): readonly Json[] {
  const byType = new Map(listAt(previous, 'conditions').map((one) => [textAt(one, 'type'), one]))
  for (const now of changed) byType.set(now.type, withTime(now, previous['conditions'], nowIso))
  return [...byType.values()]
}

function withTime(now: Condition, previous: Json | undefined, nowIso: string): JsonObject {
  const before = (Array.isArray(previous) ? (previous as readonly JsonObject[]) : []).find(
    ({ type }) => type === now.type,
  )
  const hasChanged = before?.['status'] !== now.status
  return { ...now, lastTransitionTime: hasChanged ? nowIso : (before?.['lastTransitionTime'] ?? nowIso) }
}
