/**
 * Reads `spec.backup`. It becomes the variables and volumes that the image reads, so clones and Backups find the repository in the same way as for a
 * cluster that sets those variables itself.
 */
import type { Json, JsonObject } from '../../../cluster/text/json.ts'
import type { AdditionalVolume, WrittenSpec } from '../kinds/cluster.ts'
import { withoutUnset } from '../kinds/field.ts'
import type { EnvVar } from '../kinds/parts.ts'
import { fromSecret } from '../kubernetes.ts'

type WrittenBackup = NonNullable<WrittenSpec['backup']>

export interface SecretKey {
  /** The path of the manifest's field that names the Secret, such as `spec.backup.s3.accessKeyId`. */
  readonly field: string
  readonly name: string
  readonly key: string
  /** The environment variable that gets the value, or `null` if the pods get it as a file. */
  readonly variable: string | null
}

export interface BackupParts {
  readonly env: readonly EnvVar[]
  readonly volume: AdditionalVolume | null
  readonly secrets: readonly SecretKey[]
  /** The PersistentVolumeClaim that holds the backups, or `null` if they are in an object storage. */
  readonly claim: string | null
  /** This goes into the dynamic configuration, so that a change replaces no pod. */
  readonly plan: JsonObject
}

const VOLUME = 'backup-repository'
const REPOSITORY_FOLDER = '/backups'
const FILES_FOLDER = '/etc/backup-repository'

export function backupPartsOf(backup: WrittenBackup): BackupParts {
  const { tool = 'pgbackrest', keepFull = 5, schedule = 'daily 01:00', takeOver, fromStandby, s3, gcs, azure } = backup
  // WAL-G needs an archive for each major version.
  const path = backup.path ?? `$(POD_NAMESPACE)/$(SCOPE)${tool === 'wal-g' ? '/{major}' : ''}`
  // The variables have WAL-G's names, whichever tool is used.
  const variables = withoutUnset({
    BACKUP_TOOL: tool,
    BACKUP_NUM_TO_RETAIN: String(keepFull),
    WALG_S3_PREFIX: s3 && `s3://${s3.bucket}/${path}`,
    AWS_REGION: s3 && (s3.region ?? 'us-east-1'),
    AWS_ENDPOINT: s3?.endpoint,
    WALG_S3_CA_CERT_FILE: s3?.ca && `${FILES_FOLDER}/ca.crt`,
    WALG_GS_PREFIX: gcs && `gs://${gcs.bucket}/${path}`,
    GOOGLE_APPLICATION_CREDENTIALS: gcs?.credentials && `${FILES_FOLDER}/key.json`,
    WALG_AZ_PREFIX: azure && `azure://${azure.container}/${path}`,
    AZURE_STORAGE_ACCOUNT: azure?.account,
    WALG_FILE_PREFIX: backup.volume && `${REPOSITORY_FOLDER}/${path}`,
  })
  const references = [
    ['s3.accessKeyId', s3?.accessKeyId, 'AWS_ACCESS_KEY_ID'],
    ['s3.secretAccessKey', s3?.secretAccessKey, 'AWS_SECRET_ACCESS_KEY'],
    ['s3.ca', s3?.ca, null],
    ['gcs.credentials', gcs?.credentials, null],
    ['azure.accessKey', azure?.accessKey, 'AZURE_STORAGE_ACCESS_KEY'],
    ['azure.sasToken', azure?.sasToken, 'AZURE_STORAGE_SAS_TOKEN'],
    ['encryptionKey', backup.encryptionKey, 'WALG_LIBSODIUM_KEY'],
  ] as const
  const secrets = references.flatMap(([field, key, variable]) =>
    key ? [{ field: `spec.backup.${field}`, ...key, variable }] : [],
  )
  return {
    env: [
      ...Object.entries(variables).map(([name, value]) => ({ name, value })),
      ...secrets.flatMap(({ variable, name, key }) => (variable ? [{ name: variable, ...fromSecret(name, key) }] : [])),
    ],
    volume: volumeOf(backup),
    secrets,
    claim: backup.volume?.claimName ?? null,
    plan: withoutUnset<Json>({ full: schedule, take_over: takeOver, from_standby: fromStandby || undefined }),
  }
}

/** Mounts the repository itself, or the key of a Secret that the backup tool reads only from a file. */
function volumeOf({ volume, s3, gcs }: WrittenBackup): AdditionalVolume | null {
  if (volume) return { name: VOLUME, mountPath: REPOSITORY_FOLDER, volumeSource: { persistentVolumeClaim: volume } }
  const file = s3?.ca ?? gcs?.credentials
  if (!file) return null
  const secret = { secretName: file.name, items: [{ key: file.key, path: s3 ? 'ca.crt' : 'key.json' }] }
  return { name: VOLUME, mountPath: FILES_FOLDER, volumeSource: { secret } }
}

/**
 * Checks the value of a Secret's key that `spec.backup` refers to. A value that becomes a variable must have no line break.
 * @param value it is empty if the Secret lacks the key
 * @returns why no pod could use the value, in a text that quotes no part of it
 */
export function whySecretValueIsUnusable({ field, name, key, variable }: SecretKey, value: string): string | null {
  if (value === '') return `${field}: the Secret ${name} has no value for the key ${key}`
  if (variable === null || !/[\r\n\0]/.test(value)) return null
  return `${field}: the key ${key} of the Secret ${name} has a line break: expected one line, without one at its end`
}
