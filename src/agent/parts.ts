import type { RestServer } from '../api/server/rest-server.ts'
import type { WaitingAgent } from '../api/server/waiting.ts'
import type { MemberProblems } from '../cluster/reports/member-problem.ts'
import type { Config } from '../config/types.ts'
import type { Store, StoreIdentity } from '../dcs/tree/store.ts'
import type { PeerLeaseGuard } from '../fence/peer-guard.ts'
import type { GuardKill } from '../fence/strike.ts'
import type { Logging } from '../log/logging.ts'
import type { Clock, Random } from '../ports/clock.ts'
import type { AgentControl } from '../ports/control.ts'
import type { Fence } from '../ports/fence.ts'
import type { Insight } from '../ports/insight.ts'
import type { Peers } from '../ports/peers.ts'
import type { LocalPostgres } from '../postgres/postgres.ts'
import type { CycleJournal } from './journal.ts'
import type { MemberPeers } from './member-peers.ts'
import type { SettingsSource } from './settings-source.ts'
import type { ServiceState } from './systemd.ts'

/** The real adapters that one agent is made of. */
export interface AgentParts {
  /** Why the agent's code is not locked in memory, or `null` if it is. */
  readonly lockRefusal: string | null
  readonly settings: SettingsSource
  readonly configPath: string | null
  readonly clock: Clock
  readonly random: Random
  readonly log: Logging
  readonly store: Store
  /** Opens a DCS client for the keys of other groups of a Citus formation. */
  readonly openGroup: (place: Pick<StoreIdentity, 'group' | 'prefix'>) => Store
  /** A second connection to this cluster's keys, which logs at level DEBUG only. */
  readonly openQuietClient: () => Store
  readonly server: LocalPostgres
  /** This member's problems, which need a person to repair them. */
  readonly problems: MemberProblems
  readonly peers: Peers & Pick<Insight, 'ask'> & Pick<MemberPeers, 'heartbeat' | 'roundTrips' | 'roundTripMs'>
  /** Called when the credentials or certificates for calls to other members have changed. */
  readonly reconnectPeers: (config: Config) => void
  readonly fence: Fence
  /** The lease guard of fast failover, which suspends PostgreSQL when the primary's short peer lease expires. */
  readonly peerGuard: PeerLeaseGuard
  /** Measures how many milliseconds the guard takes to suspend a server on this host, or says why that is unknown. */
  readonly timeGuard: () => Promise<number | string>
  /** Called when the configuration of the fence, or the lease that it watches, has changed. */
  readonly reconfigureFence: () => Promise<void>
  /** Returns a kill by the lease guard that has not been reported yet, even one from the time of an earlier agent. */
  readonly unreportedGuardKill: () => Promise<GuardKill | null>
  /** Removes the lease file if the lease guard no longer needs it. */
  readonly leaveGuard: () => Promise<void>
  readonly serve: (control: AgentControl | WaitingAgent) => RestServer
  readonly journal: {
    readonly cycles: CycleJournal
    /** Flushes the journal, and gives up soon if the disk hangs. */
    readonly close: () => Promise<void>
  }
  /** Reports the agent's state to systemd. */
  readonly service: ServiceState
}
