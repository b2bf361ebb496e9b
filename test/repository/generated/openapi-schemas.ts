/*
 * Writes the schemas of docs/openapi.yaml from those that the programs read and write by. These give the fields, their types, and whether they
 * are always there. The notes for people are edited in docs/openapi.yaml itself, where they add nothing to the programs or the dashboard's page.
 */
import { type JsonSchema, toJsonSchema } from '@valibot/to-json-schema'
import * as v from 'valibot'
import { Document, isCollection, parse, visit } from 'yaml'
import { WorkerEvent } from '../../../src/cluster/keys/worker-event.ts'
import {
  ReplicationEntry,
  StatusDocument,
  XlogPrimary,
  XlogReplica,
} from '../../../src/cluster/reports/member-status.ts'
import { RehearsedLogin } from '../../../src/cluster/reports/rehearsal.ts'
import { Arrival, HoldAnswer, RoutingState } from '../../../src/cluster/reports/routing.ts'
import * as s from '../../../src/cluster/text/schema.ts'
import { RecoveryWindow } from '../../../src/cluster/wal/recovery-window.ts'
import { CLUSTER_STATE } from '../../../src/diagnostics/status/reading/read-state.ts'
import { Activity } from '../../../src/ports/activity.ts'
import { WalSample } from '../../../src/ports/insight.ts'
import { CycleRecord } from '../../../src/ports/journal.ts'
import { JournalPage } from '../../../src/ports/journal-records.ts'

const built = <S extends s.Schema>(schema: v.LazySchema<S>): S => schema.getter(undefined)

/** The derived schemas, by their names in the API. The others are written by hand. */
const DERIVED: Readonly<Record<string, s.Schema>> = {
  MemberStatus: built(StatusDocument),
  XlogPrimary: built(XlogPrimary),
  XlogReplica: built(XlogReplica),
  ReplicationEntry: built(ReplicationEntry),
  ReplicationLogin: built(RehearsedLogin),
  Activity: s.object({ member: s.text, access: v.picklist(['open', 'guarded']), ...built(Activity).entries }),
  ClusterState: CLUSTER_STATE,
  WalHistory: s.object({ name: s.text, samples: v.array(WalSample) }),
  Journal: built(JournalPage),
  CycleRecord: built(CycleRecord),
  Routing: built(RoutingState),
  HoldAnswer: built(HoldAnswer),
  Arrival: built(Arrival),
  WorkerEvent: built(WorkerEvent),
  RecoveryWindow: built(RecoveryWindow),
}

/** These also have fields for our own screens, which scripts must not rely on. A field is published once docs/openapi.yaml names it. */
const PARTLY_PUBLISHED = ['ClusterState']

/** What a hand may add to a derived schema: words, and promises about written values that the readers do not rely on. */
const NOTES = ['description', 'examples', 'minimum', 'minItems', 'pattern', 'additionalProperties'] as const

export function withDerivedSchemas(current: string): string {
  const published = (parse(current) as { components: { schemas: Record<string, JsonSchema> } }).components.schemas
  const { $defs: definitions = {} } = toJsonSchema(v.null(), {
    definitions: DERIVED,
    typeMode: 'input',
    // Checks that are functions have no form in JSON Schema.
    errorMode: 'ignore',
    overrideSchema: ({ valibotSchema, jsonSchema }) => withoutSparse(valibotSchema, jsonSchema),
  })
  return Object.keys(DERIVED).reduce((text, name) => {
    const block = new RegExp(`^    ${name}:\\n(?:     .*\\n)+`, 'm')
    const start = text.indexOf('\n  schemas:\n')
    const schema = described(definitions[name] as JsonSchema, published[name] ?? {}, definitions)
    const shown = PARTLY_PUBLISHED.includes(name) ? withoutNewFields(schema, published[name]) : schema
    return text.slice(0, start) + text.slice(start).replace(block, () => yamlBlock(name, shown))
  }, current)
}

