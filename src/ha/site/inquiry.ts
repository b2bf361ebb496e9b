/**
 * Two sites share no lock. A site that returns from an outage must stay closed, with PostgreSQL down, if its standby
 * cluster (the partner) was promoted meanwhile. This file asks the site's own members and the partner's servers, lets
 * partner-verdict.ts decide, and remembers and reports the verdict.
 *
 * The questions to the partner run in rounds beside the cycle. A round that shows no promotion gives the member a
 * clearance: for a short time it may start and lead without waiting for the next round. The *record* is what the site's
 * last primary had seen of the partner (watch.ts). It excuses trouble that this primary already knew of.
 */
import { leaderMember } from '../../cluster/keys/view.ts'
import { isKeptOpen, parsePartnerSite, type ServerAddress, serversOf } from '../../cluster/partner-site.ts'
import type { ProblemCode } from '../../cluster/reports/member-problem.ts'
import { LONG_AGO, later } from '../../cluster/time.ts'
import { aborted, withBudget } from '../../ports/clock.ts'
import type { PeerStatus } from '../../ports/peers.ts'
import { askMembersUntil } from '../leadership/gathering/ask-members.ts'
import type { Finding, Inquiry, Partner } from '../state/partner.ts'
import { type Cycle, holdsLock } from '../world.ts'
import { addressOf, askPartner, PARTNER_ANSWER_MS, type PartnerScope } from './ask-partner.ts'
import { mergeFindings } from './partner-finding.ts'
import {
  isCleared,
  isSlowOrFailing,
  judgeSiteStart,
  ordinaryFailoverMs,
  type SiteStartVerdict,
  whyClosedBy,
} from './partner-verdict.ts'
import {
  changePartner,
  endPartnerWatch,
  offeredPartnerRecord,
  type PartnerMemory,
  siteTimeline,
  watchPartner,
} from './watch.ts'

/** The problem `partner_in_doubt` is shown only for this long. What the primary finds later, `status` reports by itself. */
const DOUBT_SHOWN_MS = 3_600_000
/** A cycle waits this long for the partner. Later answers wake the loop, so a slow partner holds up no cycle. */
const PROMPT_ANSWER_MS = 250

const HOW_TO_OPEN =
  'Run matriarchctl status. If the partner is not production, matriarchctl edit-config --set partner_site.keep_open=true opens this site'

const NO_INQUIRY: Inquiry = {
  reportedPromotion: null,
  findings: [],
  word: null,
  round: null,
  hasAsked: false,
  slowPartnerDeadline: null,
}
export const PARTNER_NOT_ASKED: Partner = {
  inServiceUntil: LONG_AGO,
  mayLeadUntil: null,
  wasDown: false,
  doubtUntil: LONG_AGO,
  inquiry: NO_INQUIRY,
  record: null,
  watch: null,
}

type Scope = PartnerScope & Pick<Cycle, 'name' | 'memory' | 'postgres' | 'problems' | 'wake' | 'dcs'>

/** A clearance lasts long enough for the next cycle to ask again, and for that question to time out. */
const clearanceMs = ({ loopWaitMs }: Scope['settings']): number => loopWaitMs + 2 * PARTNER_ANSWER_MS

/** Why a member must neither start nor lead. */
export type SiteClosure = Extract<SiteStartVerdict, { readonly reason: string }>

function updateInquiry(memory: PartnerMemory, inquiry: Partial<Inquiry>, rest: Partial<Partner> = {}): void {
  changePartner(memory, { ...rest, inquiry: { ...memory.partner.inquiry, ...inquiry } })
}

/**
 * Discards the current round of questions to the partner. An answer that permits a start must not be kept for later, because the partner may be
 * promoted in the meantime.
 */
export function endPartnerQuestions({ memory }: { readonly memory: PartnerMemory }): void {
  const permitsStart = whyClosedBy(memory.partner.inquiry, 'absent') === null
  updateInquiry(memory, { round: null, ...(permitsStart && { findings: [], word: null }) })
}

