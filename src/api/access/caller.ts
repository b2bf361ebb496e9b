import type { IncomingMessage } from 'node:http'
import type { TLSSocket } from 'node:tls'
import type { MemberStatus, ReadingControl } from '../../ports/control.ts'
import type { Caller } from '../call.ts'
import { type ApiResponse, text } from '../response.ts'
import type { Route } from '../routes.ts'
import type { Service } from '../server/service.ts'
import { type Client, clientAddress } from './access.ts'
import { denial, isUnprotected, knownHosts } from './guard.ts'
import { isMembersHost, strangerRefusal } from './members.ts'
import { peerUserId } from './socket-owner.ts'
import { isFromForeignPage } from './web-page.ts'

/** Reads and the messages between members have deadlines of their own, so they wait only this long for DNS. */
const QUICK_LOOKUP_MS = 200

/** What the client of one request may do. Each answer is worked out when it is needed, so health checks pay nothing. */
export class HttpCaller implements Caller {
  readonly #message: IncomingMessage
  readonly #service: Service<ReadingControl>
  readonly #status: () => MemberStatus

  constructor(message: IncomingMessage, service: Service<ReadingControl>, status: () => MemberStatus) {
    this.#message = message
    this.#service = service
    this.#status = status
  }

  get address(): string {
    return clientAddress(this.#message.socket.remoteAddress)
  }

  /** Returns the answer that refuses this request, or `null` if the client may use the route. */
  async refusal(route: Omit<Route, 'handler'>, lookupMs?: number): Promise<ApiResponse | null> {
    const { config, allowlist, control } = this.#service
    const { headers, socket } = this.#message
    if (isFromForeignPage(headers, () => knownHosts(config, this.#status())))
      return text(403, 'this was sent by a web page of another site, which may not do it')
    const isForRouters = route.isForRouters === true
    const circumstances = {
      config,
      allowlist,
      status: this.#status,
      knownMembers: () => control.knownMembers?.(),
      isForRouters,
    }
    const client: Client = { address: this.address, hasCertificate: hasCertificate(socket as TLSSocket) }
    const refusal = await denial(
      route.guard ?? 'members-of-view',
      client,
      headers.authorization,
      circumstances,
      lookupMs,
    )
    // The dashboard asks for the password itself. With WWW-Authenticate the browser would ask, and would then send the password for every page.
    if (refusal) return headers['x-matriarch'] === undefined ? refusal : { ...refusal, headers: [] }
    if (route.admitsAnyAddress || !isUnprotected(config)) return null
    return (await isMembersHost(socket, this.#service, lookupMs)) ? null : strangerRefusal(this.address)
  }

  async mayWrite(): Promise<boolean> {
    return (await this.refusal({ guard: 'members-of-view', readsBody: false }, QUICK_LOOKUP_MS)) === null
  }

  async isStranger(): Promise<boolean | null> {
    if (!isUnprotected(this.#service.config)) return false
    const isMember = await isMembersHost(this.#message.socket, this.#service, QUICK_LOOKUP_MS)
    return isMember === null ? null : !isMember
  }

  async mayRunPrograms(): Promise<boolean> {
    if (!isUnprotected(this.#service.config)) return true
    const user = await peerUserId(this.#message.socket)
    return user === 0 || user === process.geteuid?.()
  }
}

/** The TLS library counts a resumed session without a certificate as authorized, so this also checks that there is a certificate. */
function hasCertificate(socket: TLSSocket): boolean {
  return socket.authorized && hasPeerCertificate(socket)
}

export function hasPeerCertificate(socket: TLSSocket): boolean {
  return Object.keys(socket.getPeerCertificate()).length > 0
}
