/**
 * Finds the voting servers of an etcd cluster and whether each takes part in it. That shows whether the DCS would keep its majority if a member's host
 * were lost.
 */
import { hostOf } from '../../cluster/text/host-port.ts'
import { shortenBudget, timeLeftMs } from '../../http/budget.ts'
import type { HttpClient } from '../../http/client.ts'
import type { Budget, Clock } from '../../ports/clock.ts'
import type { Voter, Voters } from '../tree/store.ts'
import { type EtcdMember } from './members.ts'

/** etcd advises at most seven voters, so a much longer list is not believed. */
const VOTERS_MAX = 32

export interface ListedVoter {
  /** In hexadecimal, as etcd's metrics spell it. */
  readonly id: string
  /** A server that was added but has never started has no client URL. It counts for the majority all the same. */
  readonly urls: readonly string[]
  readonly peerUrls: readonly string[]
}

/**
 * Reads the voters from etcd's member list, which came from the URL `listedBy`.
 * @returns `null` if the list does not tell the servers apart. A gRPC proxy lists itself, without a peer URL, and servers may all advertise the
 * address of one load balancer.
 */
export function readVoters(members: readonly EtcdMember[], listedBy: string): readonly ListedVoter[] | null {
  if (members.length > VOTERS_MAX) return null
  const listed = members.filter(({ isLearner }) => !isLearner)
  const all = listed.flatMap(({ clientURLs }) => clientURLs)
  // A URL must belong to one server alone, and must use TLS if the list came over TLS.
  const isUsable = (url: string): boolean =>
    all.indexOf(url) === all.lastIndexOf(url) && (url.startsWith('https:') || !listedBy.startsWith('https:'))
  const voters = listed.flatMap(({ ID, id, clientURLs, peerURLs }) => {
    const urls = clientURLs.filter(isUsable)
    if (peerURLs.length === 0 || (urls.length === 0 && clientURLs.length > 0)) return []
    return [{ id: ID === null ? id : BigInt(ID).toString(16), urls, peerUrls: peerURLs }]
  })
  return voters.length === listed.length && voters.length > 0 ? voters : null
}

/** What the server at `url` says about itself. `id` is `null` if the answer has no metrics, as behind a proxy that hides them. */
export interface ServerReport {
  readonly url: string
  readonly id: string | null
  readonly hasLeader: boolean
  readonly isLeader: boolean
  /** How many bytes it has received from each other server. */
  readonly received: ReadonlyMap<string, number>
}

export function readReport(url: string, metrics: string): ServerReport {
  const counters = metrics.matchAll(/^etcd_network_peer_received_bytes_total\{From="(\w+)"\} (\S+)$/gm)
  return {
    url,
    id: /^etcd_server_id\{server_id="(\w+)"\} 1$/m.exec(metrics)?.[1] ?? null,
    hasLeader: /^etcd_server_has_leader 1$/m.test(metrics),
    isLeader: /^etcd_server_is_leader 1$/m.test(metrics),
    received: new Map([...counters].map(([, from = '', bytes]) => [from, Number(bytes)])),
  }
}

/**
 * Whether each voter takes part in the cluster; `null`: unknown. etcd votes over its peer URLs, and a firewall may close a client URL to this host. So
 * silence proves nothing. A silent voter is up if another server has received something from it between two readings, and down if the leader has
 * heard from others but not from it. etcd's own gauge of active peers would not do: it can count a lost host for minutes.
 * @param later the second reading, which is needed only if a voter is unknown without it
 */
export function votersUp(
  voters: readonly ListedVoter[],
  first: readonly ServerReport[],
  later: readonly ServerReport[],
): readonly (boolean | null)[] {
  const isListed = (id: string | null): boolean => voters.some((voter) => voter.id === id)
  const hearings = later.flatMap(({ id, isLeader, received }) => {
    const before = first.find((report) => report.id === id)
    const from = [...received].flatMap(([peer, bytes]) =>
      isListed(peer) && bytes > (before?.received.get(peer) ?? 0) ? [peer] : [],
    )
    return before && isListed(id) && from.length > 0 ? [{ from, isLeader: isLeader && before.isLeader }] : []
  })
  const isLed = first.some(({ id, isLeader }) => isLeader && isListed(id))
  return voters.map((voter) => {
    const own = first.find(({ id, url }) => (id === null ? voter.urls.includes(url) : id === voter.id))
    // A server that lacks the leader which the others have is cut off from them.
    if (own) return own.id === null || own.hasLeader || !isLed
    if (hearings.some(({ from }) => from.includes(voter.id))) return true
    return hearings.some(({ isLeader }) => isLeader) ? false : null
  })
}

interface Deps {
  readonly http: HttpClient
  readonly clock: Clock
  readonly endpoints: () => readonly string[]
  /** Asks the server in use for its member list, and falls back on the last one. */
  readonly list: (budget: Budget) => Promise<readonly ListedVoter[] | null>
}

/** Asks each server for `/metrics`, which needs no login and no Raft round, and which etcd does not log, unlike a failing `/health`. */
export function etcdVoters({ http, clock, endpoints, list }: Deps): Voters {
  async function reportOf(url: string, budget: Budget): Promise<readonly ServerReport[]> {
    for (;;) {
      const answer = await http.request({ method: 'GET', url: `${url}/metrics` }, budget)
      if (answer.kind === 'response') return answer.status < 500 ? [readReport(url, answer.body)] : []
      // Only a `stale` failure is retried: the server had closed the idle connection.
      if (!answer.stale) return []
    }
  }

  return {
    async ask(budget) {
      // The list gets a third of the time, so that the rest is left for asking the voters.
      const voters = await list(shortenBudget(clock, budget, timeLeftMs(clock, budget) / 3))
      if (!voters) return null
      const read = async (urls: readonly string[], within: Budget): Promise<readonly ServerReport[]> =>
        (await Promise.all([...new Set(urls)].map((url) => reportOf(url, within)))).flat()
      const firstBudget = shortenBudget(clock, budget, (2 * timeLeftMs(clock, budget)) / 3)
      const first = await read([...endpoints(), ...voters.flatMap(({ urls }) => urls)], firstBudget)
      let states = votersUp(voters, first, [])
      if (states.includes(null)) {
        // A refused connection ends the first reading at once, and the leader's heartbeats need time to show.
        await clock.sleep(timeLeftMs(clock, firstBudget), budget.signal)
        const answering = first.map(({ url }) => url)
        states = votersUp(voters, first, await read(answering, budget))
      }
      return voters.map(({ urls, peerUrls }, at): Voter => {
        const all = [...urls, ...peerUrls]
        return { address: new URL(all[0] ?? '').host, hosts: hostsIn(all), isUp: states[at] ?? null }
      })
    },
  }
}

function hostsIn(urls: readonly string[]): readonly string[] {
  return [...new Set(urls.flatMap((url) => hostOf(url) ?? []))]
}
