/**
 * A site that returns from an outage must not start its primary if its standby cluster (the partner) was promoted meanwhile. The proof is in the
 * partner's timeline history, but a server may also be a standby, refuse the login or hang. These pure rules turn the answer of one server into a
 * `Finding` of one of these kinds:
 * - `promoted`: it is a primary, and has provably taken over from this site.
 * - `suspect`: it runs, and may belong to a site that has taken over.
 * - `primary`, `standby`, or `any role` if its role is unknown: it shows no takeover.
 * - `failing` (an error), `slow` (only a TCP connection) or `absent`: it has given no usable answer.
 *
 * A finding `isHarmless` if the server has told its timeline history, and that history shows no takeover.
 */
import { clusterTimeline, isSkippedTimeline } from '../../cluster/keys/history.ts'
import { partnerTakeoverProof } from '../../cluster/partner-moved-on.ts'
import { hasPartnerForkedEarlier, type OwnHistory, takeoverBy } from '../../cluster/partner-site.ts'
import type { RewindSource, ServerHistory } from '../../ports/postgres-recovery.ts'
import type { Finding } from '../state/partner.ts'

/** What this site knows of its own database. `OwnHistory` adds the system identifier, and the timeline history that the DCS has `recorded`. */
export interface OwnSite extends OwnHistory {
  /** The time of the last checkpoint in this member's data; `NaN` if it is unknown. */
  readonly checkpointMs: number
  /** The highest timeline that a leader of this site has reserved. */
  readonly reservedTimeline: number
  /** The system identifiers that this database had under the other major version of its last upgrade or rollback. */
  readonly otherSystems: readonly string[]
}

export interface Answer {
  readonly acceptsConnections: boolean
  /** The result of an SQL login, which asks the same as before a rewind: the server's role and, of a primary, its timeline history. */
  readonly source: RewindSource
  /**
   * The server's timeline history, read as the replication user. It is fetched from a standby, and from a server that has answered with an
   * error.
   */
  readonly history: ServerHistory | null
}

/** One of the two ends does not trust the other's certificate. */
const TLS_REFUSAL = /certificate|\balert (unknown ca|decrypt error)/i

/**
 * Whether the server runs but has refused the login. A certificate error may concern a local file, so it counts only if the server accepts TCP
 * connections.
 */
function hasRefusedLogin({ source, acceptsConnections }: Omit<Answer, 'history'>): boolean {
  if (source.kind !== 'unreachable') return false
  return source.refused === true || (acceptsConnections && TLS_REFUSAL.test(source.reason))
}

/**
 * Whether the server runs, but its answer lacks the history. WAL senders have connection slots of their own, so a replication connection may still
 * get it.
 */
export function needsHistory(answer: Omit<Answer, 'history'>): boolean {
  const { source } = answer
  return source.kind === 'unreachable'
    ? source.answered !== undefined || hasRefusedLogin(answer)
    : source.kind === 'in-recovery'
}

export function findingOf(answer: Answer, own: OwnSite): Omit<Finding, 'address'> {
  const { source, history } = answer
  if (source.kind === 'primary') {
    const proof = takeoverProof(source, own)
    if (proof !== null) return { kind: 'promoted', shows: 'primary', text: proof }
    // The partner may have been promoted before it followed this site's major upgrade. The upgrade has erased the common timeline history, so
    // there can be no proof.
    if (own.otherSystems.includes(source.systemIdentifier ?? ''))
      return { kind: 'suspect', shows: 'primary', text: 'is a primary of this database under another major version' }
    return hasPartnerForkedEarlier(source, own)
      ? {
          kind: 'suspect',
          shows: 'primary',
          text: "is a primary of this database, on a timeline that began before this site's",
        }
      : { kind: 'primary', text: 'is a primary' }
  }
  if (source.kind === 'in-recovery') {
    const sign = history && signOfPromotion(history, own)
    return sign
      ? { kind: 'suspect', shows: 'forked', text: `is a standby, but ${sign}` }
      : { kind: 'standby', text: 'is a standby', isHarmless: history !== null }
  }
  if (needsHistory(answer)) {
    // The role is unknown, or a primary has not told its timeline over SQL. The server is harmless only if the replication connection has delivered a
    // history that shows no takeover.
    const isHarmless =
      history !== null && takeoverProof(history, own) === null && !hasPartnerForkedEarlier(history, own)
    const isPrimary = source.answered === 'as a primary'
    const what = isPrimary
      ? 'is a primary, but does not tell its timeline'
      : 'runs, but cannot be asked whether it is a primary'
    // A server that is not harmless is `suspect` if its history may show a takeover, if it is a primary, or if it has refused the login. Any other
    // error, such as "too many clients", makes it only `failing`.
    const kindIfUnproven = history !== null || isPrimary || hasRefusedLogin(answer) ? 'suspect' : 'failing'
    const shows = isHarmless ? undefined : isPrimary ? 'primary' : history ? 'forked' : undefined
    return { kind: isHarmless ? 'any role' : kindIfUnproven, shows, text: `${what}: ${source.reason}`, isHarmless }
  }
  return answer.acceptsConnections
    ? { kind: 'slow', text: 'accepts connections, but has not said whether it is a primary' }
    : { kind: 'absent', text: 'does not answer' }
}

/**
 * A promoted partner has only standbys during its own failover, so a standby is suspect if its timeline was not created by this site. A timeline
 * number that this site has reserved or skipped shows nothing, because the standby may have followed a promotion that this site then lost.
 */
function signOfPromotion(standby: ServerHistory, own: OwnSite): string | null {
  const isLater = standby.timeline > own.reservedTimeline
  // `takeoverBy` returns the switch at which the server's history leaves this site's present timeline.
  const fork = isLater ? takeoverBy(standby, own) : null
  if (fork) return `has left timeline ${fork.timeline} of this site`
  // Whether this site has really had a timeline with the standby's number. The standby's history must then tell whether that is the same timeline.
  const isNumberUsed =
    standby.timeline <= clusterTimeline(own.recorded) && !isSkippedTimeline(own.recorded, standby.timeline)
  const isForeign = (isLater || isNumberUsed) && hasPartnerForkedEarlier(standby, own)
  return isForeign ? "is on a timeline that began before this site's" : null
}

/** Returns, in words, the proof that this server has taken over from this site, or `null` if there is none. */
function takeoverProof(server: Parameters<typeof takeoverBy>[0], own: OwnSite): string | null {
  const fork = takeoverBy(server, own)
  return fork ? `was promoted from timeline ${fork.timeline}` : partnerTakeoverProof(server, own, own.checkpointMs)
}

/** Whether the server has given a usable answer. */
export const isAnswer = ({ kind }: Finding): boolean => !['failing', 'slow', 'absent'].includes(kind)

/**
 * A server's last finding stays until the server answers again, and a proof stays for good. So one failed connection neither erases an answer nor ends the wait for a slow
 * server. A server that falls silent after a mere error, such as "shutting down", may be gone for good, so it is awaited like a slow one.
 */
export function mergeFindings(before: Finding | undefined, now: Finding): Finding {
  if (before?.kind === 'promoted') return before
  if (now.kind === 'failing') return before?.kind === 'suspect' ? before : now
  if (before?.kind === 'failing' && !isAnswer(now)) return { ...before, kind: 'slow' }
  return before && !isAnswer(now) && before.kind !== 'absent' ? before : now
}
