import { type PartnerSite, parsePartnerSite, type ServerAddress, serversOf } from '../../cluster/partner-site.ts'
import { apiOf, sitePromotion } from '../../cluster/site-promotion.ts'
import {
  FROM_PRIMARY_SITE,
  FROM_STANDBY_SITE,
  type LocalReplicationEnd,
  OtherSiteWatch,
} from '../../diagnostics/status/sites/other-site-watch.ts'
import { isLeader } from '../../ha/lease/lease.ts'
import { askPartnerAgainNow, whySiteWouldClose } from '../../ha/site/watch.ts'
import type { Ha } from '../../ha/world.ts'
import { withBudget } from '../../ports/clock.ts'
import type { OtherSiteReport, SiteServers } from '../../ports/other-site.ts'
import type { Observation } from '../../ports/postgres-sql.ts'
import type { Job, TaskOutcome } from '../../ports/scheduler.ts'

/**
 * The pause between two queries of the other site. They do not wait for a cycle, because a standby leader's cycles are slow just when the other
 * site is silent.
 */
const ROUND_PAUSE_MS = 3000
const LOCAL_QUERY_LIMIT_MS = 2000

type Scope = Pick<Ha, 'memory' | 'clock' | 'sql' | 'wake' | 'identity'>

/**
 * Lets the leader of a cluster with `partner_site` poll the other site's servers, for the lag and the faults in `status` and the metrics. When
 * the kind of an answer changes, as after a promotion there, it makes the HA cycle check the partner site again.
 */
export class OtherSite {
  readonly #ha: Scope
  readonly #servers: SiteServers
  /** The measurements so far. They start anew when `key` changes, which it does with this site's role or the list of servers. */
  #measurements: { readonly key: string; readonly watch: OtherSiteWatch } | null = null
  /** The kind of each server's last answer. */
  #lastAnswerKinds = ''

  constructor(ha: Scope, servers: SiteServers) {
    this.#ha = ha
    this.#servers = servers
  }

  readonly job: Job = { run: (signal) => this.#round(signal) }

  /**
   * Answers from memory. Measurements from before a promotion or a demotion do not count. `closure` says why this site would start no primary after a
   * restart.
   */
  readonly report = (): OtherSiteReport | null => {
    const now = this.#ha.clock.now()
    const report = this.#measurements?.key === this.#whomToAsk()?.key ? this.#measurements?.watch.report(now) : null
    return report ? { ...report, closure: whySiteWouldClose(this.#ha.memory, now) } : null
  }

  /** The servers to poll, or `null` unless this member is the leader of a cluster with `partner_site`. */
  #whomToAsk(): {
    readonly key: string
    readonly partner: PartnerSite
    readonly servers: readonly ServerAddress[]
  } | null {
    const { settings, store } = this.#ha.memory
    const partner = isLeader(this.#ha) ? parsePartnerSite(store.dynamicConfig['partner_site']) : null
    if (!partner) return null
    // The host in `standby_cluster` is asked too, so that an outdated `partner_site` does not make a living primary site look lost.
    const source = settings.standbyCluster
    const sources = source?.host ? serversOf({ host: source.host, port: source.port ?? '5432' }) : []
    const servers = [...sources, ...serversOf(partner)]
    return { key: JSON.stringify([source !== null, servers]), partner, servers }
  }

  async #round(signal: AbortSignal): Promise<TaskOutcome> {
    const { memory, clock, sql } = this.#ha
    const targets = this.#whomToAsk()
    if (!targets) {
      this.#measurements = null
      // Asking no server closes the connections of the earlier rounds.
      await this.#servers.ask([], signal)
      return {}
    }
    const { key, partner, servers } = targets
    const source = memory.settings.standbyCluster
    const measurements =
      this.#measurements?.key === key
        ? this.#measurements
        : { key, watch: new OtherSiteWatch(source ? FROM_STANDBY_SITE : FROM_PRIMARY_SITE) }
    this.#measurements = measurements
    const at = clock.now()
    // In either site, the primary's WAL position is read before the standby's, so that WAL written in between does not count as lag.
    const before = source ? null : await this.#observeLocalServer(signal)
    const { kind, number } = sitePromotion(memory.store.dynamicConfig)
    const says = source ? 'standby' : kind === 'production' ? number : 0
    const answers = await this.#servers.ask(servers, signal, { api: apiOf(this.#ha.identity().apiUrl), says })
    const after = source ? await this.#observeLocalServer(signal) : null
    const kinds = answers.map(({ address, kind }) => `${address} ${kind}`).join()
    if (kinds !== this.#lastAnswerKinds) askPartnerAgainNow(this.#ha)
    this.#lastAnswerKinds = kinds
    const members = (memory.store.lastLeaderView?.members ?? []).map(({ name }) => name)
    measurements.watch.addRound({
      at,
      systemIdentifier: memory.bootstrap.systemIdentifier,
      major: Math.floor(sql.serverVersion / 10_000),
      isSwapping: memory.settings.clusterSwap !== null,
      own: source ? standbyEnd(after, source.host !== null) : primaryEnd(before, partner, members),
      answers,
    })
    return { repeatMs: ROUND_PAUSE_MS }
  }

  async #observeLocalServer(signal: AbortSignal): Promise<Observation | null> {
    const { clock, sql } = this.#ha
    const outcome = await withBudget(clock, LOCAL_QUERY_LIMIT_MS, signal, (budget) => sql.observeNow(budget.signal))
    return outcome.kind === 'observed' ? outcome.observation : null
  }
}

/**
 * Describes the standby leader's end of the stream between the sites. The stream is `missing` if it should exist and does not, and `optional` if its
 * absence is no fault. A stream should exist if `standby_cluster` names a host (`hasHost`), unless replay waits for `recovery_min_apply_delay`:
 * PostgreSQL starts no WAL receiver meanwhile. `heard` is a value that changes whenever the other site sends something.
 */
function standbyEnd(seen: Observation | null, hasHost: boolean): LocalReplicationEnd | null {
  if (!seen?.inRecovery) return null
  const isStreaming = seen.walReceiver?.status === 'streaming'
  return {
    lsn: Math.max(seen.receivedLsn, seen.replayedLsn),
    stream: isStreaming ? 'connected' : hasHost && !seen.replayDelayed ? 'missing' : 'optional',
    heard: String(seen.receivedLsn),
    standbyLeader: null,
    confirmedLsn: null,
    archives: null,
  }
}

/**
 * Describes the primary's end of the stream to the other site. The stream is found by the slot `partner.primarySlotName`, because both sites give the
 * slot the same name, as `swap-clusters` expects. Without that slot, it is found by the standby leader's address.
 */
function primaryEnd(
  seen: Observation | null,
  partner: PartnerSite,
  members: readonly string[],
): LocalReplicationEnd | null {
  if (!seen || seen.inRecovery) return null
  const slot = seen.slots.find(({ name }) => name === partner.primarySlotName)
  const hosts = serversOf(partner).map(({ host }) => host)
  const senders = seen.walSenders.filter(({ state }) => state !== 'startup' && state !== 'backup')
  const sender = slot
    ? senders.find(({ slotName }) => slotName === slot.name)
    : senders.find((one) => hosts.includes(one.clientAddr ?? '') && !members.includes(one.applicationName))
  return {
    lsn: seen.primaryLsn,
    stream: sender ? 'connected' : slot ? 'missing' : 'optional',
    heard: sender ? `${sender.flushLsn} ${sender.repliedAt}` : null,
    standbyLeader: sender?.applicationName || null,
    confirmedLsn: sender?.flushLsn ?? null,
    archives: seen.archiver?.isOn ?? null,
  }
}
