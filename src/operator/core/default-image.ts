/*
 * Rolls a new `docker_image` out to the clusters. A cluster keeps its image until a maintenance window is open and it has a turn, which is the
 * permission to update. One cluster goes first, and only after its success may several update at once.
 */

import type { ClusterStatus } from './kinds/status.ts'
import { annotationOf, type StatefulSet } from './kubernetes.ts'
import type { Manifest } from './manifest/manifest.ts'
import { msUntilWindow } from './manifest/windows.ts'
import { isOwnTemplate } from './objects/defaults.ts'
import type { Settings } from './settings.ts'

/** This annotation of the StatefulSet holds the value of `docker_image` that the cluster's members and poolers have got. */
export const DEFAULT_IMAGE = 'operator.matriarch/default-image'

/** A cluster that is slow, paused or blocked for its own reasons keeps the others waiting for at most this long. */
const TURN_MS = 600_000
/** The interval at which a waiting cluster asks for its turn: `each` for every waiting cluster, between `least` and `most`. */
const ASK_MS = { least: 5000, each: 1000, most: 300_000 } as const

/** The operator keeps the turns in memory. After its restart, one cluster goes first again. */
export class ImageTurns {
  readonly #maxConcurrent: number
  /** Maps a cluster's UID to the beginning of its turn. */
  readonly #turns = new Map<string, number>()
  /** Maps a cluster's UID to the time when it was last refused a turn. */
  readonly #waiting = new Map<string, number>()
  #hasOneSucceeded = false

  /** @param most how many clusters may have a turn at once after the first success */
  constructor(most: number) {
    this.#maxConcurrent = most
  }

  /** @returns 0 if the cluster has a turn, or else the milliseconds until it should ask again */
  take(uid: string, nowMs: number): number {
    // A turn that is older than `TURN_MS` stays valid, but no longer keeps other clusters waiting.
    const taken = [...this.#turns.values()].filter((at) => nowMs - at < TURN_MS).length
    if (!this.#turns.has(uid) && taken < (this.#hasOneSucceeded ? this.#maxConcurrent : 1)) this.#turns.set(uid, nowMs)
    for (const [one, at] of this.#waiting) if (one === uid || nowMs - at > TURN_MS) this.#waiting.delete(one)
    if (this.#turns.has(uid)) return 0
    this.#waiting.set(uid, nowMs)
    return Math.min(ASK_MS.most, Math.max(ASK_MS.least, this.#waiting.size * ASK_MS.each))
  }

  /** Ends a cluster's turn when it is `Running`. A turn does not expire while the cluster's new pods fail, so a bad image spreads no further. */
  recordStatus(uid: string, status: ClusterStatus, nowMs: number): void {
    if (!this.#turns.has(uid)) return
    const clusterStatus = status.PostgresClusterStatus ?? ''
    if (clusterStatus === 'UpdateFailed' && lacksMembers(status)) this.#turns.set(uid, nowMs)
    if (clusterStatus !== 'Running') return
    this.#turns.delete(uid)
    this.#hasOneSucceeded = true
  }
}

const lacksMembers = (status: ClusterStatus): boolean => status.phase !== 'Healthy'

export interface ImageFacts {
  readonly manifest: Pick<Manifest, 'uid' | 'spec'>
  readonly settings: Pick<Settings, 'docker_image' | 'enable_lazy_spilo_upgrade'>
  /** The current StatefulSet and status. */
  readonly set: StatefulSet | null
  readonly status: ClusterStatus
  readonly nowMs: number
}

export interface ImageChoice {
  /** The value of `docker_image` for this reconcile. */
  readonly image: string
  /** If the new `docker_image` is held back, this says when the cluster will get it, and when to reconcile again. */
  readonly delay?: { readonly text: string; readonly againMs: number }
}

/** Chooses between the new `docker_image` and the one that the cluster has now. */
export function chooseImage(facts: ImageFacts, turns: Pick<ImageTurns, 'take'>): ImageChoice {
  const { manifest, settings, nowMs } = facts
  const wanted = settings.docker_image
  const image = presentImage(facts)
  if (image === '' || image === wanted || wanted === '' || isUrgent(facts)) return { image: wanted }
  const keepUntil = (when: string, againMs: number): ImageChoice => ({
    image,
    delay: { text: `the image ${wanted} follows ${when}`, againMs },
  })
  const closedMs = msUntilWindow(manifest.spec.windows, nowMs)
  if (closedMs > 0) return keepUntil('in the next maintenance window', closedMs)
  const againMs = turns.take(manifest.uid, nowMs)
  return againMs > 0 ? keepUntil('after other clusters', againMs) : { image: wanted }
}

/**
 * Returns the default image that the cluster has now. A StatefulSet of an earlier release lacks the annotation, so its pod template is read. For a
 * StatefulSet of another operator the result is empty, because its image cannot stay.
 */
function presentImage({ manifest, set }: ImageFacts): string {
  const template = set?.spec?.template
  const membersUseDefault = manifest.spec.image === null && isOwnTemplate(template)
  const own = membersUseDefault ? (template?.spec?.containers?.[0]?.image ?? '') : ''
  return annotationOf(set, DEFAULT_IMAGE) || own
}

/**
 * A new image is applied at once if it replaces no pod, if a major upgrade needs it, or if it may repair a failed update. Setting the previous image
 * again is such a repair. So the image does not wait in a stopped cluster, or after a failed update that has cost a member.
 */
function isUrgent({ manifest: { spec }, settings, status }: ImageFacts): boolean {
  const clusterStatus = status.PostgresClusterStatus ?? ''
  // No pod uses the default image if the cluster is stopped, or if it has an image of its own and no pooler.
  if (spec.instances === 0 || (spec.image !== null && spec.pooler === null)) return true
  // With this setting, a pod that is deleted by hand has to get the new image.
  if (settings.enable_lazy_spilo_upgrade) return true
  if (clusterStatus === 'Creating' || clusterStatus === 'CreateFailed' || status.majorVersion !== spec.version)
    return true
  // If the members have an image of their own, the new default image replaces only the poolers.
  return clusterStatus === 'UpdateFailed' && (lacksMembers(status) || spec.image !== null)
}
