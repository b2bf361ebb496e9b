/* Compares the description of `matriarchctl provision` with what a cluster has. This module is pure. */
import { hostNetwork, hostsIn, ruleFields, rulesIn } from '../../cluster/connections/listed-hosts.ts'
import { otherSiteHosts } from '../../cluster/connections/other-site.ts'
import type { JsonObject } from '../../cluster/text/json.ts'
import { parseInteger } from '../../cluster/text/values.ts'
import { at } from '../../config/document-path.ts'
import { readDynamic } from '../../config/dynamic.ts'
import { DEFAULT_PARAMETERS } from '../../config/enforced-parameters.ts'
import { mergePatch } from '../../config/merge.ts'
import { patchedConfig } from '../../config/stored-state.ts'
import { NOT_BELOW_LEADER } from '../restart/restart-order.ts'
import type { Description } from './description.ts'

/** The roles that a new cluster has, up to PostgreSQL 18. */
export const PREDEFINED_ROLES: readonly string[] =
  `postgres pg_checkpoint pg_create_subscription pg_execute_server_program
  pg_maintain pg_monitor pg_read_all_data pg_read_all_settings pg_read_all_stats pg_read_server_files
  pg_signal_autovacuum_worker pg_signal_backend pg_stat_scan_tables pg_use_reserved_connections pg_write_all_data
  pg_write_server_files`.split(/\s+/)

/** Finds the owners and groups that neither the description nor the cluster has. */
export function unknownRoles({ roles, databases }: Description, existing: readonly string[]): readonly string[] {
  const known = new Set([...existing, ...roles.map(({ name }) => name)])
  return [
    ...roles.flatMap(({ name, memberOf }) => memberOf.map((role) => ({ path: `roles.${name}.member_of`, role }))),
    ...databases.map(({ name, owner }) => ({ path: `databases.${name}.owner`, role: owner })),
  ].flatMap(({ path, role }) => (known.has(role) ? [] : [`${path}: there is no role ${role}`]))
}

export function describedConfig(before: JsonObject, { config, rules }: Description): JsonObject {
  const patched = patchedConfig(before, config)
  return rules.length === 0 ? patched : mergePatch(patched, { postgresql: { pg_hba: withRules(patched, rules) } })
}

/**
 * The first matching rule wins. So new rules follow those of the cluster's own hosts, which a `reject` must not lock out, and precede the general
 * ones. The wanted rules get their given order among themselves, and all other rules keep theirs.
 */
function withRules(dynamic: JsonObject, given: readonly string[]): readonly string[] {
  const form = (rule: string): string => ruleFields(rule).join(' ')
  const wanted = [...new Map(given.map((rule) => [form(rule), rule])).values()]
  const isWanted = (rule: string): boolean => wanted.some((one) => form(one) === form(rule))
  const rules = [...rulesIn(dynamic)]
  const indexOf = (rule: string): number => rules.findIndex((one) => form(one) === form(rule))
  const own = [...hostsIn(rules).map(hostNetwork), ...otherSiteHosts(dynamic)]
  const afterOwn = rules.findLastIndex((rule) => !isWanted(rule) && own.includes(ruleFields(rule)[3] ?? '')) + 1
  let next = afterOwn
  for (const rule of wanted) {
    if (indexOf(rule) < 0) rules.splice(next, 0, rule)
    next = Math.max(afterOwn, indexOf(rule) + 1)
  }
  const places = wanted.map(indexOf)
  const sorted = places.toSorted((a, b) => a - b)
  return rules.map((rule, index) => rules[places[sorted.indexOf(index)] ?? index] ?? rule)
}

/** Finds what the dynamic configuration of a running cluster cannot take. @param file the configuration file of this host's agent */
export function configObstacles(
  before: JsonObject,
  after: JsonObject,
  file: JsonObject,
  { rules }: Description,
): readonly string[] {
  const limit = (document: JsonObject, name: string): number =>
    parseInteger(at(readDynamic(document).postgresql, ['parameters', name]) ?? DEFAULT_PARAMETERS[name]) ?? 0
  const lowered = NOT_BELOW_LEADER.filter((name) => limit(after, name) < limit(before, name)).map(
    (name) =>
      `${name}: to lower it from ${limit(before, name)}, the primary has to restart in place, which disconnects its clients. ` +
      `When that suits you, run matriarchctl edit-config --pg ${name}=${limit(after, name)}, and then matriarchctl restart --pending`,
  )
  const hasRules = rulesIn(before).length > 0 && at(file, ['postgresql', 'pg_hba']) === undefined
  return rules.length === 0 || hasRules
    ? lowered
    : [...lowered, 'pg_hba: expected a cluster whose rules are in the dynamic configuration, and not in its files']
}
