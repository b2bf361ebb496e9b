/*
 * Applies the members' StatefulSet. A changed pod template is checked first, by dry runs and trial pods, because a deleted member could not come back
 * from a template that Kubernetes refuses. Replacing the pods is left to the rollout steps.
 */
import { createHash } from 'node:crypto'
import type { JsonObject } from '../../cluster/text/json.ts'
import { DEFAULT_IMAGE } from '../core/default-image.ts'
import { skippedChecksEvent } from '../core/events.ts'
import type { PodTemplate } from '../core/kinds/parts.ts'
import {
  annotationOf,
  containersOf,
  isDeleted,
  isGenerationObserved,
  isPodReady,
  type Pod,
  type StatefulSet,
} from '../core/kubernetes.ts'
import { podCount, statefulSetOf } from '../core/names.ts'
import { spiloConfigurationOf } from '../core/objects/connections.ts'
import { withNewestDefaults } from '../core/objects/defaults.ts'
import { withInheritance } from '../core/objects/metadata.ts'
import { spiloConfiguration } from '../core/objects/pod-environment.ts'
import { statefulSet } from '../core/objects/stateful-set.ts'
import { done, failed, type Outcome } from '../core/outcome.ts'
import { IMAGE_REVISIONS, imageRecordOf, revisionsWithOnlyOldImages, withoutImages } from '../core/steps/lazy-image.ts'
import type { Wait } from '../core/steps/rollout.ts'
import { type Claim, whyWalVolumeStays, withSizesInForce } from '../core/storage/claims.ts'
import { DATA_MOUNT } from '../core/storage/spec.ts'
import { withoutOldPods } from '../core/storage/stalled-set.ts'
import { helpStalledSet, readClaims } from '../storage/claims.ts'
import { foreignObjectText, isOwn } from './objects.ts'
import type { ReconcileScope } from './reconcile-scope.ts'
import type { Report } from './report.ts'
import {
  checkAdmission,
  checkClaim,
  checkOnNodes,
  checkReferences,
  combined,
  deleteTrialPods,
  NOTHING_FOUND,
  type PodCheckResult,
  pruneTrialPods,
} from './successor.ts'

type Scope = Pick<ReconcileScope, 'api' | 'clock' | 'log' | 'recent' | 'manifest' | 'settings' | 'budget'>

export interface StatefulSetState {
  readonly replicas: number
  /** Pods with another revision than this one of the template are outdated. It is `null` until Kubernetes has observed the template. */
  readonly revision: string | null
  /** Pods of these revisions differ from the template only by their images. */
  readonly olderImages?: readonly string[]
  /** The StatefulSet as the operator has applied it. */
  readonly wanted?: StatefulSet
  /** The checks of the current pod template, such as a dry run or a trial pod, that could not be made before the StatefulSet got it. */
  readonly unchecked?: string
}

interface TemplateFacts {
  readonly size: number
  /** How often the system passwords have changed. A new count changes the template, and so replaces the pods. */
  readonly passwordChanges: number
  /** The cluster has never run and no member has begun its bootstrap. So the manifest's `bootstrap` section may still replace that of the pods. */
  readonly isCorrectable: boolean
}

/** This annotation of the StatefulSet keeps `unchecked` for as long as the template stays. */
const UNCHECKED = 'operator.matriarch/unchecked'

const UNPROCESSABLE = 422

/** @returns the StatefulSet, or `null` if there is none */
export async function findStatefulSet(scope: Scope): Promise<Outcome<StatefulSet | null>> {
  const reference = statefulSetOf(scope.manifest)
  const existing = await scope.api.get(reference, scope.budget)
  if ('reason' in existing) return failed(existing.failure)
  if (existing.kind !== 'done') return done(null)
  return isOwn(scope, existing.object) ? done(existing.object) : failed(foreignObjectText(scope, reference))
}

/** If the StatefulSet is gone, one of its pods stands in for its template. */
export function templateOf(set: StatefulSet | null, pods: readonly Pod[]): PodTemplate | undefined {
  return set ? podTemplateOf(set) : pods[0]
}

/**
 * Gives the StatefulSet the manifest's template, and leaves its number of pods as it is. A new StatefulSet gets `size` pods, unless more exist.
 * 1. Build the wanted StatefulSet from the manifest and from what the present template must keep.
 * 2. Refuse a change that would cut the members off from their data or WAL.
 * 3. Check that pods of the template could run.
 * 4. Apply it. If an immutable field has changed, delete the StatefulSet without its pods, so that a later reconcile creates it anew.
 * @param before the result of `findStatefulSet`
 * @returns its state, or the wait for a trial pod
 */
