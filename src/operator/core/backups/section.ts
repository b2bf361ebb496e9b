/**
 * Reads `spec.backup`. It becomes the variables and volumes that the image reads, so clones and Backups find the repository in the same way as for a
 * cluster that sets those variables itself.
 */
import {
  BACKUP_TOOLS,
  parseSchedule,
  parseTakeOver,
  SCHEDULE_FORMS,
  TAKE_OVER_FORM,
} from '../../../cluster/settings/backup-plan.ts'
import { isObject, type JsonObject } from '../../../cluster/text/json.ts'
import { shortForm } from '../../../cluster/text/values.ts'
import { listAt, mapAt, textAt } from '../fields.ts'
import type { BackupNeeds, ClusterSpec, Manifest, SecretKey } from '../manifest/manifest.ts'
import type { FieldReader } from '../manifest/reader.ts'
import { isRepositoryAddressVariable } from '../origin/place.ts'

/**
 * What one kind of storage (S3, GCS, Azure or a volume) adds to the pod. `secrets` are the keys of Secrets that it needs, and `claim` is its
 * PersistentVolumeClaim, if any.
 */
interface Storage extends BackupNeeds {
  readonly variables: Readonly<Record<string, string | undefined>>
  /** This has the form of an entry of `spec.additionalVolumes`. */
  readonly volume: JsonObject | null
}

export const BACKUP_PATTERNS = {
  name: /^[a-z0-9]([-.a-z0-9]{0,251}[a-z0-9])?$/,
  key: /^[-.\w]{1,253}$/,
  word: /^\w[-.\w]{0,221}$/,
  endpoint: /^https?:\/\/\w[-.\w]{0,252}(:\d{1,5})?\/?$/,
  path: /^([-.\w/]|\{major\}|\$\((SCOPE|POD_NAMESPACE)\)){1,500}$/,
} as const
/** The bounds and the default (`usual`) of `spec.backup.keepFull`, the number of full backups to keep. */
export const KEEP_FULL = { least: 1, usual: 5, most: 9999 } as const

const DEFAULT_SCHEDULE = 'daily 01:00'
const VOLUME = 'backup-repository'
const REPOSITORY_FOLDER = '/backups'
const FILES_FOLDER = '/etc/backup-repository'
/** The image reads the files of this volume again when they change, and prefers them to the variables of the same names. */
const KEYS_VOLUME = { name: 'backup-keys', mountPath: '/etc/backup-keys' } as const
const NO_STORAGE: Storage = { variables: {}, secrets: [], claim: null, volume: null }

function requiredText(part: FieldReader, key: string, form: RegExp, expected: string): string {
  if (!part.has(key)) part.addProblem(key, 'is missing')
  return part.text(key, form, expected) ?? ''
}

/** Reads a reference to a key of a Secret; the list is empty without that field. `variable` gets the value, and is `null` for a mounted file. */
function secretKey(part: FieldReader, field: string, variable: string | null): readonly SecretKey[] {
  if (!part.has(field)) return []
  const reference = part.part(field)
  const name = requiredText(reference, 'name', BACKUP_PATTERNS.name, 'the name of a Secret')
  return [
    {
      field: reference.path,
      name,
      key: requiredText(reference, 'key', BACKUP_PATTERNS.key, 'a key of that Secret'),
      variable,
    },
  ]
}

const bucketOf = (part: FieldReader, key = 'bucket'): string =>
  requiredText(part, key, BACKUP_PATTERNS.word, 'a name without a path or s3://')

/** Mounts one key of a Secret as a file, for a setting that the backup tool reads only from a file. */
function withFile(storage: Storage, key: SecretKey | undefined, variable: string, file: string): Storage {
  if (!key) return storage
  const secret = { secretName: key.name, items: [{ key: key.key, path: file }] }
  return {
    ...storage,
    variables: { ...storage.variables, [variable]: `${FILES_FOLDER}/${file}` },
    secrets: [...storage.secrets, key],
    volume: { name: VOLUME, mountPath: FILES_FOLDER, volumeSource: { secret } },
  }
}

function readS3(s3: FieldReader, path: string): Storage {
  const secrets = [
    ...secretKey(s3, 'accessKeyId', 'AWS_ACCESS_KEY_ID'),
    ...secretKey(s3, 'secretAccessKey', 'AWS_SECRET_ACCESS_KEY'),
  ]
  if (secrets.length === 1) s3.addProblem('', 'needs both accessKeyId and secretAccessKey, or neither')
  if (!s3.has('region') && !s3.has('endpoint')) s3.addProblem('', 'needs a region or an endpoint')
  const variables = {
    WALG_S3_PREFIX: `s3://${bucketOf(s3)}/${path}`,
    AWS_REGION: s3.text('region', BACKUP_PATTERNS.word, 'a region such as eu-central-1') ?? 'us-east-1',
    AWS_ENDPOINT: s3.text('endpoint', BACKUP_PATTERNS.endpoint, 'https://HOST or https://HOST:PORT'),
  }
  return withFile({ ...NO_STORAGE, variables, secrets }, secretKey(s3, 'ca', null)[0], 'WALG_S3_CA_CERT_FILE', 'ca.crt')
}

