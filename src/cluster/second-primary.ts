/*
 * In failsafe mode a primary goes on without the DCS while every member in the `failsafe` key consents. It does not ask a member that the key leaves
 * out, so the promotion of such a member does not stop it.
 */
import { type ClusterView, failsafeMembers, memberNamed } from './keys/view.ts'
import type { ClusterSettings } from './settings/settings.ts'
import { namesText } from './text/quantities.ts'

interface Cluster {
  readonly view: ClusterView
  readonly settings: ClusterSettings
}

/** The key does not matter in a standby cluster, in which no member takes writes. */
export function isLeftOutOfFailsafe({ view, settings }: Cluster, name: string): boolean {
  const record = settings.failsafeMode && !settings.standbyCluster ? failsafeMembers(view) : null
  return record !== null && !(name in record)
}

/**
 * Why a manual failover is refused until the caller states that the old primary is down.
 * @returns `null` if the key has the candidate, or each member of the key is in the DCS as a replica
 */
export function secondPrimaryRisk(cluster: Cluster, candidate: string): string | null {
  if (!isLeftOutOfFailsafe(cluster, candidate)) return null
  const { view } = cluster
  const unsure = Object.keys(failsafeMembers(view) ?? {}).filter(
    (name) => memberNamed(view, name)?.data.role !== 'replica',
  )
  if (unsure.length === 0) return null
  const names = namesText(unsure, 'or')
  return `${names} may still be a primary in failsafe mode, and does not need the consent of ${candidate}. Unless it is down, both would take commits (split-brain). Make sure that PostgreSQL is stopped there, and then add --old-primary-is-down (REST: "old_primary_is_down": true)`
}
