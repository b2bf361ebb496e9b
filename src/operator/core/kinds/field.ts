/*
 * The fields from which the operator's custom resources are declared. A schema reads an object, words what is wrong
 * with it, and becomes its CRD (definitions.ts).
 */
import * as v from 'valibot'
import type { KeyProblem } from '../../../cluster/reports/problem.ts'
import { isObject, isTexts, type Json, type JsonObject } from '../../../cluster/text/json.ts'
import { type Output, object, orAbsent, type Schema } from '../../../cluster/text/schema.ts'
import { shortForm } from '../../../cluster/text/values.ts'
import type { Frozen, Texts } from './parts.ts'

/** Describes one invalid field. `key` is its path, such as `spec.volume.size`. */
export type FieldProblem = Pick<KeyProblem, 'key' | 'message'>

export const problemText = ({ key, message }: FieldProblem): string => `${key} ${message}`

/** Adds keywords to the field's schema in the CRD. The reader ignores them. */
export const inCrd = <T>(schema: Schema<T>, keywords: JsonObject): Schema<T> => v.pipe(schema, v.metadata(keywords))

/**
 * The CRD does not list these fields, so the API server keeps any value, and only the operator checks it.
 * Listing one would make `kubectl apply` refuse or prune values that stored objects have.
 */
export function unlisted<E extends Entries>(entries: E): E {
  return mapValues(entries, (schema) => inCrd(schema, { unlisted: true })) as E
}

function expected(what: string): (issue: v.BaseIssue<unknown>) => string {
  return ({ input }) => `is ${shortForm(input as Json)}: expected ${what}`
}

/** Prints a value such as `true` or `5` as it is written in YAML. */
export const plainText = (value: Json): string => (typeof value === 'string' ? value : JSON.stringify(value))

export const converted = <T>(convert: (value: unknown) => T): Schema<T> => v.pipe(v.unknown(), v.transform(convert))
const numberAsText = converted((value) => (typeof value === 'number' ? String(value) : value))
const textOf = (what: string): Schema<string> => v.pipe(numberAsText, v.string(expected(what)))

export const text = textOf('a text')

/** A text whose form only the operator checks. */
export function textLike(form: RegExp | ((text: string) => boolean), what: string): Schema<string> {
  const hasForm = form instanceof RegExp ? (one: string) => form.test(one) : form
  return v.pipe(textOf(what), v.check(hasForm, expected(what)))
}

/** A text whose form the API server checks too. */
export const matching = (form: RegExp, what: string): Schema<string> =>
  v.pipe(textOf(what), v.regex(form, expected(what)))

export const oneOf = <const T extends string>(options: readonly T[], what = options.join(' or ')): Schema<T> =>
  v.pipe(numberAsText, v.picklist(options, expected(what)))

/** The API server accepts a validation rule (rules.ts) only for texts of a limited length. */
export const short = <T>(schema: Schema<T>): Schema<T> => inCrd(schema, { maxLength: 32 })

export const flag: Schema<boolean> = v.boolean(expected('true or false'))

export const flagOr = <const T extends string>(word: T): Schema<boolean | T> =>
  v.union([flag, v.literal(word)], expected('true or false'))

export function count(min = 0, max?: number): Schema<number> {
  const message = expected(`a whole number from ${min}${max === undefined ? '' : ` to ${max}`}`)
  const from = v.pipe(v.number(message), v.integer(message), v.minValue(min, message))
  return max === undefined
    ? v.pipe(from, v.check<number, typeof message>(Number.isSafeInteger, message))
    : v.pipe(from, v.maxValue(max, message))
}

const TEXT = { type: 'string' }
export const ANY_MAP = { type: 'object', 'x-kubernetes-preserve-unknown-fields': true }

export const texts = inCrd(
  v.custom<readonly string[]>((value) => isTexts(value as Json), expected('a list of texts')),
  { type: 'array', items: TEXT },
)

export function textsLike(form: RegExp, what: string): Schema<readonly string[]> {
  return withRules(texts, function* (items) {
    for (const item of items) if (!form.test(item)) yield ['', `has ${shortForm(item)}: expected ${what}`]
  })
}

const isFlatMap = (value: unknown): boolean =>
  isObject(value) && Object.values(value).every((item) => typeof item !== 'object')

/** Numbers and booleans count as they are written. */
export const looseTextMap: Schema<Texts> = v.pipe(
  v.custom<JsonObject>(isFlatMap, expected('a map of texts')),
  v.transform((map) => mapValues(map, plainText)),
)
export const textMap = inCrd(looseTextMap, { type: 'object', additionalProperties: TEXT })

/** A map that is passed on as it is written, because the API server or the agents validate it. */
export const passed = <T = JsonObject>(): Schema<NoInfer<T>> => inCrd(v.custom<T>(isObject, expected('a map')), ANY_MAP)

export function listOfMaps<T>(item: Schema<T>): Schema<readonly T[]> {
  return v.pipe(
    v.custom<unknown[]>(Array.isArray, expected('a list')),
    v.check((items) => items.every(isObject), 'has an entry that is not a map'),
    v.array(item),
  )
}