function readGcs(gcs: FieldReader, path: string): Storage {
  const variables = { WALG_GS_PREFIX: `gs://${bucketOf(gcs)}/${path}` }
  const [key] = secretKey(gcs, 'credentials', null)
  return withFile({ ...NO_STORAGE, variables }, key, 'GOOGLE_APPLICATION_CREDENTIALS', 'key.json')
}

function readAzure(azure: FieldReader, path: string): Storage {
  const secrets = [
    ...secretKey(azure, 'accessKey', 'AZURE_STORAGE_ACCESS_KEY'),
    ...secretKey(azure, 'sasToken', 'AZURE_STORAGE_SAS_TOKEN'),
  ]
  if (secrets.length > 1) azure.addProblem('', 'has both accessKey and sasToken: expected at most one')
  const variables = {
    WALG_AZ_PREFIX: `azure://${bucketOf(azure, 'container')}/${path}`,
    AZURE_STORAGE_ACCOUNT: requiredText(azure, 'account', BACKUP_PATTERNS.word, 'the name of a storage account'),
  }
  return { ...NO_STORAGE, variables, secrets }
}

function readVolume(volume: FieldReader, path: string): Storage {
  const claimName = requiredText(volume, 'claimName', BACKUP_PATTERNS.name, 'the name of a PersistentVolumeClaim')
  return {
    variables: { WALG_FILE_PREFIX: `${REPOSITORY_FOLDER}/${path}` },
    secrets: [],
    claim: claimName,
    volume: { name: VOLUME, mountPath: REPOSITORY_FOLDER, volumeSource: { persistentVolumeClaim: { claimName } } },
  }
}

const STORAGES = { s3: readS3, gcs: readGcs, azure: readAzure, volume: readVolume }
export const STORAGE_FIELDS: readonly string[] = Object.keys(STORAGES)

/** Reads the one kind of storage that `spec.backup` names. Its variables have WAL-G's names, whichever tool is used. */
function readStorage(backup: FieldReader, tool: string): Storage {
  // WAL-G needs an archive for each major version.
  const defaultPath = `$(POD_NAMESPACE)/$(SCOPE)${tool === 'wal-g' ? '/{major}' : ''}`
  const path = backup.text('path', BACKUP_PATTERNS.path, 'a path such as prod/$(SCOPE)') ?? defaultPath
  if (path.split('/').some((name) => ['', '.', '..'].includes(name)))
    backup.addProblem('path', `is ${shortForm(path)}: expected no / at either end, and no empty, . or .. part`)
  const named = Object.entries(STORAGES).flatMap(([key, read]) =>
    backup.has(key) ? [read(backup.part(key), path)] : [],
  )
  if (named.length !== 1) backup.addProblem('', `needs exactly one of ${STORAGE_FIELDS.join(', ')}`)
  return named[0] ?? NO_STORAGE
}

/**
 * Refuses variables and volumes that collide with `spec.backup`. With any `WALG_..._PREFIX` or `PGBACKREST_REPO1_PATH` in `spec.env`, the image
 * would have to choose between two repositories. Variables that only tune the tool, such as `PGBACKREST_COMPRESS_TYPE`, may stay.
 */
function refuseConflicts(spec: FieldReader, { pod }: ClusterSpec, names: readonly string[], storage: Storage): void {
  for (const name of pod.env.map((entry) => textAt(entry, 'name')))
    if (isRepositoryAddressVariable(name) || names.includes(name))
      spec.addProblem('env', `has ${name} beside spec.backup: configure backups in one of the two ways`)
  const path = textAt(storage.volume, 'mountPath')
  const collides = (one: JsonObject): boolean =>
    textAt(one, 'name') === VOLUME || textAt(one, 'mountPath').replace(/\/+$/, '') === path
  if (storage.volume && pod.volumes.some(collides))
    spec.addProblem('additionalVolumes', `uses the name ${VOLUME} or the path ${path} of spec.backup`)
}

/**
 * The schedule and `takeOver` go into the dynamic configuration, so that a change replaces no pod. The image applies `BACKUP_SCHEDULE` only to a
 * cluster without a schedule.
 */
