/** Gathers the facts for partner-verdict.ts, and remembers and reports its verdict. */
import { leaderMember } from '../../cluster/keys/view.ts'
import { isKeptOpen, parsePartnerSite, type ServerAddress, serversOf } from '../../cluster/partner-site.ts'
import type { ProblemCode } from '../../cluster/reports/member-problem.ts'
import { LONG_AGO, later } from '../../cluster/time.ts'
import { aborted, withBudget } from '../../ports/clock.ts'
import type { PeerStatus } from '../../ports/peers.ts'
import { type Asker, askMembersUntil } from '../leadership/ask-members.ts'
import type { Memory } from '../memory.ts'
import type { Finding, Inquiry, Partner } from '../state/partner.ts'
import type { Cycle } from '../world.ts'
import { addressOf, askPartner, PARTNER_ANSWER_MS, type PartnerScope } from './ask-partner.ts'
import { latestOf } from './partner-finding.ts'
import { isAwaited, isCleared, judgeReturn, proofAmong, type ReturnVerdict } from './partner-verdict.ts'

/**
 * The problem `partner_in_doubt` is shown only for this long. A site that has opened does not ask its partner again, so it cannot see that the
 * cause has gone.
 */
const DOUBT_SHOWN_MS = 3_600_000
/** A cycle waits this long for the partner. Later answers wake the loop, so a slow partner holds up no cycle. */
const PROMPT_ANSWER_MS = 250

const NO_INQUIRY: Inquiry = { proof: null, findings: [], round: null, hasAsked: false, patientUntil: null }
export const PARTNER_NOT_ASKED: Partner = {
  inServiceUntil: LONG_AGO,
  clearedUntil: null,
  wasDown: false,
  doubtUntil: LONG_AGO,
  inquiry: NO_INQUIRY,
}

type Known = Pick<Memory, 'partner'>
type Scope = PartnerScope & Asker & Pick<Cycle, 'name' | 'memory' | 'postgres' | 'problems' | 'wake'>

/** An ordinary failover ends within this time after the last cycle that has seen the primary with the lock. */
const ordinaryFailoverMs = ({ ttlMs, loopWaitMs }: Scope['settings']): number => ttlMs + loopWaitMs
/** An answer counts until the next cycle has asked again, and a silent partner has used up its time. */
const clearanceMs = ({ loopWaitMs }: Scope['settings']): number => loopWaitMs + 2 * PARTNER_ANSWER_MS

/** Why a member must neither start nor lead. */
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

/** Without the DCS a member cannot see whether its site has a primary. So an outage that outlasts the clearance is no ordinary failover. */
export function endOrdinaryFailover({ memory }: { readonly memory: Known }): void {
  const { inServiceUntil, clearedUntil } = memory.partner
  if (clearedUntil !== null && clearedUntil < inServiceUntil) change(memory, {}, { inServiceUntil: clearedUntil })
}

/**
 * Forgets what the partner has answered, and clears the problems about it. It runs in a standby cluster, which takes no writes whatever its
 * partner's role.
 */
export function endInquiry({ memory, problems }: Pick<Cycle, 'memory' | 'problems'>): void {
  change(memory, NO_INQUIRY, { doubtUntil: LONG_AGO })
  for (const code of ['site_replaced', 'site_held', 'partner_in_doubt'] as const) problems.report(code, null)
}