/** A map with keys of the user's choice. It goes through a `Map`, because `v.record` drops a key such as `prototype`. */
export function named<T>(key: Schema<string>, item: Schema<T>): Schema<Readonly<Record<string, T>>> {
  return v.pipe(
    passed(),
    v.transform((map) => new Map<unknown, unknown>(Object.entries(map))),
    v.map(key, item),
    v.transform((map) => Object.fromEntries(map)),
  )
}

export const nameLike = (form: RegExp, message: string): Schema<string> => v.pipe(v.string(), v.regex(form, message))

const nullAsEmpty = converted((value): unknown => value ?? {})
/** An entry without a value, such as `sales:`, is an empty map. */
export const orEmpty = <T>(schema: Schema<T>): Schema<T> => v.pipe(nullAsEmpty, schema)

type Entries = Readonly<Record<string, Schema>>
type Section<E extends Entries, R extends keyof E> = {
  [K in keyof E as K extends R ? K : never]: v.InferOutput<E[K]>
} & { [K in keyof E as K extends R ? never : K]?: v.InferOutput<E[K]> }

/** A map of known fields, which are optional unless they are named in `required`. A `null` counts as unset. */
export function section<E extends Entries, R extends keyof E & string = never>(
  entries: E,
  ...required: readonly R[]
): Schema<Section<E, NoInfer<R>>> {
  const fields = mapValues(entries, (schema, key) => (required.includes(key as R) ? schema : v.exactOptional(schema)))
  return v.pipe(
    passed(),
    v.transform((map): unknown => Object.fromEntries(Object.entries(map).filter(([, value]) => value !== null))),
    v.object(fields, 'is missing') as unknown as Schema<Section<E, R>>,
  )
}

/** A status, or a part of one. A damaged field is left out. As a merge patch, it removes the fields that are `null`. */
export function stored<E extends Entries>(entries: E): Schema<{ [K in keyof E]?: Frozen<v.InferOutput<E[K]>> | null }> {
  return object(mapValues(entries, (schema) => orAbsent(v.nullable(schema)))) as unknown as Schema<never>
}

/** Each finding has the path of a field below the checked one, which is empty for that field itself, and a message. */
export type Findings = Iterable<readonly [key: string, message: string]>

/** Adds rules that concern several fields. They run once each field is valid by itself. */
export function withRules<T>(schema: Schema<T>, rules: (value: T) => Findings): Schema<T> {
  return v.pipe(
    schema,
    v.rawCheck<T>(({ dataset: { value }, addIssue }) => {
      for (const [key, message] of rules(value as T))
        addIssue({ message, path: [{ type: 'unknown', origin: 'value', input: value, key, value }] })
    }),
  )
}

type Checked<T> =
  | { readonly value: T; readonly unknown: readonly string[] }
  | { readonly problems: readonly FieldProblem[] }

/** Reads an object's `spec`. It returns all invalid fields at once, or else the value and the paths of unknown fields. */
export function checkSpec<S extends Schema>(schema: S, spec: unknown): Checked<Output<S>> {
  const result = v.safeParse(schema, spec ?? {}, { abortPipeEarly: true })
  if (result.success) return { value: result.output as Output<S>, unknown: unknownPaths(spec, result.output, 'spec') }
  const step = ({ key }: v.IssuePathItem): string =>
    typeof key === 'number' ? `[${key}]` : key === '' ? '' : `.${key as string}`
  return {
    problems: result.issues.map(({ path = [], message }) => ({ key: `spec${path.map(step).join('')}`, message })),
  }
}

/** A field is unknown if the reader has dropped it. */
function unknownPaths(written: unknown, kept: unknown, path: string): readonly string[] {
  if (Array.isArray(written) && Array.isArray(kept))
    return written.length === kept.length
      ? kept.flatMap((item, i) => unknownPaths(written[i], item, `${path}[${i}]`))
      : []
  if (written === kept || !isObject(written) || !isObject(kept)) return []
  const dropped = Object.keys(written).filter((key) => written[key] !== null && !Object.hasOwn(kept, key))
  return [
    ...dropped.map((key) => `${path}.${key}`),
    ...Object.keys(kept).flatMap((key) => unknownPaths(written[key], kept[key], `${path}.${key}`)),
  ]
}

export function mapValues<T, U>(map: Readonly<Record<string, T>>, to: (value: T, key: string) => U): Record<string, U> {
  return Object.fromEntries(Object.entries(map).map(([key, value]) => [key, to(value, key)]))
}

export function withoutUnset<T>(map: Readonly<Record<string, T | undefined>>): Record<string, T> {
  return Object.fromEntries(Object.entries(map).filter((entry): entry is [string, T] => entry[1] !== undefined))
}

/** For the parts of the dynamic configuration, which may hold anything. */
export const asMap = (value: Json | undefined): JsonObject => (isObject(value) ? value : {})

/** The entries of a setting that is a list. */
export const entriesOf = (setting: string): readonly string[] => setting.split(/\s*,\s*/).filter(Boolean)
