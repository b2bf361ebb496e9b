import { movedOn } from '../cluster/partner-moved-on.ts'
import { type PartnerSite, parsePartnerSite, serversOf, takeoverBy } from '../cluster/partner-site.ts'
import { elapsedMs, type Instant, LONG_AGO, later } from '../cluster/time.ts'
import { timeline } from '../cluster/wal/timeline.ts'
import { askMembersUntil } from '../ha/leadership/ask-members.ts'
import { SOURCE_ANSWER_MS } from '../ha/recovery/examine.ts'
import { serverAt } from '../ha/upstream.ts'
import type { SiteScope } from '../ha/world.ts'
import { withBudget } from '../ports/clock.ts'
import type { PeerStatus } from '../ports/peers.ts'

/** A doubt is shown only for this long. An open site does not ask again, so it cannot see that the cause has gone. */
const DOUBT_SHOWN_MS = 3_600_000
/** A slow partner is awaited for this long, because logins are slow while hosts boot. The limit keeps a hung partner from causing an outage. */
const SLOW_PARTNER_MS = 60_000

type Probe = (host: string, port: number, signal: AbortSignal) => Promise<boolean>

/** What the requests to the partner have shown, short of proof. Servers are named `HOST:PORT`. */
interface Hints {
  /** The answers of servers that are a primary, or that run and may be one. */
  readonly doubts: string[]
  /** The servers that accept TCP connections. */
  readonly reached: Set<string>
  readonly answered: Set<string>
}

/**
 * Keeps PostgreSQL down in a site whose partner was promoted in its absence.
 *
 * Invariant: a member asks only before the first start under this agent, and only while no other member's server runs. So a failover
 * within a running site never waits for the partner, and a drill in the partner site stops nothing here.
 */
export class ReturningSite {
  readonly #accepts: Probe
  #isOpen = false
  /** Proof of a promotion does not expire, because the partner is also silent during its own failovers. */
  #proof: string | null = null
  /** In a pause the partner is asked only once. A pause can last for days, and a silent partner would hold up each of its cycles. */
  #hasAsked = false
  #doubtUntil: Instant = LONG_AGO
  #patientUntil: Instant | null = null
  /** These outlive a round, so that one failed connection does not end the wait for a slow partner. */
  readonly #contacts = { reached: new Set<string>(), answered: new Set<string>() }
  /** Why this cycle waits for the partner's answer. It is no proof, so other members must not take it for one. */
  #waiting: string | null = null

  constructor(accepts: Probe) {
    this.#accepts = accepts
  }

