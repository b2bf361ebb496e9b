/**
 * Two sites share no lock, so a site that returns from an outage could open beside its promoted standby cluster (`partner_site`). This file asks that
 * partner's PostgreSQL servers for their roles and timeline histories. partner-finding.ts interprets each answer.
 */
import { type ServerAddress, upgradeSystems } from '../../cluster/partner-site.ts'
import { WAITS } from '../../cluster/reports/waits.ts'
import { agentUrls, apiOf, type SiteStatement, sitePromotion } from '../../cluster/site-promotion.ts'
import { localTimeMs } from '../../cluster/text/timestamp.ts'
import { controlTimeline } from '../../cluster/wal/timeline.ts'
import { withBudget } from '../../ports/clock.ts'
import type { Asker } from '../leadership/gathering/ask-members.ts'
import type { Finding, Word } from '../state/partner.ts'
import { serverAt } from '../upstream.ts'
import type { Cycle } from '../world.ts'
import { findingOf, needsHistory, type OwnSite } from './partner-finding.ts'
import { wordOf } from './partner-word.ts'

export type PartnerScope = Asker &
  Pick<Cycle, 'view' | 'log' | 'dataDirectory' | 'recovery' | 'probes' | 'siteSql' | 'identity'>

/** How long the partner's servers have to answer. */
export const [PARTNER_ANSWER_MS] = WAITS['silent partner'].limit

export const addressOf = ({ host, port }: ServerAddress): string => `${host}:${port}`

export interface PartnerAnswers {
  readonly findings: readonly Finding[]
  readonly word: Word | null
  /** The highest promotion number that the partner has named, or 0. */
  readonly number: number
  /** The word comes from the partner's primary, after a login there. */
  readonly isFromPrimary: boolean
}

/**
 * Asks all servers and their agents at once, so that a dead host does not use up the time. The first answer that proves a promotion ends the wait for
 * the other servers, and the statement of a primary ends the wait for the agents.
 * @param api the scheme and the port of the partner's REST API, if its leader has told them. Otherwise this member's own are tried.
 * @param onFailure is told the error of each server that gives no answer
 */
export function askPartner(
  c: PartnerScope,
  servers: readonly ServerAddress[],
  api = c.view.status.partner?.api ?? apiOf(c.identity().apiUrl),
  onFailure: (address: string, reason: string) => void = () => {},
): Promise<PartnerAnswers> {
  return withBudget(c.clock, PARTNER_ANSWER_MS, c.signal, async (budget) => {
    const own = readOwnSiteFacts(c, budget.signal)
    // A standby cluster needs only the partner's number.
    const asked = c.settings.standbyCluster ? [] : servers
    const questions = asked.map((server) => askServer(c, server, own, onFailure, budget.signal))
    const ofSite = (one?: SiteStatement | null) => (one?.systemIdentifier === c.view.initialize ? [one] : [])
    const ofPrimary = allUnless(
      servers.map(async (server) => ofSite(await c.siteSql?.statementOf(server, budget))),
      (one) => one.length > 0,
    )
    const urls = agentUrls(servers, api).filter((url) => url !== c.identity().apiUrl)
    const ofAgents = Promise.all(urls.map(async (url) => ofSite(await c.peers.siteStatement?.(url, budget))))
    const findings = await allUnless(questions, ({ kind }) => kind === 'promoted')
    const fromPrimary = (await ofPrimary).flat()
    // A firewall in front of the agents must not hold up a site whose partner is plainly a standby cluster.
    const isSettled =
      fromPrimary.length > 0 || (findings.length > 0 && findings.every(({ kind }) => kind === 'standby'))
    const statements = isSettled ? fromPrimary : (await ofAgents).flat()
    const number = Math.max(0, ...statements.map((one) => one.number))
    const record = sitePromotion(c.view.config?.document ?? {})
    // This site was promoted without a record, as by 5.6, and the partner has not taken over since. So the partner's record is the older one.
    const isOlder =
      record.kind === null &&
      c.view.status.followedTimeline !== undefined &&
      findings.some(({ kind }) => kind === 'primary')
    const word = wordOf(statements, isOlder ? number : record.number)
    return { findings, word, number, isFromPrimary: fromPrimary.length > 0 }
  })
}

/** All answers, or only the first that decides. */
function allUnless<T>(questions: readonly Promise<T>[], decides: (answer: T) => boolean): Promise<readonly T[]> {
  const all = Promise.all(questions)
  return Promise.race([all, ...questions.map((one) => one.then((it) => (decides(it) ? [it] : all)))])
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
    reservedTimeline: view.status.timeline ?? 0,
    // This site's own promotion explains a fork on the timeline that it has last streamed from the partner. Not so
    // during a swap: the partner may not stream from this site yet, and may have been promoted from the same timeline.
    followed: settings.clusterSwap ? null : (view.status.followedTimeline ?? null),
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