export async function reconcileStatefulSet(
  scope: Scope,
  before: StatefulSet | null,
  pods: readonly Pod[],
  { size, passwordChanges, isCorrectable }: TemplateFacts,
  report: Pick<Report, 'createEvent' | 'status'>,
): Promise<Outcome<StatefulSetState> | Wait> {
  const { api, log, settings, budget } = scope
  const claims = await readClaims(scope)
  if (typeof claims === 'string') return failed(claims)
  // Where the operator has grown the volumes beyond the manifest's size, the grown size counts.
  const manifest = { ...scope.manifest, spec: withSizesInForce(scope.manifest.spec, claims) }
  const reference = statefulSetOf(manifest)
  const replicas = before ? replicasOf(before) : Math.max(size, podCount(pods, manifest.name))
  // A StatefulSet that is being deleted, as for its recreation below, is left alone until it is gone.
  if (before && isDeleted(before)) return done({ replicas, revision: null })
  const template = templateOf(before, pods)
  // With `ordered_ready`, the first pod of a cluster without a leader would wait for the votes of pods that Kubernetes creates only after it.
  const needsAllPods =
    manifest.spec.patroni.dynamic['synchronous_mode'] !== false &&
    Boolean(report.status.majorVersion) &&
    Math.max(size, replicas) > Math.max(1, pods.length) &&
    !pods.some(isPodReady)
  const generated = statefulSet(
    manifest,
    needsAllPods ? { ...settings, pod_management_policy: 'parallel' } : settings,
    {
      replicas,
      firstConfiguration: firstConfiguration(
        isCorrectable ? undefined : template,
        spiloConfiguration(manifest, settings),
      ),
      before: template,
      passwordChanges,
    },
  )
  // While a WAL volume is being added, `withoutOldPods` makes the selector exclude the pods that lack it.
  const unannotated = withoutOldPods(withNewestDefaults(generated, manifest, settings, template), before, pods)
  // The digest leaves the images out, so that the revisions that differ from this template only by their images can be recognized.
  const digest = createHash('sha256')
    .update(JSON.stringify(withoutImages(podTemplateOf(unannotated))))
    .digest('hex')
  const olderImages = revisionsWithOnlyOldImages(before, digest, pods)
  const folder = manifest.spec.volume.subPath ?? ''
  if (template && dataFolder(template) !== folder)
    return failed(
      `spec.volume.subPath is "${folder}": expected "${dataFolder(template)}", where the data of the members are`,
    )
  const walVolumeRefusal = whyWalVolumeStays(manifest.spec, claims)
  if (walVolumeRefusal !== null) return failed(walVolumeRefusal)
  // A changed template gets all checks only if the cluster has pods, and the manifest does not scale it to zero.
  const isChange = before !== null && !hasTemplate(before, digest, imagesOf(unannotated))
  const finding =
    isChange && Math.min(replicas, manifest.spec.instances) > 0
      ? await checkChange(scope, before, unannotated, pods, claims)
      : await checkAdmissionOnly(scope, unannotated)
  if (finding.obstacle !== null)
    return typeof finding.obstacle === 'string' ? failed(finding.obstacle) : finding.obstacle
  const unchecked = isChange ? finding.unchecked.join('; ') : annotationOf(before, UNCHECKED)
  const annotations = {
    [IMAGE_REVISIONS]: JSON.stringify({ digest, images: imagesOf(unannotated), revisions: olderImages }),
    [DEFAULT_IMAGE]: settings.docker_image,
    ...(unchecked === '' ? {} : { [UNCHECKED]: unchecked }),
  }
  const wanted = withInheritance(
    { ...unannotated, metadata: { ...unannotated.metadata, annotations } },
    manifest,
    settings,
  )
  const warnOfSkippedChecks = async (): Promise<void> => {
    if (isChange && unchecked !== '') await report.createEvent(skippedChecksEvent(unchecked), budget)
  }
  const applied = await api.apply(wanted, budget)
  if (applied.kind === 'refused' && applied.status === UNPROCESSABLE && before) {
    // Either an immutable field has changed, or the template is invalid, as with a misspelt pod field. A dry run tells which, and for an invalid one
    // the old object stays.
    const dryRun = await api.dryRunCreate(wanted, budget)
    if (dryRun.kind !== 'done') return failed(dryRun.failure)
    log.info(`StatefulSet ${manifest.name} is recreated, its pods stay: ${applied.reason}`)
    await warnOfSkippedChecks()
    const deleted = await api.delete(reference, budget, { orphan: true })
    return 'reason' in deleted ? failed(deleted.failure) : done({ replicas, revision: null })
  }
  if (applied.kind !== 'done') return failed(applied.failure)
  await warnOfSkippedChecks()
  await deleteTrialPods(scope)
  const { object } = applied
  // While a WAL volume is being added, the StatefulSet controller stalls, so the operator creates and removes the pods for it.
  const stalled = isGenerationObserved(object) ? await helpStalledSet(scope, object, pods) : null
  if (stalled !== null) return failed(stalled)
  const revision = isGenerationObserved(object) ? (object.status?.updateRevision ?? '') : null
  return done({ replicas, revision, olderImages, wanted, unchecked })
}

