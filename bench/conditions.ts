import type { Timing } from '../test/harness/member.ts'
import type { StoreKind } from '../test/harness/store.ts'

export const LOADS = ['idle', 'busy', 'large'] as const
export type Load = (typeof LOADS)[number]

/** What is the same for all agents of a comparison. */
export interface Conditions {
  readonly load: Load
  readonly dcs: StoreKind
  /** The DCS runs on the members' hosts, and the host that is lost leads it. */
  readonly dcsLeader: boolean
  /** Runs without network namespaces. A silent host is then one whose processes are suspended. */
  readonly loopback: boolean
  readonly timing: Timing
}

export const DEFAULT_TIMING: Timing = { ttl: 30, loopWait: 10, retryTimeout: 10 }

/** Any other agent is a commit of this repository, with fast failover. */
export const AGENT_TITLES: Readonly<Record<string, string>> = {
  matriarch: 'Matriarch, fast_failover',
  'matriarch-default': 'Matriarch, defaults',
  patroni: 'Patroni',
}
