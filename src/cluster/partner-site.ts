/*
 * A primary cluster and its standby cluster in another site, its partner, share no lock. So a site that returns after a loss asks whether its partner
 * was promoted meanwhile.
 *
 * Invariant: a takeover is proven only by a partner that answers, is a primary, has the same system identifier, and is on a timeline that forked from
 * this site's present timeline. So two sites cannot both have a proof: at most one history continues the other.
 */
import { clusterTimeline, type History, switchesIn } from './keys/history.ts'
import type { ClusterView } from './keys/view.ts'
import { isObject, type Json, type JsonObject, sectionOf } from './text/json.ts'
import * as s from './text/schema.ts'
import { isTruthy, parseBool, textForm, textItems } from './text/values.ts'
import { asWritten, type Timeline, type TimelineSwitch } from './wal/timeline.ts'

/** The section `partner_site` of the dynamic configuration. Host and port may be comma-separated lists. */
export interface PartnerSite {
  readonly host: string
  readonly port: string
  readonly primarySlotName: string | null
}

export function parsePartnerSite(value: Json | undefined): PartnerSite | null {
  if (!isObject(value)) return null
  const text = (key: string): string | null => (isTruthy(value[key]) ? textForm(value[key]) : null)
  const host = text('host')
  return host === null ? null : { host, port: text('port') ?? '5432', primarySlotName: text('primary_slot_name') }
}

/** Reads `partner_site.keep_open`, with which a site takes writes whatever its partner's role. Its leader still watches the partner. */
export function isKeptOpen(document: JsonObject): boolean {
  return parseBool(sectionOf(document, 'partner_site')['keep_open']) === true
}

export interface ServerAddress {
  readonly host: string
  readonly port: string
}

const SERVERS_MAX = 32

/** As in libpq, a single port counts for all hosts. */
export function serversOf({ host, port }: ServerAddress): readonly ServerAddress[] {
  const ports = port.split(',').map((one) => one.trim())
  return host
    .split(',', SERVERS_MAX)
    .map((one, i) => ({ host: one.trim(), port: ports[ports.length === 1 ? 0 : i] || '5432' }))
    .filter((server) => server.host !== '')
}

/** What a member of a returning site knows of that site's timeline history. Its own data may be older than the site's, or missing. */
export interface OwnHistory {
  readonly systemIdentifier: string | null
  /** The `history` key in the site's DCS. */
  readonly recorded: History | null
  /** The timeline of this member's data, with the lines of its history file. */
  readonly local: { readonly timeline: Timeline; readonly switches: readonly TimelineSwitch[] } | null
  /** The timeline that this site has streamed from its partner before its own promotion; `null` if none is known. */
  readonly followed: Timeline | null
}

/** The system identifier and timeline history that the partner's primary reports. */
export interface PartnerPrimary {
  readonly systemIdentifier?: string
  readonly history: readonly TimelineSwitch[]
}

/** @returns where the partner left this site's present timeline; `null`: nothing proves that it did */
export function takeoverBy(partner: PartnerPrimary, own: OwnHistory): TimelineSwitch | null {
  if (partner.systemIdentifier !== own.systemIdentifier) return null
  // This site's present timeline is that of this member's data, or that of the `history` key if the data are older.
  const present = Math.max(own.local?.timeline ?? 0, clusterTimeline(own.recorded))
  const ownSwitches = asWritten([...(own.local?.switches ?? []), ...switchesIn(own.recorded)])
  const theirs = asWritten(partner.history)
  // Both sites may have used one timeline number for different timelines, so every switchpoint of this site must be in the partner's history too. A
  // number that the partner's history skips counts as ending where the timeline before it ended.
  const isShared = ownSwitches.every(
    ({ timeline, switchpoint }) => theirs.findLast((one) => one.timeline <= timeline)?.switchpoint === switchpoint,
  )
  return isShared ? (partner.history.find(({ timeline }) => timeline === present) ?? null) : null
}

/**
 * Whether the partner's timeline history forks from the common history at a lower LSN than a failover of this site does. That happens if the partner
 * was a standby site, and was promoted before it had replayed that failover. Such a fork suggests a takeover, but does not prove one. So this site's
 * members stay down and go on asking the partner (`held` in ha/site/partner-verdict.ts), and may still open on a later answer.
 *
 * The histories look the same if this site is the promoted one, and the partner is a lost site that has opened again from a replica with less WAL.
 * `own.followed` tells the two apart. If this site has streamed the forked timeline from the partner, its own fork was its promotion and no failover,
 * and the result is false.
 */
export function hasPartnerForkedEarlier(partner: PartnerPrimary, own: OwnHistory): boolean {
  if (partner.systemIdentifier !== own.systemIdentifier) return false
  const firstFork = [...(own.local?.switches ?? []), ...switchesIn(own.recorded)]
    .toSorted((a, b) => a.timeline - b.timeline)
    .flatMap(({ timeline, switchpoint }) => {
      const theirs = partner.history.find((one) => one.timeline === timeline)
      return theirs ? [{ timeline, laterByBytes: switchpoint - theirs.switchpoint }] : []
    })
    .find(({ laterByBytes }) => laterByBytes !== 0)
  return firstFork !== undefined && firstFork.laterByBytes > 0 && firstFork.timeline !== own.followed
}

/**
 * Reads `standby_cluster.rejoined`, which `demote-cluster --rejoin` creates as an empty list. A member that is not in the list still has
 * the data of the lost site. Promoting the cluster removes the list with its section.
 * @returns `null` if the site has not rejoined
 */
export function rejoinedMembers(document: JsonObject): readonly string[] | null {
  const names = sectionOf(document, 'standby_cluster')['rejoined']
  return Array.isArray(names) ? textItems(names) : null
}

/** `standby_cluster.upgraded`, which `demote-cluster --rejoin` writes when it has proof that the partner was upgraded or rolled back. */
export type UpgradedPartner = s.Output<typeof UpgradedPartner>
export const UpgradedPartner = s.lazy(() =>
  s.object({
    /** The partner's system identifier, which becomes this cluster's. */
    system: s.text,
    /** The members whose old data were only a standby's copy of the partner, and so may be deleted. All other members keep their old data for good. */
    replaces: s.listOf(s.anyText),
  }),
)

export function upgradedPartner(document: JsonObject): UpgradedPartner | null {
  return s.read(UpgradedPartner, sectionOf(document, 'standby_cluster')['upgraded'])
}

/** The system identifiers of the database before and after the last in-place upgrade of this cluster or of its partner. */
export function upgradeSystems(document: JsonObject): readonly string[] {
  const record = sectionOf(document, 'upgrade_in_place')
  return textItems(['old', 'new'].flatMap((generation) => sectionOf(record, generation)['system'] ?? []))
}

/**
 * The system identifier that the members' data should have: the partner's if `--rejoin` has found the partner upgraded, and otherwise the
 * cluster's own.
 */
export function expectedSystem({ config, initialize }: ClusterView): string | null {
  return upgradedPartner(config?.document ?? {})?.system ?? initialize
}
