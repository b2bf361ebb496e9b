import { backoff } from '../cluster/time.ts'
import { createHttpClient, type HttpClient } from '../http/client.ts'
import { readApiServer } from '../kubernetes/credentials.ts'
import { budgetOf, type Clock } from '../ports/clock.ts'
import type { Environment } from './variables.ts'

const ATTEMPTS = 10
const FIRST_PAUSE_MS = 500
const REQUEST_MS = 10_000
/** The API server could not just now. */
const PASSING = [429, 500, 502, 503, 504]
const PATCH = { 'content-type': 'application/strategic-merge-patch+json' }

/** What the callback of a member says: `on_role_change primary orders`. */
export interface Occasion {
  readonly action: string
  readonly role: string
  readonly scope: string
}

/**
 * Tells Kubernetes the role of a member whose cluster has another store: by the label that Services select, and for the leader
 * by the addresses of the Endpoints that are named as the cluster. @returns what went wrong; `null`: all is done
 */
export async function labelPod(occasion: Occasion, env: Environment, clock: Clock): Promise<string | null> {
  const server = readApiServer({ cacert: null, context: null }, env)
  if (typeof server === 'string') return server
  const tls = () => ({ kind: 'tls', settings: server.tls }) as const
  const http = createHttpClient({ tls, userAgent: 'matriarch' }, clock)
  const headers = server.authorization === null ? PATCH : { ...PATCH, authorization: server.authorization }
  const objects = `${server.url}/api/v1/namespaces/${env['POD_NAMESPACE'] ?? 'default'}`
  const patch = (path: string, change: object): Promise<string | null> =>
    send(http, clock, { method: 'PATCH', url: `${objects}/${path}`, headers, body: JSON.stringify(change) })
  try {
    const labels = { [env['KUBERNETES_ROLE_LABEL'] || 'spilo-role']: labelFor(occasion, env) }
    const failure = await patch(`pods/${env['HOSTNAME']}`, { metadata: { labels } })
    if (failure !== null || occasion.action === 'on_stop' || occasion.role === 'replica') return failure
    const subset = { addresses: [{ ip: env['POD_IP'] }], ports: [{ name: 'postgresql', port: 5432 }] }
    const missed = await patch(`endpoints/${occasion.scope}`, { subsets: [subset] })
    // Clusters whose Services select by label have none.
    return missed === NOT_FOUND ? null : missed
  } finally {
    http.close()
  }
}

/** A server that is stopped has no role. Services of Spilo's users select `master`. */
function labelFor({ action, role }: Occasion, env: Environment): string | null {
  if (action === 'on_stop') return null
  if (role === 'primary') return env['KUBERNETES_LEADER_LABEL_VALUE'] || 'master'
  return role === 'standby_leader' ? env['KUBERNETES_STANDBY_LEADER_LABEL_VALUE'] || 'master' : role
}

const NOT_FOUND = 'status 404'

async function send(
  http: HttpClient,
  clock: Clock,
  request: Parameters<HttpClient['request']>[0],
): Promise<string | null> {
  const { signal } = new AbortController()
  for (let attempt = 1; ; attempt += 1) {
    const response = await http.request(request, budgetOf(clock, REQUEST_MS, signal))
    if (response.kind === 'response' && response.status < 300) return null
    const reason = response.kind === 'failed' ? response.reason : `status ${response.status}`
    const isPassing = response.kind === 'failed' || PASSING.includes(response.status)
    if (!isPassing || attempt === ATTEMPTS) return reason
    await clock.sleep(backoff(FIRST_PAUSE_MS, Infinity, attempt - 1), signal)
  }
}