/**
 * In an ordinary failover, which lasts until `inServiceUntil`, a member leads without waiting for the partner. But
 * without the DCS it cannot see whether its site has a primary, so that period is cut to the end of the clearance.
 */
export function endOrdinaryFailover({ memory }: { readonly memory: PartnerMemory }): void {
  const { inServiceUntil, mayLeadUntil } = memory.partner
  if (mayLeadUntil !== null && mayLeadUntil < inServiceUntil)
    updateInquiry(memory, {}, { inServiceUntil: mayLeadUntil })
}

/**
 * Forgets what the partner has answered, and clears the problems about it. It runs in a standby cluster, which takes no writes whatever its
 * partner's role.
 */
export function endInquiry({ memory, problems }: Pick<Cycle, 'memory' | 'problems'>): void {
  updateInquiry(memory, NO_INQUIRY, { doubtUntil: LONG_AGO, record: null })
  for (const code of ['site_replaced', 'site_held', 'partner_in_doubt'] as const) problems.report(code, null)
}

/** @returns why this member must neither start PostgreSQL nor lead, or `null` if it may */
export async function checkSiteMayStart(c: Scope): Promise<SiteClosure | null> {
  const { memory, settings, view, clock } = c
  if (clock.now() > memory.partner.doubtUntil) c.problems.report('partner_in_doubt', null)
  // If the agent was frozen during a round, its answers and timeouts are outdated, so the round is discarded.
  if (clock.now() > (memory.partner.inquiry.round?.outdatedAt ?? Infinity)) endPartnerQuestions(c)
  // Only the configuration in the DCS counts. The copy cached in the data directory does not, because a clone made for testing inherits it.
  const document = view.config?.document ?? {}
  // There is no partner to guard against in a standby cluster, or if the DBA has set `partner_site.keep_open`.
  const partner = parsePartnerSite(document['partner_site'])
  const hasPartner = partner !== null && !settings.standbyCluster && !isKeptOpen(document)
  const servers = partner ? serversOf(partner) : []
  const judge = (isSiteOpen: boolean | null): SiteStartVerdict =>
    judgeSiteStart({
      ...memory.partner,
      hasPartner,
      was: memory.partner.watch?.seen?.was === 'production' ? 'production' : view.status.partner?.was,
      isPaused: settings.paused,
      isAlive: c.postgres.isAlive(),
      isPrimary: runsPrimary(c),
      isPrimaryListed: listedPrimary(c) !== null,
      isSiteOpen,
      heldMember: othersReporting(c, 'site_held')[0] ?? null,
      now: clock.now(),
    })
  const verdictWithoutAsking = judge(null)
  const verdict =
    verdictWithoutAsking.kind === 'ask' ? judge(await askMembersAndPartner(c, servers)) : verdictWithoutAsking
  rememberVerdict(c, verdict, hasPartner)
  reportVerdict(c, verdict)
  const isLeading = holdsLock(c) && (settings.standbyCluster ? !runsPrimary(c) : runsPrimary(c))
  if (partner && isLeading) await watchPartner(c, servers)
  // The record of the partner is kept only by the leader. It ends when another member is the primary, or in a pause,
  // where the DBA may have stopped this server in order to promote the partner.
  else if (!hasPartner || ((verdict.kind === 'open' || settings.paused) && !runsPrimary(c))) endPartnerWatch(c)
  return 'reason' in verdict ? verdict : null
}

function runsPrimary({ postgres }: Pick<Scope, 'postgres'>): boolean {
  return postgres.isAlive() && ['primary', 'promoted'].includes(postgres.role)
}

/** The other member that the DCS shows as the leader with a running primary. That may be outdated after an outage. */
function listedPrimary({ name, view }: Pick<Scope, 'name' | 'view'>): string | null {
  const leader = leaderMember(view)
  return leader?.data.role === 'primary' && leader.data.state === 'running' && leader.name !== name ? leader.name : null
}

