// The CustomResourceDefinition of the kind `postgresql`, with its OpenAPI schema.

import { BACKUP_TOOLS } from '../../../cluster/settings/backup-plan.ts'
import type { JsonObject } from '../../../cluster/text/json.ts'
import { BACKUP_PATTERNS, KEEP_FULL } from '../backups/section.ts'
import { CONNECTIONS_MAX } from '../database-objects/kind.ts'
import { GROW_AT_PERCENT } from '../storage/spec.ts'
import { API_GROUP } from './manifest.ts'
import { CPU, MEMORY } from './reader.ts'
import { OBJECT_RULES, SPEC_RULES } from './rules.ts'
import { WINDOW } from './windows.ts'

const text = { type: 'string' } as const
/** A string that a validation rule (CEL, see rules.ts) may use, because the API server accepts such a rule only for strings of limited length. */
const shortText = { type: 'string', maxLength: 32 } as const
const flag = { type: 'boolean' } as const
const texts = { type: 'array', items: text } as const
const textMap = { type: 'object', additionalProperties: text } as const
const anything = { type: 'object', 'x-kubernetes-preserve-unknown-fields': true } as const
const list = { type: 'array', items: anything } as const
const matching = (pattern: RegExp): JsonObject => ({ ...shortText, pattern: pattern.source })
const count = (minimum: number, maximum?: number): JsonObject => ({
  type: 'integer',
  minimum,
  ...(maximum === undefined ? {} : { maximum }),
})
/** The schema of an object with these properties. The API server keeps the fields that are not listed. */
const objectOf = (properties: JsonObject, required: readonly string[] = []): JsonObject => ({
  type: 'object',
  'x-kubernetes-preserve-unknown-fields': true,
  properties,
  ...(required.length > 0 ? { required } : {}),
})

const AMOUNTS = objectOf({ cpu: matching(CPU), memory: matching(MEMORY) })
const VOLUME = objectOf(
  {
    size: matching(MEMORY),
    storageClass: text,
    maxSize: matching(MEMORY),
    growAtPercent: count(GROW_AT_PERCENT.least, GROW_AT_PERCENT.most),
  },
  ['size'],
)
const RESOURCES = objectOf({ requests: AMOUNTS, limits: AMOUNTS })
/** A reference to one key of a Secret or a ConfigMap. */
const SECRET_KEY = objectOf({ name: text, key: text }, ['name', 'key'])
const WORD = { ...text, pattern: BACKUP_PATTERNS.word.source }
const BACKUP = objectOf({
  tool: { ...text, enum: BACKUP_TOOLS },
  schedule: text,
  keepFull: count(KEEP_FULL.least, KEEP_FULL.most),
  path: text,
  takeOver: text,
  fromStandby: { type: 'boolean' },
  encryptionKey: SECRET_KEY,
  s3: objectOf(
    {
      bucket: WORD,
      region: WORD,
      endpoint: { ...text, pattern: BACKUP_PATTERNS.endpoint.source },
      accessKeyId: SECRET_KEY,
      secretAccessKey: SECRET_KEY,
      ca: SECRET_KEY,
    },
    ['bucket'],
  ),
  gcs: objectOf({ bucket: WORD, credentials: SECRET_KEY }, ['bucket']),
  azure: objectOf({ account: WORD, container: WORD, accessKey: SECRET_KEY, sasToken: SECRET_KEY }, [
    'account',
    'container',
  ]),
  volume: objectOf({ claimName: text }, ['claimName']),
})

/**
 * `kubectl apply` refuses at once what this schema forbids. Other fields are kept, and the status names those that the operator does not
 * understand.
 */
