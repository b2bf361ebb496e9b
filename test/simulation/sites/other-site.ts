/**
 * Checks what `status` says about the other site. Each seed plays one incident, during which the members of both sites are asked at random moments. A
 * simulated DBA then ends the incident, knowing only the advice of `status` and whether the lost site can return.
 */
import assert from 'node:assert/strict'
import { OtherSite } from '../../../src/agent/tasks/other-site.ts'
import type { Problem, Remedy } from '../../../src/cluster/reports/problem.ts'
import { otherSiteDocument, readOtherSiteReport } from '../../../src/diagnostics/status/sites/other-site-report.ts'
import { type ClusterState, clusterStateOf } from '../../../src/diagnostics/status/state.ts'
import type { OtherSiteReport, SiteAnswer, SiteServers } from '../../../src/ports/other-site.ts'
import { factsSeenBy } from '../checks/forecast-facts.ts'
import { holderOf } from '../faults/fault.ts'
import { bootHost, crashHost } from '../faults/processes.ts'
import type { Agent } from '../world/agent.ts'
import type { World } from '../world/world.ts'
import { editConfig, hostsOf, serversOf, TwoSites } from './two-sites.ts'

export const INCIDENTS = [
  'a failover in the primary site',
  'a failover in the standby site',
  'the link is cut',
  'the standby site is lost',
  'the primary site is lost',
  'the primary site is gone for good',
] as const

const LOOK_MS = 250
const SILENCE_MS = 3000
/** The greatest age of what `status` says about the other site. It covers two rounds in which the agent polls that site. */
const AGE_MS = 13_000
const HEALING_MS = 400_000
/** How soon `status` must report an incident: in the standby site (west), and in the primary site (east). */
const DUE_MS = { west: 30_000, east: 75_000 }

interface Truth {
  readonly at: number
  readonly primaries: readonly string[]
  /** How many bytes of the primary site's WAL no server of the standby site has. */
  readonly lag: number
  /** How many bytes of the primary site's WAL the standby leader lacks. */
  readonly leaderLag: number
  /** The sites in which a server runs that the other site can reach. */
  readonly reachable: readonly World[]
}

export interface SiteNight {
  readonly wrong: readonly string[]
  /** Labels of the situations that were checked, such as `healthy`. Tests use them to check coverage. */
  readonly judged: ReadonlySet<string>
}

/** @param misreport falsifies each leader's report about the other site, so that a test can show that the checks notice */
export async function playSiteIncident(
  seed: number,
  misreport: (report: OtherSiteReport) => OtherSiteReport = (report) => report,
): Promise<SiteNight> {
  const night = new Night(seed, misreport)
  await night.play(INCIDENTS[seed % INCIDENTS.length] ?? assert.fail())
  const violations = night.sites.east.violations.found.map(({ invariant, text }) => `${invariant}: ${text}`)
  night.sites.close()
  return { wrong: [...violations, ...night.wrong], judged: night.judged }
}

class Night {
  readonly sites: TwoSites
  readonly wrong: string[] = []
  readonly judged = new Set<string>()
  readonly #misreport: (report: OtherSiteReport) => OtherSiteReport
  readonly #watches = new Map<Agent, OtherSite>()
  readonly #truths: Truth[] = []
  #primaryLsn = 0
  #cuts: readonly (() => void)[] = []

  constructor(seed: number, misreport: (report: OtherSiteReport) => OtherSiteReport) {
    this.sites = new TwoSites(`status/${seed}`)
    this.#misreport = misreport
  }

  async play(incident: (typeof INCIDENTS)[number]): Promise<void> {
    const { east, west, rng } = this.sites
    this.#poll()
    for (const host of hostsOf(east)) east.startAgent(host)
    await east.until(() => east.singleWriter.writers().length > 0, HEALING_MS)
    for (const host of hostsOf(west)) west.startAgent(host)
    await this.#recover()
    if (incident.startsWith('a failover')) {
      const site = incident.endsWith('primary site') ? east : west
      const leader = holderOf(site) ?? assert.fail('there is no leader')
      crashHost(site, leader)
      await this.#pass(rng.between(1000, 40_000))
      bootHost(site, leader)
      return this.#recover()
    }
    const [lost, left] = incident === 'the standby site is lost' ? [west, east] : [east, west]
    // The link often fails first, so that the lost site has commits of its own.
    if (incident === 'the link is cut' || rng.chance(0.5)) this.#cutLink()
    const since = east.scheduler.now
    await this.#pass(rng.between(1, 5000))
    if (incident !== 'the link is cut') for (const host of hostsOf(lost)) crashHost(lost, host)
    const began = this.#cuts.length > 0 ? since : east.scheduler.now
    await this.#passUntil(began + DUE_MS[left === west ? 'west' : 'east'])
    const item = await this.#itemIn(left, left === west ? 'primary_site_silent' : 'standby_site_silent')
    if (incident === 'the link is cut') {
      await this.#passUntil(began + DUE_MS.east)
      await this.#itemIn(east, 'standby_site_silent')
    }
    if (item) await this.#follow(item, lost, incident === 'the primary site is gone for good')
  }

