/*
 * For `matriarch operator check`: compares the pods and Services that Zalando's operator has made with those that this operator would make when it
 * takes the cluster over. A blocker is a difference that would break the cluster or its backups.
 */

import { plainText } from '../kinds/field.ts'
import type { Container, EnvVar, PodTemplate } from '../kinds/parts.ts'
import { type AnyObject, labelOf, nameOf, type Service, type StatefulSet } from '../kubernetes.ts'
import type { Manifest } from '../manifest/manifest.ts'
import { amountOf } from '../manifest/quantity.ts'
import { appliedSecret, labelsOf } from '../names.ts'
import { withInheritance } from '../objects/metadata.ts'
import { poolerObjects } from '../objects/pooler.ts'
import { services } from '../objects/services.ts'
import { statefulSet } from '../objects/stateful-set.ts'
import type { Settings } from '../settings.ts'

/** Without these variables backups stop, or go to another repository. */
const BACKUP_VARIABLES =
  /^(WAL_\w+_BUCKET|WAL[EG]_\w+_PREFIX|WAL_BUCKET_SCOPE_SUFFIX|AWS_(ACCESS_KEY_ID|ENDPOINT)|GOOGLE_APPLICATION_CREDENTIALS|AZURE_STORAGE_\w+)$/
/** If one of these variables changed, the new pods would not find the cluster, or could not log in. None is a secret, so they may be printed. */
const IDENTITY_VARIABLES = ['PGUSER_SUPERUSER', 'PGUSER_STANDBY', 'KUBERNETES_SCOPE_LABEL', 'KUBERNETES_ROLE_LABEL']

/** Lists how the pods of a running StatefulSet would change. The values of dropped variables are not printed, because they may be secrets. */
export function podChanges(
  manifest: Manifest,
  settings: Settings,
  runningSet: StatefulSet,
): { readonly blockers: readonly string[]; readonly changes: readonly string[] } {
  const before = runningSet.spec?.template ?? {}
  const after = statefulSet(manifest, settings, { replicas: 0, firstConfiguration: '', before }).spec?.template ?? {}
  const [old, next] = [before, after].map((template) => template.spec?.containers?.[0])
  const variable = (container: Container | undefined, name: string): EnvVar | undefined =>
    container?.env?.find((one) => one.name === name)
  const droppedVariables = missing(old?.env, next?.env, 'name')
  // Zalando's operator copies the entries of this ConfigMap and this Secret into `env`, while this operator refers to them. So if either is
  // configured, a variable that leaves `env` may still reach the pods, and is no blocker.
  const hasEnvironmentSources = settings.pod_environment_configmap + settings.pod_environment_secret !== ''
  const droppedBackupVariables = hasEnvironmentSources
    ? []
    : droppedVariables.filter((name) => BACKUP_VARIABLES.test(name))
  const secretOf = (one?: EnvVar): string | undefined => one?.valueFrom?.secretKeyRef?.name
  const differs = (name: string, part = (one?: EnvVar) => one?.value): readonly string[] => {
    const [from, to] = [old, next].map((container) => part(variable(container, name)))
    return from && to && from !== to
      ? [`${name} would change from ${from} to ${to}: copy the setting from Zalando's operator`]
      : []
  }
  const version = variable(old, 'PGVERSION')?.value ?? ''

  // Pods that this operator made read the password from the Secret `NAME.applied`, whatever the superuser's own Secret is called.
  const isOurs = secretOf(variable(old, 'PGPASSWORD_SUPERUSER')) === appliedSecret(manifest.name)
  const blockers = [
    ...Object.entries(labelsOf(manifest, settings))
      .filter(([key, value]) => labelOf(before, key) !== value)
      .map(([key, value]) => `the pods lack the label ${key}=${value}: copy cluster_labels and cluster_name_label`),
    ...[...IDENTITY_VARIABLES, 'WAL_S3_BUCKET', 'WAL_GS_BUCKET'].flatMap((name) => differs(name)),
    ...(isOurs ? [] : differs('PGPASSWORD_SUPERUSER', secretOf)),
    ...(droppedBackupVariables.length > 0
      ? [`backups would end without ${droppedBackupVariables.join(', ')}: copy their settings`]
      : []),
  ]
  const changes = [
    ...change('image (a rolling update with one switchover)', old?.image ?? '', next?.image ?? ''),
    ...(version === '' ? [] : change('major version', version, manifest.spec.version)),
    ...change('pods', JSON.stringify(runningSet.spec?.replicas ?? 1), String(manifest.spec.instances)),
    ...change('service account', before.spec?.serviceAccountName ?? '', after.spec?.serviceAccountName ?? ''),
    ...(['requests', 'limits'] as const).flatMap((part) =>
      ['cpu', 'memory'].flatMap((name) => {
        const [from = '', to = ''] = [old, next].map((container) =>
          plainText(container?.resources?.[part]?.[name] ?? ''),
        )
        return amountOf(from) === amountOf(to) ? [] : change(`resources.${part}.${name}`, from, to)
      }),
    ),
    ...change('pod anti-affinity', antiAffinity(before), antiAffinity(after)),
    ...removed(
      hasEnvironmentSources
        ? 'variables, unless pod_environment_configmap or pod_environment_secret has them'
        : 'variables',
      droppedVariables.filter((name) => !droppedBackupVariables.includes(name)),
    ),
    ...removed(
      'containers',
      (['containers', 'initContainers'] as const).flatMap((key) =>
        missing(before.spec?.[key], after.spec?.[key], 'name'),
      ),
    ),
    ...removed('mounts', missing(old?.volumeMounts, next?.volumeMounts, 'mountPath')),
    ...removed('tolerations', missing(before.spec?.tolerations, after.spec?.tolerations, 'key')),
    ...removed('pod annotations', droppedAnnotations(before, after)),
    ...(after.spec?.initContainers ?? [])
      .filter((one) => one.securityContext?.runAsUser === undefined)
      .map(
        (one) => `init container ${one.name ?? ''} runs as PostgreSQL's user: set its runAsUser to 0 if it needs root`,
      ),
  ]
  return { blockers, changes }
}

