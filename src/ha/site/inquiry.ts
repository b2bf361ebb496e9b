/** Gathers the facts for partner-verdict.ts, and remembers and reports its verdict. */
import { parsePartnerSite, type ServerAddress, serversOf } from '../../cluster/partner-site.ts'
import type { ProblemCode } from '../../cluster/reports/member-problem.ts'
import { LONG_AGO, later } from '../../cluster/time.ts'
import { aborted, withBudget } from '../../ports/clock.ts'
import type { PeerStatus } from '../../ports/peers.ts'
import { type Asker, askMembersUntil } from '../leadership/ask-members.ts'
import type { Memory } from '../memory.ts'
import type { Finding, Inquiry, Partner } from '../state/partner.ts'
import type { Cycle } from '../world.ts'
import { addressOf, askPartner, type PartnerScope } from './ask-partner.ts'
import { latestOf } from './partner-finding.ts'
import { judgeReturn, proofAmong, type ReturnVerdict, showsOpenSite } from './partner-verdict.ts'

/**
 * The problem `partner_in_doubt` is shown only for this long. A site that has opened does not ask its partner again, so it cannot see that the
 * cause has gone.
 */
const DOUBT_SHOWN_MS = 3_600_000
/** A cycle waits this long for the partner. Later answers wake the loop, so a slow partner holds up no cycle. */
const PROMPT_ANSWER_MS = 250

const NO_INQUIRY: Inquiry = { proof: null, findings: [], round: null, hasAsked: false, patientUntil: null }
export const PARTNER_NOT_ASKED: Partner = { isOpen: false, doubtUntil: LONG_AGO, inquiry: NO_INQUIRY }

type Known = Pick<Memory, 'partner'>
type Scope = PartnerScope & Asker & Pick<Cycle, 'name' | 'memory' | 'postgres' | 'problems' | 'wake'>

/** Why a member must not start. */
export type Closure = Extract<ReturnVerdict, { readonly reason: string }>

function change(memory: Known, inquiry: Partial<Inquiry>, rest: Partial<Partner> = {}): void {
  memory.partner = { ...memory.partner, ...rest, inquiry: { ...memory.partner.inquiry, ...inquiry } }
}

/**
 * Discards the current round of questions to the partner. An answer that permits a start must not be kept for later, because the partner may be
 * promoted in the meantime.
 */
export function endRound({ memory }: { readonly memory: Known }): void {
  if (memory.partner.inquiry.round) change(memory, { round: null })
}

/**
 * Forgets what the partner has answered, and clears the problems about it. It runs in a standby cluster, which takes no writes whatever its
 * partner's role.
 */
export function endInquiry({ memory, problems }: Pick<Cycle, 'memory' | 'problems'>): void {
  change(memory, NO_INQUIRY, { doubtUntil: LONG_AGO })
  for (const code of ['site_replaced', 'site_held', 'partner_in_doubt'] as const) problems.report(code, null)
}

/** @returns why this member must not start PostgreSQL, or `null` if it may */
export async function examineReturn(c: Scope): Promise<Closure | null> {
  const { memory, settings, view, clock } = c
  if (clock.now() > memory.partner.doubtUntil) c.problems.report('partner_in_doubt', null)
  if (memory.partner.isOpen) return null
  // Only the configuration in the DCS counts. The copy cached in the data directory does not, because a clone made for testing inherits it.
  const partner = settings.standbyCluster ? null : parsePartnerSite(view.config?.document['partner_site'])
  const servers = partner ? serversOf(partner) : []
  const judge = (isSiteOpen: boolean | null): ReturnVerdict =>
    judgeReturn({
      hasPartner: partner !== null,
      isPaused: settings.paused,
      isAlive: c.postgres.isAlive(),
      isSiteOpen,
      heldMember: othersReporting(c, 'site_held')[0] ?? null,
      inquiry: memory.partner.inquiry,
      now: clock.now(),
    })
  const first = judge(null)
  const verdict = first.kind === 'ask' ? judge(await ask(c, servers)) : first
  remember(c, verdict, partner !== null)
  report(c, verdict)
  return 'reason' in verdict ? verdict : null
}

function othersReporting(c: Pick<Scope, 'name' | 'view'>, wanted: ProblemCode): readonly string[] {
  return c.view.members
    .filter(({ name, data }) => name !== c.name && data.problems.some(({ code }) => code === wanted))
    .map(({ name }) => name)
}

