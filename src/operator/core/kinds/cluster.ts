// The `spec` of the kind `postgresql` as users write it, with the field names of Zalando's postgres-operator.

import * as v from 'valibot'
import { ROLE_FLAGS, type RoleFlag } from '../../../cluster/provisioning/roles.ts'
import {
  BACKUP_TOOLS,
  parseSchedule,
  parseTakeOver,
  SCHEDULE_FORMS,
  TAKE_OVER_FORM,
} from '../../../cluster/settings/backup-plan.ts'
import { isObject, type Json } from '../../../cluster/text/json.ts'
import { type Output, orNull, type Schema } from '../../../cluster/text/schema.ts'
import { shortForm, textForm } from '../../../cluster/text/values.ts'
import { LSN_FORM, RESTORE_POINT_FORM } from '../../../cluster/wal/recovery-target.ts'
import { amountOf } from '../manifest/quantity.ts'
import { WINDOW } from '../manifest/windows.ts'
import { momentMs } from '../moments.ts'
import {
  ANY_MAP,
  asMap,
  converted,
  count,
  type Findings,
  flag,
  flagOr,
  inCrd,
  listOfMaps,
  looseTextMap,
  mapValues,
  matching,
  named,
  nameLike,
  oneOf,
  orEmpty,
  passed,
  plainText,
  section,
  short,
  text,
  textLike,
  textMap,
  texts,
  textsLike,
  unlisted,
  withRules,
} from './field.ts'
import type {
  Container,
  EnvFromSource,
  EnvVar,
  LabelSelector,
  NodeAffinity,
  Probe,
  Toleration,
  TopologySpreadConstraint,
  Volume,
} from './parts.ts'

/** Kubernetes labels each pod with the name and a suffix of up to 11 characters, and a label's value has at most 63. */
export const NAME_MAX = 52
export const CLUSTER_NAME = /^[a-z]([-a-z0-9]*[a-z0-9])?$/
export const NAMESPACE_NAME = /^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$/
/** PostgreSQL's highest `max_connections`. */
const CONNECTIONS_MAX = 262_143

const USER_NAME = /^(?=.{1,63}$)[a-z0-9]([-_a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-_a-z0-9]*[a-z0-9])?)*$/
const SECRET_NAME = /^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$/
const OBJECT_NAME = /^[a-z0-9]([-.a-z0-9]{0,251}[a-z0-9])?$/
const databaseName = textLike(/^[^\0]{1,63}$/, 'the name of a database')

function keyOf(kind: string, name: RegExp): Schema<{ name: string; key: string }> {
  const key = textLike(/^[-.\w]{1,253}$/, `a key of that ${kind}`)
  return section({ name: textLike(name, `the name of a ${kind}`), key }, 'name', 'key')
}

const size = (example: string): Schema<string> =>
  short(matching(/^(\d+(e\d+)?|\d+(\.\d+)?(e\d+)?[EPTGMK]i?)$/, `a size such as ${example}`))
const AMOUNTS = section({
  cpu: short(matching(/^(\d+m|\d+(\.\d{1,3})?)$/, 'an amount such as 500m or 2')),
  memory: size('2Gi'),
  ...unlisted({ 'hugepages-2Mi': size('2Gi'), 'hugepages-1Gi': size('2Gi') }),
})
const RESOURCES = section({ requests: AMOUNTS, limits: AMOUNTS })

const CLAIM = {
  size: size('10Gi'),
  storageClass: text,
  maxSize: size('100Gi'),
  growAtPercent: count(50, 95),
  ...unlisted({ selector: passed<LabelSelector>() }),
}

function* growthRules({ size, maxSize, growAtPercent }: WrittenClaim): Findings {
  if (maxSize !== undefined && amountOf(maxSize) < amountOf(size))
    yield ['maxSize', `is ${maxSize}: expected at least the size, ${size}`]
  if (growAtPercent !== undefined && maxSize === undefined) yield ['growAtPercent', 'needs maxSize']
}

