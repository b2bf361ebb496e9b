/*
 * A clone or a standby cluster starts from the data of another cluster, its source or origin. Before its pods exist, the operator checks that source
 * and writes what they need into Secrets: the `CLONE_…` variables, or the source's passwords. A clone may also replace a deleted cluster of the same
 * name, and then needs that cluster's repository for its own backups. `BACKUP_TAKE_OVER` and `BACKUP_ENDED_WRITER` tell its agent about that cluster.
 */
import { errorText } from '../../cluster/text/error-text.ts'
import { findLeader } from '../backups/leader.ts'
import { phaseOf } from '../core/backups/progress.ts'
import { usersOf } from '../core/databases/roles.ts'
import { USER_ANNOTATION, withoutConnection } from '../core/databases/user-secrets.ts'
import type { PodTemplate, Texts } from '../core/kinds/parts.ts'
import { annotationOf, type Cluster, referenceTo } from '../core/kubernetes.ts'
import type { Manifest } from '../core/manifest/manifest.ts'
import { momentMs } from '../core/moments.ts'
import { claimOf, labelsOf, repositorySecretOf, secretOf } from '../core/names.ts'
import { statefulSet } from '../core/objects/stateful-set.ts'
import { type CloneSpec, originSecretOf, restoreVariables, withOverrides } from '../core/origin/clone.ts'
import { addressOf, hasAddress, unmountedPath } from '../core/origin/repository.ts'
import type { Settings } from '../core/settings.ts'
import type { ReconcileScope } from '../parts/reconcile-scope.ts'
import type { DcsConfigObject } from '../store.ts'
import type { Predecessor } from './predecessors.ts'
import { readData, readObject, readRepositoryVariables, type Scope, writeSecret } from './variables.ts'

interface NewCluster {
  readonly scope: Scope
  readonly manifest: Manifest
  readonly settings: Settings
}

/**
 * Gives the pods of a clone or a standby cluster what they need from their source, before they are created. The stages are:
 * 1. A new standby cluster gets the passwords of its source.
 * 2. A cluster that has its data, or is no clone, needs no source, so a clone's Secret that is left over is deleted.
 * 3. A new clone's source is checked, and asked to archive the WAL up to the recovery target.
 * 4. The clone's Secret is written, with what is known about a deleted cluster of the same name.
 * @param predecessor the deleted cluster that had this namespace and name, if the operator has seen all its pods stop
 * @returns why the pods cannot be created yet, or `null` if they can
 */
export async function prepareOrigin(
  { api, budget, clock, manifest, settings }: Omit<ReconcileScope, 'log' | 'recent'>,
  { systemIdentifier }: DcsConfigObject,
  predecessor: Predecessor | null = null,
): Promise<string | null> {
  const scope = { api, budget, namespace: manifest.namespace }
  const { clone, standby } = manifest.spec
  const name = originSecretOf(manifest.name)
  const cluster = { scope, manifest, settings }
  try {
    const isNew = systemIdentifier === ''
    if (isNew && standby?.host) await sharePasswords(cluster, standby.host)
    const existing = await readData(scope, 'Secret', name)
    if (!isNew || !clone) {
      if ('CLONE_METHOD' in existing) await scope.api.delete(referenceTo('Secret', scope, name), scope.budget)
      return null
    }
    // Without `CLONE_METHOD` in the Secret this clone has not begun, so an existing volume of the first pod has the data of an earlier cluster.
    const claim = claimOf(manifest.name, 0)
    if (!('CLONE_METHOD' in existing) && (await readObject(scope, 'PersistentVolumeClaim', claim)))
      return `spec.clone needs new volumes, and ${claim} is there already: remove the section to go on with its data, clone under another name, or delete the old claims with their data`
    const variables = await cloneVariables(cluster, clone)
    if (typeof variables === 'string') return variables
    // The recovery target is new or has changed, and may lie in WAL that the source has not archived yet.
    if (Object.keys(variables).some((key) => key.startsWith('CLONE_TARGET_') && variables[key] !== existing[key]))
      await archiveWal(cluster, variables['CLONE_SCOPE'] ?? '')
    // `BACKUP_TAKE_OVER` is the time by which the repository's former cluster should have stopped. Later reconciles do not move it forward, because
    // a former cluster that still archives after that time must keep its repository.
    const goneAt = existing['BACKUP_TAKE_OVER'] ?? new Date(clock.wallMs() + LAST_WAL_MS).toISOString()
    const takeOver = (await replacesBackedUpCluster(cluster, clone)) ? { BACKUP_TAKE_OVER: goneAt } : {}
    const writer = (await endedWriter(cluster, predecessor)) ?? existing['BACKUP_ENDED_WRITER']
    const secretData = { ...variables, ...takeOver, ...(writer === undefined ? {} : { BACKUP_ENDED_WRITER: writer }) }
    await writeSecret(scope, { name, labels: labelsOf(manifest, settings) }, secretData)
    return null
  } catch (error) {
    return errorText(error)
  }
}

