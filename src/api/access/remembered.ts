import { isObject } from '../../cluster/text/json.ts'
import type { MemberStatus, ReadingControl } from '../../ports/control.ts'
import { failsafeTopology } from '../monitoring/metrics.ts'

/** The name and REST address of each member that this agent remembers, also without the DCS or after a key has expired. */
export function rememberedMembers(control: ReadingControl): readonly (readonly [name: string, apiUrl: unknown])[] {
  return [
    ...(control.insight.view()?.members ?? []).map(({ name, data }) => [name, data.apiUrl] as const),
    ...control.insight.lostMembers().map(({ name, apiUrl }) => [name, apiUrl] as const),
    ...Object.entries(control.knownMembers?.() ?? {}),
    ...Object.entries(topologyUrls(control.status())),
  ]
}

export function topologyUrls(status: MemberStatus): Readonly<Record<string, unknown>> {
  const topology = failsafeTopology(status)
  return isObject(topology) ? topology : {}
}
