import type { Arrival, HoldAnswer } from '../../cluster/reports/routing.ts'
import type { MemberSeen } from '../core/route.ts'
import { type ListenerParts, MemberListener } from './listener.ts'

export interface PartnerCluster {
  readonly scope: string
  readonly members: readonly string[]
}

/**
 * Keeps a listener, which polls a member's REST server, for each member of one cluster: those in the router's configuration, and those that DNS or
 * other members report. Messages for a member go through its listener.
 */
export class Members {
  readonly #parts: ListenerParts
  readonly #listeners = new Map<string, { readonly listener: MemberListener; readonly end: AbortController }>()
  readonly #configured: ReadonlySet<string>
  #dnsOrigins: ReadonlySet<string> = new Set()
  readonly #partner: Members | null

  /** @param partner the cluster in the other site, whose members the router also listens to */
  constructor(urls: readonly string[], parts: ListenerParts, partner?: PartnerCluster) {
    this.#partner = partner ? new Members(partner.members, { ...parts, scope: partner.scope }) : null
    this.#parts = parts
    this.#configured = new Set(urls.map(originOf))
  }

  /** What the listeners know of each member, including the members of the partner cluster. */
  get seen(): readonly MemberSeen[] {
    return [...this.#own, ...(this.#partner?.seen ?? []).map((one): MemberSeen => ({ ...one, isOfPartner: true }))]
  }

  get #own(): readonly MemberSeen[] {
    return [...this.#listeners.values()].map(({ listener }) => listener.seen)
  }

  start(): void {
    this.#partner?.start()
    for (const origin of this.#configured) this.#listen(origin)
  }

  /** @param urls all addresses that DNS returns now */
  setDnsAddresses(urls: readonly string[]): void {
    this.#dnsOrigins = new Set(urls.map(originOf))
    for (const origin of this.#dnsOrigins) this.#listen(origin)
  }

  stop(): void {
    this.#partner?.stop()
    for (const { end } of this.#listeners.values()) end.abort()
  }

  /** Starts listening to new members, and forgets those that have gone. */
  updateListeners(): void {
    this.#partner?.updateListeners()
    // Nothing is forgotten while no member answers.
    const answers = this.#own.flatMap(({ state, isAnswering }) => (state && isAnswering ? [state] : []))
    if (answers.length === 0) return
    const answering = new Set(answers.map(({ member }) => member))
    const reportedUrls = answers.flatMap(({ members }) => Object.entries(members))
    const known = new Set(reportedUrls.flatMap(([, url]) => (URL.canParse(url) ? [originOf(url)] : [])))
    // A member that already answers is skipped, because the router's configuration may have another address for it than the members report.
    for (const [name, url] of reportedUrls)
      if (!answering.has(name) && URL.canParse(url) && /^https?:/.test(url)) this.#listen(originOf(url))
    for (const [origin, { listener, end }] of this.#listeners) {
      const isListed = this.#configured.has(origin) || this.#dnsOrigins.has(origin) || known.has(origin)
      if (isListed || listener.seen.isAnswering) continue
      end.abort()
      this.#listeners.delete(origin)
    }
  }

  /** Tells a primary that has announced its stop whether the clients now wait. */
  async reportHold(member: string, answer: HoldAnswer): Promise<void> {
    await this.#listenerOf(member)?.reportHold(answer)
  }

  /** Tells the primary that this router now sends clients to its cluster, after the cutover of a logical upgrade. */
  async reportArrival(member: string, arrival: Arrival): Promise<void> {
    await this.#listenerOf(member)?.reportArrival(arrival)
  }

  /** Tells all members at once what the router's next poll would tell them. */
  reportNow(): void {
    this.#partner?.reportNow()
    for (const { listener, end } of this.#listeners.values()) void listener.reportNow(end.signal)
  }

  /** Polls the members that run Patroni at once, because they do not report changes by themselves. */
  pollPatroniNow(): void {
    this.#partner?.pollPatroniNow()
    for (const { listener } of this.#listeners.values()) listener.pollPatroniNow()
  }

  /**
   * Holds the clients because a Patroni member is about to stop.
   * @returns the outcome of the hold, or `null` if none was needed
   */
  async holdForPatroniStop(member: string, limitMs: number): Promise<HoldAnswer | null> {
    return (await this.#listenerOf(member)?.holdForPatroniStop(limitMs)) ?? null
  }

  #listenerOf(member: string): MemberListener | undefined {
    const found = [...this.#listeners.values()].filter(({ listener }) => listener.seen.state?.member === member)
    if (found.length === 0 && this.#partner) return this.#partner.#listenerOf(member)
    // A member that has moved to TLS has a listener for its old URL too, so the listener that gets answers is preferred.
    return (found.find(({ listener }) => listener.seen.isAnswering) ?? found[0])?.listener
  }

  #listen(origin: string): void {
    if (this.#listeners.has(origin)) return
    const listener = new MemberListener(origin, this.#parts)
    const end = new AbortController()
    this.#listeners.set(origin, { listener, end })
    void listener.run(end.signal)
  }
}

const originOf = (url: string): string => new URL(url).origin