/** The pods of a deleted cluster may still be archiving their last WAL. */
const LAST_WAL_MS = 90_000

/**
 * Whether the Backup shows that this cluster's repository belonged to an earlier cluster of the same namespace and name. The earlier cluster must
 * have been deleted, because this one has its name and no data.
 */
async function replacesBackedUpCluster(cluster: NewCluster, clone: CloneSpec): Promise<boolean> {
  const { scope, manifest } = cluster
  if (clone.kind !== 'backup') return false
  const former = await readData(scope, 'Secret', repositorySecretOf(clone.backup))
  return former['SCOPE'] === manifest.name && isOwnRepository(cluster, former)
}

/**
 * Returns the last timeline and backup of the deleted cluster of this name, if that cluster wrote to the repository which the new one will use. The
 * agent compares them with its backup repository (src/backup/core/writers.ts). A match can shorten the wait before the agent takes that repository
 * over, but is never a permission to do so.
 */
async function endedWriter(cluster: NewCluster, predecessor: Predecessor | null): Promise<string | null> {
  if (!predecessor) return null
  // EKS adds this variable to a pod but not to its template, so the same repository would seem to have two addresses.
  const { AWS_STS_REGIONAL_ENDPOINTS: _added, ...repository } = await readRepositoryVariables(
    cluster.scope,
    predecessor.pod,
  )
  return (await isOwnRepository(cluster, repository)) ? `${predecessor.timeline} ${predecessor.backup}` : null
}

/** Whether these variables locate the repository to which the new cluster will write its own backups. */
async function isOwnRepository({ scope, manifest, settings }: NewCluster, former: Texts): Promise<boolean> {
  const own = await readRepositoryVariables(scope, wantedTemplate(manifest, settings))
  return addressOf(own) === addressOf(former)
}

/** A standby cluster has the roles of its source. If the source is a cluster in this namespace, the standby gets copies of its Secrets. */
async function sharePasswords({ scope, manifest, settings }: NewCluster, host: string): Promise<void> {
  const [source = '', namespace = scope.namespace] = host.split('.')
  const sourceCluster =
    namespace === scope.namespace && source !== '' ? await readObject(scope, 'postgresql', source) : null
  if (!sourceCluster) return
  const systemUsers = [settings.super_username, settings.replication_username]
  for (const user of [...systemUsers, ...usersOf(manifest.spec).keys()]) {
    const name = secretOf(manifest, user, settings)
    // A user that has a Secret already, under the usual name or under one that the manifest gives, keeps it.
    const givenName = manifest.spec.userSecrets.get(user)?.name
    if ((await readObject(scope, 'Secret', name)) || (givenName && (await readObject(scope, 'Secret', givenName))))
      continue
    // The source may keep the password in a Secret that its manifest names. That one is used only if its annotation says that it is this user's.
    const named = sourceCluster.spec?.userSecrets?.[user]?.name ?? ''
    const owner = named && annotationOf(await readObject(scope, 'Secret', named), USER_ANNOTATION)
    const from = owner === user ? named : secretOf({ name: source }, user, settings)
    const data = withoutConnection(await readData(scope, 'Secret', from))
    if ('password' in data) await writeSecret(scope, { name, labels: labelsOf(manifest, settings) }, data)
    else if (systemUsers.includes(user))
      throw new Error(`spec.standby.standby_host is ${host}, which has no Secrets yet`)
  }
}

/**
 * Makes the source archive its current WAL, which may hold the recovery target. Failures are ignored, because a source that is gone or broken must
 * not delay the restore.
 */
async function archiveWal({ scope, settings }: NewCluster, name: string): Promise<void> {
  const source = await readObject(scope, 'postgresql', name)
  const leader = source && (await findLeader(scope, source, settings))
  await leader?.agent
    .orderBackup({ work: 'archive' }, { signal: scope.budget.signal, timeoutMs: ARCHIVE_MS })
    .catch(() => null)
}

const ARCHIVE_MS = 30_000

/** @returns the variables, or a text that says what stands in the way */
async function cloneVariables(cluster: NewCluster, clone: CloneSpec): Promise<Texts | string> {
  if (clone.kind === 'backup') return fromBackup(cluster, clone)
  const { scope, manifest } = cluster
  const source = clone.cluster === manifest.name ? null : await readObject(scope, 'postgresql', clone.cluster)
  return clone.kind === 'server' ? fromServer(cluster, clone.cluster, source) : fromArchive(cluster, clone, source)
}

