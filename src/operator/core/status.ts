// Builds the `status` of a `postgresql` object from what one reconcile has found.
import { isObject } from '../../cluster/text/json.ts'
import { parseBool } from '../../cluster/text/values.ts'
import { expansionCondition, resourcesCondition } from './capacity-conditions.ts'
import { earlyWord, hasNeverRun, type JudgedWord, judgeWord } from './cluster-word.ts'
import { firstFailureMessage, type HealthFacts, healthConditions, type ReportingPod } from './health.ts'
import { type FieldProblem, problemText } from './kinds/field.ts'
import { type ClusterStatus, type Condition, newCondition } from './kinds/status.ts'
import { conditionOf } from './kubernetes.ts'
import type { Manifest } from './manifest/manifest.ts'
import { isNotReady } from './nodes.ts'
import type { SlowQuery } from './slow-query.ts'
import type { WaitingMember } from './steps/restart-order.ts'
import { hasHealthyLeader, type Member, type MemberPod, type RolloutStep, type Wait } from './steps/rollout.ts'
import type { WriteVerdict } from './writable.ts'

export type PoolerState = { readonly name: string; readonly readyInstances: number }

/** Says whether the roles of team members match the teams. `unknown` means that this reconcile has not checked. */
export type TeamsState = { readonly isSynced: boolean; readonly message: string } | 'unknown'

export interface StatusFacts extends HealthFacts {
  readonly manifest: Pick<Manifest, 'generation' | 'ignored' | 'spec' | 'isDeleted' | 'deletionAwaits'>
  readonly pods: readonly (MemberPod & ReportingPod)[]
  readonly members: readonly Member[] | null
  /** The conditions `FailoverReady` and `NodesHealthy`. */
  readonly failover?: Condition | null
  readonly nodes?: Condition
  readonly verdict?: WriteVerdict | null
  readonly step: RolloutStep
  /** The members whose PostgreSQL has to be restarted for a changed parameter. */
  readonly restarts: readonly WaitingMember[]
  readonly poolers: readonly PoolerState[]
  readonly poolerRollout?: Wait | null
  readonly teams?: TeamsState | null
  /** The running major version, and the size that the claims request. Each is `null` if they are not known now. */
  readonly majorVersion: string | null
  readonly volumeSize: string | null
  /** Describes each volume that is smaller than its claim requests. It is `null` if the claims are not known. */
  readonly unexpanded?: readonly string[] | null
  readonly slowQuery?: SlowQuery | null
  /** What could not be done, with its reason. */
  readonly failures: readonly string[]
  /** The checks of the current pod template, such as a dry run or a trial pod, that could not be made before it was applied. */
  readonly unchecked?: string | undefined
  /** A major upgrade is under way, which stops the primary for as long as it needs. */
  readonly isUpgrading?: boolean
  /** A switchover that a user has requested is under way. */
  readonly isHandingOver?: boolean
  /** Says when the cluster gets a new `docker_image`. */
  readonly imageDelay?: string | undefined
  /** The current status. */
  readonly previous: ClusterStatus
}

/**
 * Builds the status, which says whether clients can write, what is going on, and what the operator waits for.
 * @param nowIso the `lastTransitionTime` of a condition that changes
 */
