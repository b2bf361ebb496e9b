/**
 * Simulates two sites. The primary site restarts, is lost, returns after its partner was promoted, and rejoins as a standby cluster. A second round
 * repeats this with the roles of the sites exchanged. Agents, servers and hosts of both sites are killed throughout.
 *
 * Two primaries are a violation, unless the returning site started a server at a time when it could not learn of the promotion from any server of its
 * partner.
 */
import { viewFromKeys } from '../../../src/cluster/keys/view.ts'
import { closesSite } from '../../../src/cluster/reports/member-problem.ts'
import { isObject } from '../../../src/cluster/text/json.ts'
import type { Violation } from '../checks/violations.ts'
import { holderOf } from '../faults/fault.ts'
import { bootHost, crashHost, killAgent } from '../faults/processes.ts'
import { includes } from '../pg/wal.ts'
import type { Host } from '../world/host.ts'
import type { World } from '../world/world.ts'
import { editConfig, hostsOf, serversOf, TwoSites, without } from './two-sites.ts'

/** The moments at which a test can inspect the sites through `watch`. No new fault begins during that call, but a crashed host may boot. */
export type Step = 'healthy' | 'held' | 'lost' | 'promoted' | 'returned' | 'rejoined'

export interface Moment {
  readonly step: Step
  readonly sites: TwoSites
  /** The site that has the primary when the round begins. It is the one that gets lost. */
  readonly site: World
  readonly partner: World
}

export interface DrillRequest {
  readonly seed: string
  readonly traceLines?: number
  readonly watch?: (moment: Moment) => Promise<void> | void
}

export interface DrillResult {
  readonly violation: Violation | null
  /** The situations that this seed has produced, such as `returned: site_replaced`. Tests use them to check coverage. */
  readonly reached: ReadonlySet<string>
  readonly trace: readonly string[]
}

const HEALING_MS = 400_000
const KILL_MEAN_MS = 12_000
/** The longest time from a member's check of its partner site to the start of its own server. */
const ANSWER_AGE_MS = 15_000
const LOOK_MS = 50

export async function drillSites({ seed, traceLines = 0, watch }: DrillRequest): Promise<DrillResult> {
  const sites = new TwoSites(seed, traceLines)
  const reached = new Set<string>()
  const { violations, trace } = sites.east
  for (const site of [sites.east, sites.west]) {
    const round = new Round(sites, site, reached)
    for (const [step, play] of round.steps())
      if (violations.found.length === 0 && (await play()) && violations.found.length === 0)
        await watch?.({ step, sites, site, partner: sites.partnerOf(site) })
  }
  const result = { violation: violations.found[0] ?? null, reached, trace: [...trace.lines()] }
  sites.close()
  return result
}

class Round {
  readonly #sites: TwoSites
  readonly #site: World
  readonly #partner: World
  readonly #reached: Set<string>
  /** The hosts that stay down until the drill boots them. */
  readonly #lost = new Set<Host>()
  /** The functions that repair the cut links between the returning site and its partner. They are called at the rejoin. */
  #cuts: readonly (() => void)[] = []

  #hasUnseenFailover = false

  constructor(sites: TwoSites, site: World, reached: Set<string>) {
    this.#sites = sites
    this.#site = site
    this.#partner = sites.partnerOf(site)
    this.#reached = reached
  }

