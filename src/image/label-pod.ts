/**
 * With Kubernetes as the DCS, the agent itself labels its pod and keeps the leader's address in the Endpoints. With another DCS this
 * callback does both, so that Services still find the primary and the replicas.
 */
import type { JsonObject } from '../cluster/text/json.ts'
import { elapsedMs, later } from '../cluster/time.ts'
import { createHttpClient, type HttpClient } from '../http/client.ts'
import { usualMeaning } from '../http/gateway.ts'
import { type ApiServer, readApiServer } from '../kubernetes/credentials.ts'
import { type Budget, budgetOf, type Clock, pollUntil } from '../ports/clock.ts'
import type { Environment } from './variables.ts'

/** These are the three arguments that the agent gives each callback. */
export interface Callback {
  readonly action: string
  readonly role: string
  readonly scope: string
}

export interface Labelling {
  /** `null` removes the role label. */
  readonly label: string | null
  /** This pod writes its address into the cluster's Endpoints. */
  readonly takesEndpoints: boolean
}

/** The agent calls back only when something changes, so a callback that gave up early would leave the label wrong until the next change. */
const WAIT_MS = 240_000
const RETRY_EVERY_MS = 1000
const REQUEST_MS = 10_000

const LEADER_LABEL_VARIABLES: ReadonlyMap<string, string> = new Map([
  ['primary', 'KUBERNETES_LEADER_LABEL_VALUE'],
  ['standby_leader', 'KUBERNETES_STANDBY_LEADER_LABEL_VALUE'],
])

/**
 * Only a running leader writes its address into the Endpoints. A `demoted` member would draw clients to a server that is down, even after a
 * failover.
 */
export function labellingFor({ action, role }: Pick<Callback, 'action' | 'role'>, env: Environment): Labelling {
  if (action === 'on_stop') return { label: null, takesEndpoints: false }
  const variable = LEADER_LABEL_VARIABLES.get(role)
  if (variable === undefined) return { label: role, takesEndpoints: false }
  return { label: env[variable] || 'master', takesEndpoints: true }
}

/** @returns the reason for a failure, or `null` on success */
export async function labelPod(callback: Callback, env: Environment, clock: Clock): Promise<string | null> {
  const server = readApiServer({ cacert: null, context: null }, env)
  if (typeof server === 'string') return server
  const tls = () => ({ kind: 'tls', settings: server.tls }) as const
  const http = createHttpClient({ tls, userAgent: 'Matriarch-image' }, clock)
  const api: Api = { server, http, clock, budget: budgetOf(clock, WAIT_MS, new AbortController().signal) }
  try {
    return await patchPodAndEndpoints(api, labellingFor(callback, env), callback.scope, env)
  } finally {
    http.close()
  }
}

interface Api {
  readonly server: ApiServer
  readonly http: HttpClient
  readonly clock: Clock
  readonly budget: Budget
}

async function patchPodAndEndpoints(
  api: Api,
  labelling: Labelling,
  scope: string,
  env: Environment,
): Promise<string | null> {
  const namespace = `/api/v1/namespaces/${encodeURIComponent(env['POD_NAMESPACE'] || 'default')}`
  const labels = { [env['KUBERNETES_ROLE_LABEL'] || 'spilo-role']: labelling.label }
  const pod = await patch(api, `${namespace}/pods/${encodeURIComponent(env['HOSTNAME'] ?? '')}`, {
    metadata: { labels },
  })
  if (pod.status !== 200) return pod.text
  if (!labelling.takesEndpoints) return null

  const ip = env['POD_IP']
  if (!ip) return `POD_IP is not set, so the Endpoints ${scope} cannot get this pod's address`
  const subsets = [{ addresses: [{ ip }], ports: [{ name: 'postgresql', port: 5432 }] }]
  const endpoints = await patch(api, `${namespace}/endpoints/${encodeURIComponent(scope)}`, { subsets })
  // A cluster whose Services select pods by label has no such Endpoints.
  return endpoints.status === 200 || endpoints.status === 404 ? null : `${endpoints.text} (Endpoints ${scope})`
}

interface Outcome {
  /** It is `null` if the API server did not answer. */
  readonly status: number | null
  readonly text: string
}

/** Repeats the patch while the API server is unreachable or overloaded, and returns the last outcome. Both patches are idempotent. */
async function patch({ server, http, clock, budget }: Api, path: string, body: JsonObject): Promise<Outcome> {
  const { url, authorization } = server
  const headers = {
    'content-type': 'application/strategic-merge-patch+json',
    ...(authorization === null ? {} : { authorization }),
  }
  const request = { method: 'PATCH', url: `${url}${path}`, headers, body: JSON.stringify(body) } as const
  const { signal } = budget
  let last: Outcome = { status: null, text: 'no request was sent' }
  const polling = { everyMs: RETRY_EVERY_MS, limitMs: elapsedMs(clock.now(), budget.deadline), signal }
  await pollUntil(clock, polling, async () => {
    const answer = await http.request(request, { deadline: later(clock.now(), REQUEST_MS), signal })
    if (answer.kind === 'failed') {
      last = { status: null, text: answer.reason }
      return false
    }
    last = { status: answer.status, text: `status ${answer.status}` }
    // Every status except 429 and 5xx is final, and ends the polling.
    return usualMeaning(answer) === 'settled'
  })
  return last
}
