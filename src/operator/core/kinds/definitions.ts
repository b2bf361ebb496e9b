// Derives the CustomResourceDefinitions from the schemas of the kinds.

import { toJsonSchema } from '@valibot/to-json-schema'
import type { JsonObject } from '../../../cluster/text/json.ts'
import type { Schema } from '../../../cluster/text/schema.ts'
import { type Kind, pluralOf, typeOf } from '../kubernetes.ts'
import { CLUSTER_SPEC } from './cluster.ts'
import { ANY_MAP, inCrd, section, text } from './field.ts'
import { BACKUP_SPEC, DATABASE_SPEC, SCHEDULE_SPEC, TEAM_SPEC } from './others.ts'
import { OBJECT_RULES, SPEC_RULES } from './rules.ts'
import { BACKUP_STATUS, CLUSTER_STATUS, DATABASE_STATUS, SCHEDULE_STATUS } from './status.ts'

type OpenApi = Record<string, unknown> & { properties?: Record<string, OpenApi>; required?: readonly string[] }

/**
 * Converts to the structural subset of OpenAPI that the API server accepts.
 * @param unknown what the API server does with fields that the CRD does not list
 */
function openApi(schema: Schema, unknown: 'keeps' | 'prunes'): JsonObject {
  const { $schema: _, ...converted } = toJsonSchema(schema, {
    target: 'openapi-3.0',
    typeMode: 'output',
    errorMode: 'ignore',
    overrideAction: ({ valibotAction: action, jsonSchema }) =>
      'metadata' in action ? { ...jsonSchema, ...(action.metadata as object) } : undefined,
    overrideSchema: ({ valibotSchema: part, jsonSchema }) => {
      // In a status, `null` only removes a field.
      if ('wrapped' in part) return openApi(part.wrapped as Schema, unknown)
      if ('value' in part) return { type: 'object', additionalProperties: openApi(part.value as Schema, unknown) }
      if (part.type !== 'object') return undefined
      const { properties = {}, required = [] } = jsonSchema as unknown as OpenApi
      const listed = Object.entries(properties).filter(([, field]) => !field['unlisted'])
      return {
        ...(unknown === 'keeps' ? ANY_MAP : { type: 'object' }),
        ...(listed.length > 0 && { properties: Object.fromEntries(listed) }),
        ...(required.length > 0 && { required }),
      } as JsonObject
    },
  })
  return converted as JsonObject
}

interface Definition {
  readonly names: JsonObject
  /** The properties of the whole object. */
  readonly properties?: JsonObject
  readonly rules?: readonly JsonObject[]
  readonly scale?: JsonObject
  /** The columns of `kubectl get`. Only a kind with a status has them. */
  readonly columns?: readonly JsonObject[]
}

function definition(kind: Kind, { names, properties, rules, scale, columns }: Definition): JsonObject {
  const [group = '', version = ''] = typeOf(kind).apiVersion.split('/')
  const plural = pluralOf(kind)
  const root = properties ? { type: 'object', required: ['spec'], properties } : ANY_MAP
  const served = {
    name: version,
    served: true,
    storage: true,
    ...(columns && { subresources: { status: {}, ...(scale && { scale }) }, additionalPrinterColumns: columns }),
    schema: { openAPIV3Schema: { ...root, ...(rules && { 'x-kubernetes-validations': rules }) } },
  }
  return {
    apiVersion: 'apiextensions.k8s.io/v1',
    kind: 'CustomResourceDefinition',
    metadata: { name: `${plural}.${group}` },
    spec: { group, scope: 'Namespaced', names: { kind, plural, ...names }, versions: [served] },
  }
}

const column = (name: string, jsonPath: string, type = 'string'): JsonObject => ({ name, type, jsonPath })
const AGE = column('Age', '.metadata.creationTimestamp', 'date')
const REASON = column('Reason', '.status.reason')
const CLUSTER = column('Cluster', '.spec.cluster.name')
const TYPE = column('Type', '.spec.type')
const nameUpTo = (maxLength: number): JsonObject => openApi(section({ name: inCrd(text, { maxLength }) }), 'prunes')

/** Returns the CRDs of all kinds that the operator reads. */
export function definitions(): readonly JsonObject[] {
  return [
    definition('postgresql', {
      names: { listKind: 'postgresqlList', singular: 'postgresql', shortNames: ['pg'], categories: ['all'] },
      properties: {
        apiVersion: { type: 'string' },
        kind: { type: 'string' },
        metadata: { type: 'object' },
        spec: { ...openApi(CLUSTER_SPEC, 'keeps'), 'x-kubernetes-validations': SPEC_RULES },
        status: openApi(CLUSTER_STATUS, 'keeps'),
      },
      rules: OBJECT_RULES,
      scale: { specReplicasPath: '.spec.numberOfInstances', statusReplicasPath: '.status.readyInstances' },
      columns: [
        column('Status', '.status.PostgresClusterStatus'),
        column('Primary', '.status.currentPrimary'),
        column('Ready', '.status.readyInstances', 'integer'),
        column('Pods', '.spec.numberOfInstances', 'integer'),
        column('Version', '.spec.postgresql.version'),
        column('Volume', '.spec.volume.size'),
        AGE,
        column('Writable', '.status.conditions[?(@.type=="Writable")].status'),
        // A column with priority 1 is shown only by `kubectl get -o wide`.
        { ...REASON, priority: 1 },
      ],
    }),
    definition('Backup', {
      names: { singular: 'backup', shortNames: ['pgbackup'] },
      properties: {
        metadata: nameUpTo(200),
        spec: openApi(BACKUP_SPEC, 'prunes'),
        status: openApi(BACKUP_STATUS, 'keeps'),
      },
      columns: [CLUSTER, TYPE, column('Phase', '.status.phase'), column('Finished', '.status.finishedAt'), REASON],
    }),
    definition('ScheduledBackup', {
      names: { singular: 'scheduledbackup', shortNames: ['pgschedule'] },
      properties: {
        // The name becomes the value of a label.
        metadata: nameUpTo(63),
        spec: openApi(SCHEDULE_SPEC, 'prunes'),
        status: openApi(SCHEDULE_STATUS, 'keeps'),
      },
      columns: [
        CLUSTER,
        TYPE,
        column('Schedule', '.spec.schedule'),
        column('Last', '.status.lastScheduleTime'),
        column('Next', '.status.nextScheduleTime'),
        REASON,
      ],
    }),
    definition('Database', {
      names: { singular: 'database', shortNames: ['pgdatabase'] },
      properties: {
        spec: openApi(DATABASE_SPEC, 'prunes'),
        // Flux and other users of kstatus take an object without a status for ready.
        status: { ...openApi(DATABASE_STATUS, 'keeps'), default: { observedGeneration: -1 } },
      },
      columns: [CLUSTER, column('Status', '.status.phase'), AGE, REASON],
    }),
    definition('PostgresTeam', {
      names: { singular: 'postgresteam', shortNames: ['pgteam'] },
      properties: { spec: openApi(TEAM_SPEC, 'prunes') },
    }),
    // It accepts anything. The operator checks the values when it starts, and logs those that it cannot use.
    definition('OperatorConfiguration', { names: { shortNames: ['opconfig'] } }),
  ]
}
