// The Kubernetes objects that the operator reads and writes, and the questions that it often asks of them.

import type * as apps from 'kubernetes-types/apps/v1.js'
import type * as batch from 'kubernetes-types/batch/v1.js'
import type * as coordination from 'kubernetes-types/coordination/v1.js'
import type * as core from 'kubernetes-types/core/v1.js'
import type * as networking from 'kubernetes-types/networking/v1.js'
import type * as policy from 'kubernetes-types/policy/v1.js'
import type * as rbac from 'kubernetes-types/rbac/v1.js'
import { isObject, type Json, type JsonObject } from '../../cluster/text/json.ts'
import { type Output, read, type Schema } from '../../cluster/text/schema.ts'
import type { WrittenSpec } from './kinds/cluster.ts'
import { mapValues } from './kinds/field.ts'
import type { BACKUP_SPEC, DATABASE_SPEC, SCHEDULE_SPEC, TEAM_SPEC } from './kinds/others.ts'
import type { Container, ContainerStatus, EnvVar, Frozen, Metadata, PodTemplate, Texts } from './kinds/parts.ts'
import {
  BACKUP_STATUS,
  type BackupStatus,
  CLUSTER_STATUS,
  type ClusterStatus,
  DATABASE_STATUS,
  type DatabaseStatus,
  SCHEDULE_STATUS,
  type ScheduleStatus,
} from './kinds/status.ts'

export type AnyObject = { readonly apiVersion?: string; readonly kind?: string; readonly metadata?: Metadata }
type Custom<Spec, Status = never> = AnyObject & { readonly spec?: Spec; readonly status?: Status }

export interface Kinds {
  ConfigMap: Frozen<core.ConfigMap>
  Endpoints: Frozen<core.Endpoints>
  Event: Frozen<core.Event>
  Namespace: Frozen<core.Namespace>
  Node: Frozen<core.Node>
  PersistentVolumeClaim: Frozen<core.PersistentVolumeClaim>
  Pod: Frozen<core.Pod>
  Secret: Frozen<core.Secret>
  Service: Frozen<core.Service>
  ServiceAccount: Frozen<core.ServiceAccount>
  Deployment: Frozen<apps.Deployment>
  StatefulSet: Frozen<apps.StatefulSet>
  CronJob: Frozen<batch.CronJob>
  Lease: Frozen<coordination.Lease>
  NetworkPolicy: Frozen<networking.NetworkPolicy>
  PodDisruptionBudget: Frozen<policy.PodDisruptionBudget>
  Role: Frozen<rbac.Role>
  RoleBinding: Frozen<rbac.RoleBinding>
  PodMonitor: Custom<JsonObject>
  /** The API server checks only a part of this `spec`. `parseManifest` checks all of it. */
  postgresql: Custom<Partial<WrittenSpec>, ClusterStatus>
  OperatorConfiguration: AnyObject & { readonly configuration?: Json }
  PostgresTeam: Custom<Output<typeof TEAM_SPEC>>
  Backup: Custom<Output<typeof BACKUP_SPEC>, BackupStatus>
  ScheduledBackup: Custom<Output<typeof SCHEDULE_SPEC>, ScheduleStatus>
  Database: Custom<Output<typeof DATABASE_SPEC>, DatabaseStatus>
}
export type Kind = keyof Kinds

export type Pod = Kinds['Pod']
export type Secret = Kinds['Secret']
export type Service = Kinds['Service']
export type StatefulSet = Kinds['StatefulSet']
export type Deployment = Kinds['Deployment']
export type Cluster = Kinds['postgresql']
export type Backup = Kinds['Backup']
export type Database = Kinds['Database']

export const API_VERSION = 'acid.zalan.do/v1'
/** Kinds that are not listed have the version `v1`. */
const API_VERSIONS: Partial<Record<Kind, string>> = {
  Deployment: 'apps/v1',
  StatefulSet: 'apps/v1',
  CronJob: 'batch/v1',
  Lease: 'coordination.k8s.io/v1',
  NetworkPolicy: 'networking.k8s.io/v1',
  PodDisruptionBudget: 'policy/v1',
  Role: 'rbac.authorization.k8s.io/v1',
  RoleBinding: 'rbac.authorization.k8s.io/v1',
  PodMonitor: 'monitoring.coreos.com/v1',
  postgresql: API_VERSION,
  OperatorConfiguration: API_VERSION,
  PostgresTeam: API_VERSION,
  Backup: 'operator.matriarch/v1',
  ScheduledBackup: 'operator.matriarch/v1',
  Database: 'operator.matriarch/v1',
}

export function typeOf(kind: Kind): { readonly apiVersion: string; readonly kind: string } {
  return { apiVersion: API_VERSIONS[kind] ?? 'v1', kind }
}

/** Builds an object of a kind, so that the compiler checks its fields. */
export function objectOf<K extends Kind>(kind: K, fields: Kinds[K]): Kinds[K] {
  return { ...typeOf(kind), ...fields }
}

