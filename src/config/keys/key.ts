/**
 * The row type of the settings table, and the shorthand in which its rows are written. Defaults, validation, environment variables, the JSON Schema
 * and the reference page all derive from that one table.
 */

import { isObject, type Json, type JsonObject } from '../../cluster/text/json.ts'
import { boolean, type Check, dictionary, integer, type Rule, schemaOf, string, strings } from '../validation/check.ts'

/** What the user must do for a change to take effect. */
export type Change =
  /** `matriarchctl reload` or SIGHUP is enough. The dynamic configuration needs not even that. */
  | 'reload'
  /** PostgreSQL must be restarted with `matriarchctl restart`. */
  | 'PostgreSQL'
  /** The agent must be restarted. */
  | 'agent'
  /** The key is read only while a new cluster is created. */
  | 'new cluster'

/** How the text of a `PATRONI_*` variable is parsed. */
export type VariableType =
  | 'text'
  | 'integer'
  | 'real'
  | 'boolean'
  | 'list'
  | 'dictionary'
  | 'format'
  | 'number or text'
  | 'flag or text'

/** One setting: its documentation, default, validation and environment variable. */
export interface Key {
  /** A dotted path, in which `<name>` stands for any name. Keys of the dynamic configuration are under `bootstrap.dcs`. */
  readonly path: string
  /** One sentence for the reference page. */
  readonly meaning: string
  readonly change: Change
  readonly default: Json | undefined
  /** The default in words, if it depends on something else. */
  readonly defaultText: string | undefined
  /** The JSON Schema of the value, or `null` if it follows from the check in `rule`. */
  readonly schema: JsonObject | null
  /** What `--validate-config` checks, if anything. */
  readonly rule: Rule | null
  /** `null` if the key has no environment variable of its own. */
  readonly env: VariableType | null
}

const TYPES = {
  string: { type: 'string' },
  strings: { type: 'array', items: { type: 'string' } },
  boolean: { type: 'boolean' },
  integer: { type: 'integer' },
  mapping: { type: 'object' },
  any: {},
} as const satisfies Record<string, JsonObject>

/**
 * The options of a key. With `type` or `schema` and no `check`, the key is documented but not validated. With none of the three, its value must have
 * the type of its default, or be a string if it has no default.
 */
interface KeyOptions extends Partial<Rule> {
  readonly default?: Json
  readonly defaultText?: string
  readonly change?: Change
  readonly type?: keyof typeof TYPES
  readonly schema?: JsonObject
  readonly env?: VariableType | null
}

type Rows = Readonly<Record<string, string | readonly [meaning: string, options: KeyOptions]>>

/** Like `section`, but each key has an environment variable unless its options say otherwise. */
export function sectionWithVariables(path: string, change: Change, keys: Rows): readonly Key[] {
  return section(path, change, keys, true)
}

/** Builds the keys below `path`, which is empty for the top level of the file. `change` applies to each key that does not name its own. */
export function section(path: string, change: Change, keys: Rows, hasVariables = false): readonly Key[] {
  return Object.entries(keys).map(([name, entry]) => {
    const [meaning, options] = typeof entry === 'string' ? [entry, {}] : entry
    const { mandatory = false, checksIfMissing = false } = options
    const schema = options.schema ?? (options.type ? TYPES[options.type] : null)
    const check = options.check ?? (schema ? null : checkOfType(options.default))
    const env = hasVariables ? variableType(check) : null
    return {
      path: path === '' ? name : `${path}.${name}`,
      meaning,
      change: options.change ?? change,
      default: options.default,
      defaultText: options.defaultText,
      schema,
      rule: check && { check, mandatory, checksIfMissing },
      env: options.env === undefined ? env : options.env,
    }
  })
}

function checkOfType(example: Json | undefined): Check {
  if (typeof example === 'boolean') return boolean
  if (typeof example === 'number') return integer
  return Array.isArray(example) ? strings : isObject(example) ? dictionary : string
}

const VARIABLE_TYPES: Readonly<Record<string, VariableType>> = {
  boolean: 'boolean',
  integer: 'integer',
  number: 'real',
  array: 'list',
  object: 'dictionary',
}

/** How a variable is parsed follows from the first JSON Schema type of the key's check, and is `text` by default. */
function variableType(check: Check | null): VariableType {
  const [type] = [check && schemaOf(check)['type']].flat()
  return (typeof type === 'string' ? VARIABLE_TYPES[type] : undefined) ?? 'text'
}
