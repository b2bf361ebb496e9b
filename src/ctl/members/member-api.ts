import { addressRemedy, whyFromWrongMember } from '../../cluster/reports/answerer.ts'
import { printJson, sectionOf } from '../../cluster/text/json.ts'
import { inOneLine } from '../../cluster/text/values.ts'
import { later } from '../../cluster/time.ts'
import { createHttpClient, type HttpClient, type HttpLimits, type HttpRequest } from '../../http/client.ts'
import { measureRoundTrips } from '../../http/round-trips.ts'
import { loadTls, type TlsOutcome } from '../../http/tls.ts'
import type { Clock } from '../../ports/clock.ts'
import type { RestAccess } from '../configuration/configuration.ts'
import type { Addressee, MemberAnswer, MemberApi, MemberCall } from '../session.ts'
import { documentOf } from './calls.ts'

const CONNECT_MS = 5000
/** The time limit for asking an agent for its member name. An agent answers within this time even if its PostgreSQL hangs. */
const NAME_CHECK_MS = 10_000
/** A request that never reached the server may be sent again. One that did is repeated only if its method is idempotent. */
const TRIES = 3
const IDEMPOTENT: readonly MemberCall['method'][] = ['GET', 'DELETE']
const REDIRECTS = [301, 302, 303, 307, 308]

/** The HTTP client with which `matriarchctl` calls the REST API of members, with retries and redirects (spec ctl.md 2.6). */
export function httpMemberApi(access: RestAccess, clock: Clock, version: string, signal: AbortSignal): MemberApi {
  let client: HttpClient | null = null
  let credentials: RestAccess['credentials'] = null
  const httpClient = (): HttpClient => {
    const keyPassword = access.certfile === null ? null : access.keyfilePassword
    client ??= createHttpClient(
      {
        tls: () => tlsFor(access, keyPassword),
        get credentials() {
          return credentials
        },
        userAgent: `Patroni/${version} Matriarch/${version} Node/${process.versions.node}`,
      },
      clock,
    )
    return client
  }
  return {
    roundTrips: (members) => measureRoundTrips(members, clock, signal),
    call: async (apiUrl, call) => {
      const url = endpointUrl(apiUrl, call.endpoint)
      if (url === null) return { kind: 'not sent', reason: `${apiUrl} is not the address of a REST server` }
      credentials =
        call.method !== 'GET' || call.needsCredentials
          ? access.credentials
          : (credentials ?? readableCredentials(access))
      const request = {
        method: call.method,
        url,
        ...(call.body ? { body: printJson(call.body) } : {}),
        // Without credentials a member hides the details of its problems.
        needsCredentials: true,
      } as const
      // A request that only one member may get is preceded by a check of who answers at this address.
      if (call.only !== undefined) {
        const limits = {
          deadline: later(clock.now(), Math.min(NAME_CHECK_MS, call.limitMs)),
          connectMs: CONNECT_MS,
          signal,
        }
        const status = await send(httpClient(), { method: 'GET', url: new URL('/patroni', url) }, limits)
        if (status.kind === 'not sent') return status
        const wrong = wrongAddressee(call.only, status)
        if (wrong !== null) return { kind: 'not sent', reason: `${wrong}. ${addressRemedy(call.only.name)}` }
      }
      const deadline = later(clock.now(), call.limitMs)
      return send(httpClient(), request, { deadline, connectMs: CONNECT_MS, signal })
    },
  }
}

/** An open route still answers while the password's file cannot be read. */
function readableCredentials(access: RestAccess): RestAccess['credentials'] {
  try {
    return access.credentials
  } catch {
    return null
  }
}

/**
 * Keeps a restart, reload or reinitialization from reaching the wrong member through a wrong REST address. Returns why the agent that sent `status`
 * may not be the intended one, or `null`. An agent that gave no status is accepted, because a member that hangs may need the very request that
 * follows. The exception is an address that is already suspected of leading to another member (`mustConfirmName`).
 */
function wrongAddressee({ name, cluster, mustConfirmName }: Addressee, status: MemberAnswer): string | null {
  const document = documentOf(status) ?? {}
  const { name: reportedName, scope } = sectionOf(document, 'patroni')
  // The cluster name on the command line may include a part of the namespace, or a Citus group.
  if (cluster && typeof scope === 'string' && !scope.split('/').some((part) => cluster.split('/').includes(part)))
    return `the REST address of ${name} leads to a member of the cluster ${inOneLine(scope, 100)}`
  if (mustConfirmName && typeof reportedName !== 'string')
    return `the REST address of ${name} may lead to another member, and the agent there does not tell its name`
  return whyFromWrongMember(name, document)
}

/** Replaces the path of the member's address with the endpoint. */
function endpointUrl(apiUrl: string, endpoint: string | null): URL | null {
  if (!URL.canParse(apiUrl)) return null
  const url = new URL(apiUrl)
  if (url.protocol !== 'http:' && url.protocol !== 'https:') return null
  return endpoint === null ? url : new URL(`/${endpoint}`, url)
}

/**
 * Chooses how the server's certificate is verified: `full` checks its chain and its name, and `chain` only the chain. With the router's configuration
 * file (`asRouter`) the name is never checked. Otherwise, a client certificate has the chain verified even with `--insecure` (spec ctl.md 2.6).
 */
function tlsFor({ certfile, keyfile, cacert, insecure, asRouter }: RestAccess, keyPassword: string | null): TlsOutcome {
  const files = { cacert, cert: certfile, key: keyfile, keyPassword }
  if (asRouter) return loadTls(files, insecure ? 'none' : 'chain')
  return loadTls(files, !insecure ? 'full' : certfile === null ? 'none' : 'chain')
}

/** Sends a request, with retries and redirects. A failure is `unknown` if the last attempt may have reached the server, and otherwise `not sent`. */
async function send(
  client: HttpClient,
  request: HttpRequest & { readonly url: URL },
  limits: HttpLimits,
): Promise<MemberAnswer> {
  let url = request.url
  const method = request.method as MemberCall['method']
  for (let tries = 1; ; tries += 1) {
    const outcome = await client.request({ ...request, url }, limits)
    if (outcome.kind === 'response') {
      const target = REDIRECTS.includes(outcome.status) ? redirected(outcome.headers['location'], url) : null
      if (target !== null && tries <= TRIES) {
        url = target
        continue
      }
      return { kind: 'answered', status: outcome.status, body: outcome.body }
    }
    const mayRepeat = !outcome.sent || IDEMPOTENT.includes(method)
    const isOver = limits.signal.aborted || outcome.timedOut
    if (tries >= TRIES || !mayRepeat || isOver) {
      const where = `${url.protocol}//${url.host}`
      return { kind: outcome.sent ? 'unknown' : 'not sent', reason: `${where}: ${outcome.reason}` }
    }
  }
}

/** Follows a redirect only on the same host, because the request carries credentials. */
function redirected(location: string | undefined, from: URL): URL | null {
  if (location === undefined || !URL.canParse(location, from.href)) return null
  const target = new URL(location, from)
  return target.hostname === from.hostname ? target : null
}
