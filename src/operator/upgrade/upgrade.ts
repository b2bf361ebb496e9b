/*
 * Runs a major upgrade in place when `spec.postgresql.version` changes. It gathers the facts for core/upgrade/verdict.ts, and writes the upgrade
 * record into the dynamic configuration, from which the agents do the work. Meanwhile most rollout steps wait.
 */
import { outdatedRefusals } from '../../cluster/agent-kind.ts'
import { errorText } from '../../cluster/text/error-text.ts'
import { isTruthy } from '../../cluster/text/values.ts'
import {
  generationInForce,
  type InPlaceRecord,
  inPlaceRecordOf,
  isInPlaceUpgradeOver,
  withInPlaceRecord,
} from '../../upgrade/core/in-place/record.ts'
import { asMap } from '../core/kinds/field.ts'
import { fullName } from '../core/kubernetes.ts'
import type { Manifest } from '../core/manifest/manifest.ts'
import { isInWindow } from '../core/manifest/windows.ts'
import { whyVersionsShareArchive } from '../core/origin/repository.ts'
import { hasDefaultStrictness } from '../core/steps/replication.ts'
import type { RolloutStep } from '../core/steps/rollout.ts'
import {
  isStepSafeInUpgrade,
  judgeUpgrade,
  UPGRADE_CONSENT_ANNOTATION,
  type UpgradeFacts,
} from '../core/upgrade/verdict.ts'
import type { Observation } from '../observation.ts'
import { readObject, readRepositoryVariables } from '../origin/variables.ts'
import { withLeader } from '../parts/leader-access.ts'
import type { ReconcileScope } from '../parts/reconcile-scope.ts'
import { type DcsConfigObject, writeConfiguration } from '../store.ts'
import { gatherStatistics } from './statistics.ts'

/** Says how a major upgrade changes this reconcile's step and status. */
interface UpgradeOutcome {
  readonly step: RolloutStep
  readonly failure: string | null
  readonly majorVersion: string | null
  /** The version to which the manifest may still be set back. */
  readonly previousMajorVersion: string | null
}

interface ClusterSituation {
  /** The cluster's DCS keys, as the operator has read them from Kubernetes. `system` in it is the system identifier. */
  readonly store: DcsConfigObject
  readonly seen: Observation
  /** What the pods would need next without an upgrade. */
  readonly step: RolloutStep
  /** The key is the user's name. */
  readonly passwords: ReadonlyMap<string, string>
}

/**
 * Returns the manifest for the pod template. A new pod has to copy the existing data, so it gets the new version only when the upgrade is
 * finished.
 * @param statusVersion `status.majorVersion`
 */
export function withVersionOfData(manifest: Manifest, store: DcsConfigObject, statusVersion: string): Manifest {
  const record = recordOf(store)
  const version = record ? String((record.phase === 'finished' ? record.new : record.old).major) : statusVersion
  return version === '' ? manifest : { ...manifest, spec: { ...manifest.spec, version } }
}

/** Returns the upgrade record, unless it is left from an upgrade that is over and concerns other data than the cluster has now. */
function recordOf({ configuration, systemIdentifier }: DcsConfigObject): InPlaceRecord | null {
  const record = inPlaceRecordOf(configuration)
  return record && (!isInPlaceUpgradeOver(record) || generationInForce(record).system === systemIdentifier)
    ? record
    : null
}

/**
 * Begins or advances an upgrade if the data's major version differs from the manifest's, or an upgrade is unfinished. In the result, a `wait`
 * replaces the rollout step unless that step is safe during the upgrade.
 */
export async function reconcileMajorVersion(
  scope: ReconcileScope,
  situation: ClusterSituation,
): Promise<UpgradeOutcome> {
  const { store, seen, step } = situation
  const record = recordOf(store)
  const majorVersion = record ? String(generationInForce(record).major) : seen.majorVersion
  const previousMajorVersion = record && !isInPlaceUpgradeOver(record) ? String(record.old.major) : null
  const unchanged = { step, failure: null, majorVersion, previousMajorVersion }
  // There is nothing to do while the data's version is unknown, or if it is the manifest's and no upgrade is unfinished.
  if (majorVersion === null || (previousMajorVersion === null && majorVersion === scope.manifest.spec.version))
    return unchanged
  const facts = await gatherFacts(scope, situation, record)
  const verdict = facts && judgeUpgrade({ ...facts, runningMajor: Number(majorVersion) })
  if (verdict?.kind === 'nothing') return unchanged
  if (verdict?.kind === 'refused') return { ...unchanged, failure: verdict.reason }
  const waiting = {
    ...unchanged,
    step: { kind: 'wait', reason: verdict?.reason ?? 'the leader does not answer' } as const,
  }
  if (!verdict?.nextRecord) return isStepSafeInUpgrade(step, record, seen.pods.length) ? unchanged : waiting
  scope.log.info(`${fullName(scope.manifest)}: ${verdict.reason}`)
  return {
    ...waiting,
    failure: await writeConfiguration(scope, store, withInPlaceRecord(store.configuration, verdict.nextRecord)),
  }
}

