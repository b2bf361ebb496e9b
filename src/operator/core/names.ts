/*
 * The names and labels of the Kubernetes objects that belong to a cluster.
 */
import { preparedRoles } from './databases/prepared.ts'
import { entriesOf } from './kinds/field.ts'
import type { Metadata, Texts } from './kinds/parts.ts'
import { nameOf, type ObjectName, type Pod, type Reference, referenceTo } from './kubernetes.ts'
import type { Manifest } from './manifest/manifest.ts'
import type { Settings } from './settings.ts'

/** These labels select the pods and all other objects of a cluster. */
export function labelsOf({ name }: Pick<Manifest, 'name'>, settings: Settings): Texts {
  return { ...settings.cluster_labels, [settings.cluster_name_label]: name }
}

/** The metadata of one of the cluster's objects. */
export function metadataOf(manifest: ObjectName, settings: Settings, name = manifest.name): Metadata & ObjectName {
  return { name, namespace: manifest.namespace, labels: labelsOf(manifest, settings) }
}

/** Returns the manifest's labels or annotations that the settings pass on to its objects. No selector uses them. */
export function inherited(manifest: Manifest, settings: Settings, kind: 'labels' | 'annotations'): Texts {
  const keys = entriesOf(settings[`inherited_${kind}`])
  return Object.fromEntries(Object.entries(manifest[kind]).filter(([key]) => keys.includes(key)))
}

/** An agent sets its pod's role label to one of these values, and Services and disruption budgets select by it. */
export const ROLE = { primary: 'master', replica: 'replica' } as const
export type Role = keyof typeof ROLE

export function roleLabels(manifest: Pick<Manifest, 'name'>, settings: Settings, role: Role): Texts {
  return { ...labelsOf(manifest, settings), [settings.pod_role_label]: ROLE[role] }
}

/** Names the Secret with a user's password. A user's name may contain `_`, but a Secret's name may not. */
export function secretOf({ name }: Pick<Manifest, 'name'>, user: string, settings: Settings): string {
  const values: Texts = {
    username: user.replaceAll('_', '-'),
    cluster: name,
    // `secret_name_template` may use the kind and the API group of the cluster's resource, under these old names.
    tprkind: 'postgresql',
    tprgroup: 'acid.zalan.do',
  }
  return settings.secret_name_template.replace(/\{(\w+)\}/g, (whole, key: string) => values[key] ?? whole)
}

/** With `enable_cross_namespace_secret`, the Secret of a user named `shop.app` is in the namespace `shop`. */
export function secretNamespaceOf({ namespace, spec }: Manifest, user: string, settings: Settings): string {
  if (!settings.enable_cross_namespace_secret) return namespace
  // A user in `spec.grants` keeps the cluster's namespace. A role of a prepared database gets that database's `secretNamespace`.
  if (spec.users.has(user)) return (!spec.grants.has(user) && /^([-a-z0-9]+)\./.exec(user)?.[1]) || namespace
  const database = spec.prepared.find((one) => preparedRoles(one).some(({ name }) => name === user))
  return database?.secretNamespace ?? namespace
}

export const EXPORTER_USER = 'postgres_exporter'
/** This Secret holds the system passwords that the servers and pods currently have. */
export const appliedSecret = (name: string): string => `${name}.applied`

/** A new value of this key in `spec.podAnnotations` replaces the member pods. */
export const RESTARTED_AT = 'kubectl.kubernetes.io/restartedAt'

/** This annotation of the operator's Lease lists the major versions in `docker_image`, separated by commas. */
export const IMAGE_VERSIONS = 'operator.matriarch/image-versions'

export const replicaService = (name: string): string => `${name}-repl`
/** This headless Service resolves to the addresses of all members, ready or not. */
export const podsService = (name: string): string => `${name}-pods`
export const poolerName = (name: string, role: Role): string => `${name}-pooler${role === 'replica' ? '-repl' : ''}`
export const accountOf = (name: string, settings: Settings): string =>
  settings.pod_service_account_name.replace('{cluster}', name)
/** The operator logs in to the agents' REST API as this user. `agentsSecret` holds its password and that of the routers. */
export const AGENT_USER = 'operator'
export const agentsSecret = (name: string): string => `${name}.agents`
/** These three Secrets hold the cluster's own CA, the certificate for PostgreSQL, and the certificate for the agents' REST API. */
export const authoritySecret = (name: string): string => `${name}.ca`
export const certificateSecret = (name: string): string => `${name}.tls`
export const restSecret = (name: string): string => `${name}.rest`
export const claimOf = (name: string, ordinal: number): string => `pgdata-${name}-${ordinal}`

/** Returns the number at the end of a pod's name, or -1 if the pod does not belong to the cluster. */
export function ordinalOf(pod: string, cluster: string): number {
  const rest = pod.startsWith(`${cluster}-`) ? pod.slice(cluster.length + 1) : ''
  return /^\d{1,6}$/.test(rest) ? Number(rest) : -1
}

/** Returns the smallest `replicas` with which the StatefulSet keeps all of these pods. */
export function podCount(pods: readonly Pod[], cluster: string): number {
  return Math.max(0, ...pods.map((pod) => ordinalOf(nameOf(pod), cluster) + 1))
}

/** Every name by which clients inside of Kubernetes reach the cluster. */
export function hostNames({ name, namespace }: ObjectName, settings: Settings): readonly string[] {
  const services = [name, replicaService(name), poolerName(name, 'primary'), poolerName(name, 'replica')]
  const domains = ['', `.${namespace}`, `.${namespace}.svc`, `.${namespace}.svc.${settings.cluster_domain}`]
  return services.flatMap((service) => domains.map((domain) => service + domain))
}

/** This label of a Backup names the ScheduledBackup that made it. */
export const SCHEDULE_LABEL = 'operator.matriarch/schedule'
/** This Secret describes the repository of a Backup, so that the backup can be restored after its cluster is gone. */
export const repositorySecretOf = (backup: string): string => `${backup}.place.operator.matriarch`
/** The operator watches the Secrets of all Databases by these labels. */
export const DATABASE_SECRETS = { 'operator.matriarch/secret-of': 'Database' } as const
/** This label of a Secret names its Database, which is in the same namespace. */
export const DATABASE_LABEL = 'operator.matriarch/database'

/** The agents keep their DCS keys in objects of this kind. */
export const dcsKind = (settings: Settings): 'ConfigMap' | 'Endpoints' =>
  settings.kubernetes_use_configmaps ? 'ConfigMap' : 'Endpoints'

export const statefulSetOf = (cluster: ObjectName): Reference<'StatefulSet'> =>
  referenceTo('StatefulSet', cluster, cluster.name)

/** The operator keeps records in the annotations of this Service, which lives as long as the cluster. The StatefulSet may be recreated. */
export const recordHolderOf = (cluster: ObjectName): Reference<'Service'> =>
  referenceTo('Service', cluster, podsService(cluster.name))