export function clusterStatus(facts: StatusFacts, nowIso: string): ClusterStatus {
  const { manifest, members, previous } = facts
  const healthy = members?.filter(({ isHealthy }) => isHealthy).length ?? 0
  const wanted = manifest.spec.instances
  const underWay = activityText(facts)
  // For a cluster that has never run, a crash loop is quoted instead of the wait, whose text changes between two crashes.
  const crash = hasNeverRun(previous) ? crashLoop(facts) : null
  const { word, stalledSince, disruptedSince, isOverdue } = judgeStatusWord(facts, nowIso)
  // A wait or an outage that has lasted too long (`isOverdue`) counts as a failure. An outage gets a fixed text. The agents' own sentence may say how
  // long it has lasted, and each new text would cause an Event.
  const failures = isOverdue
    ? [...facts.failures, crash ?? underWay ?? 'the cluster does not take writes']
    : facts.failures
  const ignored = manifest.ignored.length === 0 ? '' : `; ${ignoredText(manifest.ignored)}`
  const teams = teamsCondition(facts)
  const unsynced = teams?.status === 'False' ? `; ${teams.message}` : ''
  const health = healthConditions({ ...facts, isChanging: word === 'Creating' || word === 'Updating' }, previous)
  const writeRefusal = facts.verdict && !isServing(facts.verdict) ? facts.verdict.message : null
  const expansion = facts.unexpanded === undefined ? null : expansionCondition(facts.unexpanded, previous, nowIso)
  const runningText = [
    `${healthy} of ${wanted} members run`,
    wanted === 0 && HIBERNATED,
    writeRefusal,
    firstFailureMessage(health, facts.pods ?? []),
    facts.unexpanded?.[0],
    facts.imageDelay,
  ]
    .filter(Boolean)
    .join('; ')
  // The status gives the first failure, or else what is under way, or else a summary of the running cluster.
  const state = failures[0] ?? underWay ?? `${runningText}${ignored}${unsynced}`
  const reason = manifest.isDeleted ? `${DELETION_PENDING} ${manifest.deletionAwaits.join(' and ')}; ${state}` : state
  return {
    PostgresClusterStatus: word,
    observedGeneration: manifest.generation,
    reason,
    stalledSince,
    disruptedSince,
    slowSince: facts.slowQuery?.since ?? null,
    ...memberFields(facts, wanted),
    poolers: facts.poolers.length > 0 ? facts.poolers : null,
    // These two show what the pod template has, also where the manifest leaves the choice to the operator.
    secureConnections: manifest.spec.pod.secureConnections === true,
    verifyServerCertificates: manifest.spec.pod.verifiesServers === true,
    majorVersion: facts.majorVersion ?? previous.majorVersion ?? null,
    volumeSize: facts.volumeSize ?? previous.volumeSize ?? null,
    conditions: [
      writable(facts, reason),
      condition('Ready', word === 'Running', reason),
      condition('Reconciled', failures.length === 0, failures.join('; ') || NO_FAILURE),
      condition('FieldsUnderstood', manifest.ignored.length === 0, ignoredText(manifest.ignored)),
      ...(facts.unchecked ? [uncheckedCondition(facts.unchecked)] : []),
      ...(teams ? [teams] : []),
      ...(facts.failover ? [facts.failover] : []),
      ...health,
      ...[facts.nodes, expansion, resourcesCondition(facts.pods), backupsCondition(facts)].flatMap((one) => one ?? []),
    ].map((now) => withTransitionTime(now, previous, nowIso)),
  }
}

/** A standby cluster takes no writes, and counts as serving its clients while it follows its source. */
const isServing = ({ writes }: WriteVerdict): boolean => writes === 'yes' || writes === 'follows'

function judgeStatusWord(facts: StatusFacts, nowIso: string): JudgedWord {
  const { manifest, previous, pods, members, verdict, failures, isUpgrading, isHandingOver = false } = facts
  const activity = activityOf(facts)
  // A cluster that its manifest makes read-only, or stops, refuses writes on purpose. It does not count as down.
  const isReadOnly =
    parseBool(manifest.spec.parameters['default_transaction_read_only'] ?? false) === true && hasHealthyLeader(members)
  const serves = manifest.spec.instances === 0 || (verdict && isServing(verdict)) || isReadOnly
  const leaderPod = pods.find((pod) =>
    members?.some((one) => one.name === pod.name && one.isLeader && one.isHealthy && !one.isOutOfReach),
  )
  const leavesNode =
    activity?.kind === 'switchover' && pods.some((pod) => pod.name === activity.from && pod.isOnDrainedNode)
  return judgeWord(
    {
      previous,
      generation: manifest.generation,
      hasFailed: failures.length > 0,
      activity: activity === null || activity.kind === 'wait' ? activity : 'step',
      isDown: !serves && !isUpgrading,
      isCrashing: crashLoop(facts) !== null,
      hasLeader: leaderPod?.isEnding === false,
      isDisrupted:
        leavesNode ||
        pods.some(({ node, isOnDrainedNode, isEnding }) => isNotReady(node) || (isOnDrainedNode && isEnding)),
      isHandingOver,
    },
    nowIso,
  )
}

/** Describes a pod with the current template that is in a crash loop, or returns `null`. */
function crashLoop({ pods }: StatusFacts): string | null {
  const pod = pods.find(({ isCurrent, isEnding, presentCrash }) => isCurrent && !isEnding && presentCrash)
  return pod ? `pod ${pod.name} keeps crashing: ${pod.presentCrash}` : null
}