function othersReporting(c: Pick<Scope, 'name' | 'view'>, wanted: ProblemCode): readonly string[] {
  return c.view.members
    .filter(({ name, data }) => name !== c.name && data.problems.some(({ code }) => code === wanted))
    .map(({ name }) => name)
}

/**
 * Asks the other members and the partner at the same time.
 * @returns whether another member is a primary
 */
async function askMembersAndPartner(c: Scope, servers: readonly ServerAddress[]): Promise<boolean> {
  const { memory } = c
  const [reporter] = othersReporting(c, 'site_replaced')
  if (reporter !== undefined && memory.partner.inquiry.reportedPromotion === null)
    updateInquiry(memory, { reportedPromotion: `${reporter} has seen that the partner site was promoted` })
  // The questions go on in a closed site too, because the partner may yet say that its promotion is a drill.
  const answered = memory.partner.inquiry.round === null ? beginRound(c, servers) : null
  if (await askOwnSite(c)) return true
  if (!answered) return false
  await withBudget(c.clock, PROMPT_ANSWER_MS, c.signal, ({ signal }) => Promise.race([answered, aborted(signal)]))
  if (!memory.partner.inquiry.round?.isDone) void answered.then(c.wake)
  return false
}

/**
 * Asks the members whether one is a primary, because their keys in the DCS outlive a lost site. It also fetches the record of what the last primary
 * had seen of the partner (watch.ts), anew each time, because a record counts only while that agent runs.
 */
async function askOwnSite(c: Scope): Promise<boolean> {
  const { memory, view } = c
  // A record does not count if it is from an earlier timeline than the site's.
  const isCurrent = (one: Partner['record']): boolean => (one?.timeline ?? 0) >= siteTimeline(view)
  const recordOf = (peer: PeerStatus): Partner['record'] => peer.partnerRecord ?? null
  const isSitePrimary = (peer: PeerStatus): boolean =>
    peer.kind === 'reachable' && !peer.inRecovery && view.members.some(({ name }) => name === peer.name)
  // A member with a clearance may be in an election, which must not wait for lost members in each cycle. So it asks
  // only the primary that the DCS lists, unless it has to confirm a record that it fetched earlier.
  const hasClearance = isCleared(memory.partner, c.clock.now())
  const own = offeredPartnerRecord(memory)
  const needsRecord = !isCurrent(own) && (!hasClearance || isCurrent(memory.partner.record))
  const listed = view.members.flatMap(({ name, data: { apiUrl } }) => (apiUrl ? [{ name, apiUrl }] : []))
  // The key of the last primary may have expired during the outage.
  const last = view.status.leader
  const unlisted =
    last && !listed.some(({ name }) => name === last.name) ? [{ name: last.name, apiUrl: last.apiUrl }] : []
  // To find a record, every known member is asked. Otherwise all listed members are asked, or with a clearance only the listed primary.
  const asked = needsRecord
    ? [...listed, ...unlisted]
    : listed.filter(({ name }) => !hasClearance || name === listedPrimary(c))
  const answers = await askMembersUntil(
    c,
    asked.filter(({ name }) => name !== c.name),
    (answersSoFar) =>
      answersSoFar.some((peer) => isSitePrimary(peer) || (hasClearance && needsRecord && isCurrent(recordOf(peer)))),
  )
  updateInquiry(memory, {}, { record: [own, ...answers.map(recordOf)].find(isCurrent) ?? null })
  return answers.some(isSitePrimary)
}