/**
 * Asks the other members and the partner at the same time.
 * @returns whether another member's running server shows that this site is in service
 */
async function ask(c: Scope, servers: readonly ServerAddress[]): Promise<boolean> {
  const { memory, view } = c
  const others = view.members.filter(({ name }) => name !== c.name)
  const [witness] = othersReporting(c, 'site_replaced')
  if (witness !== undefined && memory.partner.inquiry.proof === null)
    change(memory, { proof: `${witness} has seen that the partner site was promoted` })
  // A running standby of this site normally shows that the site is in service. It is ignored only if the partner's promotion was already proven
  // before this round of questions. A proof that this round finds may come from a drill in the partner site, which must not close a site that is in
  // service.
  const { proof, round } = memory.partner.inquiry
  const held = othersReporting(c, 'site_held')
  const isOpen = (peer: PeerStatus): boolean =>
    showsOpenSite(peer, { hasProof: proof !== null, isHeld: held.includes(peer.name) })
  const answered = proof === null && round === null ? beginRound(c, servers) : null
  // Member keys in the DCS outlive a lost site, so the members themselves are asked whether their servers run.
  const addresses = others.flatMap(({ name, data: { apiUrl } }) => (apiUrl ? [{ name, apiUrl }] : []))
  if ((await askMembersUntil(c, addresses, (said) => said.some(isOpen))).some(isOpen)) return true
  if (!answered) return false
  await withBudget(c.clock, PROMPT_ANSWER_MS, c.signal, ({ signal }) => Promise.race([answered, aborted(signal)]))
  if (!memory.partner.inquiry.round?.isDone) void answered.then(c.wake)
  return false
}

async function beginRound(c: Scope, servers: readonly ServerAddress[]): Promise<void> {
  const { memory } = c
  const round = { isDone: false }
  change(memory, { round })
  const found = await askPartner(c, servers).catch((error: unknown) => {
    c.log.error('Unexpected exception while asking the partner site', error)
    const text = `could not be asked: ${String(error)}`
    return servers.map((server): Finding => ({ address: addressOf(server), kind: 'suspect', text }))
  })
  const { inquiry } = memory.partner
  // An agent that is shutting down has aborted its questions, and the missing answers must not look like an absent partner.
  if (inquiry.round !== round || c.signal.aborted) return
  const before = ({ address }: Finding): Finding | undefined => inquiry.findings.find((one) => one.address === address)
  const findings = found.map((one) => latestOf(before(one), one))
  change(memory, { round: { isDone: true }, findings, proof: inquiry.proof ?? proofAmong(found) })
}

function remember({ memory, clock }: Scope, verdict: ReturnVerdict, hasPartner: boolean): void {
  const { round, hasAsked } = memory.partner.inquiry
  if ('reason' in verdict) {
    const judged = round?.isDone ? { round: null } : {}
    const patience = verdict.kind === 'slow' ? { patientUntil: verdict.until } : {}
    return change(memory, { ...judged, ...patience, hasAsked: hasAsked || verdict.kind === 'closed' })
  }
  const doubt = 'doubt' in verdict ? { doubtUntil: later(clock.now(), DOUBT_SHOWN_MS) } : {}
  change(memory, { ...NO_INQUIRY, hasAsked: hasPartner }, { ...doubt, isOpen: verdict.kind === 'open' })
}

/**
 * Reports the verdict as a problem, unless the member only waits for an answer. Only a proven promotion is reported as `site_replaced`, because
 * the other members take that problem as proof.
 */
function report({ problems, log }: Scope, verdict: ReturnVerdict): void {
  const closed = verdict.kind === 'closed' ? `this site stays closed to prevent split-brain: ${verdict.reason}` : null
  const held =
    verdict.kind === 'held' ? `this site stays closed until split-brain is ruled out: ${verdict.reason}` : null
  const isNew = [problems.report('site_replaced', closed), problems.report('site_held', held)].includes(true)
  if (isNew) log.error(`PostgreSQL is not started, and ${closed ?? held}. Run matriarchctl status`)
  if (closed ?? held) problems.report('partner_in_doubt', null)
  if (!('doubt' in verdict)) return
  const text = `this site was not kept closed, so check the partner site for split-brain: ${verdict.doubt}`
  problems.report('partner_in_doubt', text)
  log.warning(`The agent has no proof of a promotion, and ${text}`)
}
