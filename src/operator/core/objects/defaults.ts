import type { EnvVar, PodTemplate } from '../kinds/parts.ts'
import { annotationOf, fromField, fromSecret, type StatefulSet } from '../kubernetes.ts'
import type { Manifest } from '../manifest/manifest.ts'
import { appliedSecret, secretOf } from '../names.ts'
import type { Settings } from '../settings.ts'
import { prefersRemoteSite } from '../steps/site-zones.ts'

/**
 * A changed default in the pod template would replace every pod when the operator is upgraded. So the defaults have numbered versions, called
 * generations, and this annotation says which one a template has. A user may pin it in `spec.podAnnotations`.
 */
const GENERATION = 'operator.matriarch/defaults'
const THIRD_GENERATION = '3'
const NEWEST_GENERATION = '4'
/** The environment variable that gives a member its site. */
const SITE = 'PATRONI_SITE'

/** This annotation marks a pod template with the second generation of defaults. The first release wrote no such annotation. */
export const SECOND_DEFAULTS = { [GENERATION]: '2' } as const

/**
 * Returns the generation of defaults for a cluster's pods. A template keeps the generation that it was made with, so an upgrade of the operator
 * replaces no pod. The pods of another operator get the newest, because they are replaced anyway.
 * @param before the current template, a pod, or `undefined` for a new cluster
 */
function generationOf({ spec }: Manifest, before: PodTemplate | undefined): string {
  const inForce = isOwnTemplate(before) ? annotationOf(before, GENERATION) : NEWEST_GENERATION
  return spec.pod.annotations[GENERATION] ?? inForce
}

/** Tells whether this operator, in any release, has made a pod or a template. It is recognized by a variable that Zalando's operator lacks. */
export function isOwnTemplate(template: PodTemplate | undefined): boolean {
  const variables = template?.spec?.containers?.[0]?.env ?? []
  return variables.some((one) => one.name === 'RESTAPI_ROUTER_PASSWORD')
}

/** Whether a cluster's pods get the second or a later generation of defaults. @param before as for `generationOf` */
export function hasSecondDefaultsOrLater(manifest: Manifest, before: PodTemplate | undefined): boolean {
  return [SECOND_DEFAULTS[GENERATION], THIRD_GENERATION, NEWEST_GENERATION].includes(generationOf(manifest, before))
}

/**
 * Applies the third and fourth generations of defaults to the members' StatefulSet.
 * - Third: pods get no variables for the namespace's Services. They also start with the system passwords that the server has, not with
 *   those of a Secret whose change was refused or is still to be applied.
 * - Fourth: with `synchronous_cross_site: prefer_remote`, each member's node is its site. An older cluster may have that setting already and must not
 *   restart for it, so it moves from the third generation to the fourth only with its next image, which replaces the pods anyway.
 */
export function withNewestDefaults(
  set: StatefulSet,
  manifest: Manifest,
  settings: Settings,
  before: PodTemplate | undefined,
): StatefulSet {
  const kept = generationOf(manifest, before)
  // With `enable_lazy_spilo_upgrade` a new image alone need not replace the pods, so it is no occasion to change their defaults.
  const hasNewImage = imageOf(before) !== imageOf(set.spec?.template) && !settings.enable_lazy_spilo_upgrade
  const isPinned = GENERATION in manifest.spec.pod.annotations
  const generation =
    kept === THIRD_GENERATION && hasNewImage && !isPinned && asksForNodeSites(manifest) ? NEWEST_GENERATION : kept
  if (generation !== THIRD_GENERATION && generation !== NEWEST_GENERATION) return set
  if (!set.spec?.template.spec) return set
  const node = { name: SITE, ...fromField('spec.nodeName') }
  const site = generation === NEWEST_GENERATION && asksForNodeSites(manifest) ? [node] : []
  const appliedKeyBySecret = new Map([
    [secretOf(manifest, settings.super_username, settings), 'superuser'],
    [secretOf(manifest, settings.replication_username, settings), 'replication'],
  ])
  // Redirects a variable from a system user's own Secret to `appliedSecret`, the Secret with the passwords that the servers have now.
  const withAppliedPassword = (variable: EnvVar): EnvVar => {
    const source = variable.valueFrom?.secretKeyRef
    const key = source?.key === 'password' && appliedKeyBySecret.get(source.name ?? '')
    return key ? { ...variable, ...fromSecret(appliedSecret(manifest.name), key) } : variable
  }
  const { metadata, spec } = set.spec.template
  const template = {
    metadata: { ...metadata, annotations: { ...metadata?.annotations, [GENERATION]: generation } },
    spec: {
      ...spec,
      ...(mayNeedServiceLinks(manifest) ? {} : { enableServiceLinks: false }),
      containers: spec.containers.map((one) => ({
        ...one,
        env: [...(one.env ?? []).map(withAppliedPassword), ...(one.name === 'postgres' ? site : [])],
      })),
    },
  }
  return { ...set, spec: { ...set.spec, template } }
}

const imageOf = (template: PodTemplate | undefined): string => template?.spec?.containers?.[0]?.image ?? ''

/** Whether the manifest asks for a synchronous standby in another site, and names no site itself. */
function asksForNodeSites({ spec: { pod, patroni } }: Manifest): boolean {
  return prefersRemoteSite(patroni.dynamic) && !pod.env.some((one) => one.name === SITE)
}

/**
 * Tells whether the manifest may use the variables that Kubernetes sets for each Service (`enableServiceLinks`): in a sidecar, in an init container,
 * or as `$(MINIO_SERVICE_HOST)` in `spec.env`. Such a manifest must keep working, so its pods still get them. The image itself ignores them.
 */
function mayNeedServiceLinks({ spec: { pod } }: Manifest): boolean {
  const usesServiceVariable = pod.env.some((one) => /\$\(\w+_(SERVICE_HOST|PORT)\w*\)/.test(one.value ?? ''))
  return usesServiceVariable || pod.sidecars.length + pod.initContainers.length > 0
}
