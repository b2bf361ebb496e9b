/**
 * The CustomResourceDefinition of `Database`, by which a user asks the operator for a database with its schemas, roles and extensions in an existing
 * cluster.
 */
import type { JsonObject } from '../../../cluster/text/json.ts'
import { CLUSTER_NAME, NAME_MAX } from '../manifest/manifest.ts'

const GROUP = 'operator.matriarch'
export const DATABASE = { apiVersion: `${GROUP}/v1`, kind: 'Database' } as const

/** The operator watches the Secrets of all Databases by these labels. */
export const DATABASE_SECRETS = { [`${GROUP}/secret-of`]: DATABASE.kind } as const
/** This label of a Secret names its Database, which is in the same namespace. */
export const DATABASE_LABEL = `${GROUP}/database`

export const NAMESPACE_NAME = /^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$/
/** Each schema costs the operator a dozen queries in every reconcile. */
export const SCHEMAS_MAX = 32
/** PostgreSQL's highest `max_connections`. */
export const CONNECTIONS_MAX = 262_143

const flag = (description: string): JsonObject => ({ description, type: 'boolean' })

const SPEC = {
  type: 'object',
  required: ['cluster'],
  properties: {
    cluster: {
      description: 'A postgresql, by default in the same namespace',
      type: 'object',
      required: ['name'],
      properties: {
        name: { type: 'string', maxLength: NAME_MAX, pattern: CLUSTER_NAME.source },
        namespace: { type: 'string', maxLength: 63, pattern: NAMESPACE_NAME.source },
      },
      'x-kubernetes-validations': [{ rule: 'self == oldSelf', message: 'cannot be changed' }],
    },
    schemas: {
      description: 'By default one, named data',
      type: 'object',
      maxProperties: SCHEMAS_MAX,
      additionalProperties: {
        type: 'object',
        // Otherwise the API server would drop an entry without a value.
        nullable: true,
        properties: { defaultRoles: flag('default true'), defaultUsers: flag('default false') },
      },
    },
    extensions: {
      description: 'The schema of each',
      type: 'object',
      additionalProperties: { type: 'string', nullable: true },
    },
  },
}

const STATUS = {
  type: 'object',
  'x-kubernetes-preserve-unknown-fields': true,
  properties: { observedGeneration: { type: 'integer' } },
  // Flux and other users of kstatus take an object without a status for ready.
  default: { observedGeneration: -1 },
}

const COLUMNS = [
  { name: 'Cluster', type: 'string', jsonPath: '.spec.cluster.name' },
  { name: 'Status', type: 'string', jsonPath: '.status.phase' },
  { name: 'Age', type: 'date', jsonPath: '.metadata.creationTimestamp' },
  { name: 'Reason', type: 'string', jsonPath: '.status.reason' },
]

export function databaseDefinition(): JsonObject {
  return {
    apiVersion: 'apiextensions.k8s.io/v1',
    kind: 'CustomResourceDefinition',
    metadata: { name: `databases.${GROUP}` },
    spec: {
      group: GROUP,
      scope: 'Namespaced',
      names: { kind: DATABASE.kind, singular: 'database', plural: 'databases', shortNames: ['pgdatabase'] },
      versions: [
        {
          name: 'v1',
          served: true,
          storage: true,
          subresources: { status: {} },
          additionalPrinterColumns: COLUMNS,
          schema: {
            openAPIV3Schema: { type: 'object', required: ['spec'], properties: { spec: SPEC, status: STATUS } },
          },
        },
      ],
    },
  }
}
