import { isObject, type Json, type JsonObject, sectionOf } from '../cluster/text/json.ts'
import { isTruthy, parseBool } from '../cluster/text/values.ts'
import { onlyKeys, withoutKeys } from './document-path.ts'
import type { DynamicConfiguration } from './dynamic.ts'
import { STANDBY_CLUSTER_KEYS } from './dynamic-keys.ts'
import {
  DEFAULT_PARAMETERS,
  isEnforced,
  overlayParameters,
  parametersMapping,
  withoutNulls,
} from './enforced-parameters.ts'
import { keysBelow } from './keys/all.ts'
import { memoryParameters } from './memory-parameters.ts'

/** These keys are ignored in the local configuration. */
const DYNAMIC_ONLY = ['ttl', 'loop_wait', 'retry_timeout', 'standby_cluster']

/** Keys that libpq is given for a user; others in `authentication` are dropped (spec configuration.md 14.1). */
export const USER_KEYS = [...keysBelow('postgresql.authentication.superuser')].filter((key) => !key.endsWith('_file'))

/**
 * Builds the effective configuration as one tree (spec configuration.md 2.3). From lowest to highest precedence, it merges the defaults,
 * the dynamic document, the local configuration and the derived values. `postgresql.parameters` of `local` must be a mapping or empty.
 */
export function mergedDocument(local: JsonObject, dynamic: DynamicConfiguration, memoryBytes?: number): JsonObject {
  const { timing } = dynamic
  const base: JsonObject = {
    ttl: timing.ttl,
    loop_wait: timing.loopWait,
    retry_timeout: timing.retryTimeout,
    standby_cluster: { ...Object.fromEntries(STANDBY_CLUSTER_KEYS.map((key) => [key, ''])), ...dynamic.standbyCluster },
  }
  const overlay = Object.entries(local).flatMap(([key, value]): [string, Json][] => {
    if (DYNAMIC_ONLY.includes(key) || key === 'postgresql') return []
    if (key === 'citus') return validCitus(value) ? [[key, value]] : []
    // An empty or false value counts as an empty section.
    return [[key, isTruthy(value) ? value : {}]]
  })
  const merged: JsonObject = { ...base, ...Object.fromEntries(overlay) }
  const section = sectionOf(local, 'postgresql')
  // With `postgresql.size_memory`, the defaults of the memory parameters are derived from `memoryBytes`, the memory of this host.
  const sizesMemory =
    parseBool(section['size_memory'] ?? dynamic.postgresql['size_memory']) && memoryBytes !== undefined
  const defaults = { ...DEFAULT_PARAMETERS, ...(sizesMemory ? memoryParameters(memoryBytes) : {}) }
  return { ...merged, postgresql: postgresqlSection(section, dynamic.postgresql, defaults, merged) }
}

/**
 * Merges the section `postgresql`. Local values override dynamic ones, except `use_slots` and the enforced parameters. The section also gets a copy
 * of four top-level keys of `document`.
 */
function postgresqlSection(
  local: JsonObject,
  dynamic: JsonObject,
  defaults: JsonObject,
  document: JsonObject,
): JsonObject {
  const dynamicParameters = parametersMapping(dynamic['parameters']) ?? {}
  const localParameters = Object.entries(parametersMapping(local['parameters']) ?? {})
  // Parameters that must be the same on all members (`isEnforced`) cannot be set in the local file.
  const overridable = Object.fromEntries(localParameters.filter(([name]) => !isEnforced(name)))
  const parameters = overlayParameters(overlayParameters(defaults, dynamicParameters), overridable)
  const authentication = local['authentication']
  const copied = ['name', 'scope', 'retry_timeout', 'citus'].filter((key) => key in document)
  return {
    use_slots: true,
    ...dynamic,
    ...withoutKeys(local, ['use_slots']),
    parameters: withoutNulls(parameters),
    ...(isObject(authentication) ? { authentication: knownUserKeys(authentication) } : {}),
    ...Object.fromEntries(copied.map((key) => [key, document[key] ?? null])),
  }
}

function knownUserKeys(authentication: JsonObject): JsonObject {
  return Object.fromEntries(
    Object.entries(authentication).map(([user, keys]) => [user, isObject(keys) ? onlyKeys(keys, USER_KEYS) : keys]),
  )
}

/** Whether the `citus` section has an integer `group` and a text `database`. Any other is dropped. */
export function validCitus(value: Json | undefined): value is JsonObject {
  return isObject(value) && Number.isInteger(value['group']) && typeof value['database'] === 'string'
}
