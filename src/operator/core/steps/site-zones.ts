import type { JsonObject } from '../../../cluster/text/json.ts'
import { textForm } from '../../../cluster/text/values.ts'
import { asMap } from '../kinds/field.ts'
import type { MemberPod } from './rollout.ts'

/**
 * `synchronous_cross_site: prefer_remote` needs to know which members are in another zone, but a pod can learn only the name of its node, which it
 * uses as its site. So the operator patches the dynamic setting `site_zones`, which maps each node to its zone label. That restarts nothing, and
 * stays in force while the operator is down.
 * @param wanted the dynamic configuration of the manifest
 * @returns `null` if no patch is needed
 */
export function zonesPatch(current: JsonObject, wanted: JsonObject, pods: readonly MemberPod[]): JsonObject | null {
  if (!prefersRemoteSite(wanted) || 'site_zones' in wanted) return null
  const zones = pods.flatMap(({ site, nodeName, node }) =>
    site && site === nodeName && node?.zone ? [[site, node.zone] as const] : [],
  )
  const known = asMap(current['site_zones'])
  const isOneZone = new Set(zones.map(([, zone]) => zone)).size < 2
  if (isOneZone || zones.every(([site, zone]) => known[site] === zone)) return null
  // Nodes without a member are removed only along with another change, because a replaced pod often returns to its node.
  const vacatedNodes = Object.keys(known).filter((site) => !pods.some(({ nodeName }) => nodeName === site))
  return { site_zones: Object.fromEntries([...vacatedNodes.map((site) => [site, null] as const), ...zones]) }
}

export const prefersRemoteSite = (configuration: JsonObject): boolean =>
  textForm(configuration['synchronous_cross_site']).toLowerCase() === 'prefer_remote'
