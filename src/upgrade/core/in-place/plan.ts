/*
 * Checks that a cluster can be upgraded in place, and divides its members: the leader runs pg_upgrade, one replica (`kept`) keeps the old data for a
 * rollback, and the other replicas (`copied`) link their files or are reinitialized.
 */
import { agentKind, outdatedRefusals } from '../../../cluster/agent-kind.ts'
import { isNofailover } from '../../../cluster/keys/tags.ts'
import { type ClusterView, lockOwner } from '../../../cluster/keys/view.ts'
import type { ClusterSettings } from '../../../cluster/settings/settings.ts'
import { parseUpgradePointer } from '../record.ts'

export type InPlacePlan =
  | { readonly kind: 'refused'; readonly reason: string }
  | {
      readonly kind: 'planned'
      readonly leader: string
      readonly kept: string | null
      readonly copied: readonly string[]
    }

/**
 * Assigns each member its part in the upgrade.
 * @param keep the replica that the user wants to keep for a rollback
 */
export function planInPlace(view: ClusterView, settings: ClusterSettings, keep: string | null): InPlacePlan {
  const leader = lockOwner(view)
  if (leader === null) return { kind: 'refused', reason: 'The cluster has no leader' }
  const reason = obstacleOf(view, settings)
  if (reason !== null) return { kind: 'refused', reason }
  const replicas = view.members.filter(({ name }) => name !== leader)
  const eligible = replicas
    .filter(({ data }) => data.replicationState === 'streaming' && !isNofailover(data.tags))
    .map(({ name }) => name)
    .sort()
  if (keep !== null && !eligible.includes(keep)) {
    const expected = `a replica that streams and may lead (${eligible.join(', ') || 'there is none'})`
    return { kind: 'refused', reason: `--keep ${keep}: expected ${expected}` }
  }
  const kept = keep ?? eligible.at(-1) ?? null
  if (kept === null && replicas.length > 0)
    return { kind: 'refused', reason: 'No replica can be the way back: one has to stream, without the tag nofailover' }
  return { kind: 'planned', leader, kept, copied: replicas.map(({ name }) => name).filter((name) => name !== kept) }
}

/** Either kind of upgrade needs Matriarch on every member. */
export function foreignAgentsRefusal(members: ClusterView['members']): string | null {
  const others = members.filter(({ data }) => agentKind(data) !== 'matriarch').map(({ name }) => name)
  if (others.length === 0) return null
  return `These members are not run by Matriarch: ${others.join(', ')}. See matriarchctl migrate`
}

function obstacleOf({ members, config }: ClusterView, settings: ClusterSettings): string | null {
  const foreign = foreignAgentsRefusal(members)
  if (foreign !== null) return foreign
  if (settings.paused) return 'The cluster is paused: matriarchctl resume'
  if (settings.standbyCluster)
    return 'This is a standby cluster: upgrade its source, then run matriarchctl demote-cluster --rejoin here'
  const [outdated] = outdatedRefusals(members)
  if (outdated) return outdated
  const logicalUpgrade = config?.document['upgrade'] ?? null
  if (logicalUpgrade !== null && (parseUpgradePointer(logicalUpgrade)?.finishedAt ?? null) === null)
    return 'This cluster is part of another upgrade: see matriarchctl upgrade status'
  return null
}
