import type { Session } from '../session.ts'

/**
 * Returns the configured agents that can report on this cluster without the DCS.
 * @param group the Citus group, or `null` for any. An agent can report only on its own group
 */
export function ownAgents({ config }: Session, cluster: string, group: number | null): readonly string[] {
  const { scope, citus, agentUrls, observerUrl } = config
  if (observerUrl !== undefined) return [observerUrl]
  if (scope !== cluster || (group !== null && group !== citus?.group)) return []
  // In a Citus formation only the configuration file's own agent is used, because its Raft partners may belong to any group.
  return citus === null ? agentUrls : agentUrls.slice(0, 1)
}
