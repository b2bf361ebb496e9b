/*
 * Decides whether a member may start PostgreSQL, or lead, in a site that has a partner, its standby cluster in another site. The two sites share no
 * lock, so a site that returns after its partner's promotion would be a second primary. This module is pure. A "drill" is a promotion of the partner
 * for practice. A server "shows a takeover" if its answer says that the partner was promoted in place of this site. Invariants:
 * - Only a primary shows that a site is in service. A standby, a witness or a leader key can outlive the loss of its site.
 * - A member that has just seen its site in service does not ask the partner. So an ordinary failover neither waits for the partner, nor is it
 *   stopped by a drill there. If the failover takes longer, the member asks in the background until the site has a primary.
 * - A member waits for the partner's answer only if it has not been watching, as after its own start or an outage of the DCS.
 * - A partner that cannot be reached keeps this site down only if it was sound when the site last had a primary. A partner whose PostgreSQL sends
 *   any error counts as reached.
 * - The partner's word, and the record of a primary that has outlasted an outage of the DCS, may excuse a finding (partner-word.ts).
 */
import { WAITS } from '../../cluster/reports/waits.ts'
import type { ClusterSettings } from '../../cluster/settings/settings.ts'
import type { PartnerState } from '../../cluster/site-promotion.ts'
import { elapsedMs, type Instant, later } from '../../cluster/time.ts'
import type { Finding, Inquiry, Partner } from '../state/partner.ts'
import { isAnswer } from './partner-finding.ts'
import { excuse } from './partner-word.ts'

/** A slow partner is awaited for this long, because logins are slow while hosts boot. The limit keeps a hung partner from causing an outage. */
const [SLOW_PARTNER_MS] = WAITS['slow partner'].limit

/** An ordinary failover ends within this time after the last cycle that has seen the primary with the lock. */
export const ordinaryFailoverMs = ({ ttlMs, loopWaitMs }: ClusterSettings): number => ttlMs + loopWaitMs

export interface SiteStartFacts extends Pick<Partner, 'inServiceUntil' | 'mayLeadUntil' | 'inquiry' | 'record'> {
  readonly hasPartner: boolean
  /** How the partner looked to the site's last primary, according to the `status` key. */
  readonly was: PartnerState | undefined
  readonly isPaused: boolean
  /** This member's PostgreSQL runs. */
  readonly isAlive: boolean
  /** This member's server runs as a primary, or was told to promote. */
  readonly isPrimary: boolean
  /** The DCS names another member as a running primary with the lock. A DCS that returns from an outage may name one that is long gone. */
  readonly isPrimaryListed: boolean
  /**
   * Another member of this site answers that it is a primary, so the site is in service. It is `null` if the members were not asked in this cycle.
   */
  readonly isSiteOpen: boolean | null
  /** Another member that reports `site_held`: it stays down because it suspects that the partner was promoted. */
  readonly heldMember: string | null
  readonly now: Instant
}

export type SiteStartVerdict =
  /** The verdict needs the answers of the other members and of the partner. */
  | { readonly kind: 'ask' }
  /**
   * The member may start and lead. The kinds differ in how long that counts:
   * - `open`: the site is in service, so the partner is not asked for the length of an ordinary failover.
   * - `cleared`: no primary is seen, but nothing speaks against leading. That renews `mayLeadUntil`.
   * - `still cleared`: the next answers are on their way, and `mayLeadUntil` stays as it is.
   * - `open for now`: the cluster is paused or has no partner. That counts only for this cycle.
   */
  | { readonly kind: 'open' | 'cleared' | 'still cleared' | 'open for now'; readonly doubt?: string }
  /**
   * The member must neither start nor lead. `closed`: the partner's promotion is proven. `held`: it is suspected, so the member goes on asking. `asking`: the
   * member still waits for answers.
   */
  | { readonly kind: 'closed' | 'held' | 'asking'; readonly reason: string }
  /** A server of the partner is slow or fails, so the member asks again, at most until `until`. */
  | { readonly kind: 'slow'; readonly reason: string; readonly until: Instant }

const findingText = ({ address, text }: Finding): string => `${address} ${text}`

function proofAmong(findings: readonly Finding[]): string | null {
  const promoted = findings.find(({ kind }) => kind === 'promoted')
  return promoted ? `its partner ${findingText(promoted)}` : null
}

/**
 * Returns why the partner may have been promoted. If its primary has answered and shows no takeover, its other servers
 * do not matter. A server that fails with an error is a reason too, unless another server's timeline history shows no
 * takeover (`isHarmless`): one broken standby there must not keep this site down.
 */
function suspicionIn(findings: readonly Finding[]): string | null {
  const failing = findings.some(({ isHarmless }) => isHarmless)
    ? undefined
    : findings.find(({ kind }) => kind === 'failing')
  const suspect = findings.find(({ kind }) => kind === 'suspect') ?? failing
  return suspect && !findings.some(({ kind }) => kind === 'primary') ? `its partner ${findingText(suspect)}` : null
}

const WAS_SOUND = 'its partner could take over when this site last had a primary'
const PRODUCTION = 'its partner was promoted to production after this site'

/** Why these answers would keep a site closed after a restart, or `null` if they would not. */
export function whyClosedBy(answers: Pick<Inquiry, 'findings' | 'word'>, was: PartnerState): string | null {
  const { proof, suspicion } = newPartnerFindings({
    inquiry: { ...answers, reportedPromotion: null },
    record: null,
    was,
  })
  return proof ?? suspicion
}

/** The findings after all excuses, and the proof or suspicion of a promotion that follows from them. */
interface News {
  readonly findings: readonly Finding[]
  readonly proof: string | null
  readonly suspicion: string | null
}

