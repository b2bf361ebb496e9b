/*
 * One invalid value in postgresql.conf keeps a server from starting. So the agent checks each value against a built-in table of types and ranges by
 * version (parameter-table.ts) before it writes the file.
 */

import { SERVER_PARAMETERS } from '../../cluster/settings/parameter-table.ts'
import { parseBool, parseInteger, parseReal } from '../../cluster/text/values.ts'
import { RECOVERY_NAMES } from './recovery-names.ts'

type Kind =
  | { readonly type: 'bool' | 'string' }
  | { readonly type: 'enum' | 'enum or bool'; readonly words: readonly string[] }
  | { readonly type: 'integer' | 'real'; readonly min: number; readonly max: number; readonly unit: string }

/** Versions are as `server_version_num`. */
interface Rule {
  readonly from: number
  /** The first version to which the rule no longer applies. */
  readonly till: number
  readonly kind: Kind
}

let parsed: Map<string, Rule[]> | undefined

/** The rows of `parameter-table.ts`, by lower-case name. */
export function parameterRules(): ReadonlyMap<string, readonly Rule[]> {
  if (parsed) return parsed
  const rules = new Map<string, Rule[]>()
  for (const row of SERVER_PARAMETERS.trim().split('\n')) {
    // A row is `VERSIONS TYPE [LIMITS]: NAMES`. The versions `12-17` mean from 12 up to but not including 17, and `12+` means from 12 on.
    const [, versions = '', type = '', limits = '', names = ''] = /^(\S+) (\w+)(?: (.*))?: (.+)$/.exec(row) ?? []
    const [from = '', till] = versions.split(/[-+]/)
    const rule = { from: versionOf(from), till: till ? versionOf(till) : Infinity, kind: kindOf(type, limits) }
    for (const name of names.toLowerCase().split(' ')) rules.set(name, [...(rules.get(name) ?? []), rule])
  }
  parsed = rules
  return rules
}

function versionOf(text: string): number {
  const [major = 0, minor = 0] = text.split('.').map(Number)
  return major * 10_000 + minor
}

/** `limits` is `a|b` for an enum, `or a|b` for a Boolean that takes these words too, and `MIN..MAX [UNIT]` for a number. */
function kindOf(type: string, limits: string): Kind {
  if (type === 'string') return { type }
  if (type === 'bool') return limits ? { type: 'enum or bool', words: limits.replace('or ', '').split('|') } : { type }
  if (type === 'enum') return { type, words: limits.split('|') }
  const [, min, max, unit = ''] = /^(.+)\.\.(\S+)(?: (\w+))?$/.exec(limits) ?? []
  if ((type !== 'integer' && type !== 'real') || !min || !max)
    throw new Error(`no type of a parameter: ${type} ${limits}`)
  return { type, min: Number(min), max: max === 'max' ? Number.MAX_VALUE : Number(max), unit }
}

/** Parameters that minor releases have added. The parameter table lacks them, so each member asks its own `postgres` program. */
const ADDED_BY_MINOR_RELEASES = ['composite_type_mismatch', 'output_plugin_libraries']

/** Lower-case names of all parameters that any version has, or that the agent translates. */
export function knownParameters(): ReadonlySet<string> {
  return new Set([...parameterRules().keys(), ...RECOVERY_NAMES, ...ADDED_BY_MINOR_RELEASES])
}

export interface TableVerdict {
  /** The value to write; `null`: the given value is not valid for the parameter's type, and is left out. */
  readonly value: string | null
  /** What is wrong with the given value. */
  readonly complaint: string | null
}

/**
 * Checks a value against the parameter table. A number out of range becomes the nearest allowed one. @returns `null`: the table lacks the name for
 * this version
 */
export function checkByTable(name: string, value: string, version: number): TableVerdict | null {
  const rules = parameterRules().get(name.toLowerCase())
  const kind = rules?.find(({ from, till }) => version >= from && version < till)?.kind
  if (!kind) return null
  const validIf = (isValid: boolean, type: string): TableVerdict =>
    isValid
      ? { value, complaint: null }
      : { value: null, complaint: `is left out: it is no valid ${type} value for this parameter` }
  switch (kind.type) {
    case 'string':
    case 'bool':
      return validIf(kind.type === 'string' || parseBool(value) !== undefined, kind.type)
    case 'enum':
      return validIf(kind.words.includes(value.toLowerCase()), 'enum')
    case 'enum or bool':
      return validIf(parseBool(value) !== undefined || kind.words.includes(value.toLowerCase()), 'enum')
    case 'integer':
    case 'real': {
      const { type, min, max, unit } = kind
      const number = (type === 'integer' ? parseInteger : parseReal)(value, unit || undefined)
      if (number === undefined || (number >= min && number <= max)) return validIf(number !== undefined, type)
      const [bound, how] = number < min ? [min, 'below the minimum'] : [max, 'above the maximum']
      return { value: String(bound), complaint: `is ${how}, so it is set to ${bound}${unit && ` (unit: ${unit})`}` }
    }
  }
}