const WAL_VOLUME = section(CLAIM, 'size')
export type WrittenClaim = Output<typeof WAL_VOLUME>

export const STORAGE = {
  volume: withRules(section({ ...CLAIM, ...unlisted({ subPath: text, isSubPathExpr: flag }) }, 'size'), growthRules),
  walVolume: withRules(WAL_VOLUME, growthRules),
}

const SECRET_KEY = keyOf('Secret', OBJECT_NAME)
const word = (what = 'a name without a path or s3://'): Schema<string> => matching(/^\w[-.\w]{0,221}$/, what)
const S3 = {
  bucket: word(),
  region: word('a region such as eu-central-1'),
  endpoint: matching(/^https?:\/\/\w[-.\w]{0,252}(:\d{1,5})?\/?$/, 'https://HOST or https://HOST:PORT'),
  accessKeyId: SECRET_KEY,
  secretAccessKey: SECRET_KEY,
  ca: SECRET_KEY,
}
const AZURE = {
  account: word('the name of a storage account'),
  container: word(),
  accessKey: SECRET_KEY,
  sasToken: SECRET_KEY,
}
export const REPOSITORY_KINDS = ['s3', 'gcs', 'azure', 'volume'] as const

const BACKUP = withRules(
  section({
    tool: oneOf(BACKUP_TOOLS),
    schedule: textLike((one) => parseSchedule(one) !== null, SCHEDULE_FORMS),
    keepFull: count(1, 9999),
    path: textLike(/^([-.\w/]|\{major\}|\$\((SCOPE|POD_NAMESPACE)\)){1,500}$/, 'a path such as prod/$(SCOPE)'),
    takeOver: textLike((one) => parseTakeOver(one) !== null, TAKE_OVER_FORM),
    fromStandby: flag,
    encryptionKey: SECRET_KEY,
    s3: section(S3, 'bucket'),
    gcs: section({ bucket: word(), credentials: SECRET_KEY }, 'bucket'),
    azure: section(AZURE, 'account', 'container'),
    volume: section({ claimName: textLike(OBJECT_NAME, 'the name of a PersistentVolumeClaim') }, 'claimName'),
  }),
  function* (backup) {
    const { path, s3, azure, tool, fromStandby } = backup
    if (path?.split('/').some((name) => ['', '.', '..'].includes(name)))
      yield ['path', `is ${shortForm(path)}: expected no / at either end, and no empty, . or .. part`]
    if (!s3?.accessKeyId !== !s3?.secretAccessKey)
      yield ['s3', 'needs both accessKeyId and secretAccessKey, or neither']
    if (s3 && !s3.region && !s3.endpoint) yield ['s3', 'needs a region or an endpoint']
    if (azure?.accessKey && azure.sasToken) yield ['azure', 'has both accessKey and sasToken: expected at most one']
    if (REPOSITORY_KINDS.filter((kind) => backup[kind]).length !== 1)
      yield ['', `needs exactly one of ${REPOSITORY_KINDS.join(', ')}`]
    if (fromStandby && tool !== 'wal-g')
      yield ['fromStandby', "needs the tool wal-g: pgBackRest would have to read the primary's files too"]
  },
)

/** These keys of the dynamic configuration have a field of their own in `spec.patroni`. */
export const DYNAMIC_KEYS = {
  ttl: count(),
  loop_wait: count(),
  retry_timeout: count(),
  maximum_lag_on_failover: count(),
  synchronous_mode_strict: flag,
  synchronous_node_count: count(),
  failsafe_mode: flag,
  slots: passed(),
  ...unlisted({ synchronous_mode: flagOr('quorum') }),
}

const USER_FLAGS = withRules(
  converted((value) => [value ?? []].flat().map((one) => textForm(one as Json).toLowerCase() as RoleFlag)),
  function* (flags) {
    const unknown = flags.find((one) => !ROLE_FLAGS.includes(one))
    const denied = flags.find((one) => flags.includes(`no${one}` as RoleFlag))
    if (unknown !== undefined) yield ['', `has the flag ${unknown}: expected ${ROLE_FLAGS.join(', ')}`]
    else if (denied) yield ['', `has both ${denied} and no${denied}`]
  },
)

