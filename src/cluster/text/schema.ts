// What valibot lacks for documents that another release, another program or a damaged disk may have written: a bad field
// or item costs only itself. Each schema here keeps the `type` of valibot's own, so it converts to JSON Schema.

import * as v from 'valibot'
import { isObject, type Json, type JsonObject } from './json.ts'
import { inOneLine, isTruthy, textForm } from './values.ts'

export type Schema<T = unknown> = v.GenericSchema<unknown, T>

/** The type of what a schema reads. */
export type Output<S extends Schema> = Frozen<v.InferOutput<S>>
type Frozen<T> = JsonObject extends T ? T : T extends Whole ? T : { readonly [K in keyof T]: Frozen<T[K]> }
type Whole = string | number | bigint | boolean | Uint8Array | ReadonlyMap<unknown, unknown> | ReadonlySet<unknown>

/** @returns the document, or null if a part of it that has no fallback is missing or damaged */
export function read<S extends Schema>(schema: S, json: unknown): Output<S> | null {
  const result = v.safeParse(schema, json, FIRST_ISSUE)
  return result.success ? (result.output as Output<S>) : null
}
const FIRST_ISSUE = { abortEarly: true }

/* @__NO_SIDE_EFFECTS__ */
export function reader<S extends Schema>(schema: S): (json: unknown) => Output<S> | null {
  return (json) => read(schema, json)
}

/** Reads an object of which every field has a fallback. What is no object has none of the fields. */
export function readFields<S extends Schema>(schema: S, json: unknown): Output<S> {
  return v.parse(schema, isObject(json) ? json : {}, FIRST_ISSUE) as Output<S>
}

/** @returns a request's body, or a text that names its first bad field and what is `expected` there */
export function readOrRefuse<S extends Schema>(
  schema: S,
  json: unknown,
  expected: Readonly<Record<string, string>>,
): Output<S> | string {
  const { output, issues } = v.safeParse(schema, json, FIRST_ISSUE)
  if (!issues) return output as Output<S>
  const key = issues[0].path?.[0].key
  return typeof key === 'string' ? `${key}: expected ${expected[key]}` : 'expected a JSON object'
}

/**
 * Builds a schema at its first use, so that a program does not pay for documents that it never reads.
 * A field that may be missing needs its fallback outside: `orNull(lazy(…))`.
 */
/* @__NO_SIDE_EFFECTS__ */
export function lazy<S extends Schema>(build: () => S): v.LazySchema<S> {
  let built: S | undefined
  return v.lazy(() => {
    built ??= build()
    return built
  })
}

/** A field that has this value when it is missing or damaged. */
/* @__NO_SIDE_EFFECTS__ */
export function or<S extends Schema>(schema: S, value: Output<S>): S {
  return v.fallback(schema, value)
}

/** A field that is null when it is missing or damaged. */
/* @__NO_SIDE_EFFECTS__ */
export function orNull<S extends Schema>(schema: S): v.NullableSchema<S, undefined> {
  return v.fallback(v.nullable(schema), null as never)
}

/** A field of an `object` that is left out when it is missing or damaged. */
/* @__NO_SIDE_EFFECTS__ */
export function orAbsent<S extends Schema>(schema: S): v.ExactOptionalSchema<S, undefined> {
  return v.fallback(v.exactOptional(schema), undefined as never)
}

/** As `orAbsent`, for a field that the code may also set to `undefined`. */
export function orUndefined<S extends Schema>(schema: S): v.OptionalSchema<S, undefined> {
  return v.fallback(v.optional(schema), undefined)
}

/** As `v.object`, which would take a list for an object. Unknown fields are dropped. */
export function object<const E extends v.ObjectEntries>(entries: E): v.ObjectSchema<E, undefined> {
  const schema = v.object(entries)
  const optional = Object.keys(entries).filter((key) => entries[key]?.type.endsWith('optional'))
  return {
    ...schema,
    '~run'(dataset, config) {
      const result = schema['~run'](isObject(dataset.value) ? dataset : { value: null }, config)
      if (result.issues) return result
      const fields: Record<string, unknown> = result.value
      for (const key of optional) if (fields[key] === undefined) delete fields[key]
      return result
    },
  }
}

