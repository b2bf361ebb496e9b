/*
 * Reads `spec.clone`, and builds the `CLONE_…` variables from which the image restores a new cluster's first data. A `place` is the set of variables
 * that locate a backup repository.
 */
import { LSN_FORM, RESTORE_POINT_FORM } from '../../../cluster/wal/recovery-target.ts'
import type { FieldReader } from '../manifest/reader.ts'
import { momentMs } from '../moments.ts'
import { type Variables, withoutAddress } from './place.ts'

/** Says where the first data of a cluster come from. The source cluster or Backup is in the same namespace. */
export type CloneSpec =
  /** A copy of a running cluster. */
  | { readonly kind: 'server'; readonly cluster: string }
  /** A restore from a cluster's backup repository. `given` has the repository variables that `spec.clone` itself sets. */
  | { readonly kind: 'archive'; readonly cluster: string; readonly target: Variables; readonly given: Variables }
  /** A restore of a Backup. `target` has the image's variable for the recovery target. Without one, recovery stops at the end of the backup. */
  | { readonly kind: 'backup'; readonly backup: string; readonly target: Variables }

/**
 * This Secret holds the `CLONE_...` variables until the cluster has its data. Every pod names it as optional, so correcting or removing
 * `spec.clone` replaces no pod.
 */
export const originSecretOf = (cluster: string): string => `${cluster}.origin.operator.matriarch`

const FIELDS = [
  'cluster',
  'backup',
  'timestamp',
  'lsn',
  'restorePoint',
  'uid',
  's3_wal_path',
  's3_endpoint',
  's3_access_key_id',
  's3_secret_access_key',
  's3_force_path_style',
]
const NAME = /^[a-z0-9][-.a-z0-9]{0,199}$/
const TIME = /^\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d(\.\d{1,6})?(Z|[+-]\d\d(:\d\d)?)$/

/**
 * Returns `null` without a `spec.clone`, or if it names no source. Mistakes are recorded as problems of the manifest. A cluster with a recovery
 * target is restored from its backups, and one without is copied while it runs.
 */
export function readClone(spec: FieldReader): CloneSpec | null {
  const keys = Object.keys(spec.map('clone') ?? {})
  if (keys.length === 0) return null
  const clone = spec.part('clone')
  // An unknown key is an error, because ignoring a misspelt `timestamp` would make a clone with other data.
  for (const key of keys) if (!FIELDS.includes(key)) clone.addProblem(key, `is unknown: expected ${FIELDS.join(', ')}`)
  const cluster = clone.text('cluster', NAME, 'the name of a cluster')
  const backup = clone.text('backup', NAME, 'the name of a Backup')
  const timestamp = clone.text('timestamp', TIME, 'a time with its zone, such as 2026-12-17T17:21:30+00:00') ?? null
  if (timestamp !== null && momentMs(timestamp) === null)
    clone.addProblem('timestamp', `is ${timestamp}: there is no such time`)
  if (clone.has('cluster') === clone.has('backup')) clone.addProblem('', 'needs either cluster or backup')
  const target = withoutEmpty({
    CLONE_TARGET_TIME: timestamp ?? undefined,
    CLONE_TARGET_LSN: clone.text('lsn', LSN_FORM.form, LSN_FORM.expected),
    CLONE_TARGET_NAME: clone.text('restorePoint', RESTORE_POINT_FORM.form, RESTORE_POINT_FORM.expected),
  })
  const targets = Object.keys(target).length
  if (targets > 1) clone.addProblem('', 'has more than one of timestamp, lsn and restorePoint')
  if (backup !== undefined) return { kind: 'backup', backup, target }
  if (cluster === undefined) return null
  return targets === 0 ? { kind: 'server', cluster } : { kind: 'archive', cluster, target, given: readPlace(clone) }
}

function readPlace(clone: FieldReader): Variables {
  const uid = clone.text('uid', /^[-0-9a-f]{36}$/, 'the metadata.uid of the source')
  const given = {
    WAL_BUCKET_SCOPE_SUFFIX: uid && `/${uid}`,
    WALG_S3_PREFIX: clone.text('s3_wal_path', /^s3:\/\/\S+$/, 's3://BUCKET/PATH'),
    AWS_ENDPOINT: clone.text('s3_endpoint'),
    AWS_ACCESS_KEY_ID: clone.text('s3_access_key_id'),
    AWS_SECRET_ACCESS_KEY: clone.text('s3_secret_access_key'),
    AWS_S3_FORCE_PATH_STYLE: clone.flag('s3_force_path_style')?.toString(),
  }
  return withoutEmpty(given)
}

function withoutEmpty(given: Readonly<Record<string, string | undefined>>): Variables {
  return Object.fromEntries(Object.entries(given).flatMap(([name, value]) => (value ? [[name, value]] : [])))
}

/**
 * Overrides the repository variables that were found with those that the manifest gives. A given S3 path replaces every found variable of the
 * repository's address.
 */
export function withGiven(found: Variables, given: Variables): Variables {
  return { ...('WALG_S3_PREFIX' in given ? withoutAddress(found) : found), ...given }
}

/** Builds the variables that make the image restore from a repository, up to a target or to the end of the backup `label`. */
export function restoreVariables(place: Variables, target: Variables, label: string | null = null): Variables {
  // The image finds the best backup for a time or an LSN by itself. It cannot know which backup precedes a restore point, so it then needs the
  // label.
  const isLabelNeeded = label !== null && !('CLONE_TARGET_TIME' in target || 'CLONE_TARGET_LSN' in target)
  return {
    ...Object.fromEntries(Object.entries(place).map(([name, value]) => [`CLONE_${name}`, value])),
    CLONE_METHOD: 'CLONE_WITH_WALE',
    ...target,
    ...(isLabelNeeded ? { CLONE_BACKUP_NAME: label } : {}),
  }
}
