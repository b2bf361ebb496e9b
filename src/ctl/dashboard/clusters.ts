import { isObject, parseJson } from '../../cluster/text/json.ts'
import { elapsedMs, type Instant } from '../../cluster/time.ts'
import type { ClusterState } from '../../diagnostics/status/state.ts'
import { summaryOf, worstFirst } from '../../diagnostics/status/views/overview.ts'
import type { LocalAnswer, LocalRequest } from '../../http/local-server.ts'
import { withBudget } from '../../ports/clock.ts'
import { CtlError } from '../errors.ts'
import { answerText, callAt } from '../members/calls.ts'
import type { MemberCall, Session } from '../session.ts'
import { type AgentReports, askAgents } from '../status/ask.ts'

/** A cluster's state is cached for this long, so that several browser tabs cause only one request. */
const SHARED_FOR_MS = 1_500
/** At most this many clusters are asked at the same time. */
const AT_ONCE = 16
const READ_MS = 5_000
/** The limit for actions is long, because the request waits for a restart or a switchover. */
const ACT_MS = 90_000

/** The only requests that the page of one cluster may send to its members through this tool. */
const FORWARDED_REQUESTS = new Set([
  'GET dashboard/journal',
  'GET dashboard/history',
  'GET activity',
  'POST dashboard',
  'POST switchover',
  'DELETE switchover',
  'POST failover',
  'PATCH config',
])

/**
 * The back end of `matriarchctl dashboard`. It answers the requests of the local browser, for the list of all clusters
 * and for the page of one, by asking the members.
 */
export class Clusters {
  readonly #session: Session
  readonly #names: () => Promise<readonly string[]>
  readonly #cachedAnswers = new Map<string, { readonly at: Instant; readonly answer: Promise<AgentReports> }>()
  /** The last state that each cluster reported. */
  readonly #states = new Map<string, ClusterState>()

  constructor(session: Session, names: () => Promise<readonly string[]>) {
    this.#session = session
    this.#names = names
  }

  /** The path is `clusters/state`, or the name of a cluster followed by the endpoint that its page requests. */
  async answer({ method, path, query, body }: LocalRequest): Promise<LocalAnswer> {
    if (path === 'clusters/state') return { status: 200, body: JSON.stringify({ clusters: await this.#overview() }) }
    const [scope = '', ...rest] = path.split('/')
    const endpoint = rest.join('/')
    if (endpoint === 'dashboard/state') {
      const { state, failed } = await this.#state(scope)
      // `guarded` makes the page treat the members like a REST API with authentication.
      return state
        ? { status: 200, body: JSON.stringify({ ...state, access: 'guarded' }) }
        : { status: 502, body: failed.join('; ') }
    }
    if (!FORWARDED_REQUESTS.has(`${method} ${endpoint}`)) return { status: 404, body: 'there is no such page' }
    return this.#forward(scope, {
      method: method as MemberCall['method'],
      endpoint: `${endpoint}${query}`,
      body,
      limitMs: method === 'GET' ? READ_MS : ACT_MS,
      ...(endpoint === 'activity' ? { needsCredentials: true } : {}),
    })
  }

  async #overview() {
    const names = await this.#names()
    const summaries = []
    for (let i = 0; i < names.length; i += AT_ONCE)
      summaries.push(
        ...(await Promise.all(
          names.slice(i, i + AT_ONCE).map(async (scope) => {
            const { state, failed } = await this.#state(scope)
            return summaryOf(scope, state, failed)
          }),
        )),
      )
    return worstFirst(summaries)
  }

  #state(scope: string): Promise<AgentReports> {
    const now = this.#session.clock.now()
    const known = this.#cachedAnswers.get(scope)
    if (known && elapsedMs(known.at, now) < SHARED_FOR_MS) return known.answer
    const answer = this.#ask(scope)
    this.#cachedAnswers.set(scope, { at: now, answer })
    return answer
  }

  async #ask(scope: string): Promise<AgentReports> {
    const names = await this.#names()
    if (!names.includes(scope)) return { state: null, failed: ['there is no such cluster'] }
    const asked = await askAgents(this.#session, scope, null)
    if (asked.state) this.#states.set(scope, asked.state)
    return asked
  }

  /**
   * Forwards a request of a cluster's page. Any member could take it, so it goes to the member that reported the cluster's state, which is known to
   * be up.
   */
  async #forward(scope: string, call: Omit<MemberCall, 'body'> & { readonly body: string }): Promise<LocalAnswer> {
    const { members = [], teller } = this.#states.get(scope) ?? (await this.#state(scope)).state ?? {}
    const url = members.find(({ name }) => name === teller)?.apiUrl
    if (!url) return { status: 502, body: 'no member of this cluster could be asked' }
    const document = parseJson(call.body)
    const answer = await callAt(this.#session, url, { ...call, body: isObject(document) ? document : null })
    return answer.kind === 'answered'
      ? { status: answer.status, body: call.method === 'GET' ? answer.body : answerText(answer.body) }
      : { status: 504, body: answer.reason }
  }
}

/** The list of clusters is read again at this interval, so a new cluster can take this long to appear. */
const AGAIN_MS = 60_000

/**
 * Returns the clusters to show. They are the named ones, or else all in the DCS, which is read again each minute. While the DCS is down,
 * the last list stays.
 */
export function clusterNames(session: Session, given: readonly string[]): () => Promise<readonly string[]> {
  const { clock, stores, config, signal } = session
  let known: readonly string[] = given
  let readAt = Number.NEGATIVE_INFINITY
  return async () => {
    if (given.length > 0 || clock.now() - readAt < AGAIN_MS) return known
    readAt = clock.now()
    const found = await withBudget(clock, READ_MS, signal, (budget) => stores.clusters(budget))
    const own = config.scope === null ? [] : [config.scope]
    known = [...new Set([...(found ?? known), ...own])]
    if (known.length === 0)
      throw new CtlError(`${stores.description} cannot list its clusters: name them, matriarchctl dashboard A B`)
    return known
  }
}
