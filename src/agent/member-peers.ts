import { isObject } from '../cluster/text/json.ts'
import { VERSION } from '../cluster/version.ts'
import type { Config } from '../config/types.ts'
import type { HeartbeatClient } from '../http/heartbeat-client.ts'
import { RoundTrips } from '../http/round-trips.ts'
import { HttpPeers, type PeersDeps } from '../peers/peers.ts'
import { askSiteAgent } from '../peers/site-agents.ts'
import { aborted } from '../ports/clock.ts'
import type { Insight } from '../ports/insight.ts'
import type { SiteAgents } from '../ports/other-site.ts'
import type { Peers } from '../ports/peers.ts'

/** Calls the other members with the credentials and certificates that are configured now. */
export class MemberPeers implements Peers, Pick<Insight, 'ask'> {
  readonly roundTrips: RoundTrips
  #peers: HttpPeers
  readonly #deps: PeersDeps

  constructor(config: Config, deps: PeersDeps) {
    this.#deps = deps
    this.roundTrips = new RoundTrips(deps.clock)
    this.#peers = connectPeers(config, deps)
  }

  /** Closes the old connections, which ends the calls that are under way. */
  reconnect(config: Config): void {
    const old = this.#peers
    this.#peers = connectPeers(config, this.#deps)
    old.close()
  }

  readonly roundTripMs = (): number => this.roundTrips.longestMs
  readonly statuses: Peers['statuses'] = (members, budget, log) => this.#peers.statuses(members, budget, log)
  readonly askFailsafe: Peers['askFailsafe'] = (members, body, budget) => this.#peers.askFailsafe(members, body, budget)
  readonly endFailsafe: Peers['endFailsafe'] = (member, release, budget) =>
    this.#peers.endFailsafe(member, release, budget)
  readonly probe: Peers['probe'] = (member, question, budget) => this.#peers.probe(member, question, budget)
  readonly rehearse: Peers['rehearse'] = (member, upstream, budget) => this.#peers.rehearse(member, upstream, budget)
  readonly siteStatement: SiteAgents['siteStatement'] = (apiUrl, budget) => askSiteAgent(this.ask, apiUrl, budget)
  readonly isAlive: Peers['isAlive'] = (apiUrl, budget) => this.#peers.isAlive(apiUrl, budget)
  readonly ask: Insight['ask'] = (apiUrl, request, budget) => this.#peers.ask(apiUrl, request, budget)
  readonly heartbeat: HeartbeatClient['post'] = (apiUrl, body, budget) => this.#peers.heartbeat(apiUrl, body, budget)
}

/**
 * A rehearsal is a trial replication login that one member asks another to make. A member tries its own login directly, because
 * `restapi.allowlist` or `verify_client` may refuse a request to itself.
 */
export function withOwnRehearsal(peers: Peers, name: string, own: () => NonNullable<Insight['rehearsal']>): Peers {
  const rehearse: Peers['rehearse'] = async (member, upstream, budget) => {
    if (member.name !== name) return peers.rehearse(member, upstream, budget)
    return (await Promise.race([own().tryNow(upstream), aborted(budget.signal)]))?.[0] ?? null
  }
  return { ...peers, rehearse }
}

export function connectPeers({ ctl, restapi, document }: Config, deps: PeersDeps): HttpPeers {
  return new HttpPeers(
    {
      credentials: ctl.authentication ?? restapi.authentication,
      client: ctl,
      cacert: ctl.cacert ?? restapi.cafile,
      mustVerify: !ctl.insecure && isObject(document['ctl']) && Boolean(document['ctl']['cacert']),
      userAgent: `Patroni/${VERSION}`,
    },
    deps,
  )
}