function newPartnerFindings({
  inquiry,
  record,
  was,
}: Pick<SiteStartFacts, 'record' | 'was'> & {
  readonly inquiry: Pick<Inquiry, 'findings' | 'word' | 'reportedPromotion'>
}): News {
  const { word } = inquiry
  const findings = excuse(inquiry.findings, word, record?.was)
  // A member that has not got the record, or runs 5.6, reports a drill as a promotion.
  const isDrill = word === 'drill' || (record?.was === 'primary' && word !== 'production')
  const hearsay = isDrill ? null : inquiry.reportedPromotion
  const [silent] = was === 'sound' && !findings.some(isAnswer) ? findings : []
  const sign = suspicionIn(findings) ?? (silent ? `${WAS_SOUND}, and now ${findingText(silent)}` : null)
  const suspicion = word === 'production' ? PRODUCTION + (sign === null ? '' : `, and ${sign}`) : sign
  return { findings, proof: proofAmong(findings) ?? hearsay, suspicion }
}

/** Whether the partner's last answers still let this member start and lead. */
export function isCleared({ mayLeadUntil }: Pick<Partner, 'mayLeadUntil'>, now: Instant): boolean {
  return mayLeadUntil !== null && now < mayLeadUntil
}

/** Decides from this member's own state if that suffices, and otherwise from the answers of the other members and of the partner. */
export function judgeSiteStart(f: SiteStartFacts): SiteStartVerdict {
  // This also stops a running primary, except in a pause.
  if (f.hasPartner && f.was === 'production' && !(f.isPaused && f.isAlive))
    return { kind: 'closed', reason: PRODUCTION }
  const news = newPartnerFindings(f)
  const isSuspected = (news.proof ?? news.suspicion) !== null
  // A running primary goes on, unless it was never cleared to lead and the partner may have been promoted. Such a
  // primary was started by hand, which the agent respects only in a pause.
  if (f.isPrimary && (f.isPaused || f.mayLeadUntil !== null || !isSuspected)) return { kind: 'open' }
  if (f.isAlive && !f.hasPartner) return { kind: 'open' }
  // This member has seen the site's primary lately, so this is normal operation or an ordinary failover, and the partner is not asked.
  if (f.now < f.inServiceUntil) return { kind: f.isPrimaryListed ? 'open' : 'cleared' }
  if (!f.hasPartner || (f.isAlive && f.isPaused)) return { kind: 'open for now' }
  return judgeAnswers(f, news)
}

/**
 * Decides for a member that has not seen its site in service lately. `round` is the current round of questions to the partner's servers, and
 * `hasAsked` says that an earlier round was judged.
 */
function judgeAnswers(f: SiteStartFacts, { findings, proof, suspicion }: News): SiteStartVerdict {
  const { round, hasAsked } = f.inquiry
  const passKind = f.isPaused ? 'open for now' : 'cleared'
  // A pause can last for days, and the agent starts nothing in it. So the partner is asked only once, and again when the cluster is resumed.
  if (f.isPaused && hasAsked && suspicion === null)
    return proof ? { kind: 'closed', reason: proof } : { kind: passKind }
  if (f.isSiteOpen === null) return { kind: 'ask' }
  if (f.isSiteOpen) return { kind: 'open' }
  if (proof !== null) return { kind: 'closed', reason: proof }
  if (suspicion !== null) return { kind: 'held', reason: suspicion }
  const mayStillLead = isCleared(f, f.now)
  if (mayStillLead && !round?.isDone) return { kind: 'still cleared' }
  const wait = f.isPaused || mayStillLead ? null : waitForSlowServer(f, findings)
  if (wait) return wait
  if (!round?.isDone) return { kind: 'asking', reason: 'the agent asks whether the partner site was promoted' }
  // Only `heldMember` has evidence, so this member waits too. Its verdict is `asking` and not `held`: with `held` it would report `site_held` as
  // well, and the two would keep each other down for ever.
  if (f.heldMember !== null && !f.isPaused && !findings.some(isAnswer))
    return { kind: 'asking', reason: `the partner site does not answer, and ${f.heldMember} suspects its promotion` }
  // The site opens, and reports the gravest finding that leaves the partner's role open.
  const [doubt] = (f.isPaused ? DOUBTFUL_KINDS : [...DOUBTFUL_KINDS, 'failing', 'slow']).flatMap((kind) =>
    findings.filter((one) => one.kind === kind),
  )
  return { kind: passKind, ...(doubt && { doubt: findingText(doubt) }) }
}

/**
 * With these findings the site opens, but reports `partner_in_doubt`. The gravest comes first. `primary` is a primary that shows no takeover, and
 * `any role` a server that does not tell its role, but whose history shows no takeover.
 */
const DOUBTFUL_KINDS: readonly Finding['kind'][] = ['primary', 'any role']

export const isSlowOrFailing = ({ kind }: Finding): boolean => kind === 'slow' || kind === 'failing'

/** Waits for a server of the partner that is slow or answers with an error. Returns `null` if there is none, or the time for that wait is over. */
function waitForSlowServer({ inquiry, now }: SiteStartFacts, findings: readonly Finding[]): SiteStartVerdict | null {
  const slow = findings.find(isSlowOrFailing)
  const until = inquiry.slowPartnerDeadline ?? later(now, SLOW_PARTNER_MS)
  const leftMs = elapsedMs(now, until)
  if (!slow || leftMs <= 0) return null
  const reason = `its partner ${findingText(slow)}; the agent asks again for ${Math.ceil(leftMs / 1000)} s`
  return { kind: 'slow', reason, until }
}
