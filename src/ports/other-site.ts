/**
 * In a setup with two sites, each has a cluster of its own, and one is a standby cluster of the other. The leader of each site watches the other
 * site's PostgreSQL servers, so that `status` and the metrics can show the lag and any fault.
 */
import type { ServerAddress } from '../cluster/partner-site.ts'
import type { SiteNote, SiteStatement } from '../cluster/site-promotion.ts'
import type { Budget } from './clock.ts'

/** What one PostgreSQL server of the other site has said. `address` is its `host:port`. */
export type SiteAnswer = { readonly address: string } & (
  | {
      readonly kind: 'primary' | 'standby'
      /** Its `cluster_name`, which every agent sets to the name of its cluster. */
      readonly cluster: string | null
      readonly systemIdentifier: string
      readonly major: number
      /** The end of a primary's flushed WAL, or of the WAL that a standby has received. */
      readonly lsn: number
    }
  /** `refused`: a server runs there, and has answered with an error. */
  | { readonly kind: 'refused' | 'silent'; readonly reason: string }
)

/** Asks the servers of the other site directly, so their agents may be of any release. */
export interface SiteServers {
  /** Asks all servers at once, within a few seconds. Connections to servers that are not in the list are closed, and the others carry the note. */
  ask(servers: readonly ServerAddress[], signal: AbortSignal, note?: SiteNote): Promise<readonly SiteAnswer[]>
}

export interface SiteAgents {
  /** Asks an agent of the other site about that site. `null`: it does not answer, or cannot read its DCS. */
  siteStatement(apiUrl: string, budget: Budget): Promise<SiteStatement | null>
}

/** How a site learns of the other's promotion through PostgreSQL. */
export interface SiteSql {
  /** Reads the dynamic configuration that the agent of this server has saved. `null`: the server is no primary, or does not tell it. */
  statementOf(server: ServerAddress, budget: Budget): Promise<SiteStatement | null>
  /** What the other site's leader has said on the local server in the last seconds. */
  notes(signal: AbortSignal): Promise<readonly SiteNote[]>
}

/**
 * `silent`: nothing answers there. `no_wal`: both sites answer, but the standby site receives no WAL. `unasked`: the other site shows signs of life,
 * but its servers do not answer the query for their state. `no_primary`: this is a standby site, and only standbys answer in the other site.
 * `other_data`: the other site has another system identifier.
 */
export const SITE_FAULTS = ['silent', 'unasked', 'no_primary', 'no_wal', 'other_data', 'two_primaries'] as const
export type SiteFault = (typeof SITE_FAULTS)[number]

/** How much of the primary site's WAL the standby site has not received. */
export interface SiteLag {
  readonly bytes: number
  /** The age of the oldest WAL that is missing. It is `null` if that WAL is older than the measurements. */
  readonly ms: number | null
  /** This is set if the other site does not answer now. The figures then rest on its last known position, and are only a lower or an upper bound. */
  readonly bound: 'at_least' | 'at_most' | null
}

/** What the leader of a site knows about the other site. */
export interface OtherSiteReport {
  /** The name of the other site's cluster, if one of its servers has ever answered this leader. */
  readonly name: string | null
  readonly role: 'primary' | 'standby' | 'unknown'
  /** The member name of a standby leader, or `host:port` of a primary. */
  readonly leader: string | null
  readonly lag: SiteLag | null
  readonly fault: {
    readonly cause: SiteFault
    /** The fault has lasted at least this long. */
    readonly forMs: number
    /** The fault has lasted longer than a failover or a restart in the other site explains. */
    readonly isLasting: boolean
    /** The error that one of the other site's servers gave, or for `other_data` that site's system identifier. */
    readonly detail: string | null
    /** For `other_data`, the other site's major version if it differs from this site's. */
    readonly major: number | null
  } | null
  /** Why this site would stay closed after a restart; `null`: it would not. It is absent if the leader's release does not find that out. */
  readonly closure?: string | null
  /** Whether this leader archives its WAL. */
  readonly archives: boolean | null
}
