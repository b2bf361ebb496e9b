// Reads `spec.clone`, and builds the `CLONE_…` variables from which the image restores a new cluster's first data.

import type { WrittenSpec } from '../kinds/cluster.ts'
import { withoutUnset } from '../kinds/field.ts'
import type { Texts } from '../kinds/parts.ts'
import { withoutAddress } from './repository.ts'

/** Says where the first data of a cluster come from. The source cluster or Backup is in the same namespace. */
export type CloneSpec =
  /** A copy of a running cluster. */
  | { readonly kind: 'server'; readonly cluster: string }
  /** A restore from a cluster's backup repository. */
  | { readonly kind: 'archive'; readonly cluster: string; readonly target: Texts; readonly overrides: Texts }
  /** A restore of a Backup. `target` has the image's variable for the recovery target. Without one, recovery stops at the end of the backup. */
  | { readonly kind: 'backup'; readonly backup: string; readonly target: Texts }

/**
 * This Secret holds the `CLONE_...` variables until the cluster has its data. Every pod names it as optional, so correcting or removing
 * `spec.clone` replaces no pod.
 */
export const originSecretOf = (cluster: string): string => `${cluster}.origin.operator.matriarch`

/** A cluster with a recovery target is restored from its backups, and one without is copied while it runs. */
export function cloneSpecOf(written: WrittenSpec['clone'] = {}): CloneSpec | null {
  const { cluster, backup, timestamp, lsn, restorePoint, uid } = written
  const target = withoutUnset({ CLONE_TARGET_TIME: timestamp, CLONE_TARGET_LSN: lsn, CLONE_TARGET_NAME: restorePoint })
  if (backup !== undefined) return { kind: 'backup', backup, target }
  if (cluster === undefined) return null
  const overrides = withoutUnset({
    WAL_BUCKET_SCOPE_SUFFIX: uid && `/${uid}`,
    WALG_S3_PREFIX: written.s3_wal_path,
    AWS_ENDPOINT: written.s3_endpoint || undefined,
    AWS_ACCESS_KEY_ID: written.s3_access_key_id || undefined,
    AWS_SECRET_ACCESS_KEY: written.s3_secret_access_key || undefined,
    AWS_S3_FORCE_PATH_STYLE: written.s3_force_path_style?.toString(),
  })
  return Object.keys(target).length === 0
    ? { kind: 'server', cluster }
    : { kind: 'archive', cluster, target, overrides }
}

/**
 * Overrides the repository variables that were found with those that the manifest gives. A given S3 path replaces every found variable of the
 * repository's address.
 */
export function withOverrides(found: Texts, overrides: Texts): Texts {
  return { ...('WALG_S3_PREFIX' in overrides ? withoutAddress(found) : found), ...overrides }
}

/** Builds the variables that make the image restore from a repository, up to a target or to the end of the backup `label`. */
export function restoreVariables(repository: Texts, target: Texts, label: string | null = null): Texts {
  // The image finds the best backup for a time or an LSN by itself. It cannot know which backup precedes a restore point, so it then needs the
  // label.
  const isLabelNeeded = label !== null && !('CLONE_TARGET_TIME' in target || 'CLONE_TARGET_LSN' in target)
  return {
    ...Object.fromEntries(Object.entries(repository).map(([name, value]) => [`CLONE_${name}`, value])),
    CLONE_METHOD: 'CLONE_WITH_WALE',
    ...target,
    ...(isLabelNeeded ? { CLONE_BACKUP_NAME: label } : {}),
  }
}
