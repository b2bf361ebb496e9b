import { code, table } from './markdown.ts'

/** The part of JSON Schema that the references show. */
export interface Schema {
  readonly $ref?: string
  readonly type?: string | readonly string[]
  readonly description?: string
  readonly enum?: readonly unknown[]
  readonly pattern?: string
  readonly minimum?: number
  readonly maximum?: number
  readonly default?: unknown
  readonly required?: readonly string[]
  readonly properties?: Readonly<Record<string, Schema>>
  readonly additionalProperties?: boolean | Schema
  readonly items?: Schema
  readonly 'x-kubernetes-int-or-string'?: boolean
  readonly 'x-kubernetes-validations'?: readonly { readonly message?: string }[]
}

/** One row for each field, at any depth. An object of which nothing more is to be said appears only in the names of its fields. */
export const fieldTable = (schema: Schema): string => table(['Field', 'Type', 'Notes'], rowsBelow(schema, ''))

function rowsBelow(schema: Schema, path: string): readonly (readonly string[])[] {
  if (schema.items) return rowsBelow(schema.items, `${path}[]`)
  if (isKeyReference(schema)) return []
  const values = valuesOf(schema)
  const named = values && !isPlain(values) ? { '<name>': values } : {}
  return Object.entries<Schema>({ ...schema.properties, ...named }).flatMap(([key, field]) => {
    const name = path === '' ? key : `${path}.${key}`
    const notes = [...(schema.required?.includes(key) ? ['required'] : []), ...notesOf(field)]
    const below = rowsBelow(field, name)
    const isImplied = field.type === 'object' && notes.length === 0 && below.length > 0
    return isImplied ? below : [[code(name), typeOf(field), notes.join('; ')], ...below]
  })
}

/** The schema of a map's values. */
const valuesOf = ({ additionalProperties }: Schema): Schema | null =>
  typeof additionalProperties === 'object' ? additionalProperties : null

/** A reference to one key of a Secret or a ConfigMap. */
const isKeyReference = ({ properties = {}, required }: Schema): boolean =>
  Object.keys(properties).join() === 'name,key' && required?.length === 2

const isPlain = (schema: Schema): boolean => notesOf(schema).length === 0 && rowsBelow(schema, '').length === 0

function typeOf(schema: Schema): string {
  if (schema.items) return `list of ${typeOf(schema.items)}`
  const values = valuesOf(schema)
  if (values && !schema.properties) return `map of ${typeOf(values)}`
  if (isKeyReference(schema)) return code('{name, key}')
  if (schema.enum) return schema.enum.map((value) => code(JSON.stringify(value))).join(', ')
  if (schema['x-kubernetes-int-or-string']) return 'integer or string'
  return [schema.type ?? []].flat().join(' or ')
}

function notesOf(schema: Schema): readonly string[] {
  const limits = (['default', 'minimum', 'maximum'] as const)
    .filter((key) => schema[key] !== undefined)
    .map((key) => `${key} ${JSON.stringify(schema[key])}`)
  const rules = (schema['x-kubernetes-validations'] ?? []).map(({ message }) => message)
  const pattern = schema.pattern && `matches ${code(schema.pattern)}`
  return [schema.description, ...limits, pattern, ...rules].filter((note) => note !== undefined)
}
