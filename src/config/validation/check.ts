/**
 * The building blocks from which the settings table composes the checks of `--validate-config`. A check can also carry its JSON Schema, for editors.
 */

import type { KeyProblem } from '../../cluster/reports/problem.ts'
import { isObject, type Json, type JsonObject } from '../../cluster/text/json.ts'
import { parseBool, parseInteger, parseReal, textForm } from '../../cluster/text/values.ts'
import type { HostProbes } from './host-probes.ts'

/** Everything a check may look at besides the value. */
export interface Context {
  readonly probes: HostProbes
  readonly ignoreListenPort: boolean
  /** Ports that this member holds itself, because it runs already. */
  readonly ownPorts: ReadonlySet<number>
  /** The whole document, because some checks depend on other keys. */
  readonly document: JsonObject
}

/** One thing that is wrong, at a path below the value that was checked. */
export interface Issue extends Pick<KeyProblem, 'message'> {
  readonly path: readonly string[]
  /** It is empty for a missing key. */
  readonly valueText: string
  /** `type`: the value has the wrong type. `value`: its type is right, but it is not acceptable. */
  readonly kind: 'type' | 'value'
}

/** Returns the issues of a value, and none for a good one. */
export type Check = (value: Json, context: Context) => readonly Issue[] | Promise<readonly Issue[]>

/** The JSON Schema of each check. It is declared where the check is built, so that both come from one place. */
const SCHEMAS = new WeakMap<Check, JsonObject>()

export function withSchema(check: Check, schema: JsonObject): Check {
  SCHEMAS.set(check, schema)
  return check
}

/** A check without a declared schema gets the empty one, which accepts anything. */
export function schemaOf(check: Check): JsonObject {
  return SCHEMAS.get(check) ?? {}
}

export function issue(value: Json, message: string, kind: Issue['kind'] = 'value'): Issue {
  return { path: [], valueText: textForm(value), message, kind }
}

/** The value has the right type but is not acceptable. */
export function wrong(value: Json, text = 'Wrong value'): Issue[] {
  return [issue(value, `didn't pass validation: ${text}`)]
}

export const missing = (path: readonly string[]): Issue => ({
  path,
  valueText: '',
  message: 'is not defined.',
  kind: 'value',
})

const typed = (fits: (value: Json) => boolean, name: string, type: string): Check =>
  withSchema((value) => (fits(value) ? [] : [issue(value, `is not ${name}`, 'type')]), { type })

export const string = typed((value) => typeof value === 'string', 'a string', 'string')
export const boolean = typed((value) => typeof value === 'boolean', 'a boolean', 'boolean')
export const integer = typed((value) => Number.isInteger(value) || typeof value === 'boolean', 'an integer', 'integer')
export const dictionary = typed(isObject, 'a dictionary', 'object')

/** Accepts a value that parses as an integer from `least` to `most`. With `strict`, it must have the integer type. */
export function integerInRange(
  least: number,
  most = Number.POSITIVE_INFINITY,
  { strict = false, unit }: { readonly strict?: boolean; readonly unit?: string } = {},
): Check {
  const range = { minimum: least, ...(Number.isFinite(most) ? { maximum: most } : {}) }
  const schema = strict ? { type: 'integer', ...range } : { type: ['integer', 'number', 'string'], ...range }
  return withSchema((value) => {
    if (strict && !Number.isInteger(value)) return [issue(value, 'is not an integer', 'type')]
    const parsed = parseInteger(value, unit)
    return parsed !== undefined && parsed >= least && parsed <= most ? [] : wrong(value)
  }, schema)
}

export function real(accepts: (value: number) => boolean): Check {
  return withSchema(
    (value) => {
      const parsed = parseReal(value)
      return parsed !== undefined && accepts(parsed) ? [] : wrong(value)
    },
    { type: ['number', 'string'] },
  )
}

export function oneOf(words: readonly string[], { anyCase = false } = {}): Check {
  const schema = anyCase ? { type: 'string', examples: words } : { enum: words }
  return withSchema((value) => {
    if (typeof value !== 'string') return [issue(value, 'is not a string', 'type')]
    const given = anyCase ? value.toLowerCase() : value
    return words.some((word) => (anyCase ? word.toLowerCase() : word) === given) ? [] : wrong(value)
  }, schema)
}

/** Accepts a text about which `complain` returns `null`. */
export function text(complain: (value: string, context: Context) => string | null | Promise<string | null>): Check {
  return withSchema(
    async (value, context) => {
      if (typeof value !== 'string') return [issue(value, 'is not a string', 'type')]
      const complaint = await complain(value, context)
      return complaint === null ? [] : wrong(value, complaint)
    },
    { type: 'string' },
  )
}