function withBackupSchedule(backup: FieldReader, tool: string, dynamic: JsonObject): JsonObject {
  const [schedule, section] = [backup.text('schedule'), mapAt(dynamic, 'backup')]
  if (schedule !== undefined && parseSchedule(schedule) === null)
    backup.addProblem('schedule', `is ${shortForm(schedule)}: expected ${SCHEDULE_FORMS}`)
  if (schedule !== undefined && section['full'] !== undefined)
    backup.addProblem('schedule', 'is set, and so is spec.patroni.dynamicConfig.backup.full: remove one')
  const takeOver = backup.text('takeOver')
  if (takeOver !== undefined && parseTakeOver(takeOver) === null)
    backup.addProblem('takeOver', `is ${shortForm(takeOver)}: expected ${TAKE_OVER_FORM}`)
  const isFromStandby = backup.flag('fromStandby') === true
  if (isFromStandby && tool !== 'wal-g')
    backup.addProblem('fromStandby', "needs the tool wal-g: pgBackRest would have to read the primary's files too")
  const plan = {
    full: schedule ?? DEFAULT_SCHEDULE,
    ...(takeOver === undefined ? {} : { take_over: takeOver }),
    ...(isFromStandby ? { from_standby: true } : {}),
  }
  return { ...dynamic, backup: { ...plan, ...section } }
}

/**
 * Adds what `spec.backup` asks for to the parsed spec.
 * @param read the other fields of the spec, which are parsed already
 */
export function withBackupSection(spec: FieldReader, read: ClusterSpec): ClusterSpec {
  if (!spec.has('backup')) return read
  const backup = spec.part('backup')
  if (!isObject(spec.any('backup'))) return read
  const tool =
    backup.text('tool', new RegExp(`^(${BACKUP_TOOLS.join('|')})$`), BACKUP_TOOLS.join(' or ')) ?? 'pgbackrest'
  const storage = readStorage(backup, tool)
  const secrets = [...storage.secrets, ...secretKey(backup, 'encryptionKey', 'WALG_LIBSODIUM_KEY')]
  const keepFull = backup.number('keepFull', KEEP_FULL.least, KEEP_FULL.most) ?? KEEP_FULL.usual
  const variables = { BACKUP_TOOL: tool, BACKUP_NUM_TO_RETAIN: String(keepFull), ...storage.variables }
  const env = [
    ...Object.entries(variables).flatMap(([name, value]) => (value === undefined ? [] : [{ name, value }])),
    ...secrets.flatMap(({ variable, name, key }) =>
      variable === null ? [] : [{ name: variable, valueFrom: { secretKeyRef: { name, key } } }],
    ),
  ]
  const dynamic = withBackupSchedule(backup, tool, read.patroni.dynamic)
  refuseConflicts(spec, read, ['BACKUP_SCHEDULE', ...env.map(({ name }) => name)], storage)
  // An unknown key is an error. If it were only ignored, a misspelt `encryptionKey` would give backups in clear text.
  for (const path of backup.unread()) backup.addProblem(path.slice(backup.path.length + 1), 'is not a known field')
  return {
    ...read,
    backup: { secrets, claim: storage.claim },
    patroni: { ...read.patroni, dynamic },
    pod: {
      ...read.pod,
      env: [...env, ...read.pod.env],
      volumes: [...read.pod.volumes, ...(storage.volume ? [storage.volume] : [])],
    },
  }
}

/**
 * Mounts the storage credentials as a volume, through which a corrected Secret reaches running pods. Pods that have the credentials only as
 * variables get the volume with their next image, so that an upgrade of the operator replaces no pod.
 * @param before the current pod template, or a pod
 */
export function withKeysVolume(manifest: Manifest, image: string, before: JsonObject | undefined): Manifest {
  const { backup, pod } = manifest.spec
  const keys = backup?.secrets.filter(({ variable }) => variable !== null) ?? []
  const [container] = listAt(before, 'spec', 'containers')
  const has = (list: string, name: string | null): boolean =>
    listAt(container, list).some((one) => textAt(one, 'name') === name)
  // The pods already have this image and all the variables, so the volume would be the only reason to replace them.
  const wouldReplacePods =
    textAt(container, 'image') === image &&
    keys.every(({ variable }) => has('env', variable)) &&
    !has('volumeMounts', KEYS_VOLUME.name)
  // One of the user's own volumes has that name or path.
  const isTaken = pod.volumes.some(
    ({ name, mountPath }) => name === KEYS_VOLUME.name || mountPath === KEYS_VOLUME.mountPath,
  )
  if (keys.length === 0 || wouldReplacePods || isTaken) return manifest
  const sources = keys.map(({ name, key, variable }) => ({ secret: { name, items: [{ key, path: variable }] } }))
  const volumes = [...pod.volumes, { ...KEYS_VOLUME, volumeSource: { projected: { sources } } }]
  return { ...manifest, spec: { ...manifest.spec, pod: { ...pod, volumes } } }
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
