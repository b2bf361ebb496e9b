import type { Timing } from '../test/harness/member.ts'
import type { StoreKind } from '../test/harness/store.ts'

export const LOADS = ['idle', 'mixed', 'busy'] as const
export type Load = (typeof LOADS)[number]

/** What is the same for all agents of a comparison. */
export interface Conditions {
  readonly load: Load
  /** For how long a busy cluster works before each event, or 0 with another load. */
  readonly busySeconds: number
  /** The scale of pgbench on a busy cluster, if it is not the usual one. */
  readonly scale?: number
  /** The DCS of a plain cluster (asynchronous, built by the test harness), or `null` for the quick start's cluster. */
  readonly dcs: StoreKind | null
  /**
   * The quick start's cluster has backups, and each agent has its own defaults for replication and failover. Otherwise it has no backups, and
   * Patroni is in strict quorum mode too.
   */
  readonly hasDefaults?: true
  readonly timing: Timing
  /** The round trip between every two hosts, including that of etcd. Clients have none. */
  readonly roundTripMs?: number
  /** Dynamic settings that replace those of the cluster. */
  readonly settings: Readonly<Record<string, unknown>>
}

export const DEFAULT_TIMING: Timing = { ttl: 30, loopWait: 10, retryTimeout: 10 }

/** The idle cluster of the quick start. */
export const USUAL: Conditions = { load: 'idle', busySeconds: 0, dcs: null, timing: DEFAULT_TIMING, settings: {} }

export const DEFAULTS: Conditions = { ...USUAL, hasDefaults: true }

/** The titles of the agents in the tables. An agent that is not listed is a commit of this repository, and runs with fast failover. */
export const AGENT_TITLES: Readonly<Record<string, string>> = {
  matriarch: 'Matriarch',
  'matriarch-default': 'Matriarch without fast failover',
  patroni: 'Patroni',
}
