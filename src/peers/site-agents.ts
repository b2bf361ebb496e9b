import { parseRole } from '../cluster/instance.ts'
import { parseProblems } from '../cluster/reports/member-problem.ts'
import { type SiteStatement, siteStatement, withoutPromotionKind } from '../cluster/site-promotion.ts'
import { isObject, parseJson } from '../cluster/text/json.ts'
import * as s from '../cluster/text/schema.ts'
import type { Budget } from '../ports/clock.ts'
import type { Insight } from '../ports/insight.ts'

const SiteMember = s.lazy(() =>
  s.object({ database_system_identifier: s.text, role: s.orNull(s.text), problems: s.orNull(s.json) }),
)

/** Asks an agent of the partner site what its site says of itself. Patroni answers both requests too. They carry no credentials, because the port may be a guess. */
export async function askSiteAgent(ask: Insight['ask'], apiUrl: string, budget: Budget): Promise<SiteStatement | null> {
  const [status, config] = await Promise.all([
    ask(apiUrl, { method: 'GET', endpoint: 'patroni' }, budget),
    ask(apiUrl, { method: 'GET', endpoint: 'config' }, budget),
  ])
  // A member without a running server answers the first request with 503.
  if (status.kind !== 'answered' || config.kind !== 'answered' || config.status !== 200) return null
  const member = s.read(SiteMember, parseJson(status.body))
  const document = parseJson(config.body)
  if (!member || !isObject(document)) return null
  // A site that knows that it was replaced is not production, whatever its number. Otherwise two sites could keep each other closed.
  const isReplaced = parseProblems(member.problems).some(({ code }) => code === 'site_replaced')
  const dynamic = isReplaced ? withoutPromotionKind(document) : document
  return siteStatement(dynamic, member.database_system_identifier, parseRole(member.role) === 'primary')
}
