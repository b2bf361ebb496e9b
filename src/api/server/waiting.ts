/**
 * Answers for an agent that waits for its Raft group. It has read no key and has not inspected PostgreSQL, which may be running. So no answer
 * says anything about the server: to load balancers and to an election, this member is as absent as with a closed port.
 */
import { waitingProblem, waitingState } from '../../diagnostics/status/store/raft-wait.ts'
import type { RaftGroup } from '../../ports/insight.ts'
import { pageAnswer } from '../dashboard/endpoints.ts'
import { waitingMetrics } from '../monitoring/metrics.ts'
import type { Target } from '../request.ts'
import { type ApiResponse, bare, json, jsonText, text } from '../response.ts'
import { ROUTES } from '../routes.ts'

export interface WaitingAgent {
  readonly name: string
  readonly scope: string
  readonly version: string
  group(): RaftGroup
  waitedMs(): number
}

/** Only `/liveness`, `/metrics` and the dashboard are served. Everything else, including the health checks, gets 503. */
export async function waitingAnswer(
  agent: WaitingAgent,
  { method, path, segment, query }: Target & { readonly method: string },
  { wallMs, page }: { readonly wallMs: number; readonly page: () => Promise<Buffer | null> },
): Promise<ApiResponse> {
  const { name, scope, version } = agent
  const group = agent.group()
  const { code, text: reason } = waitingProblem(name, group)
  if (!['GET', 'HEAD', 'OPTIONS'].includes(method)) return text(503, reason)
  switch (path) {
    case '/liveness':
      // The agent counts as alive, because a restart would not end the wait.
      return bare(200)
    case '/metrics':
      return { status: 200, shape: 'metrics', body: waitingMetrics(agent, code) }
    case '/dashboard':
    case '/dashboard/':
      return pageAnswer(await page(), [])
    case '/dashboard/state':
      if (query.get('live') === '1') return text(503, 'ask without live')
      return jsonText(200, JSON.stringify(waitingState({ name, scope, group, at: wallMs, waitedMs: agent.waitedMs() })))
    default:
      // Routes other than `/patroni` get a plain text. Patroni answers an unknown path with a status document, so routers and
      // matriarchctl would mistake this agent for Patroni if it sent such a document.
      if (Object.hasOwn(ROUTES, segment) && segment !== 'patroni') return text(503, reason)
      return json(503, { state: 'unknown', problems: [{ code, text: reason }], patroni: { version, scope, name } })
  }
}