/** A field that the writer leaves out while it is empty is not required. */
function withoutSparse(schema: s.Schema, json: JsonSchema): JsonSchema | undefined {
  if (!('entries' in schema) || !json.required) return undefined
  const fields = schema.entries as Record<string, object>
  const sparse = Object.keys(fields).filter((key) => 'isSparse' in (fields[key] ?? {}))
  const neverNull = sparse.map((key) => [key, withoutNull(json.properties?.[key] as JsonSchema)] as const)
  const properties = { ...json.properties, ...Object.fromEntries(neverNull) }
  return { ...json, properties, required: json.required.filter((key) => !sparse.includes(key)) }
}

function withoutNull(schema: JsonSchema): JsonSchema {
  const [value, last] = (schema.anyOf ?? []) as JsonSchema[]
  return value && last?.type === 'null' ? value : schema
}

/** The derived shape with the notes of the published schema. Where that refers to another schema, or the shape is unknown, it stays whole. */
function described(derived: JsonSchema, published: JsonSchema, definitions: Record<string, unknown>): JsonSchema {
  if (published.$ref) return published
  const inner = (shape: unknown, notes: unknown): JsonSchema => described(shape as JsonSchema, notes ?? {}, definitions)
  const notes = Object.fromEntries(NOTES.flatMap((key) => (key in published ? [[key, published[key]]] : [])))
  const name = derived.$ref?.split('/').at(-1)
  if (name) return name in DERIVED ? { $ref: `#/components/schemas/${name}` } : inner(definitions[name], published)
  if (withoutNull(derived) !== derived) {
    const value = inner(withoutNull(derived), published)
    if (published.oneOf) return published
    if (value.$ref) return { ...notes, oneOf: [value, { type: 'null' }] }
    return { ...value, type: [...new Set([value.type ?? [], 'null'].flat())] as never }
  }
  const { type, const: constant, enum: words, anyOf, items, properties, required, additionalProperties } = derived
  if (anyOf) return { ...notes, oneOf: anyOf.map((one) => inner(one, {})) }
  // A flag that is only ever written as true may be published either way.
  if (type === 'boolean' || constant === true) return 'const' in published ? published : { type: 'boolean', ...notes }
  if (type === undefined) return published
  const publishedTypes = [published.type].flat()
  const values = typeof additionalProperties === 'object' && inner(additionalProperties, notes['additionalProperties'])
  return {
    type: type === 'number' && publishedTypes.includes('integer') ? 'integer' : type,
    ...notes,
    // A list of words that was published as a plain string stays open, because later releases may add words.
    ...(words && (published.enum || !published.type) && { enum: words }),
    ...(items && { items: inner(items, published.items) }),
    ...(required?.length && { required }),
    ...(properties && {
      properties: Object.fromEntries(
        Object.entries(properties).map(([key, field]) => [key, inner(field, published.properties?.[key])]),
      ),
    }),
    ...(values && values.type && { additionalProperties: values }),
  }
}

function withoutNewFields(schema: JsonSchema, published: JsonSchema = {}): JsonSchema {
  const { items, properties, required = [], ...rest } = schema
  const inner = (shape: unknown, known: unknown): JsonSchema =>
    withoutNewFields(shape as JsonSchema, known as JsonSchema)
  if (items) return { ...rest, items: inner(items, published.items) }
  const known = published.properties
  if (!properties || !known) return rest
  const kept = Object.entries(properties).filter(([key]) => key in known)
  return {
    ...rest,
    required: required.filter((key) => key in known),
    properties: Object.fromEntries(kept.map(([key, field]) => [key, inner(field, known[key])])),
  }
}

/** A field without fields of its own takes one line. */
function yamlBlock(name: string, schema: JsonSchema): string {
  const document = new Document({ [name]: schema }, { aliasDuplicateObjects: false })
  visit(document, {
    Pair(_, { key, value }) {
      if (!isCollection(value)) return
      value.flow = String(key) !== 'properties' && !JSON.stringify(value).includes('"properties":')
    },
  })
  const text = document.toString({ lineWidth: 0, flowCollectionPadding: false, singleQuote: true })
  return text.replaceAll(/^(?=.)/gm, '    ')
}
