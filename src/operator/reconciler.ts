/*
 * One reconcile of a cluster has three stages. `keepFoundation` applies what the pods depend on, `observe` asks Kubernetes and the agents for the
 * members' state, and `advance` does what needs running members, writes the status and takes one step. A function named `keep…` makes one part match
 * the manifest.
 */
import { errorText } from '../cluster/text/error-text.ts'
import { budgetOf } from '../ports/clock.ts'
import { whyBackupSpecUnusable } from './backups/needs.ts'
import { ensureCertificates } from './certificates/certificates.ts'
import { BOUNDS_RECHECK_MS } from './core/database-objects/bounds.ts'
import type { AppliedPasswords, SystemPasswords } from './core/databases/applied-passwords.ts'
import { chooseImage, type ImageChoice, ImageTurns } from './core/default-image.ts'
import { unmetDeletionConditions } from './core/deletion-guard.ts'
import { stepEvent } from './core/events.ts'
import { failoverRecheckMs } from './core/failover-ready.ts'
import { problemsRecheckMs } from './core/health.ts'
import { fullName, isDeleted, type ObjectName, type Pod, type Reference, referenceTo } from './core/kubernetes.ts'
import { parseManifest } from './core/manifest/parse-manifest.ts'
import { applyOperatorPolicy } from './core/manifest/policy.ts'
import { refusedFields } from './core/manifest/refused-fields.ts'
import { isInWindow } from './core/manifest/windows.ts'
import { EXPORTER_USER, podCount } from './core/names.ts'
import { isNotReady } from './core/nodes.ts'
import { nodesCondition } from './core/nodes-condition.ts'
import { access } from './core/objects/access.ts'
import type { Protection } from './core/objects/budgets.ts'
import { services } from './core/objects/services.ts'
import { done, failed, failureOf, type Outcome } from './core/outcome.ts'
import { judgeSlowQuery, type SlowQuery } from './core/slow-query.ts'
import {
  clusterStatus,
  deletingStatus,
  failedStatus,
  invalidStatus,
  waitingStatus,
  writesEndedPatch,
} from './core/status.ts'
import { mayCorrectBootstrap } from './core/steps/first-start.ts'
import { judgeRestarts, withRestart } from './core/steps/futile-restarts.ts'
import { whyPodsUseOtherDcs } from './core/steps/other-store.ts'
import { isSynchronous } from './core/steps/replication.ts'
import type { WaitingMember } from './core/steps/restart-order.ts'
import { drainStep, nextStep, type RolloutStep, type Wait } from './core/steps/rollout.ts'
import { volumesOf } from './core/storage/spec.ts'
import { writesRecheckMs } from './core/writable.ts'
import { ensureUsersAndDatabases } from './databases.ts'
import {
  announceKeptData,
  readStoppedSize,
  readStoreOfClaims,
  recordStoppedSize,
  whyKeptDataDoNotFit,
} from './kept-data.ts'
import { type Observation, observeWithEither } from './observation.ts'
import { prepareOrigin } from './origin/origin.ts'
import { Predecessors } from './origin/predecessors.ts'
import { planBootstrapSql, runBootstrapSql } from './parts/bootstrap-sql.ts'
import { announceRemovals, reconcileDynamicConfig } from './parts/configuration.ts'
import { type Connections, reconcileConnections } from './parts/connections.ts'
import { ensureDisruptionBudgets } from './parts/disruption-budgets.ts'
import { withUnknownDynamicKeys } from './parts/dynamic-fields.ts'
import { addInfrastructureRoles } from './parts/infrastructure-roles.ts'
import { applyObjects, findNameConflict, listMembers, workKey } from './parts/objects.ts'
import { keepOptionalObjects } from './parts/optional-objects.ts'
import { keepPoolers } from './parts/poolers.ts'
import { RecentWork } from './parts/recent-work.ts'
import type { ReconcileScope } from './parts/reconcile-scope.ts'
import { Report } from './parts/report.ts'
import { answerSwitchover, isUserSwitchoverUnderWay } from './parts/requested-switchover.ts'
import { serveRunningMembers } from './parts/running-members.ts'
import { findStatefulSet, reconcileStatefulSet, type StatefulSetState, templateOf } from './parts/stateful-set.ts'
import { performRolloutStep } from './parts/step.ts'
import { withReplacementCheck } from './parts/successor.ts'
import { applySystemPasswords, readApplied, recordFirstPasswords } from './parts/system-passwords.ts'
import { reconcileUserSecrets, rotatePasswords, type UserSecrets } from './parts/user-secrets.ts'
import { ensureFinalizer, removeCluster } from './removal.ts'
import { agentPassword } from './secrets.ts'
import { databaseSizes, growVolumes } from './storage/volumes.ts'
import { makeRoomForWal } from './storage/wal-move.ts'
import type { DcsConfigObject } from './store.ts'
import { TEAMS_VALID_MS, TeamDirectory } from './teams/directory.ts'
import { reconcileTeamRoles } from './teams/team-roles.ts'
import { reconcileMajorVersion, withVersionOfData } from './upgrade/upgrade.ts'