const SQL_SOURCES = { configMapKeyRef: keyOf('ConfigMap', SECRET_NAME), secretKeyRef: keyOf('Secret', SECRET_NAME) }
const BOOTSTRAP_SCRIPT = withRules(section({ database: databaseName, ...SQL_SOURCES }, 'database'), (script) =>
  !script.configMapKeyRef === !script.secretKeyRef ? [['', 'needs either configMapKeyRef or secretKeyRef']] : [],
)

/** Names are restricted, because they become parts of the names of Secrets. */
const PREPARED_NAME = /^[a-z][a-z0-9_]*$/
const preparedName = nameLike(PREPARED_NAME, 'is no name: expected lower-case letters, digits and "_"')
const SCHEMA = section({
  defaultRoles: inCrd(flag, { description: 'default true' }),
  defaultUsers: inCrd(flag, { description: 'default false' }),
})

/** An entry of `spec.preparedDatabases` shares these fields with the kind `Database`. */
export const DATABASE_CONTENTS = {
  // Without `nullable`, the API server would drop an entry without a value.
  schemas: named(preparedName, inCrd(orEmpty(SCHEMA), { nullable: true })),
  extensions: withRules(looseTextMap, function* (extensions) {
    for (const [name, schema] of Object.entries(extensions))
      if (!/^[\w-]{1,63}$/.test(name) || !PREPARED_NAME.test(schema))
        yield [name, `is ${schema}: expected the name of an extension with that of a schema`]
  }),
}
const PREPARED_DATABASE = section({
  ...DATABASE_CONTENTS,
  defaultUsers: flag,
  secretNamespace: textLike(/^[-a-z0-9]{0,63}$/, 'the name of a namespace'),
})
export type WrittenDatabase = Output<typeof PREPARED_DATABASE>

/** The operator adds to a sidecar's `env`, `volumeMounts` and `resources`. What has another form there counts as empty. */
export const SIDECAR = v.pipe(
  passed(),
  v.transform((container) => {
    const maps = (value: Json): Json => (Array.isArray(value) ? value.filter(isObject) : [])
    const amounts = (value: Json): Json => mapValues(asMap(value), (one, key) => (key === 'claims' ? one : asMap(one)))
    return mapValues(container, (value, key) =>
      /^(env|volumeMounts)$/.test(key) ? maps(value) : key === 'resources' ? amounts(value) : value,
    ) as unknown as Container
  }),
)

const VARIABLES = withRules(listOfMaps(passed<EnvVar>()), (variables) =>
  variables.every(({ name }) => typeof name === 'string') ? [] : [['', 'has an entry without a name']],
)

const ADDITIONAL_VOLUME = section(
  unlisted({
    name: text,
    mountPath: text,
    subPath: orNull(v.string()),
    isSubPathExpr: converted(Boolean),
    targetContainers: converted<readonly string[]>((names) => (Array.isArray(names) ? names.map(plainText) : [])),
    volumeSource: orNull(passed<Omit<Volume, 'name'>>()),
  }),
)
export type AdditionalVolume = Output<typeof ADDITIONAL_VOLUME>

const POOLER = section({
  numberOfInstances: count(1, 100),
  mode: oneOf(['session', 'transaction']),
  maxDBConnections: count(1),
  user: textLike(
    /^(?!public$|pg_)[a-z][a-z0-9_]{0,61}[a-z0-9]$/,
    'a name for the pooler alone, of lower-case letters, digits and "_"',
  ),
  privilegedUsers: texts,
  schema: text,
  parameters: inCrd(looseTextMap, ANY_MAP),
  resources: RESOURCES,
})

