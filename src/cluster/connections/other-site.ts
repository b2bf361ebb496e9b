import { clusterSettings, DEFAULT_TIMING, permanentSlotsKey } from '../settings/settings.ts'
import { type JsonObject, sectionOf } from '../text/json.ts'
import { hostNetwork, hostsIn, ruleFields, rulesIn } from './listed-hosts.ts'

/*
 * A cluster made by `matriarch init` keeps three settings for the cluster in its other site: `pg_hba` rules, a slot and `partner_site`. The rules
 * write each address of the other site with a separate netmask, because every release of Matriarch treats an address in CIDR form as one of the
 * cluster's own hosts.
 */

/** The slot has the same name in both sites, as `swap-clusters` expects. */
export const OTHER_SITE_SLOT = 'other_site'
/** With this configuration file, `matriarchctl` on a server of the second site reaches the first site. It lies beside the certificates. */
export const OTHER_SITE_FILE = 'other-site.yml'
const MARK = ' # other site'

const isFor = (rule: string, address: string): boolean => ruleFields(rule)[3] === hostNetwork(address)

function otherSiteHost(rule: string): string | null {
  return rule.endsWith(MARK) ? (ruleFields(rule)[3] ?? null) : null
}

export function otherSiteHosts(dynamic: JsonObject): readonly string[] {
  return [...new Set(rulesIn(dynamic).flatMap((rule) => otherSiteHost(rule) ?? []))]
}

/** Copies a `pg_hba` rule for the cluster's own host `own`, so that it applies to the other site's host `address`. */
function forOtherSite(rule: string, own: string, address: string): string {
  const mask = address.includes(':') ? Array(8).fill('ffff').join(':') : Array(4).fill('255').join('.')
  return rule.replace(hostNetwork(own), `${address} ${mask}`) + MARK
}

/** Returns the configuration with these `pg_hba` rules, and with the permanent slot from which the other site streams. */
function withRules(dynamic: JsonObject, rules: readonly string[]): JsonObject {
  const key = permanentSlotsKey(dynamic)
  const { permanentSlots } = clusterSettings(dynamic, DEFAULT_TIMING)
  // The slot exists only while this is the primary cluster. In a standby cluster the partner would not read it, so it would retain WAL for ever.
  const slot = permanentSlots[OTHER_SITE_SLOT] ?? { type: 'physical', cluster_type: 'primary' }
  return {
    ...dynamic,
    postgresql: { ...sectionOf(dynamic, 'postgresql'), pg_hba: rules },
    [key]: { ...permanentSlots, [OTHER_SITE_SLOT]: slot },
  }
}

/**
 * Admits these hosts as the other site, in place of its earlier hosts. Each new host gets a copy of every `pg_hba` rule for this cluster's first
 * host. The copy follows its original, so the methods and the order that the user has chosen apply to the new host too.
 */
export function withOtherSite(dynamic: JsonObject, addresses: readonly string[]): JsonObject {
  const [firstHost = ''] = hostsIn(rulesIn(dynamic))
  const added = addresses.filter((address) => !otherSiteHosts(dynamic).includes(address))
  const rules = rulesIn(dynamic).flatMap((rule) => {
    const host = otherSiteHost(rule)
    if (host !== null) return addresses.includes(host) ? [rule] : []
    return isFor(rule, firstHost) ? [rule, ...added.map((address) => forOtherSite(rule, firstHost, address))] : [rule]
  })
  const partner = { port: 5432, primary_slot_name: OTHER_SITE_SLOT, ...sectionOf(dynamic, 'partner_site') }
  return { ...withRules(dynamic, rules), partner_site: { ...partner, host: addresses.join(',') } }
}

/**
 * Converts the configuration for use in the other site. In its `pg_hba` rules, `addresses` become the cluster's own hosts, and the present hosts
 * become the other site.
 */
export function configForOtherSite(dynamic: JsonObject, addresses: readonly string[]): JsonObject {
  const hosts = hostsIn(rulesIn(dynamic))
  const rules = rulesIn(dynamic).flatMap((rule) => {
    const host = hosts.find((address) => isFor(rule, address))
    if (host === undefined) return otherSiteHost(rule) === null ? [rule] : []
    const own = host === hosts[0] ? addresses.map((one) => rule.replace(hostNetwork(host), hostNetwork(one))) : []
    return [...own, forOtherSite(rule, host, host)]
  })
  return withRules(dynamic, rules)
}