/** @returns why this member must neither start PostgreSQL nor lead, or `null` if it may */
export async function examineReturn(c: Scope): Promise<Closure | null> {
  const { memory, settings, view, clock } = c
  if (clock.now() > memory.partner.doubtUntil) c.problems.report('partner_in_doubt', null)
  // An agent that was frozen has answers, or timeouts, from before that.
  if (clock.now() > (memory.partner.inquiry.round?.outdatedAt ?? Infinity)) endRound(c)
  // Only the configuration in the DCS counts. The copy cached in the data directory does not, because a clone made for testing inherits it.
  const document = view.config?.document ?? {}
  const partner = settings.standbyCluster || isKeptOpen(document) ? null : parsePartnerSite(document['partner_site'])
  const servers = partner ? serversOf(partner) : []
  const judge = (isSiteOpen: boolean | null): ReturnVerdict =>
    judgeReturn({
      ...memory.partner,
      hasPartner: partner !== null,
      isPaused: settings.paused,
      isAlive: c.postgres.isAlive(),
      isPrimary: c.postgres.isAlive() && ['primary', 'promoted'].includes(c.postgres.role),
      isPrimaryListed: listedPrimary(c) !== null,
      isSiteOpen,
      heldMember: othersReporting(c, 'site_held')[0] ?? null,
      now: clock.now(),
    })
  const first = judge(null)
  const verdict = first.kind === 'ask' ? judge(await ask(c, servers)) : first
  remember(c, verdict, partner !== null)
  report(c, verdict)
  return 'reason' in verdict ? verdict : null
}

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
async function ask(c: Scope, servers: readonly ServerAddress[]): Promise<boolean> {
  const { memory, view } = c
  // A cleared member may be in an election, which must not wait for lost members in each cycle.
  const goesOn = isCleared(memory.partner, c.clock.now())
  const others = view.members.filter(({ name }) => (goesOn ? name === listedPrimary(c) : name !== c.name))
  const [witness] = othersReporting(c, 'site_replaced')
  if (witness !== undefined && memory.partner.inquiry.proof === null)
    change(memory, { proof: `${witness} has seen that the partner site was promoted` })
  const { proof, round } = memory.partner.inquiry
  const isOpen = (peer: PeerStatus): boolean => peer.kind === 'reachable' && !peer.inRecovery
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
  const round = { isDone: false, outdatedAt: later(c.clock.now(), clearanceMs(c.settings) + c.settings.retryTimeoutMs) }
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
  change(memory, { round: { ...round, isDone: true }, findings, proof: inquiry.proof ?? proofAmong(found) })
}

function remember({ memory, clock, settings, postgres }: Scope, verdict: ReturnVerdict, hasPartner: boolean): void {
  const { round, hasAsked, findings, patientUntil } = memory.partner.inquiry
  if (verdict.kind === 'still cleared') return
  if ('reason' in verdict) {
    const judged = round?.isDone ? { round: null } : {}
    const until = verdict.kind === 'slow' ? verdict.until : verdict.kind === 'held' ? null : patientUntil
    const barred = { clearedUntil: null, wasDown: memory.partner.wasDown || !postgres.isAlive() }
    return change(memory, { ...judged, patientUntil: until, hasAsked: hasAsked || verdict.kind === 'closed' }, barred)
  }
  const now = clock.now()
  // A partner that stays slow is awaited only once, or a member whose start outlasts its clearance would never lead.
  const patience = verdict.kind === 'cleared' && findings.some(isAwaited) ? { patientUntil } : {}
  change(
    memory,
    { ...NO_INQUIRY, ...patience, hasAsked: hasPartner && verdict.kind === 'open for now' },
    {
      wasDown: false,
      clearedUntil: verdict.kind === 'open for now' ? null : later(now, clearanceMs(settings)),
      ...(verdict.kind === 'open' && { inServiceUntil: later(now, ordinaryFailoverMs(settings)) }),
      ...('doubt' in verdict && { doubtUntil: later(now, DOUBT_SHOWN_MS) }),
    },
  )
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
  if (isNew) log.error(`PostgreSQL is neither started nor promoted, and ${closed ?? held}. Run matriarchctl status`)
  if (closed ?? held) problems.report('partner_in_doubt', null)
  if (!('doubt' in verdict)) return
  const text = `this site was not kept closed, so check the partner site for split-brain: ${verdict.doubt}`
  if (problems.report('partner_in_doubt', text)) log.warning(`The agent has no proof of a promotion, and ${text}`)
}