const STANDBY = withRules(
  section({
    standby_host: text,
    standby_port: textLike(/^\d{1,5}$/, 'a port number'),
    standby_primary_slot_name: text,
    s3_wal_path: textLike(/^(s3:\/\/\S+)?$/, 's3://BUCKET/PATH'),
    gs_wal_path: textLike(/^(gs:\/\/\S+)?$/, 'gs://BUCKET/PATH'),
  }),
  function* ({ standby_host, s3_wal_path, gs_wal_path }) {
    if (s3_wal_path && gs_wal_path) yield ['', 'has both s3_wal_path and gs_wal_path']
    if (!standby_host && !s3_wal_path && !gs_wal_path)
      yield ['standby_host', 'is missing, and so are s3_wal_path and gs_wal_path']
  },
)

/** Only a restore from a cluster's repository uses these fields. */
const CLONE_REPOSITORY = {
  uid: textLike(/^[-0-9a-f]{36}$/, 'the metadata.uid of the source'),
  s3_wal_path: textLike(/^s3:\/\/\S+$/, 's3://BUCKET/PATH'),
  s3_endpoint: text,
  s3_access_key_id: text,
  s3_secret_access_key: text,
  s3_force_path_style: flag,
}
const SOURCE_NAME = /^[a-z0-9][-.a-z0-9]{0,199}$/
const TIME = /^\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d(\.\d{1,6})?(Z|[+-]\d\d(:\d\d)?)$/
const CLONE_FIELDS = {
  cluster: textLike(SOURCE_NAME, 'the name of a cluster'),
  backup: textLike(SOURCE_NAME, 'the name of a Backup'),
  timestamp: textLike(TIME, 'a time with its zone, such as 2026-12-17T17:21:30+00:00'),
  lsn: textLike(LSN_FORM.form, LSN_FORM.expected),
  restorePoint: textLike(RESTORE_POINT_FORM.form, RESTORE_POINT_FORM.expected),
  ...CLONE_REPOSITORY,
}

/** Only a clone from an archive uses the fields of a repository. Other clones ignore them, whatever they hold. */
function withoutUnusedRepository(written: unknown): unknown {
  const clone = asMap(written as Json)
  if (clone['cluster'] && (clone['timestamp'] || clone['lsn'] || clone['restorePoint'])) return clone
  return Object.fromEntries(Object.entries(clone).filter(([key]) => !Object.hasOwn(CLONE_REPOSITORY, key)))
}

const CLONE = v.pipe(
  withRules(passed(), function* (written) {
    // Ignoring a misspelt `timestamp` would make a clone with other data.
    for (const key of Object.keys(written))
      if (!Object.hasOwn(CLONE_FIELDS, key)) yield [key, `is unknown: expected ${Object.keys(CLONE_FIELDS).join(', ')}`]
    const sources = ['cluster', 'backup'].filter((key) => (written[key] ?? null) !== null)
    if (Object.keys(written).length > 0 && sources.length !== 1) yield ['', 'needs either cluster or backup']
  }) as Schema,
  converted(withoutUnusedRepository),
  withRules(section(CLONE_FIELDS), function* ({ timestamp, lsn, restorePoint }) {
    if (timestamp && momentMs(timestamp) === null) yield ['timestamp', `is ${timestamp}: there is no such time`]
    if ([timestamp, lsn, restorePoint].filter(Boolean).length > 1)
      yield ['', 'has more than one of timestamp, lsn and restorePoint']
  }),
)

const VERSION = short(oneOf<string>(['12', '13', '14', '15', '16', '17', '18', '19'], 'a major version from 12 to 19'))
const NODE_PORT = count(0, 65_535)
const TLS = { secretName: text, certificateFile: text, privateKeyFile: text, caFile: text, caSecretName: text }
const USER_SECRET = section({ name: textLike(SECRET_NAME, 'the name of a Secret'), database: databaseName })

