// Each replica notes in the record of an in-place upgrade how it has come to the new version.
import * as v from 'valibot'
import type { Json } from '../text/json.ts'
import { lazy, mapOf, type Output, object, read } from '../text/schema.ts'

const REPLICA_UPGRADES = lazy(() =>
  mapOf(object({ way: v.picklist(['linked', 'copied']), why: v.string(), at: v.number() })),
)

/** The key is the member's name, and `at` is its wall clock in milliseconds. */
export type ReplicaUpgrades = Output<typeof REPLICA_UPGRADES>
export type ReplicaUpgrade = ReplicaUpgrades[string]

export function parseReplicaUpgrades(json: Json | undefined): ReplicaUpgrades {
  return read(REPLICA_UPGRADES, json) ?? {}
}

export function replicaUpgradeText({ way, why }: ReplicaUpgrade): string {
  return `it ${way === 'linked' ? 'has linked its own files' : 'takes a whole copy'} for the new version, because ${why}`
}
