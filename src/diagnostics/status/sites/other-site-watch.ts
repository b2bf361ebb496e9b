/**
 * Tracks the replication lag and the faults between this site and the other one (`partner_site`), for `status` and the metrics. One of the two is the
 * primary site, and the other its standby cluster. In each round the leader polls its own server and the other site's servers.
 *
 * Invariant: in each round the primary's position is read before the standby's. WAL that the standby lacks then was really missing, so neither the
 * time between two answers nor an idle primary counts as lag. No figure depends on the other site's clock.
 */
import { elapsedMs, type Instant } from '../../../cluster/time.ts'
import type { OtherSiteReport, SiteAnswer, SiteFault, SiteLag } from '../../../ports/other-site.ts'

/** The local leader's end of the replication between the sites. */
export interface LocalReplicationEnd {
  /** The end of a primary's flushed WAL, or of the WAL that a standby leader has received. */
  readonly lsn: number
  /** `optional`: there is no stream, and none has to exist, as with a standby site that restores from an archive. */
  readonly stream: 'connected' | 'missing' | 'optional'
  /** A fingerprint that changes whenever something arrives over the stream. */
  readonly heard: string | null
  /** Only a primary knows these: the name of the standby leader, and the position that it last confirmed. */
  readonly standbyLeader: string | null
  readonly confirmedLsn: number | null
  /** Whether the local server archives its WAL; `null`: unknown. It is only passed on to the report. */
  readonly archives: boolean | null
}

export interface SiteRound {
  /** When the round began. */
  readonly at: Instant
  readonly systemIdentifier: string | null
  readonly major: number
  /** The two sites are exchanging their roles (`matriarchctl swap-clusters`). */
  readonly isSwapping: boolean
  /** `null`: the local server does not answer in the role of its site. */
  readonly own: LocalReplicationEnd | null
  /** What each server of the other site has answered, or why it has not. */
  readonly answers: readonly SiteAnswer[]
}

type AnsweringServer = Extract<SiteAnswer, { readonly lsn: number }>

/**
 * For how long replication between the sites may stop before that is a fault. A failover or a restart in either site takes less than a minute. A swap
 * of sites gets the default time limit of one step of `swap-clusters`.
 */
export function toleratedInterruptionMs(isSwapping: boolean): number {
  return isSwapping ? 300_000 : 60_000
}

/**
 * After this time an urgent fault is reported as lasting: another system identifier, two primaries, or a primary site that does not answer at all.
 * A failover explains none of these, because the standbys of a site go on answering during it.
 */
const URGENT_FAULT_MS = 12_000
/** A standby site that restores from an archive may lag by this much, because the archive lacks the segment that the primary is still writing. */
const SEGMENT_BYTES = 16 * 1024 * 1024
const SAMPLES_MAX = 1000

/** What one round and the earlier ones show of the WAL positions. */
interface Positions {
  readonly own: LocalReplicationEnd | null
  /** The other site's position, if it has answered in the role that it should have. */
  readonly remoteLsn: number | null
  readonly lastStandbyLsn: number | null
}

/** All that depends on which of the two sites does the watching. */
export interface Viewpoint {
  readonly otherRole: AnsweringServer['kind']
  readonly isSilenceUrgent: boolean
  primaryLsn(positions: Positions): number | null
  standbyLsn(positions: Positions): number | null
  roleOrDataFault(server: AnsweringServer, round: SiteRound): SiteFault | null
  /** Without an answer from the other site, the lag comes from older positions. */
  boundWithoutAnswer(hasStreamTraffic: boolean): SiteLag['bound']
}

export const FROM_STANDBY_SITE: Viewpoint = {
  otherRole: 'primary',
  isSilenceUrgent: true,
  primaryLsn: ({ remoteLsn }) => remoteLsn,
  standbyLsn: ({ own, lastStandbyLsn }) => own?.lsn ?? lastStandbyLsn,
  roleOrDataFault: (server, round) =>
    server.kind === 'standby' ? 'no_primary' : isForeign(server, round) ? 'other_data' : null,
  boundWithoutAnswer: () => 'at_least',
}

export const FROM_PRIMARY_SITE: Viewpoint = {
  otherRole: 'standby',
  isSilenceUrgent: false,
  primaryLsn: ({ own }) => own?.lsn ?? null,
  standbyLsn: ({ own, remoteLsn, lastStandbyLsn }) =>
    remoteLsn ?? (Math.max(lastStandbyLsn ?? 0, own?.confirmedLsn ?? 0) || null),
  roleOrDataFault: (server, round) =>
    isForeign(server, round) ? 'other_data' : server.kind === 'primary' && round.own ? 'two_primaries' : null,
  boundWithoutAnswer: (hasStreamTraffic) => (hasStreamTraffic ? null : 'at_most'),
}

