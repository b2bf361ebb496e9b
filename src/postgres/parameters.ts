import { splitHostPort } from '../cluster/text/host-port.ts'
import type { JsonObject } from '../cluster/text/json.ts'
import { textForm } from '../cluster/text/values.ts'
import type { Config } from '../config/types.ts'

/** One server parameter: its name in the letter case of the configuration, and its value as text. */
export interface Parameter {
  readonly name: string
  readonly value: string
}

/** Server parameters by lower-case name: PostgreSQL does not care about the case of names. */
export type Parameters = ReadonlyMap<string, Parameter>

/**
 * Reads a section of parameters from the configuration. A null means "not set". If a name occurs in several letter cases, the last one wins.
 * Booleans become `True` and `False`, which administrators are used to and PostgreSQL accepts (spec postgres.md 2.4).
 */
export function parametersFrom(section: JsonObject): Parameters {
  const parameters = new Map<string, Parameter>()
  for (const [name, value] of Object.entries(section)) {
    if (value === null) parameters.delete(name.toLowerCase())
    else parameters.set(name.toLowerCase(), { name, value: textForm(value) })
  }
  return parameters
}

export function valueOf(parameters: Parameters, name: string): string | undefined {
  return parameters.get(name.toLowerCase())?.value
}

/** A copy with some values set, added, or (`null`) removed. A parameter that exists already keeps the letter case of its name. */
export function withParameters(
  parameters: Parameters,
  changes: Readonly<Record<string, string | null>>,
): Map<string, Parameter> {
  const changed = new Map(parameters)
  for (const [name, value] of Object.entries(changes)) {
    if (value === null) changed.delete(name.toLowerCase())
    else changed.set(name.toLowerCase(), { name: changed.get(name.toLowerCase())?.name ?? name, value })
  }
  return changed
}

/** Sorted as in every generated file: by code point, so that capitals come first. */
export function sortedParameters(parameters: Parameters): Parameter[] {
  return [...parameters.values()].sort((a, b) => (a.name < b.name ? -1 : a.name > b.name ? 1 : 0))
}

/** The parameters that follow from `scope` and `postgresql.listen`. */
export function derivedParameters(config: Config): Record<string, string> {
  const { host, port } = splitHostPort(config.postgresql.listen, 5432)
  return { cluster_name: config.scope, listen_addresses: host, port: port ?? '5432' }
}
