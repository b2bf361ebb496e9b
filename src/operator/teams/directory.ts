import { errorText } from '../../cluster/text/error-text.ts'
import { elapsedMs, type Instant } from '../../cluster/time.ts'
import { VERSION } from '../../cluster/version.ts'
import { createHttpClient, type HttpClient } from '../../http/client.ts'
import { loadTls, NO_TLS_FILES } from '../../http/tls.ts'
import { type Budget, budgetOf } from '../../ports/clock.ts'
import type { Kinds } from '../core/kubernetes.ts'
import { type TeamMappings, teamMappings, teamsOf } from '../core/teams/mappings.ts'
import { type Roster, readTeamAnswer, rosterOf, type TeamAnswer } from '../core/teams/roster.ts'
import { readData } from '../origin/variables.ts'
import type { ReconcileScope } from '../parts/reconcile-scope.ts'

type Deps = Pick<ReconcileScope, 'api' | 'clock' | 'settings'> & {
  /** The `PostgresTeam` objects of these namespaces count. An empty name means all namespaces. */
  readonly namespaces: readonly string[]
}

/** An answer is cached this long for all clusters. So is a failure, so that not every cluster asks a Teams API that is in trouble. */
export const TEAMS_VALID_MS = 30_000
const REQUEST_MS = 5000
const BODY_MAX = 1024 * 1024
const TEAMS_MAX = 100
const TOKEN_KEY = 'read-only-token-secret'

/**
 * Finds the people who get a database role in a cluster. The Teams API, an HTTP service, lists the members of each
 * team, and `PostgresTeam` objects add further teams and members.
 */
export class TeamDirectory {
  readonly #deps: Deps
  readonly #http: HttpClient
  readonly #answers: ExpiringCache<TeamAnswer>
  /** This cache and `#token` hold one value each, under the key `''`. */
  readonly #mappings: ExpiringCache<TeamMappings | string>
  readonly #token: ExpiringCache<string>

  constructor(deps: Deps) {
    this.#deps = deps
    const options = { tls: () => loadTls(NO_TLS_FILES, 'full'), userAgent: `Matriarch-operator/${VERSION}` }
    this.#http = createHttpClient(options, deps.clock)
    this.#answers = new ExpiringCache(deps.clock)
    this.#mappings = new ExpiringCache(deps.clock)
    this.#token = new ExpiringCache(deps.clock)
  }

  /** The controller calls this when a `PostgresTeam` has changed. */
  forget(): void {
    this.#mappings.clear()
    this.#answers.clear()
  }

  /**
   * Returns the members of a cluster's teams. `gaps` has the reasons why that list may be incomplete.
   * @param owner the `teamId` of a cluster
   */
  async roster(owner: string): Promise<Roster> {
    const { settings } = this.#deps
    // A text in place of the mappings says why the `PostgresTeam` objects could not be listed.
    const mappings = settings.enable_postgres_team_crd
      ? await this.#mappings.get('', () => this.#listPostgresTeams())
      : null
    const known = mappings === null || typeof mappings === 'string' ? teamMappings([]) : mappings
    const all = teamsOf(owner, known, settings)
    const teams = all.slice(0, TEAMS_MAX)
    const asked = (settings.enable_teams_api ? teams : []).map(
      async ({ name }) => [name, await this.#answers.get(name, () => this.#askTeamsApi(name))] as const,
    )
    const { members, gaps } = rosterOf(teams, new Map(await Promise.all(asked)))
    const ownGaps = [
      ...(typeof mappings === 'string' ? [mappings] : []),
      ...(all.length > TEAMS_MAX ? [`the cluster has ${all.length} teams: expected at most ${TEAMS_MAX}`] : []),
    ]
    return { members, gaps: [...ownGaps, ...gaps] }
  }

  /** A request has its own timeout and not that of one reconcile, because other clusters wait for the same answer. */
  #budget(): Budget {
    return budgetOf(this.#deps.clock, REQUEST_MS, new AbortController().signal)
  }

  async #listPostgresTeams(): Promise<TeamMappings | string> {
    const { api, namespaces } = this.#deps
    const objects: Kinds['PostgresTeam'][] = []
    for (const listed of await Promise.all(
      namespaces.map((namespace) => api.list({ kind: 'PostgresTeam', namespace }, this.#budget())),
    )) {
      if (typeof listed === 'string') return `PostgresTeams cannot be listed: ${listed}`
      objects.push(...listed)
    }
    return teamMappings(objects)
  }

  async #askTeamsApi(team: string): Promise<TeamAnswer> {
    const base = this.#deps.settings.teams_api_url.replace(/\/+$/, '')
    try {
      if (base === '') throw new Error('teams_api_url is not set')
      // A URL would resolve `.` and `..` as path segments.
      if (/^\.\.?$/.test(team)) throw new Error('this is no name of a team')
      const token = await this.#token.get('', () => this.#readToken())
      const headers = { accept: 'application/json', ...(token === '' ? {} : { authorization: `Bearer ${token}` }) }
      const request = { method: 'GET', url: `${base}/teams/${encodeURIComponent(team)}`, headers } as const
      const limits = { ...this.#budget(), maxBodyBytes: BODY_MAX }
      const first = await this.#http.request(request, limits)
      // `stale`: the server had already closed the kept-alive connection, so the request is sent once more.
      const answer = first.kind === 'failed' && first.stale ? await this.#http.request(request, limits) : first
      if (answer.kind === 'failed') throw new Error(answer.reason)
      // The token is masked, because the cluster's status quotes the body. A token of fewer than 8 characters is not, because it could match ordinary
      // text.
      return readTeamAnswer(answer.status, token.length < 8 ? answer.body : answer.body.replaceAll(token, '***'))
    } catch (error) {
      return { kind: 'failed', reason: errorText(error) }
    }
  }

  /** @returns an empty string if there is no such Secret */
  async #readToken(): Promise<string> {
    const { api, settings } = this.#deps
    // The setting is `name` or `namespace/name`.
    const [name = '', namespace = settings.operator_namespace] = settings.oauth_token_secret_name
      .split('/')
      .toReversed()
    const data = await readData({ api, namespace, budget: this.#budget() }, 'Secret', name)
    const token = data[TOKEN_KEY]?.trim() ?? ''
    if (Object.keys(data).length > 0 && !/^[!-~]+$/.test(token))
      throw new Error(`Secret ${namespace}/${name}: expected a token in ${TOKEN_KEY}`)
    return token
  }
}

/** Caches results by key, including those that are still pending. */
class ExpiringCache<T> {
  readonly #clock: ReconcileScope['clock']
  readonly #entries = new Map<string, { readonly at: Instant; readonly value: Promise<T> }>()

  constructor(clock: ReconcileScope['clock']) {
    this.#clock = clock
  }

  get(key: string, find: () => Promise<T>): Promise<T> {
    const now = this.#clock.now()
    // The map is in the order of insertion, so the expired entries come first.
    for (const [old, { at }] of this.#entries) {
      if (elapsedMs(at, now) < TEAMS_VALID_MS) break
      this.#entries.delete(old)
    }
    const entry = this.#entries.get(key) ?? { at: now, value: find() }
    this.#entries.set(key, entry)
    return entry.value
  }

  clear(): void {
    this.#entries.clear()
  }
}
