import type { RestServer } from '../api/server/rest-server.ts'
import type { WaitingAgent } from '../api/server/waiting.ts'
import type { MemberProblems } from '../cluster/reports/member-problem.ts'
import type { Store } from '../dcs/tree/store.ts'
import type { Logging } from '../log/logging.ts'
import type { Clock, Random } from '../ports/clock.ts'
import type { AgentControl } from '../ports/control.ts'
import type { Fence } from '../ports/fence.ts'
import type { LocalPostgres } from '../postgres/postgres.ts'
import type { GuardParts } from './guard.ts'
import type { CycleJournal } from './journal.ts'
import type { MemberPeers } from './member-peers.ts'
import type { SettingsSource } from './settings-source.ts'
import type { ServiceState } from './systemd.ts'

/** The real adapters that one agent is made of. */
export interface AgentParts {
  readonly whyCodeIsPageable: string | null
  readonly settings: SettingsSource
  readonly clock: Clock
  readonly random: Random
  readonly log: Logging
  readonly store: Store
  /** Opens a DCS client for the keys of one group of a Citus formation, or with `null` of all groups. */
  readonly openGroup: (group: number | null) => Store
  /** A second connection to this cluster's keys, which logs at level DEBUG only. */
  readonly openQuietClient: () => Store
  readonly server: LocalPostgres
  /** This member's problems, which need a person to repair them. */
  readonly problems: MemberProblems
  readonly peers: MemberPeers
  readonly fence: Fence
  readonly guard: GuardParts
  /** Called when the configuration of the fence, or the lease that it watches, has changed. */
  readonly reconfigureFence: () => Promise<void>
  readonly serve: (control: AgentControl | WaitingAgent) => RestServer
  readonly journal: {
    readonly cycles: CycleJournal
    /** Flushes the journal, and gives up soon if the disk hangs. */
    readonly close: () => Promise<void>
  }
  readonly systemd: ServiceState
}