/** Lists how the cluster's Services would change. `find` returns the existing Service of a name. */
export function serviceChanges(
  manifest: Manifest,
  settings: Settings,
  find: (name: string) => Service | undefined,
): readonly string[] {
  const poolers = (['primary', 'replica'] as const).flatMap((role) => poolerObjects(manifest, settings, role)[1] ?? [])
  return [...services(manifest, settings), ...poolers].flatMap((after) => {
    const name = nameOf(after)
    const before = find(name)
    if (!before) return []
    const [from = '', to = ''] = [before, after].map((service) => service.spec?.type || 'ClusterIP')
    const unmanaged = droppedAnnotations(before, withInheritance(after, manifest, settings)).filter(
      (key) => !key.startsWith('matriarch/'),
    )
    return [
      ...change(`type of Service ${name}`, from, to),
      ...(unmanaged.length > 0
        ? [`annotations of Service ${name} stay, but are no longer maintained: ${unmanaged.join(', ')}`]
        : []),
    ]
  })
}

/** Returns `required` or `preferred`, or an empty text if the pods have no anti-affinity. */
function antiAffinity(template: PodTemplate): string {
  return /^(required|preferred)/.exec(Object.keys(template.spec?.affinity?.podAntiAffinity ?? {}).join())?.[0] ?? ''
}

function change(what: string, from: string, to: string): readonly string[] {
  return from === to ? [] : [`${what}: ${from || 'none'} -> ${to || 'none'}`]
}

function removed(what: string, names: readonly string[]): readonly string[] {
  return names.length === 0 ? [] : [`dropped ${what}: ${names.join(', ')}`]
}

/** Returns the `key` of each list entry that only `before` has. */
function missing<K extends string>(before: Entries<K> = [], after: Entries<K> = [], key: K): readonly string[] {
  return before.map((one) => one[key] ?? '').filter((name) => !after.some((one) => (one[key] ?? '') === name))
}

type Entries<K extends string> = readonly Partial<Record<K, string>>[]

function droppedAnnotations(before: AnyObject, after: AnyObject): readonly string[] {
  const kept = after.metadata?.annotations ?? {}
  return Object.keys(before.metadata?.annotations ?? {}).filter((key) => !(key in kept))
}
