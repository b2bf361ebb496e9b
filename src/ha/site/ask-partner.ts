/**
 * Two sites share no lock, so a site that returns from an outage could open beside its promoted standby cluster (`partner_site`). This file asks that
 * partner's PostgreSQL servers for their roles and timeline histories. partner-finding.ts interprets each answer.
 */
import { type ServerAddress, upgradeSystems } from '../../cluster/partner-site.ts'
import { WAITS } from '../../cluster/reports/waits.ts'
import { localTimeMs } from '../../cluster/text/timestamp.ts'
import { controlTimeline } from '../../cluster/wal/timeline.ts'
import { withBudget } from '../../ports/clock.ts'
import type { Finding } from '../state/partner.ts'
import { serverAt } from '../upstream.ts'
import type { Cycle } from '../world.ts'
import { findingOf, needsHistory, type OwnSite } from './partner-finding.ts'

export type PartnerScope = Pick<
  Cycle,
  'view' | 'settings' | 'clock' | 'signal' | 'log' | 'dataDirectory' | 'recovery' | 'probes'
>

/** How long the partner's servers have to answer. */
export const [PARTNER_ANSWER_MS] = WAITS['silent partner'].limit

export const addressOf = ({ host, port }: ServerAddress): string => `${host}:${port}`

/**
 * Asks all servers at once, so that a dead host does not use up the time. The first answer that proves a promotion ends the wait for the others.
 * @param onFailure is told the error of each server that gives no answer
 */
export function askPartner(
  c: PartnerScope,
  servers: readonly ServerAddress[],
  onFailure: (address: string, reason: string) => void = () => {},
): Promise<readonly Finding[]> {
  return withBudget(c.clock, PARTNER_ANSWER_MS, c.signal, ({ signal }) => {
    const own = readOwnSiteFacts(c, signal)
    const questions = servers.map((server) => askServer(c, server, own, onFailure, signal))
    const all = Promise.all(questions)
    return Promise.race([all, ...questions.map((one) => one.then((it) => (it.kind === 'promoted' ? [it] : all)))])
  })
}

/** Gathers this site's identity and timeline history, with which the partner's answers are compared. */
async function readOwnSiteFacts(
  { view, settings, dataDirectory }: PartnerScope,
  signal: AbortSignal,
): Promise<OwnSite> {
  const control = await dataDirectory.controlData(signal)
  const last = controlTimeline(control)
  const switches = last > 1 ? ((await dataDirectory.timelineHistory(last))?.switches ?? []) : []
  return {
    systemIdentifier: view.initialize,
    recorded: view.history,
    local: control && { timeline: last, switches },
    checkpointMs: localTimeMs(control?.items['Time of latest checkpoint'] ?? ''),
    // The highest timeline that a leader of this site has reserved.
    reserved: view.status.timeline ?? 0,
    // `followed` is the last timeline that this site has streamed from the partner. A fork of the two histories on that timeline is explained by this
    // site's own promotion, and so does not suggest a takeover by the partner. During a swap (a planned exchange of the sites' roles) that
    // explanation does not count: the partner may not stream from this site yet, and may have been promoted from the same timeline.
    followed: settings.clusterSwap ? null : (view.status.followedTimeline ?? null),
    // The other system identifiers that this cluster has had or gets through a major upgrade.
    otherSystems: upgradeSystems(view.config?.document ?? {}).filter((system) => system !== view.initialize),
  }
}

async function askServer(
  { recovery, probes }: PartnerScope,
  server: ServerAddress,
  ownFacts: Promise<OwnSite>,
  onFailure: (address: string, reason: string) => void,
  signal: AbortSignal,
): Promise<Finding> {
  const address = addressOf(server)
  const upstream = serverAt('partner_site', server)
  let acceptsConnections = false
  // The TCP probe is not awaited, because on a dead host it takes as long as the login below.
  void probes.accepts(server.host, Number(server.port), signal).then(
    (accepts) => (acceptsConnections = accepts),
    () => false,
  )
  // Nothing is rewound here. `rewindSource` is used because it asks what is needed: whether the server is a primary, and if so its timeline and
  // history. If the server runs but gives no history, as a standby does, `historyOf` asks for it.
  const [own, source] = await Promise.all([ownFacts, recovery.rewindSource(upstream, signal)])
  if (source.kind === 'unreachable') onFailure(address, source.reason)
  const historyAnswer = needsHistory({ source, acceptsConnections }) ? await recovery.historyOf(upstream, signal) : null
  const history = typeof historyAnswer === 'string' ? null : historyAnswer
  return { address, ...findingOf({ acceptsConnections, source, history }, own) }
}