export const pluralOf = (kind: Kind): string => kind.toLowerCase().replace(/y$/, 'ie').replace(/s?$/, 's')

const STATUSES: Partial<Record<Kind, Schema>> = {
  postgresql: CLUSTER_STATUS,
  Backup: BACKUP_STATUS,
  ScheduledBackup: SCHEDULE_STATUS,
  Database: DATABASE_STATUS,
}

/** Types an answer of the API server, which has validated all but the status of the operator's own kinds. */
export function asKind<K extends Kind>(kind: K, answer: JsonObject): Kinds[K] {
  const schema = STATUSES[kind]
  return (schema && answer['status'] ? { ...answer, status: read(schema, answer['status']) ?? {} } : answer) as Kinds[K]
}

export type ObjectName = { readonly namespace: string; readonly name: string }

/** Identifies one object. The namespace is empty for a kind that has none. */
export type Reference<K extends Kind = Kind> = ObjectName & { readonly kind: K }

export function referenceTo<K extends Kind>(kind: K, { namespace }: { namespace: string }, name: string): Reference<K> {
  return { kind, namespace, name }
}

export function referenceOf(object: AnyObject): Reference {
  return { kind: object.kind as Kind, namespace: namespaceOf(object), name: nameOf(object) }
}

export const fullName = ({ namespace, name }: ObjectName): string => `${namespace}/${name}`

type Found = AnyObject | null | undefined

export const nameOf = (object: Found): string => object?.metadata?.name ?? ''
export const namespaceOf = (object: Found): string => object?.metadata?.namespace ?? ''
export const uidOf = (object: Found): string => object?.metadata?.uid ?? ''
export const labelOf = (object: Found, key: string): string => object?.metadata?.labels?.[key] ?? ''
export const annotationOf = (object: Found, key: string): string => object?.metadata?.annotations?.[key] ?? ''
export const isDeleted = (object: Found): boolean => Boolean(object?.metadata?.deletionTimestamp)
export const hasLabels = (object: Found, labels: Texts): boolean =>
  Object.entries(labels).every(([key, value]) => object?.metadata?.labels?.[key] === value)

/** Tells whether the object's controller has seen its current generation, so that its status is up to date. */
export function isGenerationObserved(
  object: Custom<unknown, { readonly observedGeneration?: number | null }>,
): boolean {
  return object.status?.observedGeneration === object.metadata?.generation
}

export function conditionOf<C extends { readonly type: string }>(
  status: { readonly conditions?: readonly C[] | null } | undefined,
  type: string,
): C | undefined {
  return status?.conditions?.find((one) => one.type === type)
}

export const isPodReady = (pod: Pod): boolean => conditionOf(pod.status, 'Ready')?.status === 'True'

export function containersOf(pod: PodTemplate | undefined): readonly Container[] {
  return [...(pod?.spec?.containers ?? []), ...(pod?.spec?.initContainers ?? [])]
}

export function containerStatusesOf({ status }: Pod): readonly ContainerStatus[] {
  return [...(status?.initContainerStatuses ?? []), ...(status?.containerStatuses ?? [])]
}

/** The status of the container with the agent and PostgreSQL. */
export const serverStatusOf = (pod: Pod): ContainerStatus | undefined =>
  pod.status?.containerStatuses?.find(({ name }) => name === 'postgres')

/** All containers are searched, because a service mesh may put its own container first. */
export function variableOf(pod: PodTemplate | undefined, name: string): string {
  return pod?.spec?.containers?.flatMap(({ env }) => env ?? []).find((one) => one.name === name)?.value ?? ''
}

export const fromField = (fieldPath: string): Omit<EnvVar, 'name'> => ({
  valueFrom: { fieldRef: { apiVersion: 'v1', fieldPath } },
})
export const fromSecret = (name: string, key = 'password'): Omit<EnvVar, 'name'> => ({
  valueFrom: { secretKeyRef: { name, key } },
})

export const selectorText = (labels: Texts): string =>
  Object.entries(labels)
    .map((label) => label.join('='))
    .join()

/** The entries of a Secret, decoded. */
export function secretData({ data = {} }: Pick<Secret, 'data'>): Texts {
  return mapValues(data, (value) => Buffer.from(value, 'base64').toString())
}

export const dataOf = (kind: 'Secret' | 'ConfigMap', object: Pick<Secret, 'data'> | null): Texts =>
  kind === 'Secret' ? secretData(object ?? {}) : (object?.data ?? {})

/** A JSON merge patch, in which `null` removes a field. */
export type Patch<T> = T extends readonly unknown[] ? T : { readonly [K in keyof T]?: Patch<T[K]> | null }

/** The objects in what kubectl prints, which is one object or a list. */
export const itemsOf = (printed: JsonObject): readonly JsonObject[] =>
  Array.isArray(printed['items']) ? printed['items'].filter(isObject) : [printed]