/** The variables for a pg_basebackup of a running cluster, or a text that says what stands in the way. */
async function fromServer(
  { scope, manifest, settings }: NewCluster,
  name: string,
  source: Cluster | null,
): Promise<Texts | string> {
  const user = settings.replication_username
  const { password } = await readData(scope, 'Secret', secretOf({ name }, user, settings))
  if (!source || password === undefined)
    return `spec.clone.cluster is ${name}: expected another cluster that runs in this namespace`
  return (
    versionMismatch(manifest, source.status?.majorVersion ?? '') ?? {
      CLONE_METHOD: 'CLONE_WITH_BASEBACKUP',
      CLONE_SCOPE: name,
      CLONE_HOST: name,
      CLONE_USER: user,
      CLONE_PASSWORD: password,
    }
  )
}

/**
 * The variables for a restore from a cluster's backup repository, or a text that says what stands in the way.
 * @param source `null` if that cluster was deleted
 */
async function fromArchive(
  { scope, manifest, settings }: NewCluster,
  { cluster, target, overrides }: Extract<CloneSpec, { kind: 'archive' }>,
  source: Cluster | null,
): Promise<Texts | string> {
  // For a deleted source, the operator assumes the repository that this manifest would have under the source's name.
  const set = source && (await readObject(scope, 'StatefulSet', cluster))
  const template = set?.spec?.template ?? wantedTemplate({ ...manifest, name: cluster }, settings)
  const repository = withOverrides(await readRepositoryVariables(scope, template), overrides)
  const isInEnvironment = manifest.spec.pod.env.some((entry) => entry.name.startsWith('CLONE_'))
  if (!hasAddress(repository) && !isInEnvironment)
    return `spec.clone.cluster is ${cluster}, and no place of its backups is known: set spec.clone.backup or spec.clone.s3_wal_path`
  // The assumed path ends in the new cluster's own UID, under which the source has stored nothing.
  if (repository['WAL_BUCKET_SCOPE_SUFFIX'] === `/${manifest.uid}` && !('WALG_S3_PREFIX' in repository))
    return `spec.clone.uid is missing: the path of the backups has the metadata.uid that ${cluster} had`
  // `spec.clone` may name another repository, which the source's status does not describe.
  const describedSource = Object.keys(overrides).length === 0 ? source : null
  return (
    versionMismatch(manifest, describedSource?.status?.majorVersion ?? '') ??
    whyTargetIsTooEarly(target, describedSource?.status?.backup?.restorableFrom ?? '') ??
    missingVolume(repository, wantedTemplate(manifest, settings)) ??
    restoreVariables(repository, target)
  )
}

/** The variables for a restore of a completed Backup, whose Secret locates its repository, or a text that says what stands in the way. */
async function fromBackup(
  { scope, manifest, settings }: NewCluster,
  { backup: name, target }: Extract<CloneSpec, { kind: 'backup' }>,
): Promise<Texts | string> {
  const backup = await readObject(scope, 'Backup', name)
  if (!backup) return `spec.clone.backup is ${name}: there is no such Backup in this namespace`
  if (phaseOf(backup) !== 'Completed')
    return `spec.clone.backup is ${name}, which is ${phaseOf(backup)}: expected a Backup that is Completed`
  const repository = await readData(scope, 'Secret', repositorySecretOf(name))
  if (!('SCOPE' in repository))
    return `spec.clone.backup is ${name}, and its Secret ${repositorySecretOf(name)} is missing`
  return (
    versionMismatch(manifest, backup.status?.version ?? '') ??
    whyTargetIsTooEarly(target, backup.status?.finishedAt ?? '') ??
    missingVolume(repository, wantedTemplate(manifest, settings)) ??
    restoreVariables(repository, target, backup.status?.label ?? '')
  )
}

function wantedTemplate(manifest: Manifest, settings: Settings): PodTemplate | undefined {
  return statefulSet(manifest, settings, { replicas: 0, firstConfiguration: '' }).spec?.template
}

/**
 * Returns an error text if the manifest asks for another major version than the clone's source has.
 * @param version the source's major version, or empty if it is not known
 */
function versionMismatch({ spec }: Manifest, version: string): string | null {
  if (version === '' || version === spec.version) return null
  return `spec.postgresql.version is ${spec.version}: expected ${version}, the version of the data that are cloned`
}

function whyTargetIsTooEarly({ CLONE_TARGET_TIME: timestamp = '' }: Texts, first: string): string | null {
  const [wantedMs, firstMs] = [momentMs(timestamp), momentMs(first)]
  if (wantedMs === null || firstMs === null || wantedMs > firstMs) return null
  return `spec.clone.timestamp is ${timestamp}: expected a time after ${first}, when the backup was finished`
}

/** Returns an error text if the repository's variables name a path that no volume of the new pods provides. */
function missingVolume(repository: Texts, template: PodTemplate | undefined): string | null {
  const mounts = template?.spec?.containers[0]?.volumeMounts?.map(({ mountPath }) => mountPath)
  const path = unmountedPath(repository, mounts ?? [])
  return path === undefined
    ? null
    : `spec.additionalVolumes has no volume for ${path}, which is needed to read the backups`
}
