/*
 * Some PostgreSQL parameters must be equal on all members, or a standby does not start or cannot take over. The agent enforces them: this file lists
 * them with their accepted values and defaults, and checks them in the dynamic configuration.
 */
import { isObject, type Json, type JsonObject } from '../cluster/text/json.ts'
import { isTruthy, parseBool, parseInteger, shortForm, textForm } from '../cluster/text/values.ts'
import { DYNAMIC, defaultOf } from './keys/all.ts'
import type { Finding } from './sections/section.ts'

/**
 * A server parameter that must be equal in the whole cluster. It comes only from the DCS and is passed on the command line, so that neither a file
 * nor ALTER SYSTEM changes it on one member.
 */
interface Enforced {
  readonly accepts: (value: Json) => boolean
  /** The accepted values in words, for the error message. */
  readonly expected: string
  /** The parameter's name depends on the PostgreSQL version, so it is only written into the configuration file and has no default here. */
  readonly fileOnly?: true
}

type Values = Pick<Enforced, 'accepts' | 'expected'>
const DERIVED: Values = { accepts: () => false, expected: 'nothing' }
const atLeast = (least: number, unit?: string): Values => ({
  accepts: (value) => (parseInteger(value, unit) ?? Number.NEGATIVE_INFINITY) >= least,
  expected: `a whole number, at least ${least}${unit ?? ''}`,
})
const BOOLEAN: Values = { accepts: (value) => parseBool(value) !== undefined, expected: 'on or off' }
const ON: Values = { accepts: (value) => parseBool(value) === true, expected: 'on' }
const WAL_LEVEL: Values = {
  accepts: (value) => ['hot_standby', 'replica', 'logical'].includes(textForm(value).toLowerCase()),
  expected: 'replica or logical',
}

/** The agent derives these server parameters from its own settings. Each is mapped to the setting that it follows from. */
const DERIVED_FROM: Readonly<Record<string, string>> = {
  listen_addresses: '`postgresql.listen` of the file',
  port: '`postgresql.listen` of the file',
  cluster_name: '`scope` of the file',
}

/**
 * Returns the warning that setting this parameter has no effect, because the agent derives it from its own settings. Returns `null` for any
 * other.
 */
export function derivedParameterWarning(parameter: string): string | null {
  const source = DERIVED_FROM[parameter.toLowerCase()]
  return source === undefined ? null : `has no effect: it follows from ${source}`
}

/** The order is that of the postmaster's command line. */
const ENFORCED: ReadonlyMap<string, Enforced> = new Map<string, Enforced>([
  ['listen_addresses', DERIVED],
  ['port', DERIVED],
  ['cluster_name', DERIVED],
  ['wal_level', WAL_LEVEL],
  ['hot_standby', ON],
  ['max_connections', atLeast(25)],
  ['max_wal_senders', atLeast(3)],
  ['wal_keep_segments', { ...atLeast(1), fileOnly: true }],
  ['wal_keep_size', { ...atLeast(16, 'MB'), fileOnly: true }],
  ['max_prepared_transactions', atLeast(0)],
  ['max_locks_per_transaction', atLeast(32)],
  ['track_commit_timestamp', BOOLEAN],
  ['max_replication_slots', atLeast(4)],
  ['max_worker_processes', atLeast(2)],
  ['wal_log_hints', BOOLEAN],
])

export function isEnforced(parameter: string): boolean {
  return ENFORCED.has(parameter.toLowerCase())
}

/** The names of the enforced parameters, in the order of the command line. */
export const ENFORCED_PARAMETERS: readonly string[] = [...ENFORCED.keys()]

/** The enforced parameters that are passed on the postmaster's command line. */
export const COMMAND_LINE_PARAMETERS = ENFORCED_PARAMETERS.filter((name) => !ENFORCED.get(name)?.fileOnly)

/** Returns `null` for a parameter that the agent derives from its own settings, such as `port`. */
function enforcedDefault(name: string): Json {
  return defaultOf(`${DYNAMIC}.postgresql.parameters.${name.toLowerCase()}`) ?? null
}

/** The defaults of the enforced parameters. */
export const DEFAULT_PARAMETERS: JsonObject = Object.fromEntries(
  Array.from(ENFORCED)
    .filter(([name, { fileOnly }]) => enforcedDefault(name) !== null && !fileOnly)
    .map(([name]) => [name, enforcedDefault(name)]),
)

/**
 * Checks the enforced parameters of a dynamic document. A derived parameter is dropped, another unacceptable value becomes the default, and an
 * integer that is written as text becomes a number.
 */
export function checkedDynamicParameters(parameters: JsonObject): {
  readonly parameters: JsonObject
  readonly findings: readonly Finding[]
} {
  const findings: Finding[] = []
  const checked = Object.entries(parameters).flatMap(([name, value]): [string, Json][] => {
    const rule = ENFORCED.get(name.toLowerCase())
    if (!rule) return [[name, value]]
    if (rule.accepts(value)) return [[name, typeof value === 'boolean' ? value : (parseInteger(value) ?? value)]]
    const path = ['postgresql', 'parameters', name]
    const warning = derivedParameterWarning(name)
    if (warning !== null) {
      findings.push({ severity: 'warning', path, message: warning })
      return []
    }
    const shown = `${name}=${shortForm(value)}`
    const message = `postgresql parameter ${shown} failed validation, defaulting to ${textForm(enforcedDefault(name))}`
    findings.push({ severity: 'error', path, message: `${message}; expected: ${rule.expected}` })
    return [[name, enforcedDefault(name)]]
  })
  return { parameters: Object.fromEntries(checked), findings }
}

/** Overlays one set of parameters on another. Names are compared without case, and the last spelling is kept. */
export function overlayParameters(base: JsonObject, over: JsonObject): JsonObject {
  const spelled = new Map(Object.entries(base).map(([name, value]) => [name.toLowerCase(), [name, value] as const]))
  for (const [name, value] of Object.entries(over)) spelled.set(name.toLowerCase(), [name, value])
  return Object.fromEntries(spelled.values())
}

/** A parameter that is null counts as not set, so a null in the local file hides a value from the DCS. */
export function withoutNulls(parameters: JsonObject): JsonObject {
  return Object.fromEntries(Object.entries(parameters).filter(([, value]) => value !== null))
}

/** Returns the mapping, an empty mapping for an empty value, or `null` for anything else. */
export function parametersMapping(value: Json | undefined): JsonObject | null {
  if (isObject(value)) return value
  return isTruthy(value) ? null : {}
}
