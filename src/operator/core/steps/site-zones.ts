import type { JsonObject } from '../../../cluster/text/json.ts'
import { mapAt, textAt } from '../fields.ts'
import type { Pod } from './rollout.ts'

/**
 * A pod can learn the name of its node, but not the zone. So members whose sites are their nodes get the zones through the dynamic
 * configuration, which restarts nothing and stays in force while the operator is down. The setting `site_zones` maps each node to its zone label.
 * @param wanted the dynamic configuration of the manifest
 * @returns `null` if the agents know all that they need
 */
export function zonesPatch(current: JsonObject, wanted: JsonObject, pods: readonly Pod[]): JsonObject | null {
  if (textAt(wanted, 'synchronous_cross_site').toLowerCase() !== 'prefer_remote' || 'site_zones' in wanted) return null
  const zones = pods.flatMap(({ site, nodeName, node }) =>
    site && site === nodeName && node?.zone ? [[site, node.zone] as const] : [],
  )
  const known = mapAt(current, 'site_zones')
  const isOneZone = new Set(zones.map(([, zone]) => zone)).size < 2
  if (isOneZone || zones.every(([site, zone]) => known[site] === zone)) return null
  // Nodes without a member are removed only along with another change, because a replaced pod often returns to its node.
  const left = Object.keys(known).filter((site) => !pods.some(({ nodeName }) => nodeName === site))
  return { site_zones: Object.fromEntries([...left.map((site) => [site, null] as const), ...zones]) }
}