const SPEC = objectOf(
  {
    teamId: text,
    numberOfInstances: count(0, 100),
    dockerImage: text,
    postgresql: objectOf(
      { version: { ...shortText, enum: ['12', '13', '14', '15', '16', '17', '18', '19'] }, parameters: textMap },
      ['version'],
    ),
    volume: VOLUME,
    walVolume: VOLUME,
    backup: BACKUP,
    resources: RESOURCES,
    patroni: objectOf({
      initdb: textMap,
      pg_hba: texts,
      ttl: count(0),
      loop_wait: count(0),
      retry_timeout: count(0),
      maximum_lag_on_failover: count(0),
      synchronous_mode_strict: flag,
      synchronous_node_count: count(0),
      failsafe_mode: flag,
      slots: anything,
      dynamicConfig: anything,
    }),
    users: { type: 'object', additionalProperties: { type: 'array', nullable: true, items: text } },
    userSecrets: { type: 'object', additionalProperties: objectOf({ name: text, database: text }) },
    databases: textMap,
    databaseObjects: objectOf({ namespaces: texts, extensions: texts, connectionLimit: count(1, CONNECTIONS_MAX) }),
    bootstrapSQL: {
      type: 'array',
      items: objectOf({ database: text, configMapKeyRef: SECRET_KEY, secretKeyRef: SECRET_KEY }, ['database']),
    },
    maintenanceWindows: { type: 'array', items: matching(WINDOW) },
    env: list,
    envFrom: list,
    sidecars: list,
    initContainers: list,
    additionalVolumes: list,
    tolerations: list,
    topologySpreadConstraints: list,
    allowedSourceRanges: { ...texts, nullable: true },
    enableConnectionPooler: flag,
    enableReplicaConnectionPooler: flag,
    connectionPooler: objectOf({
      numberOfInstances: count(1, 100),
      mode: { ...text, enum: ['session', 'transaction'] },
      maxDBConnections: count(1),
      user: text,
      privilegedUsers: texts,
      schema: text,
      parameters: anything,
      resources: RESOURCES,
    }),
    tls: objectOf({ secretName: text, certificateFile: text, privateKeyFile: text, caFile: text, caSecretName: text }, [
      'secretName',
    ]),
    spiloRunAsUser: count(1),
    platformAssignsUser: flag,
    podAnnotations: textMap,
    podLabels: textMap,
    nodeSelector: textMap,
    imagePullSecrets: { type: 'array', items: objectOf({ name: text }, ['name']) },
    serviceAnnotations: textMap,
    deletionProtection: flag,
    secureConnections: flag,
    verifyServerCertificates: flag,
    enableLogicalBackup: flag,
    logicalBackupSchedule: text,
    logicalBackupRetention: text,
    monitoring: objectOf({
      exporter: flag,
      exporterImage: text,
      podMonitor: flag,
      podMonitorLabels: textMap,
      logToStdout: flag,
    }),
  },
  ['numberOfInstances', 'postgresql', 'volume'],
)

const column = (name: string, jsonPath: string, type = 'string'): JsonObject => ({ name, type, jsonPath })

/**
 * The definition of the kind `postgresql`, with the columns of `kubectl get postgresql`. `Primary` names the leader's pod, and `Ready` counts the
 * healthy members, to which a replica that only replays the archive does not belong.
 */
export function clusterDefinition(): JsonObject {
  return {
    apiVersion: 'apiextensions.k8s.io/v1',
    kind: 'CustomResourceDefinition',
    metadata: { name: `postgresqls.${API_GROUP}` },
    spec: {
      group: API_GROUP,
      scope: 'Namespaced',
      names: {
        kind: 'postgresql',
        listKind: 'postgresqlList',
        plural: 'postgresqls',
        singular: 'postgresql',
        shortNames: ['pg'],
        categories: ['all'],
      },
      versions: [
        {
          name: 'v1',
          served: true,
          storage: true,
          subresources: {
            status: {},
            scale: { specReplicasPath: '.spec.numberOfInstances', statusReplicasPath: '.status.readyInstances' },
          },
          additionalPrinterColumns: [
            column('Status', '.status.PostgresClusterStatus'),
            column('Primary', '.status.currentPrimary'),
            column('Ready', '.status.readyInstances', 'integer'),
            column('Pods', '.spec.numberOfInstances', 'integer'),
            column('Version', '.spec.postgresql.version'),
            column('Volume', '.spec.volume.size'),
            column('Age', '.metadata.creationTimestamp', 'date'),
            column('Writable', '.status.conditions[?(@.type=="Writable")].status'),
            // A column with priority 1 is shown only by `kubectl get -o wide`.
            { ...column('Reason', '.status.reason'), priority: 1 },
          ],
          schema: {
            openAPIV3Schema: {
              type: 'object',
              required: ['spec'],
              properties: {
                apiVersion: text,
                kind: text,
                metadata: { type: 'object' },
                spec: { ...SPEC, 'x-kubernetes-validations': SPEC_RULES },
                status: objectOf({
                  PostgresClusterStatus: shortText,
                  majorVersion: shortText,
                  previousMajorVersion: shortText,
                  volumeSize: shortText,
                  walVolumeSize: shortText,
                }),
              },
              'x-kubernetes-validations': OBJECT_RULES,
            },
          },
        },
      ],
    },
  }
}