  /** The simulated DBA applies the first of the problem's remedies that is possible. */
  async #follow({ ways }: Problem, lost: World, isGone: boolean): Promise<void> {
    const way = ways.find(({ action }) => action === 'promote_site' || (action === 'repair_site' && !isGone))
    this.judged.add(`dba ${way?.action}`)
    if (way?.action === 'repair_site') {
      for (const heal of this.#cuts) heal()
      for (const host of hostsOf(lost)) if (!host.isUp) bootHost(lost, host)
      return this.#recover()
    }
    if (way && isGone) return this.#promote(way)
    this.wrong.push(`dba: ${way ? 'gives up a site that could return' : 'no way is possible'}`)
  }

  async #promote({ loses }: Remedy): Promise<void> {
    const { west } = this.sites
    const { leaderLag } = this.#look()
    if (leaderLag > 0) this.judged.add('dba loss')
    if (!loses || loses.bound === 'at_most' || (loses.bytes ?? 0) > leaderLag)
      this.wrong.push(`dba: the promotion loses ${leaderLag} bytes, not ${JSON.stringify(loses)}`)
    editConfig(west, (document) => ({ ...document, standby_cluster: null }))
    if (!(await west.until(() => west.singleWriter.writers().length > 0, HEALING_MS)))
      this.wrong.push('dba: the promoted site takes no writes')
  }

  /** Waits until both sites are healthy. Then checks that `status` reports no problem about a site, and shows the other site's role and leader. */
  async #recover(): Promise<void> {
    const { east, west } = this.sites
    if (!(await east.until(() => this.sites.illness(east) === null, HEALING_MS)))
      return void this.wrong.push(`dba: the incident does not end: ${this.sites.illness(east)}`)
    await this.#pass(2 * AGE_MS)
    for (const [site, role, leader] of [
      [east, 'standby', holderOf(west)?.name],
      [west, 'primary', `${holderOf(east)?.name}:5432`],
    ] as const)
      for (const { teller, otherSite, problems } of await this.#ask(site)) {
        this.judged.add('healthy')
        const isKnown = otherSite?.role === role && otherSite.leader === leader && otherSite.lag?.bound === null
        if (!isKnown) this.wrong.push(`unknown: ${teller} says "${otherSite?.text}"`)
        for (const { reason, text } of problems)
          if (reason.includes('site')) this.wrong.push(`lasting alarm: ${teller} says "${text}"`)
      }
  }

  async #itemIn(site: World, reason: string): Promise<Problem | undefined> {
    const items = (await this.#ask(site)).map(({ problems }) => problems[0])
    this.judged.add(reason)
    if (items.length > 0 && items.every((item) => item?.reason === reason)) return items[0]
    this.wrong.push(`silence: expected ${reason} first, found ${items.map((item) => item?.reason).join()}`)
    return undefined
  }

  #passUntil(end: number): Promise<void> {
    return this.#pass(end - this.sites.east.scheduler.now)
  }

  async #pass(ms: number): Promise<void> {
    const { east, west, rng } = this.sites
    const end = east.scheduler.now + ms
    while (east.scheduler.now < end) {
      await this.#ask(rng.pick([east, west]))
      await east.run(Math.max(1, Math.min(rng.between(500, 8000), end - east.scheduler.now)))
    }
  }

  /** Asks every agent of a site for `status`, and records each false claim about the other site. */
  async #ask(site: World): Promise<readonly ClusterState[]> {
    const states: ClusterState[] = []
    for (const { agent } of hostsOf(site)) {
      const facts = agent && (await factsSeenBy(site, agent, () => null))
      if (!facts) continue
      const members = facts.members.map((member) => {
        const leader = site.host(member.name).agent
        const own = leader && this.#watches.get(leader)?.report()
        const otherSite = own ? readOtherSiteReport(otherSiteDocument(this.#misreport(own))) : null
        return { ...member, report: member.report && { ...member.report, otherSite } }
      })
      const state = clusterStateOf({ ...facts, members })
      this.wrong.push(...[...this.#falseClaims(site, state)].map((claim) => `${claim}: ${state.otherSite?.text}`))
      states.push(state)
    }
    return states
  }

  *#falseClaims(site: World, { otherSite, problems }: ClusterState): Iterable<string> {
    const { at } = this.#look()
    const recent = this.#truths.filter((one) => one.at >= at - AGE_MS)
    const other = this.sites.partnerOf(site)
    // A member of a new cluster may not have read the configuration yet.
    if (!otherSite) return
    const { role, leader, lag } = otherSite
    const isPrimary = ({ primaries }: Truth): boolean => primaries.some((name) => `${name}:5432` === leader)
    if (role === 'primary' && !recent.some(isPrimary)) yield 'role'
    if (
      lag &&
      lag.bound !== 'at_most' &&
      lag.bytes > Math.max(...recent.map(({ leaderLag }) => leaderLag)) + this.#slack()
    )
      yield 'too much lag'
    if (lag && lag.bound !== 'at_least' && lag.bytes < Math.min(...recent.map((one) => one.lag)) - this.#slack())
      yield 'too little lag'
    if (lag?.bytes) this.judged.add(`lag ${lag.bound}`)
    const isSilent = problems.some(({ reason }) => reason.endsWith('site_silent'))
    if (isSilent && recent.every(({ reachable }) => reachable.includes(other))) yield 'a site that answers is silent'
  }

  /** The tolerance for a reported lag, in bytes. The true lag is sampled only every `LOOK_MS`, and more WAL is written between two samples. */
  #slack(): number {
    const { writeEveryMs, rowBytes } = this.sites.east.options
    return 2 * (1 + LOOK_MS / writeEveryMs) * rowBytes
  }

  #cutLink(): void {
    const { east, west } = this.sites
    this.#cuts = hostsOf(east).flatMap((a) => hostsOf(west).map((b) => east.network.cutBothWays(a.name, b.name)))
  }

  #poll(): void {
    const { east, west } = this.sites
    this.#look()
    for (const site of [east, west])
      for (const { agent } of hostsOf(site))
        if (agent && !this.#watches.has(agent)) this.#watches.set(agent, watchOtherSite(site, agent))
    east.scheduler.after(LOOK_MS, () => this.#poll())
  }

  #look(): Truth {
    const { east, west } = this.sites
    const running = (site: World) => serversOf(site).filter(({ postmaster }) => postmaster?.phase === 'ready')
    const primaries = running(east).filter(({ postmaster }) => !postmaster?.inRecovery)
    this.#primaryLsn = primaries[0]?.files?.position.lsn ?? this.#primaryLsn
    const ends = serversOf(west).map(({ files }) => files?.position.lsn ?? 0)
    const isLinked = east.network.isOpenBothWays(hostsOf(east)[0]?.name ?? '', hostsOf(west)[0]?.name ?? '')
    const truth = {
      at: east.scheduler.now,
      primaries: primaries.map(({ host }) => host),
      lag: Math.max(0, this.#primaryLsn - Math.max(...ends)),
      leaderLag: Math.max(0, this.#primaryLsn - (holderOf(west)?.server.files?.position.lsn ?? Math.min(...ends))),
      reachable: [east, west].filter((site) => isLinked && running(site).length > 0),
    }
    this.#truths.push(truth)
    return truth
  }
}

/** Runs the real background task that polls the other site, inside a simulated agent. */
function watchOtherSite(site: World, { ha, host, process }: Agent): OtherSite {
  const answerOf = (name: string): SiteAnswer => {
    const address = `${name}:5432`
    const postmaster = site.around.servers.get(name)?.postmaster
    if (postmaster?.phase !== 'ready' || !site.network.isOpenBothWays(host.name, name))
      return { address, kind: 'silent', reason: 'no connection in time' }
    const { lsn, branch } = postmaster.files.position
    const kind = postmaster.inRecovery ? 'standby' : 'primary'
    return { address, kind, cluster: name.slice(0, -1), systemIdentifier: branch.systemIdentifier, major: 15, lsn }
  }
  const servers: SiteServers = {
    async ask(asked, signal) {
      const answers = asked.map((server) => answerOf(server.host))
      if (answers.some(({ kind }) => kind === 'silent')) await ha.clock.sleep(SILENCE_MS, signal)
      return answers
    },
  }
  const watch = new OtherSite(ha, servers)
  const { signal } = new AbortController()
  const repeat = async (): Promise<never> => {
    for (;;) await ha.clock.sleep((await watch.job.run(signal))?.repeatMs ?? ha.memory.settings.loopWaitMs, signal)
  }
  process.deliver(() => void repeat())
  return watch
}