type Deps = Pick<ReconcileScope, 'api' | 'clock' | 'log' | 'settings' | 'workingSince'>

/** The milliseconds until the next reconcile, or `null` to wait for a change. */
type AgainMs = number | null

const NO_IMAGE = 'no image is named: set docker_image in the settings of the operator, or spec.dockerImage'

/** This deadline for applying a cluster's objects is short, since a drain and the status wait behind a request that hangs. */
const APPLY_OBJECTS_MS = 30_000
/** This deadline covers SQL and volumes, and begins again for the step that follows, such as a switchover. */
const RECONCILE_MS = 120_000
/** The next reconcile comes this soon while something is under way. */
const SOON_MS = 2000
/** The next reconcile comes this long after a failure. */
const RETRY_MS = 9000

/** Brings one cluster in line with its manifest. Each call reads everything anew and takes at most one step that members notice. */
export class Reconciler {
  readonly #deps: Deps
  readonly #recent: RecentWork
  readonly teams: TeamDirectory
  /** Limits how many clusters move to a new default image at once. */
  readonly turns: ImageTurns
  /** The deleted clusters that were seen to end. A new cluster of the same name can take over their backup repository sooner. */
  readonly predecessors = new Predecessors()
  /** Namespaces that are being deleted. Their clusters must not get the finalizer back. */
  readonly terminating = new Set<string>()

  /** @param namespaces those that the operator watches; an empty name means all */
  constructor(deps: Deps, namespaces: readonly string[] = ['']) {
    this.#deps = deps
    this.teams = new TeamDirectory({ ...deps, namespaces })
    this.#recent = new RecentWork(deps.clock)
    this.turns = new ImageTurns(deps.settings.workers)
  }

  /** An object of the cluster with this UID has changed or is gone, so the next reconcile has to apply it again. */
  forget(uid: string, object: Pick<Reference, 'kind' | 'name'>): void {
    this.#recent.forget(workKey(uid, object))
    if (object.kind !== 'Secret') return
    for (const work of ['certificates', 'REST certificate']) this.#recent.forget(`${uid} ${work}`)
  }