/** Accepts anything that parses as a boolean, such as `on`, and also the further `words`. */
export const booleanLike = (complaint: string, ...words: readonly string[]): Check =>
  withSchema(
    (value) =>
      parseBool(value) !== undefined || words.includes(textForm(value).toLowerCase()) ? [] : wrong(value, complaint),
    { type: ['boolean', 'string', 'integer'], examples: ['on', 'off', ...words] },
  )

/** Accepts a list whose items pass `item`. An empty list is an issue, unless `emptyIsFine` is set. */
export function list(item: Check, typeName = 'a list', emptyIsFine = false): Check {
  const schema = { type: 'array', items: schemaOf(item), ...(emptyIsFine ? {} : { minItems: 1 }) }
  return withSchema(async (value, context) => {
    if (!Array.isArray(value)) return [issue(value, `is not ${typeName}`, 'type')]
    if (value.length === 0 && !emptyIsFine) return [issue(value, 'is an empty list')]
    const found: Issue[] = []
    // A null item is skipped, because YAML parses `- # comment` as null.
    for (const [i, one] of (value as readonly Json[]).entries())
      if (one !== null) found.push(...(await item(one, context)).map((problem) => underKey(String(i), problem)))
    return found
  }, schema)
}

export const strings = list(string)
export const INT_MAX = 2147483647
/** Accepts an integer, but not a text that parses as one. */
export const strictInteger = (least: number, most = INT_MAX): Check => integerInRange(least, most, { strict: true })
export const port = strictInteger(0, 65535)

/** Accepts any of the alternatives. If all fail, errors in the value are reported rather than errors of type, because they tell the user more. */
export function either(...alternatives: readonly Check[]): Check {
  return withSchema(
    async (value, context) => {
      const answers: (readonly Issue[])[] = []
      for (const check of alternatives) {
        const answer = await check(value, context)
        if (answer.length === 0) return []
        answers.push(answer)
      }
      const specific = answers.filter((answer) => !answer.every((one) => one.kind === 'type'))
      return (specific.length > 0 ? specific : answers).flat()
    },
    { anyOf: alternatives.map(schemaOf) },
  )
}

/** Runs the checks in order, until one finds an issue. */
export function allOf(...checks: readonly Check[]): Check {
  return withSchema(
    async (value, context) => {
      for (const check of checks) {
        const answer = await check(value, context)
        if (answer.length > 0) return answer
      }
      return []
    },
    Object.assign({}, ...checks.map(schemaOf)) as JsonObject,
  )
}

export interface Rule {
  readonly check: Check
  readonly mandatory?: boolean
  /** For a missing key the check gets an empty text. */
  readonly checksIfMissing?: boolean
}

/** Checks the known keys of a mapping, and ignores others. At least one key of `anyOf` must be present. */
export function mapping(keys: Readonly<Record<string, Rule>>, anyOf: readonly string[] = []): Check {
  return withSchema(
    async (value, context) => {
      if (!isObject(value)) return [issue(value, 'is not a dictionary', 'type')]
      const noneOf = anyOf.length > 0 && !anyOf.some((key) => key in value)
      const found: Issue[] = []
      for (const [name, key] of Object.entries(keys)) {
        const present = value[name]
        if (present !== undefined || key.checksIfMissing) {
          const answer = await key.check(present ?? '', context)
          found.push(...answer.map((problem) => underKey(name, problem)))
        } else if (key.mandatory || (noneOf && anyOf.includes(name))) {
          found.push(missing([name]))
        }
      }
      return found
    },
    mappingSchema(keys, anyOf),
  )
}

function mappingSchema(keys: Readonly<Record<string, Rule>>, anyOf: readonly string[]): JsonObject {
  const entries = Object.entries(keys)
  const mandatory = entries.filter(([, key]) => key.mandatory).map(([name]) => name)
  // A secret can be given as `NAME` or `NAME_file`. The checks run after that file was read, but an editor sees the document as written, so its
  // schema accepts either key.
  const secret = mandatory.find((name) => `${name}_file` in keys)
  const required = mandatory.filter((name) => name !== secret)
  const choices = secret === undefined ? anyOf : [secret, `${secret}_file`]
  return {
    type: 'object',
    properties: Object.fromEntries(entries.map(([name, { check }]) => [name, schemaOf(check)])),
    ...(required.length > 0 ? { required } : {}),
    ...(choices.length > 0 ? { anyOf: choices.map((name) => ({ required: [name] })) } : {}),
  }
}

export function underKey(key: string, problem: Issue): Issue {
  return { ...problem, path: [key, ...problem.path] }
}
