import { parseRole } from '../cluster/instance.ts'
import { parseProblems } from '../cluster/reports/member-problem.ts'
import { type SiteStatement, siteStatement, withoutPromotionKind } from '../cluster/site-promotion.ts'
import { isObject, parseJson } from '../cluster/text/json.ts'
import type { Budget } from '../ports/clock.ts'
import type { Insight } from '../ports/insight.ts'

/** Patroni and every release answer both requests. They carry no credentials, because the port may be a guess. */
export async function askSiteAgent(ask: Insight['ask'], apiUrl: string, budget: Budget): Promise<SiteStatement | null> {
  const [status, config] = await Promise.all([
    ask(apiUrl, { method: 'GET', endpoint: 'patroni' }, budget),
    ask(apiUrl, { method: 'GET', endpoint: 'config' }, budget),
  ])
  // A member without a running server answers the first request with 503.
  if (status.kind !== 'answered' || config.kind !== 'answered' || config.status !== 200) return null
  const [member, document] = [parseJson(status.body), parseJson(config.body)]
  if (!isObject(member) || !isObject(document)) return null
  const { database_system_identifier: system, role } = member
  if (typeof system !== 'string') return null
  // A site that knows that it was replaced is not production, whatever its number. Otherwise two sites could keep each other closed.
  const isReplaced = parseProblems(member['problems']).some(({ code }) => code === 'site_replaced')
  return siteStatement(isReplaced ? withoutPromotionKind(document) : document, system, parseRole(role) === 'primary')
}
