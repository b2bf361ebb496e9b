import type { JsonObject } from '../../cluster/text/json.ts'
import type { RunningServer } from '../../config/generated.ts'

/** A PostgreSQL that runs on this host, as it is before anything is changed. */
export interface FoundServer {
  /** Settings, access rules and programs: what a configuration is generated from. */
  readonly running: RunningServer
  readonly dataDir: string
  /** Files that it reads now. */
  readonly configFile: string
  readonly hbaFile: string
  readonly identFile: string
  /** Such as `15.8`. */
  readonly version: string
  readonly systemIdentifier: string
  readonly isStandby: boolean
  /** The host that a standby receives from; `null`: none is known. */
  readonly primary: string | null
  /** The slot that a standby receives through. */
  readonly ownSlot: string | null
  readonly hasChecksums: boolean
  readonly slots: readonly { readonly name: string; readonly type: string }[]
  /** Who receives from it, by `application_name`. */
  readonly standbys: readonly string[]
  /** There is a table, a database or a role that somebody has made. */
  readonly holdsUserData: boolean
  /** The agent may replace files in the folder of `configFile`. */
  readonly mayWriteConfiguration: boolean
  /** The systemd unit that keeps it; `null`: none. */
  readonly unit: string | null
}

/** The cluster that this host is to belong to, or belongs to already, by what its store says. */
export interface FoundCluster {
  /** `null`: the store knows no such cluster. */
  readonly systemIdentifier: string | null
  readonly members: readonly { readonly name: string; readonly host: string }[]
  readonly leader: { readonly name: string; readonly host: string; readonly port: string } | null
  /** Why no connection to the leader's server can be made from here; `null`: it can, or nobody leads. */
  readonly leaderSilence: string | null
  /** Addresses of the voters, where the members are the store. */
  readonly voters: readonly string[]
}

export interface Facts {
  readonly server: FoundServer | null
  /** Without a server: what is in the data directory. */
  readonly data: 'empty' | 'there'
  readonly file: {
    readonly path: string
    /** It was there before: an earlier attempt made it, or a person. */
    readonly isThere: boolean
    readonly document: JsonObject
  }
  /** `null`: there is no store yet that could be asked. */
  readonly cluster: FoundCluster | null
  /** The operator has named a member whose cluster this host is to join. */
  readonly joins: boolean
  /** An agent with this file answers. */
  readonly agentRuns: boolean
  /** systemd can start the agent with this file. */
  readonly hasService: boolean
}