function uncheckedCondition(what: string): Condition {
  const message = `the last change of the pods went ahead without these checks: ${what}`
  return { ...condition('ChangeChecked', false, message), status: 'Unknown', reason: 'CheckSkipped' }
}

/** Builds `TeamsSynced`. If this reconcile has not checked the teams, the previous condition stays. */
function teamsCondition({ teams, previous }: StatusFacts): Condition | null {
  if (teams !== 'unknown') return teams ? condition('TeamsSynced', teams.isSynced, teams.message) : null
  const last = conditionOf(previous, 'TeamsSynced')
  return last ? condition('TeamsSynced', last.status === 'True', last.message) : null
}

/** Builds `BackupsConfigured`, which a standby cluster lacks. If no agent has answered, the previous condition stays. */
function backupsCondition({ configuration, manifest, previous }: StatusFacts): Condition | null {
  if (manifest.spec.standby) return null
  const last = conditionOf(previous, BACKUPS_CONFIGURED)
  if (!configuration && !last) return null
  const hasBackups = configuration ? isObject(configuration['backup']) : last?.status === 'True'
  const lack = 'the cluster has no backup repository, so it gets no base backups and no PITR: set spec.backup'
  return condition(BACKUPS_CONFIGURED, hasBackups, hasBackups ? 'the cluster has a backup repository' : lack)
}

const BACKUPS_CONFIGURED = 'BackupsConfigured'

type MemberFacts = Pick<StatusFacts, 'members' | 'step' | 'restarts' | 'failover' | 'verdict' | 'nodes'>

function memberFields({ members, step, restarts, verdict }: MemberFacts, wanted: number): ClusterStatus {
  const leader = members?.find(({ isLeader }) => isLeader)
  const healthy = members?.filter(({ isHealthy }) => isHealthy).length ?? 0
  // In failsafe mode or in a pause, a primary takes writes although no member has the lock.
  const serves = verdict?.writes === 'yes' || (leader?.isHealthy && verdict?.writes !== 'no')
  // The member key of a lost leader says "running" until the failover.
  const hasAllMembers = healthy >= wanted && leader && !(verdict?.writes === 'unknown' && leader.isOutOfReach)
  return {
    phase: wanted === 0 ? 'Stopped' : !serves ? 'Unavailable' : hasAllMembers ? 'Healthy' : 'Degraded',
    currentPrimary: leader?.name ?? null,
    targetPrimary: step.kind === 'switchover' ? step.to : (leader?.name ?? null),
    readyInstances: healthy,
    instances: (members ?? []).map((member) => memberJson(member, restarts)),
  }
}

/**
 * Builds the condition `Writable`.
 * @param otherwise its message if there is no leader
 */
function writable({ verdict }: Pick<MemberFacts, 'verdict'>, otherwise: string): Condition {
  const known = condition('Writable', verdict?.writes === 'yes', verdict?.message ?? otherwise)
  return verdict?.writes === 'unknown' ? { ...known, status: 'Unknown', reason: 'NotKnown' } : known
}

/** Returns a patch of the status that updates only `Writable`, and only if that condition was true and no longer is. */
export function writesEndedPatch(
  facts: Pick<MemberFacts, 'verdict'>,
  previous: ClusterStatus,
  nowIso: string,
): ClusterStatus {
  const now = writable(facts, 'no member is known to be the leader')
  const wasTrue = conditionOf(previous, now.type)?.status === 'True'
  return wasTrue && now.status !== 'True' ? { conditions: withConditions(previous, [now], nowIso) } : {}
}

/**
 * Builds the part of the status that describes the running members. It needs no manifest.
 * @param pods the number of pods, which stands in for the manifest's number of members
 */
export function membersStatus(
  facts: MemberFacts & HealthFacts,
  pods: number,
  previous: ClusterStatus,
  nowIso: string,
): ClusterStatus {
  const changed = [writable(facts, 'no member is the leader'), ...healthConditions(facts, previous)]
  const conditions = withConditions(
    previous,
    [...changed, ...[facts.failover, facts.nodes].flatMap((one) => one ?? [])],
    nowIso,
  )
  return { ...memberFields(facts, pods), conditions }
}

const HIBERNATED = 'the cluster is hibernated, and takes no connections'
const DELETION_PENDING = 'the object was deleted, and the cluster goes with it as soon as'