/** A list without its damaged items. What is no list is damaged; `listOf` reads it as an empty one. */
export function goodItems<S extends Schema>(item: S): v.ArraySchema<S, undefined> {
  const schema = v.array(item)
  return {
    ...schema,
    '~run'(dataset, config) {
      if (!Array.isArray(dataset.value)) return schema['~run'](dataset, config)
      const results = dataset.value.map((value: unknown) => item['~run']({ value }, config))
      return { typed: true, value: results.filter((one) => !one.issues).map((one) => one.value) }
    },
  }
}

/**
 * An object of any keys, in their order, without its damaged values. What is no object is damaged; `mapOf` reads it as an empty one.
 * Unlike `v.record`, it keeps a member named `constructor` or `__proto__`. Look a name up with `own`.
 */
export function goodValues<S extends Schema>(item: S): v.RecordSchema<v.StringSchema<undefined>, S, undefined> {
  const schema = v.record(v.string(), item)
  return {
    ...schema,
    '~run'(dataset, config) {
      if (!isObject(dataset.value)) return schema['~run']({ value: null }, config)
      const kept = Object.entries(dataset.value).flatMap(([key, value]) => {
        const result = item['~run']({ value }, config)
        return result.issues ? [] : [[key, result.value] as const]
      })
      return { typed: true, value: Object.fromEntries(kept) as v.InferOutput<typeof schema> }
    },
  }
}

/* @__NO_SIDE_EFFECTS__ */
export function listOf<S extends Schema>(item: S): v.ArraySchema<S, undefined> {
  return v.fallback(goodItems(item), () => [])
}

export function mapOf<S extends Schema>(item: S): v.RecordSchema<v.StringSchema<undefined>, S, undefined> {
  return v.fallback(goodValues(item), () => ({}) as never)
}

/** The value under a name, and never one that every object inherits. */
export function own<T>(map: Readonly<Record<string, T>>, name: string): T | undefined {
  return Object.hasOwn(map, name) ? map[name] : undefined
}

/** Cuts a list that another host could make endless. */
export function atMost<S extends Schema>(max: number, list: v.ArraySchema<S, undefined>): Schema<v.InferOutput<S>[]> {
  return v.pipe(
    list,
    v.transform((items) => items.slice(0, max)),
  )
}

type Kinds = Readonly<Record<string, v.ObjectEntries>>
type Fields<E extends v.ObjectEntries> = v.InferOutput<v.ObjectSchema<E, undefined>>
type Tagged<Tag extends string, K extends Kinds> = { [Name in keyof K]: Record<Tag, Name> & Fields<K[Name]> }[keyof K]

/** An object whose field `tag` says which other fields it has. Unlike `v.variant`, it does not try one kind after the other. */
export function tagged<Tag extends string, const K extends Kinds>(tag: Tag, kinds: K): Schema<Tagged<Tag, K>> {
  const options = new Map<unknown, v.VariantOptions<Tag>[number]>(
    Object.entries(kinds).map(([name, fields]) => [name, object({ [tag]: v.literal(name), ...fields }) as never]),
  )
  const schema = v.variant(tag, [...options.values()]) as unknown as Schema<never>
  return {
    ...schema,
    '~run'(dataset, config) {
      const option = isObject(dataset.value) && options.get(dataset.value[tag])
      return ((option || schema) as typeof schema)['~run'](dataset, config)
    },
  }
}

/** A value that `parse` reads, and finds damaged with `null`. `written` describes the form in which the agents write it. */
/* @__NO_SIDE_EFFECTS__ */
export function parsed<T>(written: Schema, parse: (json: Json) => T | null): Schema<T> {
  return {
    ...(written as Schema<T>),
    '~run'(dataset, config) {
      const value = parse(dataset.value as Json)
      return value === null ? NEVER['~run'](dataset, config) : { typed: true, value }
    },
  }
}
const NEVER = v.never()

/** What `named`, `sparse`, `printedBy` and `snakeCase` note on a schema, and the parts of valibot's own that `print` follows. */
interface Layout extends Schema {
  readonly documentKey?: string
  readonly isSparse?: true
  readonly printValue?: (value: never) => Json
  /** For each key of the document, the name of its field in the code. */
  readonly names?: ReadonlyMap<string, string>
  readonly entries?: Readonly<Record<string, Layout>>
  readonly getter?: () => Layout
  readonly wrapped?: Layout
  readonly item?: Layout
}

