/*
 * For `matriarch operator check`: compares the pods and Services that Zalando's operator has made with those that this operator would make when it
 * takes the cluster over. A blocker is a difference that would break the cluster or its backups.
 */
import type { Json, JsonObject } from '../../../cluster/text/json.ts'
import { listAt, mapAt, textAt, valueAt } from '../fields.ts'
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
  runningSet: JsonObject,
): { readonly blockers: readonly string[]; readonly changes: readonly string[] } {
  const before = mapAt(runningSet, 'spec', 'template')
  const after = mapAt(
    statefulSet(manifest, settings, { replicas: 0, firstConfiguration: '', before }),
    'spec',
    'template',
  )
  const [old, next] = [before, after].map((template) => listAt(template, 'spec', 'containers')[0])
  const variable = (container: Json | undefined, name: string): Json | undefined =>
    listAt(container, 'env').find((one) => textAt(one, 'name') === name)
  const droppedVariables = missing(old, next, 'env')
  // Zalando's operator copies the entries of this ConfigMap and this Secret into `env`, while this operator refers to them. So if either is
  // configured, a variable that leaves `env` may still reach the pods, and is no blocker.
  const hasEnvironmentSources = settings.pod_environment_configmap + settings.pod_environment_secret !== ''
  const droppedBackupVariables = hasEnvironmentSources
    ? []
    : droppedVariables.filter((name) => BACKUP_VARIABLES.test(name))
  // Returns a blocker if both containers have the variable, and its field at `path` differs.
  const differs = (name: string, ...path: readonly string[]): readonly string[] => {
    const [from, to] = [old, next].map((container) => textAt(variable(container, name), ...path))
    return from && to && from !== to
      ? [`${name} would change from ${from} to ${to}: copy the setting from Zalando's operator`]
      : []
  }
  const version = textAt(variable(old, 'PGVERSION'), 'value')
  const secretPath = ['valueFrom', 'secretKeyRef', 'name']
  // Pods that this operator made read the password from the Secret `NAME.applied`, whatever the superuser's own Secret is called.
  const isOurs = textAt(variable(old, 'PGPASSWORD_SUPERUSER'), ...secretPath) === appliedSecret(manifest.name)
  const blockers = [
    ...Object.entries(labelsOf(manifest, settings))
      .filter(([key, value]) => textAt(before, 'metadata', 'labels', key) !== value)
      .map(([key, value]) => `the pods lack the label ${key}=${value}: copy cluster_labels and cluster_name_label`),
    ...[...IDENTITY_VARIABLES, 'WAL_S3_BUCKET', 'WAL_GS_BUCKET'].flatMap((name) => differs(name, 'value')),
    ...(isOurs ? [] : differs('PGPASSWORD_SUPERUSER', ...secretPath)),
    ...(droppedBackupVariables.length > 0
      ? [`backups would end without ${droppedBackupVariables.join(', ')}: copy their settings`]
      : []),
  ]
  const changes = [
    ...change('image (a rolling update with one switchover)', textAt(old, 'image'), textAt(next, 'image')),
    ...(version === '' ? [] : change('major version', version, manifest.spec.version)),
    ...change('pods', JSON.stringify(valueAt(runningSet, 'spec', 'replicas') ?? 1), String(manifest.spec.instances)),
    ...change(
      'service account',
      textAt(before, 'spec', 'serviceAccountName'),
      textAt(after, 'spec', 'serviceAccountName'),
    ),
    ...['requests', 'limits'].flatMap((part) =>
      ['cpu', 'memory'].flatMap((name) => {
        const [from = '', to = ''] = [old, next].map((container) => textAt(container, 'resources', part, name))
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
      ['containers', 'initContainers'].flatMap((key) => missing(before['spec'], after['spec'], key)),
    ),
    ...removed('mounts', missing(old, next, 'volumeMounts', 'mountPath')),
    ...removed('tolerations', missing(before['spec'], after['spec'], 'tolerations', 'key')),
    ...removed('pod annotations', droppedAnnotations(before, after)),
    ...listAt(after, 'spec', 'initContainers')
      .filter((one) => valueAt(one, 'securityContext', 'runAsUser') === undefined)
      .map(
        (one) =>
          `init container ${textAt(one, 'name')} runs as PostgreSQL's user: set its runAsUser to 0 if it needs root`,
      ),
  ]
  return { blockers, changes }
}

/** Lists how the cluster's Services would change. `find` returns the existing Service of a name. */
export function serviceChanges(
  manifest: Manifest,
  settings: Settings,
  find: (name: string) => JsonObject | undefined,
): readonly string[] {
  const poolers = (['primary', 'replica'] as const).flatMap((role) => poolerObjects(manifest, settings, role))
  return [...services(manifest, settings), ...poolers.filter(({ kind }) => kind === 'Service')].flatMap((after) => {
    const name = textAt(after, 'metadata', 'name')
    const before = find(name)
    if (!before) return []
    const [from = '', to = ''] = [before, after].map((service) => textAt(service, 'spec', 'type') || 'ClusterIP')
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
function antiAffinity(template: JsonObject): string {
  return (
    /^(required|preferred)/.exec(Object.keys(mapAt(template, 'spec', 'affinity', 'podAntiAffinity')).join())?.[0] ?? ''
  )
}

function change(what: string, from: string, to: string): readonly string[] {
  return from === to ? [] : [`${what}: ${from || 'none'} -> ${to || 'none'}`]
}

function removed(what: string, names: readonly string[]): readonly string[] {
  return names.length === 0 ? [] : [`dropped ${what}: ${names.join(', ')}`]
}

/** Returns the `key` of each list entry that only `before` has. */
function missing(before: Json | undefined, after: Json | undefined, list: string, key = 'name'): readonly string[] {
  const kept = listAt(after, list).map((one) => textAt(one, key))
  return listAt(before, list)
    .map((one) => textAt(one, key))
    .filter((name) => !kept.includes(name))
}

function droppedAnnotations(before: JsonObject, after: JsonObject): readonly string[] {
  const kept = mapAt(after, 'metadata', 'annotations')
  return Object.keys(mapAt(before, 'metadata', 'annotations')).filter((key) => !(key in kept))
}