  /** The steps of one round, in order. Each function returns whether its step took place. */
  steps(): readonly (readonly [Step, () => Promise<boolean>])[] {
    return [
      ['healthy', () => this.#begin()],
      ['held', () => this.#restartWithOtherPasswords()],
      ['healthy', () => this.#restart()],
      ['lost', () => this.#lose()],
      ['promoted', () => this.#promote()],
      ['returned', () => this.#return()],
      ['rejoined', () => this.#rejoin()],
    ]
  }

  async #begin(): Promise<boolean> {
    for (const host of hostsOf(this.#site)) this.#site.startAgent(host)
    await this.#until('the primary site has a primary', () => this.#hasPrimary(this.#site))
    for (const host of hostsOf(this.#partner)) this.#partner.startAgent(host)
    return this.#heal(this.#site)
  }

  /**
   * Sometimes restarts the site with other passwords than its partner has, so that it cannot check the partner. Every member must then report
   * `site_held`.
   */
  async #restartWithOtherPasswords(): Promise<boolean> {
    if (!this.#sites.rng.chance(0.3)) return false
    await this.#powerOff()
    this.#setPasswords(this.#site, `changed at ${this.#site.scheduler.now}`)
    this.#powerOn()
    this.#reached.add('restarted: site_held')
    return this.#until('each member reports site_held', () => hostsOf(this.#site).every(reports('site_held')))
  }

  /**
   * Restarts the site, or ends the password mismatch of the previous step. Its partner was not promoted, so the site must get a primary again, even
   * while the partner's members are being killed.
   */
  async #restart(): Promise<boolean> {
    const [own, other] = [this.#site, this.#partner].map((site) => serversOf(site)[0]?.passwords ?? '')
    if (own === other) {
      await this.#powerOff()
      this.#powerOn()
    } else {
      if (this.#sites.rng.chance(0.5)) await this.#openByHand(this.#site)
      this.#setPasswords(this.#partner, own ?? '')
    }
    await this.#endure(30_000)
    return this.#heal(this.#site)
  }

  async #openByHand(site: World): Promise<void> {
    site.trace.add('store', '!!! partner_site is removed for a while')
    editConfig(site, without('partner_site'))
    await this.#until('the site opens without partner_site', () => this.#hasPrimary(site))
    editConfig(site, (document) => ({ ...document, partner_site: site.options.dynamicConfig['partner_site'] ?? null }))
    this.#reached.add('opened by hand')
  }

  /**
   * Waits until the promoted partner has a primary. If the returning site has opened too, a restarted partner can mistake it for its own successor
   * and close. This function then opens the partner by hand.
   */
  async #keepPartnerOpen(): Promise<void> {
    const isClosed = (): boolean =>
      this.#sites.mayBothWrite && hostsOf(this.#partner).some(({ agent }) => agent?.ha.problems.list.some(closesSite))
    await this.#until('the partner has a primary', () => this.#hasPrimary(this.#partner) || isClosed())
    if (isClosed()) await this.#openByHand(this.#partner)
  }

  /** Powers the site off. Often the link between the sites is cut first, so that the lost site has commits that its partner lacks. */
  async #lose(): Promise<boolean> {
    const { rng } = this.#sites
    const cuts = rng.chance(0.6) ? this.#cutLink() : []
    await this.#site.run(rng.between(0, 5000))
    if (cuts.length > 0 && rng.chance(0.4)) await this.#failOverUnseen()
    await this.#powerOff()
    for (const heal of cuts) heal()
    await this.#endure(rng.between(0, 40_000))
    return true
  }

  async #failOverUnseen(): Promise<void> {
    const site = this.#site
    const before = site.timelines.promotions
    await site.run(10_000)
    // A site whose partner was sound would stay closed.
    const seen = () => viewFromKeys(site.store.tree.keys).status.partner?.was
    await this.#until('the site has missed its partner', () => seen() !== 'sound')
    await this.#powerOff()
    this.#powerOn()
    await this.#until('the site has a primary again', () => this.#hasPrimary(site))
    // This leaves time for the promotion to be recorded in the `history` key, because a member that returns later may not have the new timeline in
    // its data.
    await site.run(30_000)
    this.#hasUnseenFailover = site.timelines.promotions > before
    if (this.#hasUnseenFailover) this.#reached.add('lost: after an unseen failover')
  }

  async #promote(): Promise<boolean> {
    const { rng } = this.#sites
    const partner = this.#partner
    await this.#until('there is a standby leader', () => holderOf(partner)?.server.postmaster?.phase === 'ready')
    partner.trace.add('store', '!!! promote-cluster')
    editConfig(partner, without('standby_cluster'))
    await this.#endure(rng.between(0, 30_000))
    if (rng.chance(0.3)) this.#setPasswords(partner, `changed at ${partner.scheduler.now}`)
    return this.#until('the partner is promoted', () => this.#hasPrimary(partner))
  }

  async #return(): Promise<boolean> {
    const { rng } = this.#sites
    const { scheduler } = this.#site
    if (rng.chance(0.15)) this.#cuts = this.#cutLink()
    const leader = holderOf(this.#partner)
    if (leader && rng.chance(0.3)) this.#kill(this.#partner, leader)
    this.#excuseUnansweredStarts()
    const hosts = rng.shuffle(hostsOf(this.#site))
    // Sometimes one host stays down here, and boots only during the rejoin.
    for (const host of hosts.slice(hosts.length > 1 && rng.chance(0.3) ? 1 : 0))
      scheduler.after(rng.chance(0.5) ? 0 : rng.between(0, 20_000), () => this.#boot(host))
    await this.#endure(rng.between(30_000, 90_000))
    for (const code of ['site_replaced', 'site_held'])
      if (hosts.some(reports(code))) this.#reached.add(`returned: ${code}`)
    if (this.#hasPrimary(this.#site)) this.#reached.add('returned: open')
    return true
  }

  #excuseUnansweredStarts(): void {
    const { scheduler, store } = this.#site
    // A standby of the partner reveals the promotion only if its timeline is later than this site's last one, and continues it. After a failover that
    // the partner never saw, a standby reveals it only if the partner's fork is the earlier one, which this check does not work out.
    const reserved = this.#hasUnseenFailover ? Infinity : (viewFromKeys(store.tree.keys).status.timeline ?? 1)
    const passwords = serversOf(this.#site)[0]?.passwords
    const canTell = (): boolean =>
      this.#cuts.length === 0 &&
      serversOf(this.#partner).some(
        (server) =>
          server.postmaster?.phase === 'ready' &&
          (server.isWritable ||
            server.passwords !== passwords ||
            server.postmaster.files.position.branch.timeline > reserved),
      )
    let awayAt = Number.NEGATIVE_INFINITY
    const look = (): void => {
      if (isStandbyCluster(this.#site)) return
      if (!canTell()) awayAt = scheduler.now
      const isStarted = serversOf(this.#site).some(({ postmaster }) => postmaster !== null)
      if (!isStarted) return void scheduler.after(LOOK_MS, look)
      this.#sites.mayBothWrite = scheduler.now - awayAt < ANSWER_AGE_MS
    }
    look()
  }

  async #rejoin(): Promise<boolean> {
    const sites = this.#sites
    const [site, partner] = [this.#site, this.#partner]
    for (const heal of this.#cuts) heal()
    this.#setPasswords(site, serversOf(partner)[0]?.passwords ?? '')
    await this.#keepPartnerOpen()
    const keptBefore = new Map(sites.kept)
    const withData = hostsOf(site).filter(({ server }) => server.files)
    const acknowledged = sites.mayBothWrite ? [] : site.durability.newest
    const endKills = this.#killBetweenSteps()
    site.trace.add('store', '!!! demote-cluster --rejoin')
    editConfig(site, (document) => {
      const source = document['partner_site']
      return { ...document, standby_cluster: { ...(isObject(source) && source), rejoined: [] } }
    })
    site.scheduler.after(sites.rng.between(0, 40_000), () => this.#powerOn())
    await this.#endure(60_000)
    endKills()
    await this.#keepPartnerOpen()
    if (!(await this.#heal(partner))) return false
    const kept = (host: Host) => (sites.kept.get(host) ?? []).slice(keptBefore.get(host)?.length ?? 0)
    // Each member must have set its old data aside. A site that had opened is exempt: it repairs its members as any cluster does, so a member may
    // have had no data at the rejoin.
    const careless = sites.mayBothWrite ? undefined : withData.find((host) => kept(host).length === 0)
    if (careless) site.violations.report('no acknowledged row lost', `${careless.name} has not kept its old data`)
    if (!acknowledged.every((row) => hostsOf(site).some((host) => kept(host).some((end) => includes(end, row)))))
      site.violations.report('no acknowledged row lost', 'no kept directory has the last commits of the lost site')
    sites.mayBothWrite = false
    return this.#hasRowsOfPartner()
  }

  /**
   * Sometimes kills a member right after a step of the rejoin. The steps are only milliseconds apart, so kills at random times would miss them.
   * @returns a function that ends these kills
   */
  #killBetweenSteps(): () => void {
    const { rng } = this.#sites
    const site = this.#site
    const strike = (host: Host, what: string): void => {
      if (!rng.chance(0.3)) return
      this.#reached.add(`rejoin: killed after ${what}`)
      site.scheduler.after(0, () => this.#kill(site, host))
    }
    this.#sites.onSetAside = (host) => strike(host, 'data')
    const end = site.store.tree.onChange((key, kind) => {
      const holder = holderOf(site)
      if (holder && !holder.server.files && kind !== 'renewed' && ['leader', 'status', 'history'].includes(key))
        strike(holder, key)
    })
    return () => {
      end()
      this.#sites.onSetAside = () => {}
    }
  }

  /** Checks that every member of both sites gets each commit that the promoted site has acknowledged and has not lost in a failover of its own. */
  async #hasRowsOfPartner(): Promise<boolean> {
    const site = this.#site
    const rows = this.#partner.durability.newest
    const servers = [site, this.#partner].flatMap(serversOf)
    const hasAll = (): boolean =>
      servers.every(({ files }) => files && rows.every((row) => includes(files.position, row)))
    if (rows.length === 0 || !(await site.until(hasAll, 10_000)))
      site.violations.report('no acknowledged row lost', 'a member lacks commits of the promoted site')
    // The commits that only the lost site had are given up, and their timeline IDs are free again.
    const [server] = serversOf(site)
    site.handsIn(['lost rows'])
    if (server) site.durability.settle(server)
    if (server?.files) site.timelines.settle(server.files.position.branch)
    site.exemptions.end()
    return true
  }

  /** Kills agents, servers and hosts of both sites at random for `ms`. A crashed host boots within 30 s. */
  async #endure(ms: number): Promise<void> {
    const { rng } = this.#sites
    const { scheduler } = this.#site
    for (let at = rng.exponential(KILL_MEAN_MS); at < ms; at += rng.exponential(KILL_MEAN_MS))
      scheduler.after(at, () => {
        const site = rng.pick([this.#site, this.#partner])
        this.#kill(site, (rng.chance(0.5) && holderOf(site)) || rng.pick([...hostsOf(site)]))
      })
    await this.#site.run(ms)
  }

  #kill(site: World, host: Host): void {
    const { rng } = this.#sites
    const what = rng.pick(['agent', 'agent', 'host', 'host', 'server'])
    if (what === 'agent') return killAgent(site, host, false)
    if (what === 'server') {
      site.trace.add(host.name, '!!! postmaster killed')
      return host.server.kill()
    }
    crashHost(site, host)
    site.scheduler.after(rng.between(1000, 30_000), () => this.#lost.has(host) || bootHost(site, host))
  }

  async #powerOff(): Promise<void> {
    for (const host of this.#sites.rng.shuffle(hostsOf(this.#site))) {
      this.#lost.add(host)
      crashHost(this.#site, host)
    }
    await this.#site.run(this.#sites.rng.between(1000, 20_000))
  }

  #powerOn(): void {
    for (const host of this.#lost) this.#boot(host)
  }

  #boot(host: Host): void {
    this.#lost.delete(host)
    bootHost(this.#site, host)
  }

  #cutLink(): readonly (() => void)[] {
    const { network, trace } = this.#site
    trace.add('net', '!!! the link between the sites is cut')
    return hostsOf(this.#site).flatMap((a) => hostsOf(this.#partner).map((b) => network.cutBothWays(a.name, b.name)))
  }

  #setPasswords(site: World, passwords: string): void {
    site.trace.add(hostsOf(site)[0]?.name ?? '', `!!! the passwords of this site are those ${passwords}`)
    for (const server of serversOf(site)) server.passwords = passwords
  }

  #hasPrimary(site: World): boolean {
    return site.singleWriter.writers().length > 0
  }

  #heal(primarySite: World): Promise<boolean> {
    return this.#until('the sites are healthy', () => this.#sites.illness(primarySite) === null, primarySite)
  }

  async #until(what: string, condition: () => boolean, primarySite = this.#site): Promise<boolean> {
    const { violations } = this.#site
    if (await this.#site.until(condition, HEALING_MS)) return true
    if (violations.found.length === 0) violations.report('heals', `never ${what}: ${this.#sites.illness(primarySite)}`)
    return false
  }
}

const reports =
  (wanted: string) =>
  ({ agent }: Host): boolean =>
    agent?.ha.problems.list.some(({ code }) => code === wanted) === true

function isStandbyCluster({ store }: World): boolean {
  return viewFromKeys(store.tree.keys).config?.document['standby_cluster'] !== undefined
}