/** An object whose keys are the names of its fields in snake_case, unless a field is `named`. */
export function snakeCase<const E extends v.ObjectEntries>(fields: E): Schema<Fields<E>> {
  const keyed = Object.entries<Layout>(fields).map(([name, field]) => {
    const key = field.documentKey ?? name.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`)
    const isOptional = field.type.endsWith('optional') && v.getDefault(field) === undefined
    return { key, name, field, isOptional, fallsBack: 'fallback' in field }
  })
  const schema = object(Object.fromEntries(keyed.map(({ key, field }) => [key, field])))
  const blank = Object.fromEntries(keyed.filter((one) => !one.isOptional).map(({ name }) => [name, null]))
  const renaming: Layout = {
    ...schema,
    names: new Map(keyed.map(({ key, name }) => [key, name])),
    // Every cycle reads each member's key. One pass into a copy of `blank` takes half the time of renaming valibot's result.
    '~run'(dataset, config) {
      const given = dataset.value
      if (!isObject(given)) return schema['~run'](dataset, config)
      const value: Record<string, unknown> = { ...blank }
      for (const { key, name, field, fallsBack, isOptional } of keyed) {
        const part = given[key]
        if (part === undefined && isOptional) continue
        const result =
          part === undefined && fallsBack ? { value: v.getFallback(field) } : field['~run']({ value: part }, config)
        if ('issues' in result && result.issues) return schema['~run'](dataset, config)
        if (result.value !== undefined) value[name] = result.value
      }
      return { typed: true, value }
    },
  }
  return renaming as Schema<Fields<E>>
}

/** A field of `snakeCase` that has this key in the document. */
export function named<S extends Schema>(documentKey: string, field: S): S {
  return { ...field, documentKey }
}

/** A field that `print` leaves out while it is false, null, 0 or empty. */
/* @__NO_SIDE_EFFECTS__ */
export function sparse<S extends Schema>(field: S): S {
  return { ...field, isSparse: true }
}

/** A value that `print` passes to `printValue`. */
export function printedBy<S extends Schema>(printValue: (value: Output<S>) => Json, schema: S): S {
  return { ...schema, printValue }
}

/** The document that `read` turns into this value. Its keys are in the order of the schema, and it has no others. */
export function print<S extends Schema>(schema: S, value: Output<S> & object): JsonObject {
  return printed(schema, value) as JsonObject
}

/* @__NO_SIDE_EFFECTS__ */
export function printer<S extends Schema>(schema: S): (value: Output<S> & object) => JsonObject {
  return (value) => print(schema, value)
}

function printed(schema: Layout, value: unknown): Json {
  const { printValue, getter, wrapped, item, entries, names } = schema
  if (value === null) return null
  if (printValue) return printValue(value as never)
  const inner = getter?.() ?? wrapped
  if (inner) return printed(inner, value)
  if (item) return (value as readonly unknown[]).map((one) => printed(item, one))
  if (!entries) return value as Json
  const document: Record<string, Json> = {}
  for (const key in entries) {
    const part = (value as JsonObject)[names?.get(key) ?? key]
    const field = entries[key] as Layout
    if (part !== undefined && (!field.isSparse || isTruthy(part))) document[key] = printed(field, part)
  }
  return document
}

export const text = v.string()
export const number = v.number()
export const boolean = v.boolean()
export const nonEmptyText = v.pipe(text, v.nonEmpty())
/** JSON can spell an infinite number, as `1e999`. */
export const finite = /* @__PURE__ */ v.pipe(number, /* @__PURE__ */ v.finite())
export const nonNegative = v.pipe(number, v.minValue(0))
export const integer = v.pipe(number, v.safeInteger())
export const count = v.pipe(integer, v.minValue(0))
export const positiveCount = v.pipe(integer, v.minValue(1))
/** A boolean that is false when it is missing or damaged. */
export const flag = or(boolean, false)
/** A field that is either true or left out. */
export const mark = sparse(orAbsent(v.literal(true)))
/** A `mark` that the code may also set to false. */
export const optionalFlag = mark as v.ExactOptionalSchema<Schema<boolean>, undefined>
/** Any value but null as a text, since YAML turns a name such as `1` into a number. */
export const anyText = parsed(text, (value) => (value === null ? null : textForm(value)))
/** Any value, as it came. */
export const json = v.any() as Schema<Json>
/** Any object, as it came. */
export const jsonObject = parsed(v.record(text, json), (value) => (isObject(value) ? value : null))

/** Another host's text, made safe to show: at most `max` characters, without line ends and control characters. */
/* @__NO_SIDE_EFFECTS__ */
export function line(max: number, of: Schema<string> = text): Schema<string> {
  return v.pipe(
    of,
    v.transform((given) => inOneLine(given, max)),
  )
}