type ActivityFacts = Pick<StatusFacts, 'step' | 'poolers' | 'poolerRollout' | 'manifest' | 'slowQuery'>

/** Describes what is under way, or returns `null` if the cluster matches its manifest. */
function activityText(facts: ActivityFacts): string | null {
  const activity = activityOf(facts)
  return activity && stepText(activity)
}

/** Returns what is under way: the members' next step, or else a wait for the poolers or for a slow query of the operator. */
function activityOf({
  step,
  poolers,
  poolerRollout,
  manifest,
  slowQuery,
}: ActivityFacts): Exclude<RolloutStep, { kind: 'nothing' }> | null {
  if (step.kind !== 'nothing') return step
  if (poolerRollout) return poolerRollout
  const wanted = manifest.spec.instances === 0 ? 0 : (manifest.spec.pooler?.instances ?? 0)
  const unreadyPooler = poolers.find(({ readyInstances }) => readyInstances < wanted)
  if (!unreadyPooler) return slowQuery?.wait ?? null
  return {
    kind: 'wait',
    reason: `${unreadyPooler.readyInstances} of ${wanted} pods of ${unreadyPooler.name} are ready`,
    isForPods: true,
  }
}

interface EarlierStatus {
  readonly generation: number
  readonly previous: ClusterStatus
}

/** Builds the status for an invalid manifest. The cluster itself stays as it is. */
export function invalidStatus(before: EarlierStatus, problems: readonly FieldProblem[], nowIso: string): ClusterStatus {
  const reason = problems.map(problemText).join('; ')
  return { ...failedStatus(before, reason, nowIso), PostgresClusterStatus: 'Invalid' }
}

/** Builds the status for a reconcile that has ended early. The fields about the members stay. */
export function failedStatus(before: EarlierStatus, reason: string, nowIso: string): ClusterStatus {
  return earlyStatus(before, true, reason, nowIso)
}

/** Builds the status for a change that has to wait before it reaches the pods. */
export function waitingStatus(before: EarlierStatus, wait: Wait, nowIso: string): ClusterStatus {
  return earlyStatus(before, false, stepText(wait), nowIso)
}

function earlyStatus(
  { generation, previous }: EarlierStatus,
  hasFailed: boolean,
  reason: string,
  nowIso: string,
): ClusterStatus {
  const changed = [
    condition('Ready', false, reason),
    condition('Reconciled', !hasFailed, hasFailed ? reason : NO_FAILURE),
  ]
  return {
    PostgresClusterStatus: earlyWord(hasFailed, previous),
    observedGeneration: generation,
    reason,
    stalledSince: null,
    conditions: withConditions(previous, changed, nowIso),
  }
}

const NO_FAILURE = 'nothing has failed'

export function deletingStatus(obstacle: string): ClusterStatus {
  return {
    PostgresClusterStatus: 'Updating',
    phase: 'Deleting',
    reason: `is being deleted: ${obstacle}`,
    currentPrimary: null,
    targetPrimary: null,
  }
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
): NonNullable<ClusterStatus['instances']>[number] {
  const waiting = restarts.find((one) => one.name === name)
  return {
    name,
    role: isLeader ? 'leader' : isSynchronous ? 'sync_standby' : 'replica',
    healthy: isHealthy,
    ...(isLeader || lagBytes === null ? {} : { lagBytes: roundedLag(lagBytes) }),
    ...(waiting ? { pendingRestart: waiting.reasons.map(({ parameter }) => parameter) } : {}),
  }
}

/** The lag is rounded, because a status that changed with every transaction would be written without end. */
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
  return newCondition(type, isTrue ? 'True' : 'False', isTrue ? type : `Not${type}`, message)
}

/** The conditions keep their order, because a different order would count as a change of the status. */
function withConditions(previous: ClusterStatus, changed: readonly Condition[], nowIso: string): readonly Condition[] {
  const byType = new Map((previous.conditions ?? []).map((one) => [one.type, one]))
  for (const now of changed) byType.set(now.type, withTransitionTime(now, previous, nowIso))
  return [...byType.values()]
}

function withTransitionTime(now: Condition, previous: ClusterStatus, nowIso: string): Condition {
  const before = conditionOf(previous, now.type)
  return { ...now, lastTransitionTime: (before?.status === now.status && before.lastTransitionTime) || nowIso }
}
