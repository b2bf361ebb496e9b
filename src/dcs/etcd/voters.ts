/**
 * Finds the voting servers of an etcd cluster and asks each for a sign of life. That shows whether the DCS would keep its majority if a member's host
 * were lost.
 */
import { hostOf } from '../../cluster/text/host-port.ts'
import { isObject, type Json } from '../../cluster/text/json.ts'
import { shortenBudget, timeLeftMs } from '../../http/budget.ts'
import type { HttpClient } from '../../http/client.ts'
import type { Budget, Clock } from '../../ports/clock.ts'
import type { Voter, Voters } from '../tree/store.ts'
import { clientUrls } from './bootstrap.ts'

/** etcd advises at most seven voters, so a much longer list is not believed. */
const VOTERS_MAX = 32

export interface ListedVoter {
  /** A server that was added but has never started has no client URL. It counts for the majority all the same. */
  readonly urls: readonly string[]
  readonly peerUrls: readonly string[]
}

/**
 * Reads the voters from etcd's member list, which came from the URL `listedBy`.
 * @returns `null` if the list does not tell the servers apart. A gRPC proxy lists itself, without a peer URL, and servers may all advertise the
 * address of one load balancer.
 */
export function readVoters(members: Json | undefined, listedBy: string): readonly ListedVoter[] | null {
  if (!Array.isArray(members) || members.length === 0 || members.length > VOTERS_MAX) return null
  const listed = members.filter(isObject).filter((member) => !member['isLearner'])
  const all = listed.flatMap((member) => clientUrls(member['clientURLs']))
  // A URL must belong to one server alone, and must use TLS if the list came over TLS.
  const isUsable = (url: string): boolean =>
    all.indexOf(url) === all.lastIndexOf(url) && (url.startsWith('https:') || !listedBy.startsWith('https:'))
  const voters = listed.flatMap((member) => {
    const [advertised, peerUrls] = [clientUrls(member['clientURLs']), clientUrls(member['peerURLs'])]
    const urls = advertised.filter(isUsable)
    return peerUrls.length === 0 || (urls.length === 0 && advertised.length > 0) ? [] : [{ urls, peerUrls }]
  })
  return voters.length === listed.length && voters.length > 0 ? voters : null
}

interface Deps {
  readonly http: HttpClient
  readonly clock: Clock
  readonly endpoints: () => readonly string[]
  /** Asks the server in use for its member list, and falls back on the last one. */
  readonly list: (budget: Budget) => Promise<readonly ListedVoter[] | null>
}

/** Asks each voter for `/version`, which needs no login and no Raft round, and which etcd does not log, unlike a failing `/health`. */
export function etcdVoters({ http, clock, endpoints, list }: Deps): Voters {
  async function requireAnswer(url: string, budget: Budget): Promise<void> {
    for (;;) {
      const answer = await http.request({ method: 'GET', url: `${url}/version` }, budget)
      if (answer.kind === 'response' && answer.status < 500) return
      // Only a `stale` failure is retried: the server had closed the idle connection, which does not show that it is down.
      if (answer.kind === 'response' || !answer.stale) throw new Error('no answer')
    }
  }

  async function ask({ urls, peerUrls }: ListedVoter, budget: Budget): Promise<Voter> {
    const all = [...urls, ...peerUrls]
    const isUp = await Promise.any(urls.map((url) => requireAnswer(url, budget))).then(
      () => true,
      () => false,
    )
    return { address: new URL(all[0] ?? '').host, hosts: hostsIn(all), isUp }
  }

  return {
    hosts: () => hostsIn(endpoints()),
    async ask(budget) {
      // The list gets a third of the time, so that the rest is left for asking the voters.
      const voters = await list(shortenBudget(clock, budget, timeLeftMs(clock, budget) / 3))
      return voters && Promise.all(voters.map((voter) => ask(voter, budget)))
    },
  }
}

function hostsIn(urls: readonly string[]): readonly string[] {
  return [...new Set(urls.flatMap((url) => hostOf(url) ?? []))]
}
