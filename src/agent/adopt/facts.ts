// What `matriarch adopt` finds on a host before it puts a running, unmanaged PostgreSQL server under an agent, or joins the host to a cluster.
// plan.ts chooses the steps from these facts.

import type { JsonObject } from '../../cluster/text/json.ts'
import type { RunningServer } from '../../config/generated.ts'

/** A PostgreSQL server that runs on this host, before adoption changes anything. */
export interface FoundServer {
  /** The settings, access rules and binaries from which the configuration is generated. */
  readonly running: RunningServer
  readonly dataDir: string
  /** The configuration files that the server reads now. */
  readonly configFile: string
  readonly hbaFile: string
  readonly identFile: string
  /** Such as `15.8`. */
  readonly version: string
  readonly systemIdentifier: string
  readonly isStandby: boolean
  /** The host from which a standby streams, or `null` if none is known. */
  readonly primary: string | null
  /** The replication slot through which a standby streams. */
  readonly ownSlot: string | null
  readonly hasChecksums: boolean
  readonly slots: readonly { readonly name: string; readonly type: string }[]
  /** The `application_name` of each standby that streams from this server. */
  readonly standbys: readonly string[]
  /** The server has a table, a database or a role that initdb did not create. */
  readonly holdsUserData: boolean
  /** The agent may replace files in the folder of `configFile`. */
  readonly mayWriteConfiguration: boolean
  /** The systemd unit that runs the server, if there is one. */
  readonly unit: string | null
}

/** What the DCS says about the cluster that this host joins or already belongs to. */
export interface FoundCluster {
  /** `null` if the DCS has no such cluster. */
  readonly systemIdentifier: string | null
  readonly members: readonly { readonly name: string; readonly host: string }[]
  readonly leader: { readonly name: string; readonly host: string; readonly port: string } | null
  /** It is `null` if this host can connect to the leader's PostgreSQL, or if there is no leader. */
  readonly leaderConnectError: string | null
  /** The addresses of the voters, if the DCS is the built-in Raft. */
  readonly voters: readonly string[]
}

export interface Facts {
  readonly server: FoundServer | null
  readonly isDataDirEmpty: boolean
  readonly file: {
    readonly path: string
    /** From an earlier attempt, or from the DBA. */
    readonly exists: boolean
    readonly document: JsonObject
  }
  /** `null` if there is no DCS to ask yet. */
  readonly cluster: FoundCluster | null
  /** The user has passed `--join`, so this host joins an existing cluster. */
  readonly isJoining: boolean
  /** An agent already runs with the configuration file, and answers on its REST API. */
  readonly agentRuns: boolean
  /** systemd has a unit that starts the agent with the configuration file. */
  readonly hasAgentUnit: boolean
}