/** Asks each server of the partner once, and stores the findings unless the round has been discarded meanwhile. */
async function beginRound(c: Scope, servers: readonly ServerAddress[]): Promise<void> {
  const { memory } = c
  const round = { isDone: false, outdatedAt: later(c.clock.now(), clearanceMs(c.settings) + c.settings.retryTimeoutMs) }
  updateInquiry(memory, { round })
  const logFailure = (address: string, reason: string): void =>
    c.log.info(`The partner site does not answer at ${address}: ${reason}`)
  const found = await askPartner(c, servers, undefined, logFailure).catch((error: unknown) => {
    c.log.error('Unexpected exception while asking the partner site', error)
    const text = `could not be asked: ${String(error)}`
    const findings = servers.map((server): Finding => ({ address: addressOf(server), kind: 'suspect', text }))
    return { findings, word: null }
  })
  const { inquiry } = memory.partner
  // An agent that is shutting down has aborted its questions, and the missing answers must not look like an absent partner.
  if (inquiry.round !== round || c.signal.aborted) return
  const before = ({ address }: Finding): Finding | undefined => inquiry.findings.find((one) => one.address === address)
  const findings = found.findings.map((one) => mergeFindings(before(one), one))
  const word = found.word ?? (inquiry.word === 'standby' ? null : inquiry.word)
  updateInquiry(memory, { round: { ...round, isDone: true }, findings, word })
}

/**
 * Updates the memory after a verdict. One that keeps the site closed (it has a `reason`) ends the clearance. `still cleared` changes nothing. The
 * others discard the findings, and all but `open for now` begin a new clearance. `hasAsked` keeps a paused member from asking the partner in every
 * cycle. `wasDown` shows that a server which runs later was started by hand.
 */
function rememberVerdict(
  { memory, clock, settings, postgres }: Scope,
  verdict: SiteStartVerdict,
  hasPartner: boolean,
): void {
  const { round, hasAsked, findings, slowPartnerDeadline } = memory.partner.inquiry
  if (verdict.kind === 'still cleared') return
  if ('reason' in verdict) {
    const roundReset = round?.isDone ? { round: null } : {}
    // The deadline for a slow partner is set by the verdict `slow`, cleared by `held` (a promotion is suspected), and kept by the others.
    const until = verdict.kind === 'slow' ? verdict.until : verdict.kind === 'held' ? null : slowPartnerDeadline
    const withoutClearance = { mayLeadUntil: null, wasDown: memory.partner.wasDown || !postgres.isAlive() }
    return updateInquiry(
      memory,
      { ...roundReset, slowPartnerDeadline: until, hasAsked: hasAsked || verdict.kind === 'closed' },
      withoutClearance,
    )
  }
  const now = clock.now()
  // A partner that stays slow is awaited only once, or a member whose start outlasts its clearance would never lead.
  const keptSlowDeadline = verdict.kind === 'cleared' && findings.some(isSlowOrFailing) ? { slowPartnerDeadline } : {}
  updateInquiry(
    memory,
    { ...NO_INQUIRY, ...keptSlowDeadline, hasAsked: hasPartner && verdict.kind === 'open for now' },
    {
      wasDown: false,
      mayLeadUntil: verdict.kind === 'open for now' ? null : later(now, clearanceMs(settings)),
      ...(verdict.kind === 'open' && { inServiceUntil: later(now, ordinaryFailoverMs(settings)), record: null }),
      ...('doubt' in verdict && { doubtUntil: later(now, DOUBT_SHOWN_MS) }),
    },
  )
}

/**
 * Reports the verdict as a problem, unless the member only waits for an answer. Only a proven promotion is reported as `site_replaced`, because
 * the other members take that problem as proof.
 */
function reportVerdict({ problems, log }: Scope, verdict: SiteStartVerdict): void {
  const onClosed = (text: string): void =>
    log.error(`PostgreSQL is neither started nor promoted, and ${text}. ${HOW_TO_OPEN}`)
  problems.report('site_replaced', verdict.kind === 'closed' ? { evidence: verdict.reason } : null, onClosed)
  problems.report('site_held', verdict.kind === 'held' ? { evidence: verdict.reason } : null, onClosed)
  if (verdict.kind === 'closed' || verdict.kind === 'held') problems.report('partner_in_doubt', null)
  if (!('doubt' in verdict)) return
  problems.report('partner_in_doubt', { evidence: verdict.doubt }, (text) =>
    log.warning(`The agent has no proof of a promotion, and ${text}`),
  )
}
