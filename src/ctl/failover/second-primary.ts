import { type ClusterView, failsafeMembers, memberNamed } from '../../cluster/keys/view.ts'
import type { ClusterSettings } from '../../cluster/settings/settings.ts'
import { namesText } from '../../cluster/text/quantities.ts'
import { isLeftOutOfFailsafe } from '../../ha/leadership/facts/failsafe-members.ts'

/**
 * The warning before a manual failover to a member that the `failsafe` key leaves out. A primary without the DCS does not ask that member for its
 * consent, so its promotion does not stop that primary. Returns `null` if each member of that key is in the DCS as a replica.
 */
export function secondPrimaryRisk(
  cluster: { readonly view: ClusterView; readonly settings: ClusterSettings },
  candidate: string,
): string | null {
  if (!isLeftOutOfFailsafe(cluster, candidate)) return null
  const { view } = cluster
  const unsure = Object.keys(failsafeMembers(view) ?? {}).filter(
    (name) => memberNamed(view, name)?.data.role !== 'replica',
  )
  if (unsure.length === 0) return null
  const names = namesText(unsure, 'or')
  return `${names} may still be a primary in failsafe mode, and does not need the consent of ${candidate}. Unless it is down, both would take commits (split-brain). Make sure first that PostgreSQL is stopped there`
}
