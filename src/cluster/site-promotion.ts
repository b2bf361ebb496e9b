/*
 * Two sites share no lock, and nothing in PostgreSQL tells a drill from a disaster. So the decision to promote a site is stored in its dynamic
 * configuration, as `site_promotion`, where the other site reads it.
 */

import * as v from 'valibot'
import { joinHostPort } from './text/host-port.ts'
import { type JsonObject, sectionOf } from './text/json.ts'
import * as s from './text/schema.ts'

/** `unstated`: `standby_cluster` was removed while the other site may have had a primary, and no command has stated the purpose. */
const KINDS = ['production', 'drill', 'unstated'] as const
export type PromotionKind = (typeof KINDS)[number]

export interface SitePromotion {
  /** The highest promotion number that this site has given out or heard of, or 0. */
  readonly number: number
  /** What this site was promoted for. It is `null` if no promotion is recorded since it last was a standby cluster. */
  readonly kind: PromotionKind | null
}

/** The number must leave room for a next one. */
const SitePromotion = s.lazy(() =>
  s.object({
    number: v.pipe(s.positiveCount, v.ltValue(Number.MAX_SAFE_INTEGER)),
    kind: s.orNull(v.picklist(KINDS)),
  }),
)

/** A damaged record counts as none. */
export function sitePromotion(document: JsonObject): SitePromotion {
  return s.read(SitePromotion, document['site_promotion']) ?? { number: 0, kind: null }
}

/**
 * The record of a new promotion. Its number is above every known one. It is also at least the time in seconds, which orders it after a promotion
 * that this site has never heard of.
 */
export function nextPromotion(kind: PromotionKind, wallMs: number, known: readonly number[]): JsonObject {
  return { number: Math.max(Math.floor(wallMs / 1000), ...known.map((number) => number + 1)), kind }
}

/** A site that becomes a standby cluster keeps only the number, so that the kind is not taken for that of its next promotion. */
export function withoutPromotionKind(document: JsonObject): JsonObject {
  const { number, kind } = sitePromotion(document)
  return kind === null ? document : { ...document, site_promotion: { number } }
}

export function isStandbySite(document: JsonObject): boolean {
  const { host, port, restore_command: restoreCommand } = sectionOf(document, 'standby_cluster')
  return Boolean(host || port || restoreCommand)
}

/** What a server or an agent of the other site says about that site. */
export interface SiteStatement extends SitePromotion {
  readonly systemIdentifier: string
  /** The site is configured as a standby cluster, and the speaker is no primary. */
  readonly isStandby: boolean
}

/** @param document the speaker's dynamic configuration */
export function siteStatement(document: JsonObject, systemIdentifier: string, isPrimary: boolean): SiteStatement {
  const { number, kind } = sitePromotion(document)
  const follows = isStandbySite(document)
  return { systemIdentifier, number, kind: follows ? null : kind, isStandby: follows && !isPrimary }
}

/**
 * What a leader tells the other site, in the `application_name` of its sessions there. Unlike an answer of the REST API it needs a login, and it
 * arrives even if the leader's own servers admit no login from that site.
 */
export interface SiteNote {
  /** The scheme and the port of the leader's REST API, as in `https:8008`. */
  readonly api: string
  /** `standby`, or the number of the site's promotion to production, or else 0. */
  readonly says: 'standby' | number
}

/** No release of the agent counts a session as a client if its `application_name` begins with "Patroni". */
export const SITE_SESSION = 'Patroni other site'
const API = /^https?:\d{1,5}$/

export const printSiteNote = ({ api, says }: SiteNote): string => `${SITE_SESSION} ${api} ${says}`

export function parseSiteNote(applicationName: string): SiteNote | null {
  const [api = '', says = ''] = applicationName.slice(SITE_SESSION.length + 1).split(' ')
  if (!API.test(api) || !/^(standby|\d{1,16})$/.test(says)) return null
  return { api, says: says === 'standby' ? says : Number(says) }
}

/** The scheme and the port of a REST address. */
export function apiOf(apiUrl: string): string {
  const { protocol, port } = URL.canParse(apiUrl) ? new URL(apiUrl) : { protocol: 'http:', port: '8008' }
  return protocol + (port || (protocol === 'https:' ? '443' : '80'))
}

/** The REST addresses of the agents on these servers' hosts. */
export function agentUrls(servers: readonly { readonly host: string }[], api: string): readonly string[] {
  const [scheme, port = ''] = api.split(':')
  return [...new Set(servers.map(({ host }) => `${scheme}://${joinHostPort(host, port)}/patroni`))]
}

/**
 * How the partner looked to this site's leader:
 * - `sound`: it was a standby cluster that could have been promoted.
 * - `absent`: it was silent, or a primary that had not taken over from this site.
 * - `failing`: it answered only with errors, such as "starting up".
 * - `refusing`: it refused this site's login or certificate.
 * - `forked`: its timeline had left this site's.
 * - `primary`: it had been promoted, and nothing said that this was for production.
 * - `production`: it had a higher promotion number for production, which closes this site.
 * - `source`: this site was its standby cluster, and has recorded no promotion since.
 */
export const PARTNER_STATES = [
  'sound',
  'absent',
  'failing',
  'refusing',
  'forked',
  'primary',
  'production',
  'source',
] as const
export type PartnerState = (typeof PARTNER_STATES)[number]

/** The field `partner` of the `status` key. */
export type SeenPartner = s.Output<typeof SeenPartner>
export const SeenPartner = s.lazy(() =>
  s.object({
    /** A damaged field counts as `sound`, which excuses least. */
    was: s.or(v.picklist(PARTNER_STATES), 'sound'),
    /** The last `SiteNote.api` of the partner's leader. */
    api: s.orAbsent(v.pipe(s.text, v.regex(API))),
  }),
)
