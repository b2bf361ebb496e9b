import { isObject, type JsonObject } from '../text/json.ts'
import { textItems } from '../text/values.ts'

/* In a cluster made by `matriarch init`, the dynamic `pg_hba` is the list of hosts: each has a replication rule for its own address. */

/** One host as the address of a `pg_hba` rule. */
export function hostNetwork(address: string): string {
  return `${address}/${address.includes(':') ? 128 : 32}`
}

export const ruleFields = (rule: string): readonly string[] => rule.trim().split(/\s+/)

export function rulesIn({ postgresql }: JsonObject): readonly string[] {
  const listed = isObject(postgresql) ? postgresql['pg_hba'] : null
  return Array.isArray(listed) ? textItems(listed) : []
}

/** This comment on its replication rule marks a host as a reporting replica. */
const REPORTING_MARK = ' # reporting'

function hostOfRule(rule: string): string | null {
  const [, database, , from = ''] = ruleFields(rule)
  const [address = ''] = from.split('/')
  return database === 'replication' && from === hostNetwork(address) ? address : null
}

/**
 * The addresses of the cluster's own hosts: those that have a replication rule for exactly one address. Reporting replicas come last, because the
 * rules of the first host are copied for new ones.
 */
export function hostsIn(rules: readonly string[]): readonly string[] {
  return [...new Set([...countedHostsIn(rules), ...rules.flatMap((rule) => hostOfRule(rule) ?? [])])]
}

/** The own hosts other than reporting replicas. Their number decides `synchronous_node_count` and strict mode. */
export function countedHostsIn(rules: readonly string[]): readonly string[] {
  return [...new Set(rules.flatMap((rule) => (rule.endsWith(REPORTING_MARK) ? [] : (hostOfRule(rule) ?? []))))]
}

/** Records whether each of these hosts is a reporting replica. */
export function withReporting(
  rules: readonly string[],
  addresses: readonly string[],
  isReporting: boolean,
): readonly string[] {
  return rules.map((rule) =>
    addresses.includes(hostOfRule(rule) ?? '')
      ? rule.replace(REPORTING_MARK, '') + (isReporting ? REPORTING_MARK : '')
      : rule,
  )
}