/**
 * Tracks the other site's lag and faults. A new instance is needed for each term of a leader, and when its site's role or the list of servers
 * changes.
 */
export class OtherSiteWatch {
  readonly #viewpoint: Viewpoint
  /**
   * When the primary was first seen at each WAL position, oldest first. The standby site has received none of these positions, except perhaps the
   * first.
   */
  #samples: readonly { readonly at: Instant; readonly lsn: number }[] = []
  /** The last known WAL position of the standby site, whichever of the two sites that is. */
  #standbyLsn: number | null = null
  /** The other site's cluster name, as one of its servers last gave it. */
  #name: string | null = null
  #last: { readonly round: SiteRound; readonly server: AnsweringServer | null; readonly lag: SiteLag | null } | null =
    null
  #fault: { readonly cause: SiteFault; readonly since: Instant; readonly anyFaultSince: Instant } | null = null

  constructor(viewpoint: Viewpoint) {
    this.#viewpoint = viewpoint
  }

  /** Takes one round's answers: it chooses the server that represents the other site, measures the lag, and then names the fault, if there is one. */
  addRound(round: SiteRound): void {
    const { at, own } = round
    const server = representative(round)
    const before = { standbyLsn: this.#standbyLsn, heard: this.#last?.round.own?.heard ?? null }
    // An open stream alone proves nothing, because it stays open for a minute after its peer is silently lost.
    const hasStreamTraffic = own?.stream === 'connected' && before.heard !== null && own.heard !== before.heard
    const mismatch = server && this.#viewpoint.roleOrDataFault(server, round)
    const lag =
      mismatch === 'other_data' || mismatch === 'two_primaries'
        ? null
        : this.#measureLag(round, server, hasStreamTraffic)
    const hasAdvanced = before.standbyLsn === null || (this.#standbyLsn ?? 0) > before.standbyLsn
    const cause = server
      ? faultOfAnswer(mismatch, hasStreamTraffic, standbyGetsWal(own, lag, hasAdvanced))
      : faultWithoutAnswer(round, hasStreamTraffic)
    const since = this.#fault?.cause === cause ? this.#fault.since : at
    this.#fault = cause && { cause, since, anyFaultSince: this.#fault?.anyFaultSince ?? at }
    this.#name = server?.cluster ?? this.#name
    this.#last = { round, server, lag }
  }

  /** @returns `null` before the first round has ended */
  report(now: Instant): OtherSiteReport | null {
    if (!this.#last) return null
    const { round, server, lag } = this.#last
    const fault = this.#faultReport(now, round, server)
    // A primary site knows the standby leader's name only from the stream.
    const isStreamTrusted = fault === null || fault.cause === 'unasked'
    return {
      name: this.#name,
      role: server?.kind ?? 'unknown',
      leader: server?.kind === 'primary' ? server.address : isStreamTrusted ? (round.own?.standbyLeader ?? null) : null,
      lag,
      fault,
      archives: round.own?.archives ?? null,
    }
  }

  /** Records this round's positions, and returns how far the standby site is behind, or `null` if that is unknown. */
  #measureLag(round: SiteRound, server: AnsweringServer | null, hasStreamTraffic: boolean): SiteLag | null {
    const { at, own } = round
    const viewpoint = this.#viewpoint
    const remoteLsn = server?.kind === viewpoint.otherRole ? server.lsn : null
    const positions = { own, remoteLsn, lastStandbyLsn: this.#standbyLsn }
    const [primaryLsn, standbyLsn] = [viewpoint.primaryLsn(positions), viewpoint.standbyLsn(positions)]
    this.#standbyLsn = standbyLsn
    if (primaryLsn !== null) this.#addSample(at, primaryLsn)
    const newest = this.#samples.at(-1)
    if (!own || !newest || standbyLsn === null) return null
    // If the standby site is ahead of the primary and does not stream, it has WAL of an abandoned timeline, so no lag can be computed.
    if (standbyLsn > newest.lsn && own.stream !== 'connected' && remoteLsn !== null) return null
    const lastReceived = this.#samples.findLastIndex(({ lsn }) => lsn <= standbyLsn)
    this.#samples = this.#samples.slice(Math.max(0, lastReceived))
    // The lag in time is the age of the oldest sample that the standby site lacks, which is now the second. It is unknown if that site lacks them
    // all.
    const ms = lastReceived < 0 ? null : Math.round(elapsedMs(this.#samples[1]?.at ?? at, at))
    const bound = remoteLsn === null ? viewpoint.boundWithoutAnswer(hasStreamTraffic) : null
    return { bytes: Math.max(0, newest.lsn - standbyLsn), ms, bound }
  }

  /**
   * Records the primary's position. Samples beyond it are dropped, because a failover or a PITR can move it back. In a long outage, every second
   * sample is dropped whenever there are `SAMPLES_MAX`. The first two always stay, because the lag in time is computed from them.
   */
  #addSample(at: Instant, lsn: number): void {
    const kept = this.#samples.filter(
      (one, i, all) => one.lsn <= lsn && (all.length < SAMPLES_MAX || i < 2 || i % 2 === 1),
    )
    this.#samples = kept.at(-1)?.lsn === lsn ? kept : [...kept, { at, lsn }]
  }

  /**
   * Only a fault that `isLasting` becomes a problem in `status`. `major` is the other site's version, given only if it has other data of another
   * version.
   */
  #faultReport(now: Instant, round: SiteRound, server: AnsweringServer | null): OtherSiteReport['fault'] {
    if (!this.#fault) return null
    const { cause, since, anyFaultSince } = this.#fault
    const forMs = Math.round(elapsedMs(since, now))
    const isUrgent =
      cause === 'other_data' || cause === 'two_primaries' || (cause === 'silent' && this.#viewpoint.isSilenceUrgent)
    const isLasting =
      (isUrgent && forMs >= URGENT_FAULT_MS) ||
      elapsedMs(anyFaultSince, now) >= toleratedInterruptionMs(round.isSwapping)
    const foreign = cause === 'other_data' ? server : null
    const detail = foreign?.systemIdentifier ?? (cause === 'silent' || cause === 'unasked' ? errorOf(round) : null)
    return { cause, forMs, isLasting, detail, major: foreign && foreign.major !== round.major ? foreign.major : null }
  }
}

function isForeign(server: AnsweringServer, { systemIdentifier }: SiteRound): boolean {
  return systemIdentifier !== null && server.systemIdentifier !== systemIdentifier
}

/**
 * Chooses the server whose answer represents the other site. A primary is preferred, then a server with this site's system identifier, and then the
 * one with the most WAL.
 */
function representative(round: SiteRound): AnsweringServer | null {
  const rank = (one: AnsweringServer): number => 2 * Number(one.kind === 'primary') + Number(!isForeign(one, round))
  const answering = round.answers.filter((one): one is AnsweringServer => 'lsn' in one)
  return answering.sort((a, b) => rank(b) - rank(a) || b.lsn - a.lsn)[0] ?? null
}

/**
 * Whether the standby site gets WAL. It is true while the local server does not answer, because that fault is this site's own, and other checks
 * report it.
 */
function standbyGetsWal(own: LocalReplicationEnd | null, lag: SiteLag | null, hasAdvanced: boolean): boolean {
  if (!own) return true
  if (!lag) return false
  // A standby site that stands still passes if it lacks nothing that it could have: the archive is up to one segment behind, a stream is not.
  if (own.stream === 'optional') return hasAdvanced || lag.bytes <= SEGMENT_BYTES
  return hasAdvanced || (own.stream === 'connected' && lag.bytes === 0)
}

/** The fault `unasked` means that the other site shows life, but gives no usable answer. */
function faultWithoutAnswer({ answers }: SiteRound, hasStreamTraffic: boolean): SiteFault {
  return hasStreamTraffic || answers.some(({ kind }) => kind === 'refused') ? 'unasked' : 'silent'
}

function faultOfAnswer(mismatch: SiteFault | null, hasStreamTraffic: boolean, getsWal: boolean): SiteFault | null {
  // The other site still sends over the stream, so its primary may only be unable to answer.
  if (mismatch === 'no_primary' && hasStreamTraffic) return 'unasked'
  return mismatch ?? (getsWal ? null : 'no_wal')
}

/** The error of one server that gave no answer, with its address. A refused login is preferred, because it says more than a timeout. */
function errorOf({ answers }: SiteRound): string | null {
  const failed = answers.filter((one) => 'reason' in one)
  const first = failed.find(({ kind }) => kind === 'refused') ?? failed[0]
  if (!first) return null
  return first.reason.includes(first.address) ? first.reason : `${first.address}: ${first.reason}`
}
