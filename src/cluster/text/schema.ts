// What valibot lacks for documents that another release, another program or a damaged disk may have written: a bad field
// or item costs only itself. Each schema here keeps the `type` of valibot's own, so it converts to JSON Schema.

import * as v from 'valibot'
import { isObject } from './json.ts'

export type Schema<T = unknown> = v.GenericSchema<unknown, T>

/** The type of what a schema reads. */
export type Output<S extends Schema> = Frozen<v.InferOutput<S>>
type Frozen<T> = T extends string | number | bigint | boolean | ReadonlyMap<unknown, unknown> | ReadonlySet<unknown>
  ? T
  : { readonly [K in keyof T]: Frozen<T[K]> }

/** @returns the document, or null if a part of it that has no fallback is missing or damaged */
export function read<S extends Schema>(schema: S, json: unknown): Output<S> | null {
  const result = v.safeParse(schema, json, FIRST_ISSUE)
  return result.success ? (result.output as Output<S>) : null
}
const FIRST_ISSUE = { abortEarly: true }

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
export function or<S extends Schema>(schema: S, value: Output<S>): S {
  return v.fallback(schema, value)
}

/** A field that is null when it is missing or damaged. */
export function orNull<S extends Schema>(schema: S): v.NullableSchema<S, undefined> {
  return v.fallback(v.nullable(schema), null as never)
}

/** A field of an `object` that is left out when it is missing or damaged. */
export function orAbsent<S extends Schema>(schema: S): v.ExactOptionalSchema<S, undefined> {
  return v.fallback(v.exactOptional(schema), undefined as never)
}

/** As `v.object`, which would take a list for an object. Unknown fields are dropped. */
export function object<const E extends v.ObjectEntries>(entries: E): v.ObjectSchema<E, undefined> {
  const schema = v.object(entries)
  const optional = Object.keys(entries).filter((key) => entries[key]?.type === 'exact_optional')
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