  async reconcile(reference: ObjectName, signal: AbortSignal): Promise<AgainMs> {
    const { api, clock, log, settings } = this.#deps
    const scope = { ...this.#deps, recent: this.#recent, budget: budgetOf(clock, RECONCILE_MS, signal) }
    const found = await api.get(referenceTo('postgresql', reference, reference.name), scope.budget)
    if (found.kind === 'absent') return null
    if (found.kind !== 'done') {
      log.warning(`${fullName(reference)}: ${found.reason}`)
      return RETRY_MS
    }
    if (this.terminating.has(reference.namespace)) return RETRY_MS
    const { object } = found
    const report = new Report(scope, object)
    // The deletion comes before the parsing, so that an invalid manifest can be deleted too. A protected cluster is reconciled as before.
    if (isDeleted(object) && unmetDeletionConditions(object, settings).length === 0) {
      const obstacle = await removeCluster(scope, object, report)
      if (obstacle === null) return null
      await report.writeStatus(() => deletingStatus(obstacle))
      return SOON_MS
    }
    const read = parseManifest(object, settings)
    const parsed =
      read.kind === 'manifest' ? applyOperatorPolicy(withUnknownDynamicKeys(read.manifest), settings) : read
    const generation = object.metadata?.generation ?? 0
    if (parsed.kind === 'invalid') {
      await report.writeStatus((previous, now) => invalidStatus({ generation, previous }, parsed.problems, now))
      // The members that already run are still looked after, although the manifest cannot be used.
      return (await serveRunningMembers(scope, object, report)) ? null : RETRY_MS
    }
    const trouble = await ensureFinalizer(withDeadline(scope, APPLY_OBJECTS_MS), object)
    const outcome =
      trouble !== null
        ? failed(trouble)
        : await followManifest({ ...scope, manifest: parsed.manifest }, report, this).catch((error: unknown) => {
            log.debug(error instanceof Error ? (error.stack ?? '') : '')
            return failed(errorText(error))
          })
    if (outcome.kind === 'done') return outcome.value
    await report.writeStatus((previous, now) =>
      outcome.kind === 'failed'
        ? failedStatus({ generation, previous }, outcome.reason, now)
        : waitingStatus({ generation, previous }, outcome, now),
    )
    await serveRunningMembers(withDeadline(scope, RECONCILE_MS), object, report)
    return outcome.kind === 'failed' ? RETRY_MS : SOON_MS
  }
}

/** The same scope with a deadline of its own. */
function withDeadline<T extends Pick<ReconcileScope, 'clock' | 'budget'>>(scope: T, limitMs: number): T {
  return { ...scope, budget: budgetOf(scope.clock, limitMs, scope.budget.signal) }
}

function withImage(scope: ReconcileScope, { image }: ImageChoice): ReconcileScope {
  return { ...scope, settings: { ...scope.settings, docker_image: image } }
}

/** Holds the objects and passwords that the pods depend on, after they have been applied. */
interface Foundation {
  readonly store: DcsConfigObject
  readonly pods: readonly Pod[]
  readonly set: StatefulSetState
  readonly image: ImageChoice
  /** The TLS settings that the members and poolers can use now, and whether pods must wait for them. */
  readonly connections: Connections
  /** How many pods the cluster had when it was scaled to 0. It is 0 unless the cluster is starting again now. */
  readonly stoppedWith: number
  /** By user name. */
  readonly secretPasswords: ReadonlyMap<string, string>
  readonly secrets: Omit<UserSecrets, 'passwords'>
  readonly wantedPasswords: SystemPasswords
  readonly applied: AppliedPasswords | null
}

/**
 * Applies the Secrets, RBAC, Services and the StatefulSet.
 * @returns what is in place, or why the pods cannot follow the manifest yet
 */
async function keepFoundation(
  scope: ReconcileScope,
  store: DcsConfigObject,
  turns: ImageTurns,
  report: Pick<Report, 'createEvent' | 'status'>,
): Promise<Outcome<Foundation> | Wait> {
  const { manifest, settings } = scope
  const { name, spec } = manifest
  const [applied, pods] = await Promise.all([readApplied(scope), listMembers(scope)])
  if (typeof pods === 'string') return failed(pods)
  const [secrets, agentPasswords, certificateFailure] = await Promise.all([
    // No restore will bring Secrets that were deleted with the manifest, so kept data get new passwords.
    reconcileUserSecrets(
      scope,
      { applied, hasData: store.systemIdentifier !== '' && store.keptClaims === null },
      report,
    ),
    agentPassword(scope, applied),
    ensureCertificates(scope),
  ])
  if (secrets.kind !== 'done') return secrets
  const secretPasswords = secrets.value.passwords
  if (agentPasswords.kind !== 'done') return agentPasswords
  const obstacle = certificateFailure ?? whyPodsUseOtherDcs(pods, settings)
  if (obstacle !== null) return failed(obstacle)
  const stoppedWith = pods.length === 0 && spec.instances > 0 ? await readStoppedSize(scope) : done(0)
  if (stoppedWith.kind !== 'done') return stoppedWith
  // A cluster that was scaled to 0 starts again with at least as many pods as it had then.
  const size = Math.max(spec.instances, stoppedWith.value)
  const [trouble] = await applyObjects(scope, [
    ...access(manifest, settings, Math.max(size, podCount(pods, name))),
    ...services(manifest, settings, pods),
  ])
  if (trouble !== undefined) return failed(trouble)
  const found = await findStatefulSet(scope)
  if (found.kind !== 'done') return found
  const before = templateOf(found.value, pods)
  const connections = await reconcileConnections(scope, {
    before,
    pods,
    hasData: store.systemIdentifier !== '',
    applied,
  })
  if (connections.kind !== 'done') return connections
  const wantedPasswords = {
    ...agentPasswords.value,
    superuser: secretPasswords.get(settings.super_username) ?? '',
    replication: secretPasswords.get(settings.replication_username) ?? '',
    pooler: secretPasswords.get(spec.pooler?.user ?? '') ?? '',
    exporter: (spec.monitoring.exporterImage && secretPasswords.get(EXPORTER_USER)) ?? '',
  }
  // The pods read their passwords from the Secret `NAME.applied`, so it is created first.
  const unrecorded = applied === null ? await recordFirstPasswords(scope, wantedPasswords, pods) : null
  const hindrance = unrecorded ?? (await makeRoomForWal(scope, pods, secretPasswords, report))
  if (hindrance !== null) return failed(hindrance)
  const { status } = report
  const image = chooseImage({ manifest, settings, set: found.value, status, nowMs: scope.clock.wallMs() }, turns)
  // The pods get the major version that the data have, which is the older one until an upgrade has finished.
  const manifestForData = withVersionOfData(connections.value.manifest, store, status.majorVersion ?? '')
  // Bootstrap settings may still be changed only while no member has claimed the bootstrap and the cluster has never run.
  const isCorrectable = mayCorrectBootstrap({ isClaimed: store.isClaimed, status, pods })
  const facts = { size, passwordChanges: applied?.memberChanges ?? 0, isCorrectable }
  const statefulSetScope = withImage({ ...scope, manifest: manifestForData }, image)
  const set = await reconcileStatefulSet(statefulSetScope, found.value, pods, facts, report)
  if (set.kind !== 'done') return set
  return done({
    store,
    pods,
    set: set.value,
    image,
    connections: connections.value,
    stoppedWith: stoppedWith.value,
    secretPasswords,
    secrets: secrets.value,
    wantedPasswords,
    applied,
  })
}

/**
 * Runs the three stages of a reconcile. Before them it checks what could forbid the pods: a name that is taken, an unusable backup section, or a
 * clone whose source is not ready (`prepareOrigin`). It also plans the scripts of a new cluster, and adds the infrastructure roles to the manifest's
 * users.
 * @returns when to reconcile again, or why this reconcile has ended early
 */
async function followManifest(
  given: ReconcileScope,
  report: Report,
  { teams: directory, predecessors, turns }: Pick<Reconciler, 'teams' | 'predecessors' | 'turns'>,
): Promise<Outcome<AgainMs> | Wait> {
  const { settings } = given
  if (settings.docker_image === '' && given.manifest.spec.image === null) return failed(NO_IMAGE)
  const firstScope = withDeadline(given, APPLY_OBJECTS_MS)
  const nameConflict = await findNameConflict(firstScope)
  if (nameConflict !== null) return failed(nameConflict)
  const read = await readStoreOfClaims(firstScope)
  if (read.kind !== 'done') return read
  const store = read.value
  // A standby cluster whose Secrets were deleted with the manifest needs those of its source again.
  const ofOrigin = store.keptClaims === null ? store : { ...store, systemIdentifier: '' }
  const obstacle =
    whyKeptDataDoNotFit(given.manifest.spec, store) ??
    (await whyBackupSpecUnusable(firstScope)) ??
    (await prepareOrigin(given, ofOrigin, predecessors.ended(`${given.manifest.namespace}/${given.manifest.name}`))) ??
    (await planBootstrapSql(given, store.systemIdentifier !== '', report))
  if (obstacle !== null) return failed(obstacle)
  const { manifest, failures } = await addInfrastructureRoles(withDeadline(given, APPLY_OBJECTS_MS))
  const lastVersion = report.status.majorVersion ?? ''
  const foundation = await keepFoundation(withDeadline({ ...given, manifest }, APPLY_OBJECTS_MS), store, turns, report)
  if (foundation.kind !== 'done') return foundation
  const unannounced = await announceKeptData(withDeadline(given, APPLY_OBJECTS_MS), store, report)
  if (unannounced !== null) return failed(unannounced)
  const { set, pods, wantedPasswords, applied, image, connections } = foundation.value
  const scope = withDeadline(withImage({ ...given, manifest: connections.manifest }, image), RECONCILE_MS)
  // A major upgrade needs the new image in every pod.
  const isLazy = settings.enable_lazy_spilo_upgrade && manifest.spec.version === lastVersion
  const revisions = set.revision === null ? null : [set.revision, ...((isLazy && set.olderImages) || [])]
  const previousPassword = applied?.previousAgent || applied?.agent || ''
  const seen = await observeWithEither(scope, { pods, revisions, password: wantedPasswords.agent }, previousPassword)
  // `Writable` is updated first, because the following work may hang on a lost leader, and the full status comes only after it.
  await report.writeStatus((previous, now) => writesEndedPatch(seen, previous, now))
  // After a user's switchover request `seen` is stale, so this reconcile ends here.
  if (await answerSwitchover(scope.api, manifest, seen, scope.budget)) return done(SOON_MS)
  const outcome = await advance(scope, report, { ...foundation.value, seen, failures, directory })
  turns.recordStatus(manifest.uid, report.status, scope.clock.wallMs())
  return outcome
}

/** The cluster as this reconcile has found it. */
interface ClusterState extends Foundation {
  readonly seen: Observation
  readonly failures: readonly string[]
  readonly directory: TeamDirectory
}

/** Reconciles what needs running members, writes the status, and takes at most one rollout step. If one part fails, the others still run. */
async function advance(scope: ReconcileScope, report: Report, state: ClusterState): Promise<Outcome<AgainMs>> {
  const { manifest, clock } = scope
  const { seen } = state
  const members = {
    ...seen,
    isSynchronous: isSynchronous(seen.configuration),
    isInWindow: isInWindow(manifest.spec.windows, clock.wallMs()),
  }
  const parts = await keepParts(scope, report, state, members)
  if (parts === 'new password') return done(0)
  const usefulRestarts = judgeRestarts(seen.restarts, report.status.restarts ?? [], {
    generation: manifest.generation,
    nowMs: clock.wallMs(),
  })
  const plannedStep = rolloutStep(manifest.spec.instances, state, members, parts, usefulRestarts)
  const stepScope = withDeadline(scope, RECONCILE_MS)
  const upgrade = await reconcileMajorVersion(stepScope, {
    store: state.store,
    seen,
    step: plannedStep,
    passwords: state.secretPasswords,
  })
  const { majorVersion, previousMajorVersion } = upgrade
  // The major upgrade may have replaced the planned step. The deletion of a pod then becomes a wait if its replacement could not run.
  const step = await withReplacementCheck(stepScope, upgrade.step, state.set, state.pods)
  const failures = [
    seen.certificateRefusal,
    ...parts.failures,
    upgrade.failure,
    step.kind === 'wait' && step.isOverdue ? step.reason : null,
    ...parts.refusedFields,
    usefulRestarts.failure,
    ...parts.failedObjects,
    ...state.failures,
    ...state.secrets.failures,
  ].filter((one) => typeof one === 'string')
  const nodes = nodesCondition({ ...members, protects: parts.protects })
  const isIdleAndWritable = step.kind === 'nothing' && seen.verdict?.writes === 'yes'
  const statusOnly = {
    isUpgrading: previousMajorVersion !== null,
    isHandingOver:
      !isIdleAndWritable && (await isUserSwitchoverUnderWay(stepScope, state.store.reference, seen, report.status)),
    unchecked: state.set.unchecked,
    imageDelay: state.image.delay?.text,
  }
  const facts = { ...seen, ...parts.status, ...statusOnly, nodes, majorVersion, manifest, step, failures }
  // Without an answer from the agents, nothing is known about pending restarts.
  const restarts =
    seen.members === null ? {} : { restarts: usefulRestarts.records.length > 0 ? usefulRestarts.records : null }
  // The status is written before the step, because a switchover request returns only when the switchover is over.
  await report.writeStatus(
    (previous, now) => ({ ...clusterStatus({ ...facts, previous }, now), previousMajorVersion, ...restarts }),
    stepEvent(step),
  )
  // The agents are told of the members that a scale-down removes, before their pods end.
  const isAnnounced = await announceRemovals(stepScope, seen, { replicas: state.set.replicas, step })
  const isTaken = await takeStep(stepScope, report, state, step, usefulRestarts)
  if (!isTaken || failures.length > 0) return done(RETRY_MS)
  if (report.status.PostgresClusterStatus !== 'Running') return done(SOON_MS)
  if (!isAnnounced || parts.status.slowQuery) return done(RETRY_MS)
  // Passwords rotate only in a healthy cluster, so that a new one works at once.
  const rotated = await rotatePasswords(stepScope, state.secrets.references)
  if (rotated.kind !== 'done') return rotated
  if (rotated.value) return done(0)
  // A kubelet can report a pod as ready on a node that is NotReady. No watched object then changes when the node comes to count as lost, or is
  // back. So the operator polls.
  if (seen.pods.some(({ node }) => isNotReady(node))) return done(SOON_MS)
  const times = [
    writesRecheckMs(seen.verdict),
    failoverRecheckMs(report.status, stepScope.clock.wallMs()),
    problemsRecheckMs(report.status),
    state.image.delay?.againMs,
    parts.againMs,
    manifest.spec.databaseObjects.namespaces.length > 0 ? BOUNDS_RECHECK_MS : null,
  ].filter((ms) => typeof ms === 'number')
  return done(times.length === 0 ? null : Math.min(...times))
}

type Members = Observation & { readonly isSynchronous: boolean; readonly isInWindow: boolean }
type JudgedRestarts = ReturnType<typeof judgeRestarts>

interface PartsOutcome {
  readonly status: Pick<
    Parameters<typeof clusterStatus>[0],
    'poolers' | 'poolerRollout' | 'teams' | 'volumeSize' | 'unexpanded' | 'slowQuery'
  >
  readonly failures: readonly string[]
  readonly refusedFields: readonly string[]
  readonly failedObjects: readonly string[]
  /** Whom the PodDisruptionBudgets protect from a drain. */
  readonly protects: Protection
  /** Why no pod may be replaced now. */
  readonly hold: Connections['hold']
  /** A change of the dynamic configuration may not have reached every member yet. */
  readonly isConfigPropagating: boolean
  readonly againMs: number | null
}

/**
 * Reconciles disruption budgets, dynamic configuration, volumes, passwords, databases, team roles, poolers and optional objects.
 * @returns `new password` if a system password has changed. The reconcile then starts again, so that the pod templates get it
 */
async function keepParts(
  scope: ReconcileScope,
  report: Report,
  state: ClusterState,
  members: Members,
): Promise<PartsOutcome | 'new password'> {
  const { manifest } = scope
  const { set, seen, secretPasswords, applied, connections } = state
  const budgets = await ensureDisruptionBudgets(withDeadline(scope, APPLY_OBJECTS_MS), state.pods, members)
  const configured = await reconcileDynamicConfig(withDeadline(scope, APPLY_OBJECTS_MS), seen)
  const describeDatabases = (): Promise<string> => databaseSizes(scope, seen.leader, secretPasswords)
  const volumes = await growVolumes(
    withDeadline(scope, APPLY_OBJECTS_MS),
    volumesOf(manifest.spec),
    { ...seen, describeDatabases },
    report,
  )
  // SQL can hang for minutes, so it is skipped while the leader has to leave a drained node. For the same reason, volumes are expanded before any of
  // this SQL runs.
  const isDraining = drainStep({ ...members, protects: budgets.protects }).kind === 'switchover'
  const arePodsCurrent = set.revision !== null && seen.pods.every(({ isCurrent }) => isCurrent)
  const passwordChange = isDraining
    ? done({ isChanged: false, lockout: null })
    : await applySystemPasswords(scope, seen, state, arePodsCurrent, report)
  if (passwordChange.kind === 'done' && passwordChange.value.isChanged) return 'new password'
  const passwordFailure = passwordChange.kind === 'done' ? passwordChange.value.lockout : passwordChange.reason
  const skipsSql = isDraining || passwordFailure !== null
  const { failure: sqlFailure, slowQuery } = skipsSql ? NO_SQL : await runSql(scope, report, state)
  // Without a leader, `reconcileTeamRoles` runs no SQL and only says whether the cluster has team roles.
  const forTeams = skipsSql ? { leader: null, members: null } : seen
  const teams = await reconcileTeamRoles(
    withDeadline(scope, APPLY_OBJECTS_MS),
    state.directory,
    forTeams,
    secretPasswords,
  )
  const restScope = withDeadline(scope, APPLY_OBJECTS_MS)
  const [{ poolers, rollout: poolerRollout, failures: poolerFailures }, optionalFailures] = await Promise.all([
    keepPoolers({ ...restScope, manifest: connections.ofPoolers }, applied),
    keepOptionalObjects(restScope, connections.hasRestTls),
  ])
  // Without a primary no pooler gets ready, and the status has to name that cause.
  const overdue = poolerRollout?.isOverdue && seen.leader?.isReady ? poolerRollout.reason : null
  const teamsRetryMs = teams && teams !== 'unknown' && !teams.isSynced ? 2 * TEAMS_VALID_MS : null
  const growthMs = configured.kind === 'done' && configured.value.isGrowing ? RETRY_MS : null
  const times = [teamsRetryMs, growthMs, volumes.againMs].filter((ms) => ms !== null)
  return {
    status: { poolers, poolerRollout, teams, volumeSize: volumes.size, unexpanded: volumes.unexpanded, slowQuery },
    failures: [
      failureOf(configured),
      passwordFailure,
      ...volumes.failures,
      sqlFailure,
      ...poolerFailures,
      overdue,
    ].filter((one) => typeof one === 'string'),
    refusedFields: configured.kind === 'failed' ? [] : refusedFields(manifest, configured.value.problems),
    failedObjects: [...budgets.failures, ...optionalFailures],
    protects: budgets.protects,
    // After a failed password change no pod is replaced, because a pod with an older template would start with a password that the server lacks.
    hold: passwordChange.kind === 'failed' ? { kind: 'wait', reason: passwordChange.reason } : connections.hold,
    isConfigPropagating: configured.kind === 'failed' || configured.value.isConfigPropagating,
    againMs: times.length === 0 ? null : Math.min(...times),
  }
}

interface SqlOutcome {
  readonly failure: string | null
  readonly slowQuery: SlowQuery | null
}

const NO_SQL: SqlOutcome = { failure: null, slowQuery: null }

/** Reconciles the users and databases, and then runs the scripts of a new cluster. */
async function runSql(
  scope: ReconcileScope,
  report: Report,
  { seen, secretPasswords }: ClusterState,
): Promise<SqlOutcome> {
  const failure = await ensureUsersAndDatabases(scope, seen, secretPasswords)
  if (failure === null) return { failure: await runBootstrapSql(scope, seen, secretPasswords, report), slowQuery: null }
  const moment = { generation: scope.manifest.generation, nowMs: scope.clock.wallMs() }
  // SQL that has only timed out is a slow query, and counts as a failure only once it is overdue.
  const slowQuery = judgeSlowQuery(failure, report.status, moment)
  return { failure: slowQuery?.isOverdue === false ? null : failure.text, slowQuery }
}

function rolloutStep(
  instances: number,
  { set, stoppedWith }: Foundation,
  members: Members,
  { hold, isConfigPropagating, protects }: PartsOutcome,
  { restarts, awaitsRestartReport }: JudgedRestarts,
): RolloutStep {
  if (set.revision === null) return { kind: 'wait', reason: 'Kubernetes has not observed the new template yet' }
  const { replicas } = set
  const isOrdered = set.wanted?.spec?.podManagementPolicy === 'OrderedReady'
  const facts = { ...members, wanted: instances, replicas, isOrdered, stoppedWith, hold, protects, restarts }
  return nextStep({ ...facts, isConfigPropagating: isConfigPropagating || awaitsRestartReport })
}

/** Performs the step, and records a restart or a failure in the status. @returns whether it succeeded */
async function takeStep(
  scope: ReconcileScope,
  report: Report,
  { set, seen, store }: ClusterState,
  step: RolloutStep,
  { records }: JudgedRestarts,
): Promise<boolean> {
  const { generation } = scope.manifest
  const restarted: WaitingMember[] = []
  const onRestart = (): void =>
    void restarted.push(...seen.restarts.filter(({ name }) => step.kind === 'restart' && name === step.member))
  const isStop = step.kind === 'scale' && step.to === 0
  const failure =
    (isStop ? await recordStoppedSize(scope, set.replicas) : null) ??
    (await performRolloutStep(withDeadline(scope, RECONCILE_MS), step, { ...seen, store: store.reference }, onRestart))
  for (const member of restarted)
    await report.writeStatus(() => ({
      restarts: withRestart(records, member, { generation, nowMs: scope.clock.wallMs() }),
    }))
  if (failure !== null)
    await report.writeStatus((previous, now) => failedStatus({ generation, previous }, failure, now))
  return failure === null
}