/**
 * Gathers the facts for `judgeUpgrade`. The members come from the leader's agent, or from another one if there is no leader.
 * @returns `null` if that agent has stopped answering since the observation
 */
async function gatherFacts(
  scope: ReconcileScope,
  situation: ClusterSituation,
  record: InPlaceRecord | null,
): Promise<Omit<UpgradeFacts, 'runningMajor'> | null> {
  const { manifest, budget } = scope
  const { store, seen, step } = situation
  const members = seen.agent ? (await seen.agent.cluster({ signal: budget.signal }).catch(() => null))?.members : []
  if (!members) return null
  const primary = members.find(({ role, state }) => role === 'leader' && state === 'running')?.name ?? null
  const promotable = members.filter(({ state, tags }) => state === 'streaming' && !tags?.['nofailover'])
  const hasWalG = asMap(store.configuration['backup'])['tool'] === 'wal-g'
  const needsStatistics = record?.phase === 'upgraded' && primary !== null
  return {
    namespace: manifest.namespace,
    name: manifest.name,
    wantedMajor: Number(manifest.spec.version),
    consent: manifest.annotations[UPGRADE_CONSENT_ANNOTATION] ?? '',
    record,
    system: store.systemIdentifier,
    primary,
    instances: manifest.spec.instances,
    candidates: seen.pods.map(({ name }) => name).filter((pod) => promotable.some(({ name }) => name === pod)),
    // `record.kept` is the replica that stays on the old version for a rollback. It reports `way_back` while it has the old data.
    hasWayBack: members.some(
      ({ name, problems }) => name === record?.kept && problems?.some(({ code }) => code === 'way_back'),
    ),
    isSettled: step.kind === 'nothing',
    isInWindow: isInWindow(manifest.spec.windows, scope.clock.wallMs()),
    statistics: needsStatistics ? await ensureStatistics(scope, situation) : null,
    hasWalG,
    isStrict: isStrict(store) && !hasDefaultStrictness(store.configuration, manifest.spec.patroni.dynamic),
    obstacle: obstacleOf(manifest, situation) ?? (hasWalG ? await obstacleOfWalG(scope).catch(errorText) : null),
    reservation: whyConsentIsNeeded(scope),
  }
}

/**
 * Runs ANALYZE for the upgraded data, whose planner statistics are missing, unless that has just succeeded. Returns why it is not done yet, or
 * `null`. An operator without database access skips it.
 */
async function ensureStatistics(
  scope: ReconcileScope,
  { store, seen: { leader }, passwords }: ClusterSituation,
): Promise<string | null> {
  const { manifest, settings, recent, clock } = scope
  if (!settings.enable_database_access) return null
  if (!leader) return 'the address of the leader is not known'
  // The work is skipped if it has succeeded for this cluster and system identifier within the last minute.
  return recent.unlessDone(`${manifest.uid} statistics`, store.systemIdentifier, () =>
    withLeader(scope, leader, passwords, (access) => gatherStatistics(access, clock)).catch(
      (error: unknown) => `statistics cannot be gathered: ${errorText(error)}`,
    ),
  )
}

const isStrict = ({ configuration }: DcsConfigObject): boolean => isTruthy(configuration['synchronous_mode_strict'])

/** Returns why this cluster cannot be upgraded in place now, or `null`. */
function obstacleOf({ spec }: Manifest, { seen }: ClusterSituation): string | null {
  if (spec.standby)
    return 'a standby cluster is not upgraded. Upgrade its source, then delete this cluster with its volume claims, and create it again'
  if (seen.isPaused) return 'the cluster is paused'
  return outdatedRefusals(seen.pods.map((pod) => ({ name: pod.name, data: pod })))[0] ?? null
}

/**
 * Returns why the WAL-G settings prevent the upgrade, or `null`. It reads the pod template rather than the pods, because the upgrade begins only when
 * all pods have that template.
 */
async function obstacleOfWalG({ api, budget, manifest }: ReconcileScope): Promise<string | null> {
  const scope = { api, budget, namespace: manifest.namespace }
  const set = await readObject(scope, 'StatefulSet', manifest.name)
  return whyVersionsShareArchive(await readRepositoryVariables(scope, set?.spec?.template ?? {}))
}

/**
 * Returns the `reservation` of the facts: why the upgrade needs the user's consent by annotation, or `null` if the operator's settings permit
 * upgrades.
 */
function whyConsentIsNeeded({ settings: { major_version_upgrade_mode: mode } }: ReconcileScope): string | null {
  return mode === 'manual' || mode === 'full' ? null : `the setting major_version_upgrade_mode is ${mode}`
}