  /** Returns why this member must not start, or `null` if it may. */
  async closure(c: SiteScope): Promise<string | null> {
    if (c.settings.standbyCluster || this.#proof !== null || c.clock.now() > this.#doubtUntil)
      c.problems.report('partner_in_doubt', null)
    if (this.#isOpen) return null
    this.#waiting = null
    this.#proof = await this.#judge(c)
    const text = this.#proof && `this site stays closed to prevent split-brain: ${this.#proof}`
    if (c.problems.report('site_replaced', text))
      c.log.error(`PostgreSQL is not started, and ${text}. Run matriarchctl status`)
    return this.#proof ?? this.#waiting
  }

  async #judge(c: SiteScope): Promise<string | null> {
    const { view, settings, postgres } = c
    // The cached configuration does not count, because a test clone of the data inherits it.
    const partner = settings.standbyCluster ? null : parsePartnerSite(view.config?.document['partner_site'])
    if (postgres.isAlive() && (this.#proof === null || settings.paused)) return this.#open()
    if (!partner) return null
    if (settings.paused && this.#hasAsked) return this.#proof
    this.#hasAsked = true
    const witness = view.members.find(
      ({ name, data }) => name !== c.name && data.problems.some(({ code }) => code === 'site_replaced'),
    )
    const known = this.#proof ?? (witness ? `${witness.name} has seen that the partner site was promoted` : null)
    // A site that has opened after all needs its standbys. Member keys outlive a lost site, so the members themselves are asked.
    const showsOpenSite = (peer: PeerStatus): boolean => peer.kind === 'reachable' && (!known || !peer.inRecovery)
    const others = view.members.flatMap(({ name, data: { apiUrl } }) =>
      name !== c.name && apiUrl ? [{ name, apiUrl }] : [],
    )
    return withBudget(c.clock, SOURCE_ANSWER_MS, c.signal, async ({ signal }) => {
      const hints: Hints = { doubts: [], ...this.#contacts }
      for (const { host, port } of known ? [] : serversOf(partner))
        this.#accepts(host, Number(port), signal).then(
          (does) => does && hints.reached.add(`${host}:${port}`),
          () => false,
        )
      const proof = known ?? findProof(c, partner, hints, signal).catch(() => null)
      const answers = await askMembersUntil(c, others, (said) => said.some(showsOpenSite))
      const found = answers.some(showsOpenSite) ? null : await proof
      if (found === null && !answers.some(showsOpenSite)) this.#weigh(c, hints)
      if (this.#waiting !== null) return null
      if (!settings.paused) return found ?? this.#open()
      // The DBA may have started the server meanwhile. Otherwise the question is repeated when the cluster is resumed.
      return postgres.isAlive() ? this.#open() : found
    })
  }

  /** A slow partner is asked again in the next cycle. An answer without a login could come from any server, so it closes nothing. */
  #weigh(c: SiteScope, { doubts, reached, answered }: Hints): void {
    const slow = c.settings.paused ? undefined : [...reached].find((address) => !answered.has(address))
    const silence = slow && `${slow} accepts connections, but has not said whether it is a primary`
    if (silence) {
      this.#patientUntil ??= later(c.clock.now(), SLOW_PARTNER_MS)
      const leftMs = elapsedMs(c.clock.now(), this.#patientUntil)
      if (leftMs > 0) {
        this.#waiting = `its partner ${silence}; the agent asks again for ${Math.ceil(leftMs / 1000)} s`
        return
      }
    }
    const doubt = doubts[0] ?? silence
    if (doubt === undefined) return
    const text = `this site was not kept closed, so check the partner site for split-brain: ${doubt}`
    this.#doubtUntil = later(c.clock.now(), DOUBT_SHOWN_MS)
    c.problems.report('partner_in_doubt', text)
    c.log.warning(`The agent has no proof of a promotion, and ${text}`)
  }

  #open(): null {
    this.#isOpen = true
    return null
  }
}

/** Asks all servers at once, so that a dead host does not use up the time. It rejects if none has proof. */
async function findProof(c: SiteScope, partner: PartnerSite, hints: Hints, signal: AbortSignal): Promise<string> {
  const { doubts, answered } = hints
  const { view, dataDirectory, recovery } = c
  const control = await dataDirectory.controlData(signal)
  const last = timeline(Math.max(control?.checkpointTimeline ?? 0, control?.minRecoveryTimeline ?? 0))
  const switches = last > 1 ? ((await dataDirectory.timelineHistory(last))?.switches ?? []) : []
  const own = {
    systemIdentifier: view.initialize,
    recorded: view.history,
    local: control && { timeline: last, switches },
  }
  // pg_controldata prints local time, which is how Date reads a time without a zone.
  const checkpointMs = Date.parse(control?.items['Time of latest checkpoint'] ?? '')
  const questions = serversOf(partner).map(async (server) => {
    const answer = await recovery.rewindSource(serverAt('partner_site', server), signal)
    const address = `${server.host}:${server.port}`
    if (answer.kind === 'unreachable') c.log.info(`The partner site does not answer at ${address}: ${answer.reason}`)
    const isRefused = answer.kind === 'unreachable' && (answer.refused || /certificate/i.test(answer.reason))
    if (isRefused) doubts.push(`${address} runs, but cannot be asked whether it is a primary: ${answer.reason}`)
    if (isRefused || answer.kind !== 'unreachable') answered.add(address)
    if (answer.kind !== 'primary') throw new Error('no proof')
    const fork = takeoverBy(answer, own)
    const proof = fork ? `was promoted from timeline ${fork.timeline}` : movedOn(answer, own, checkpointMs)
    if (proof !== null) return `its partner ${address} ${proof}`
    doubts.unshift(`${address} is a primary`)
    throw new Error('no proof')
  })
  return Promise.any(questions)
}
