import { hostsIn, rulesIn } from '../../cluster/connections/listed-hosts.ts'
import { OTHER_SITE_SLOT, otherSiteHosts, withOtherSite } from '../../cluster/connections/other-site.ts'
import { slotName } from '../../cluster/connections/slot-name.ts'
import { clusterSettings, DEFAULT_TIMING } from '../../cluster/settings/settings.ts'
import type { JsonObject } from '../../cluster/text/json.ts'
import { at } from '../../config/document-path.ts'
import { mergePatch } from '../../config/merge.ts'
import type { Host } from '../../system/host-files.ts'

// `admit-site` lets the servers of a second site replicate from this cluster. This pure module computes the dynamic configuration for that: their
// `pg_hba` rules, `partner_site`, and a permanent replication slot.

interface AdmissionFacts {
  /** The configuration file of the agent on this host. */
  readonly file: JsonObject
  readonly dynamic: JsonObject
  readonly members: readonly string[]
}

interface AdmissionPlan {
  readonly dynamic: JsonObject
  readonly notes: readonly string[]
}

/**
 * @param hosts the servers of the other site
 * @param mayReplace `--replace`: these servers may take the place of a site that was admitted earlier
 * @returns the plan, or the reason for a refusal
 */
export function planAdmission(
  facts: AdmissionFacts,
  hosts: readonly Host[],
  mayReplace: boolean,
): AdmissionPlan | string {
  const refusal = whyNot(facts, hosts) ?? (mayReplace ? null : whySlotIsTaken(facts.dynamic, hosts))
  if (refusal !== null) return refusal
  const addresses = [...new Set(hosts.map(({ address }) => address))]
  const before = otherSiteHosts(facts.dynamic)
  const gone = before.filter((address) => !addresses.includes(address))
  const { standbyCluster } = clusterSettings(facts.dynamic, DEFAULT_TIMING)
  // `standby_cluster.host` is updated only if it lists hosts that were admitted before. Any other value is the user's own choice and stays, as with a
  // load balancer's address or a separate port for each host.
  const updatesStandbyHost =
    standbyCluster?.host?.split(',').every((host) => before.includes(host)) && !standbyCluster.port?.includes(',')
  const host = addresses.join(',')
  return {
    dynamic: mergePatch(
      withOtherSite(facts.dynamic, addresses),
      updatesStandbyHost ? { standby_cluster: { host } } : {},
    ),
    notes: [
      `pg_hba admits the other site: ${addresses.join(', ')}`,
      ...(gone.length > 0 ? [`pg_hba no longer admits ${gone.join(', ')}`] : []),
      ...(standbyCluster
        ? [`standby_cluster.host ${updatesStandbyHost ? `is ${host}` : `stays ${standbyCluster.host ?? 'unset'}`}`]
        : [`The replication slot ${OTHER_SITE_SLOT} retains WAL whenever that site does not stream`]),
    ],
  }
}

function whyNot({ file, dynamic, members }: AdmissionFacts, hosts: readonly Host[]): string | null {
  // This cluster's own hosts are the single addresses that have a replication rule in the dynamic `pg_hba`.
  const own = hostsIn(rulesIn(dynamic))
  if (own.length === 0 || at(file, ['postgresql', 'pg_hba']) !== undefined)
    return 'expected a cluster made by matriarch init, whose dynamic postgresql.pg_hba has a replication rule for each host and whose files have no pg_hba'
  const { useSlots, clusterSwap } = clusterSettings(dynamic, DEFAULT_TIMING)
  if (!useSlots) return `postgresql.use_slots is off, and the other site needs the replication slot ${OTHER_SITE_SLOT}`
  // A swap is a planned exchange of roles between a primary cluster and its standby cluster.
  if (clusterSwap) return 'a swap is unfinished: run swap-clusters again first'
  if (members.some((name) => slotName(name) === OTHER_SITE_SLOT))
    return `a member's name gives it the replication slot ${OTHER_SITE_SLOT}, which the other site needs`
  for (const { name, address } of hosts) {
    if (own.includes(address)) return `${address} is a host of this cluster: expected the servers of the other site`
    const namesake = members.find((member) => slotName(member) === slotName(name))
    if (namesake)
      return `the name ${name} is in use by the member ${namesake}, so that server could confirm commits as a synchronous standby`
  }
  return null
}

/**
 * Returns a refusal if the slot for the other site already serves different hosts. Two standby clusters on one slot would lock each other out, and
 * each would release the WAL that the other needs.
 */
function whySlotIsTaken(dynamic: JsonObject, hosts: readonly Host[]): string | null {
  const admitted = otherSiteHosts(dynamic)
  const hasSlot = Object.hasOwn(clusterSettings(dynamic, DEFAULT_TIMING).permanentSlots, OTHER_SITE_SLOT)
  // One host in common shows that this is the same site. Without any admitted host, a slot that exists already may serve a site that was set up by
  // hand.
  if (hosts.some(({ address }) => admitted.includes(address)) || (admitted.length === 0 && !hasSlot)) return null
  const which = admitted.length > 0 ? ` at ${admitted.join(', ')}` : ''
  return `the replication slot ${OTHER_SITE_SLOT} is kept for a site${which} already. If these servers take its place, run matriarchctl admit-site with --replace`
}
