import { isObject, type Json, type JsonObject } from '../text/json.ts'
import { parseBool, parseInteger } from '../text/values.ts'

/**
 * Each key of the dynamic configuration is declared once, as a row of `setting-table.ts`, from which its parsing, validation and documentation
 * follow. This file has the types and constructors of those rows.
 */

/** The values that a setting accepts. */
export interface Kind<T> {
  /** `undefined`: the value is missing or invalid. */
  readonly parse: (value: Json | undefined) => T | undefined
  /** Validation uses this instead of `parse` where `parse` salvages the valid items of a list, or where validity depends on other settings. */
  readonly fits?: (value: Json, document: JsonObject) => boolean
  /** Follows "expected: " in the message about an invalid value. */
  readonly expected: string
  /** JSON Schema, for editors and the reference. */
  readonly schema: JsonObject
}

/**
 * What `--validate-config` demands under `bootstrap.dcs`. Like Patroni's validation, it is stricter than a running agent. `whole` is an integer of at
 * least `least`, and `boolean-or` is a boolean or the given `word`.
 */
export type FileRule =
  | { readonly kind: 'whole'; readonly least: number; readonly unit?: string }
  | { readonly kind: 'boolean' }
  | { readonly kind: 'boolean-or'; readonly word: string }
  | { readonly kind: 'text' }

/** What a row says about a setting besides the values that it accepts. */
interface Notes {
  /** The sentence that describes the setting in docs/configuration.md. */
  readonly meaning: string
  /** The default in words, where it depends on something else. */
  readonly otherwise?: string
  /** What is in force in place of an invalid value, where that is not the default. */
  readonly instead?: string
  /**
   * Validation usually skips `null`, `false`, `0` and empty values as unset. With `'empty'` it skips only `null`, and with `'null'` it skips nothing.
   */
  readonly validates?: 'empty' | 'null'
  readonly inFile?: FileRule
  /** Patroni 4.1 has no such key, so the REST API can refuse an invalid value without breaking a client of Patroni. */
  readonly isOurs?: true
}

/** One key of the dynamic configuration: its parser, default, validation and documentation. */
export interface Setting<T = unknown> extends Kind<T>, Notes {
  /** The default, as a user would write it. */
  readonly default?: Json
}

/**
 * Builds a table in a call that can be annotated with `__PURE__`. The bundler can then drop the table and its parsers from a program that reads
 * no setting. The dashboard imports `settings.ts`, and would exceed its size limit with them.
 */
export const pureTable = <Rows>(rows: () => Rows): Rows => rows()

/** A setting without a fixed default: the code that reads it calls `parse`. */
export function optional<T>(kind: Kind<T>, notes: Notes): Setting<T> {
  return { ...kind, ...notes }
}

/** A setting whose `read` gives the default in place of a missing or invalid value. */
export function setting<T>(
  kind: Kind<T>,
  defaultValue: Json,
  notes: Notes,
): Setting<T> & { readonly read: (value: Json | undefined) => T } {
  const fallback = kind.parse(defaultValue)
  if (fallback === undefined) throw new Error(`the default ${JSON.stringify(defaultValue)} is not ${kind.expected}`)
  return { ...kind, ...notes, default: defaultValue, read: (value) => kind.parse(value) ?? fallback }
}

export const integerKind = (expected: string, unit?: string): Kind<number> => ({
  parse: (value) => parseInteger(value, unit),
  expected,
  schema: { type: unit === undefined ? 'integer' : ['integer', 'string'] },
})

export const BOOLEAN: Kind<boolean> = { parse: parseBool, expected: 'true or false', schema: { type: 'boolean' } }

export const MAPPING: Kind<JsonObject> = {
  parse: (value) => (isObject(value) ? value : undefined),
  expected: 'a dictionary (key: value)',
  schema: { type: 'object' },
}