export const CLUSTER_SPEC = section(
  {
    teamId: text,
    numberOfInstances: count(0, 100),
    dockerImage: text,
    postgresql: section({ version: VERSION, parameters: textMap }, 'version'),
    ...STORAGE,
    backup: BACKUP,
    resources: RESOURCES,
    patroni: section({ initdb: textMap, pg_hba: texts, ...DYNAMIC_KEYS, dynamicConfig: passed() }),
    users: named(
      nameLike(USER_NAME, 'is no name for a user: expected lower-case letters, digits, "-", "_" and "."'),
      inCrd(USER_FLAGS, { type: 'array', nullable: true, items: { type: 'string' } }),
    ),
    userSecrets: named(text, orEmpty(USER_SECRET)),
    databases: textMap,
    databaseObjects: section({
      namespaces: textsLike(NAMESPACE_NAME, 'the name of a namespace'),
      extensions: texts,
      connectionLimit: count(1, CONNECTIONS_MAX),
    }),
    bootstrapSQL: listOfMaps(BOOTSTRAP_SCRIPT),
    maintenanceWindows: inCrd(textsLike(WINDOW, '01:00-06:00 or Sat:22:00-04:00, in UTC'), {
      items: { type: 'string', maxLength: 32, pattern: WINDOW.source },
    }),
    env: VARIABLES,
    envFrom: listOfMaps(passed<EnvFromSource>()),
    sidecars: listOfMaps(SIDECAR),
    initContainers: listOfMaps(passed<Container>()),
    additionalVolumes: listOfMaps(ADDITIONAL_VOLUME),
    tolerations: listOfMaps(passed<Toleration>()),
    topologySpreadConstraints: listOfMaps(passed<TopologySpreadConstraint>()),
    allowedSourceRanges: inCrd(texts, { nullable: true }),
    enableConnectionPooler: flag,
    enableReplicaConnectionPooler: flag,
    connectionPooler: POOLER,
    tls: section(TLS, 'secretName'),
    spiloRunAsUser: count(1),
    platformAssignsUser: flag,
    podAnnotations: textMap,
    podLabels: textMap,
    nodeSelector: textMap,
    imagePullSecrets: withRules(
      listOfMaps(inCrd(section({ name: text }), { required: ['name'] })),
      function* (secrets) {
        for (const { name = '' } of secrets)
          if (!OBJECT_NAME.test(name))
            yield ['', `has the name "${name.slice(0, 80)}": expected that of a Secret, as in {name: registry}`]
      },
    ),
    serviceAnnotations: textMap,
    deletionProtection: flag,
    secureConnections: flag,
    verifyServerCertificates: flag,
    enableLogicalBackup: flag,
    logicalBackupSchedule: text,
    logicalBackupRetention: text,
    monitoring: section({
      exporter: flag,
      exporterImage: text,
      podMonitor: flag,
      podMonitorLabels: textMap,
      logToStdout: flag,
    }),
    ...unlisted({
      preparedDatabases: named(preparedName, orEmpty(PREPARED_DATABASE)),
      usersWithSecretRotation: texts,
      usersWithInPlaceSecretRotation: texts,
      usersIgnoringSecretRotation: texts,
      standby: STANDBY,
      clone: CLONE,
      enableMasterLoadBalancer: flag,
      enableReplicaLoadBalancer: flag,
      enableMasterPoolerLoadBalancer: flag,
      enableReplicaPoolerLoadBalancer: flag,
      enableMasterNodePort: flag,
      enableReplicaNodePort: flag,
      enableMasterPoolerNodePort: flag,
      enableReplicaPoolerNodePort: flag,
      masterNodePort: NODE_PORT,
      replicaNodePort: NODE_PORT,
      masterPoolerNodePort: NODE_PORT,
      replicaPoolerNodePort: NODE_PORT,
      masterServiceAnnotations: textMap,
      replicaServiceAnnotations: textMap,
      // With `node_readiness_label`, a value that is no map counts as none. Without it, the API server judges the value.
      nodeAffinity: v.custom<NodeAffinity>(() => true),
      livenessProbe: passed<Probe>(),
      schedulerName: text,
      podPriorityClassName: text,
      spiloRunAsGroup: count(),
      spiloFSGroup: count(),
      enableShmVolume: flag,
    }),
  },
  'numberOfInstances',
  'postgresql',
  'volume',
)
export type WrittenSpec = Output<typeof CLUSTER_SPEC>
