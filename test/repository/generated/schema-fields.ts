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

/** One row for each field, at any depth. */
export const fieldTable = (schema: Schema): string => table(['Field', 'Type', 'Notes'], rowsBelow(schema, ''))

function rowsBelow(schema: Schema, path: string): readonly (readonly string[])[] {
  if (schema.items) return rowsBelow(schema.items, `${path}[]`)
  const named = typeof schema.additionalProperties === 'object' ? { '<name>': schema.additionalProperties } : {}
  return Object.entries<Schema>({ ...schema.properties, ...named }).flatMap(([key, field]) => {
    const name = path === '' ? key : `${path}.${key}`
    const notes = [...(schema.required?.includes(key) ? ['required'] : []), ...notesOf(field)]
    return [[code(name), typeOf(field), notes.join('; ')], ...rowsBelow(field, name)]
  })
}

function typeOf(schema: Schema): string {
  if (schema.items) return `list of ${typeOf(schema.items)}`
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