function imagesOf(set: StatefulSet): string {
  return containersOf(podTemplateOf(set))
    .map((one) => one.image ?? '')
    .join(' ')
}

/**
 * Tells whether the StatefulSet has the wanted template. This compares with the operator's annotation, because a webhook may have changed the
 * template itself. Earlier releases recorded no images in that annotation.
 */
function hasTemplate(set: StatefulSet, digest: string, images: string): boolean {
  const recorded = imageRecordOf(set)
  return recorded?.digest === digest && (recorded.images || imagesOf(set)) === images
}

/** Checks that pods of the new template could run. If not, the StatefulSet keeps the old template, so that even an evicted member can start again. */
async function checkChange(
  scope: Scope,
  before: StatefulSet,
  wanted: StatefulSet,
  pods: readonly Pod[],
  claims: readonly Claim[],
): Promise<PodCheckResult> {
  const templates = { template: podTemplateOf(wanted), before: podTemplateOf(before) }
  const trials = await pruneTrialPods(scope, templates.template)
  if (typeof trials === 'string') return { ...NOTHING_FOUND, obstacle: trials }
  // The quota must have room for so many pods of the new template, in exchange for the present pods.
  const successors = Math.min(replicasOf(before), scope.manifest.spec.instances)
  // The quota is not checked again while trial pods exist, because they use part of it themselves, and it had room when they were created.
  const exchange = Object.keys(trials).length > 0 ? null : { old: pods, successors }
  // The second claim template is that of the WAL volume. It is checked only while no such claim exists yet.
  const [, newWalClaim] = claims.some(({ kind }) => kind === 'wal') ? [] : (wanted.spec?.volumeClaimTemplates ?? [])
  const finding = combined(
    await Promise.all([
      checkAdmission(scope, wanted, exchange),
      checkReferences(scope, wanted),
      newWalClaim ? checkClaim(scope, newWalClaim) : NOTHING_FOUND,
    ]),
  )
  if (finding.obstacle !== null) return finding
  const running = pods.filter((pod) => pod.status?.phase === 'Running' && !isDeleted(pod))
  // Trial pods are needed only if all members run. Otherwise the member that is down gets the new template first, and tests it.
  const members = running.length >= replicasOf(before) ? running : []
  return combined([finding, await checkOnNodes(scope, templates, members, trials)])
}

/**
 * Checks in a dry run that Kubernetes admits a pod of the template. This also covers a new or stopped cluster, and a changed admission policy.
 * `unlessDone` skips the dry run if the same template has passed it within the last minute.
 */
async function checkAdmissionOnly(scope: Scope, wanted: StatefulSet): Promise<PodCheckResult> {
  const obstacle = await scope.recent.unlessDone(`${scope.manifest.uid} trial`, podTemplateOf(wanted), async () => {
    const { obstacle: refusal } = await checkAdmission(scope, wanted, null)
    return typeof refusal === 'string' ? refusal : null
  })
  return { ...NOTHING_FOUND, obstacle }
}

/** Returns the data's subPath within the volume. */
function dataFolder(pod: PodTemplate): string {
  const mounts = (pod.spec?.containers ?? []).flatMap((one) => one.volumeMounts ?? [])
  const mount = mounts.find((one) => one.mountPath === DATA_MOUNT)
  return mount?.subPath || (mount?.subPathExpr ?? '')
}

/**
 * Returns the value of `SPILO_CONFIGURATION`: `wanted`, but with the `bootstrap` section that `pod` has already. A change of that section would
 * replace all pods, and have no effect on an existing cluster.
 */
function firstConfiguration(pod: PodTemplate | undefined, wanted: JsonObject): string {
  const { bootstrap } = spiloConfigurationOf(pod)
  return JSON.stringify(bootstrap === undefined ? wanted : { ...wanted, bootstrap })
}

const replicasOf = (set: StatefulSet): number => set.spec?.replicas ?? 0
const podTemplateOf = (set: StatefulSet): PodTemplate => set.spec?.template ?? {}
