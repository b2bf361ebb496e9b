import * as v from 'valibot'
import { joinHostPort } from '../cluster/text/host-port.ts'
import { type Json, parseJson } from '../cluster/text/json.ts'
import { goodItems, object, read } from '../cluster/text/schema.ts'
import { elapsedMs, type Instant, LONG_AGO } from '../cluster/time.ts'
import { createHttpClient, type HttpClient } from '../http/client.ts'
import type { Access } from '../http/gateway.ts'
import type { Budget, Clock } from '../ports/clock.ts'
import type { Log } from '../ports/log.ts'
import type { ApiServer } from './credentials.ts'

interface Deps {
  readonly clock: Clock
  readonly log: Log
  readonly userAgent: string
  /** Reads the address and the credentials of the API server, or returns why that failed. */
  readonly read: () => ApiServer | string
  /** If this is set, requests go to the API servers directly and not through their Service. */
  readonly bypass: boolean
  readonly closing: AbortSignal
}

/** The kubelet replaces a token after four fifths of its lifetime, which leaves minutes to read the new one. */
const READ_AGAIN_MS = 60_000
const OLD_CLIENT_GRACE_MS = 60_000

/** Provides the addresses and credentials of the Kubernetes API, and reads both again periodically. */
export class Connection {
  readonly #deps: Deps
  #server: ApiServer | null = null
  #http: HttpClient | null = null
  #readAt: Instant = LONG_AGO
  /** The addresses of the API servers behind the Service, for `bypass_api_service`. */
  #directUrls: readonly string[] = []
  #bypass: boolean

  constructor(deps: Deps) {
    this.#deps = deps
    this.#bypass = deps.bypass
  }

  /** @returns the access, or a text that says why there is none */
  async access(budget: Budget): Promise<Access | string> {
    const { clock, log } = this.#deps
    if (elapsedMs(this.#readAt, clock.now()) >= READ_AGAIN_MS) {
      const server = this.#deps.read()
      if (typeof server !== 'string') this.#useServer(server)
      else if (this.#server === null) return server
      else log.warning(`Credentials for Kubernetes cannot be read again, those from before stay: ${server}`)
      this.#readAt = clock.now()
      if (this.#bypass) await this.#findServers(budget)
    }
    if (!this.#server || !this.#http) return 'no API server is known'
    const endpoints = this.#directUrls.length > 0 ? this.#directUrls : [this.#server.url]
    const { authorization } = this.#server
    return { endpoints, http: this.#http, headers: authorization === null ? {} : { authorization }, query: {} }
  }

  /** Makes the next request read the addresses and credentials again. Callers use it when credentials were refused or a server is gone. */
  invalidateCredentials(): void {
    this.#readAt = LONG_AGO
  }

  close(): void {
    this.#http?.close()
  }

  #useServer(server: ApiServer): void {
    const hasSameTls = this.#server !== null && JSON.stringify(this.#server.tls) === JSON.stringify(server.tls)
    this.#server = server
    if (hasSameTls) return
    const { clock, userAgent, closing } = this.#deps
    const before = this.#http
    // If API servers are called by their addresses, their certificate chain is verified but the host name is not.
    const name = this.#bypass ? { checkServerIdentity: () => undefined } : {}
    const tls = () => ({ kind: 'tls', settings: { ...server.tls, ...name } }) as const
    this.#http = createHttpClient({ tls, userAgent }, clock)
    // The old client is closed later, so that requests under way can finish.
    if (before) void clock.sleep(OLD_CLIENT_GRACE_MS, closing).then(() => before.close())
  }

  /** Looks up the API servers' addresses behind the Service `kubernetes`. A failure is harmless, because requests can also go through the Service. */
  async #findServers(budget: Budget): Promise<void> {
    if (!this.#server || !this.#http) return
    const { url, authorization } = this.#server
    const request = {
      method: 'GET',
      url: `${url}/api/v1/namespaces/default/endpoints/kubernetes`,
      headers: authorization === null ? {} : { authorization },
    } as const
    const response = await this.#http.request(request, budget)
    if (response.kind === 'failed') return
    if (response.status === 403) {
      this.#bypass = false
      // This is logged as info and not as a warning, because the container image sets `bypass_api_service` by default and the Service works as
      // well.
      this.#deps.log.info(
        'kubernetes.bypass_api_service is ignored: the service account may not get the Endpoints kubernetes in default',
      )
    }
    if (response.status === 200) this.#directUrls = serversIn(parseJson(response.body))
  }
}

const PORTS = goodItems(object({ name: v.string(), port: v.number() }))
const ENDPOINTS = object({
  subsets: goodItems(object({ ports: PORTS, addresses: goodItems(object({ ip: v.string() })) })),
})

/** Returns the URL of each API server in the Endpoints object of the Service `kubernetes`. */
function serversIn(document: Json | undefined): readonly string[] {
  return (read(ENDPOINTS, document)?.subsets ?? []).flatMap(({ ports, addresses }) => {
    const port = ports.find(({ name }) => name === 'https')?.port
    return port === undefined ? [] : addresses.map(({ ip }) => `https://${joinHostPort(ip, String(port))}`)
  })
}
