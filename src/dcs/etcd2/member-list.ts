import { parseJson } from '../../cluster/text/json.ts'
import * as s from '../../cluster/text/schema.ts'
import type { Gateway } from '../../http/gateway.ts'
import type { Budget } from '../../ports/clock.ts'
import { MemberList } from '../etcd/members.ts'
import { type ListedVoter, readVoters } from '../etcd/voters.ts'

/** Only the list of version 3 of the API marks learners, so it comes first. etcd before 3.4 lacks that path, and has no learners. */
const REQUESTS = [
  { method: 'POST', path: '/v3/cluster/member/list', body: '{}' },
  { method: 'GET', path: '/v2/members' },
] as const

/** Returns a function that asks the server in use for the voters. If that server does not answer, the function returns the last list. */
export function memberList(gateway: Gateway): (budget: Budget) => Promise<readonly ListedVoter[] | null> {
  let last: readonly ListedVoter[] | null = null
  // A request that etcd has refused is never repeated, because etcd logs each refusal.
  let refused = 0
  return async (budget) => {
    const { endpoint, access } = gateway
    for (const { path, ...request } of endpoint === '' ? [] : REQUESTS.slice(refused)) {
      const answer = await access.http.request({ ...request, url: `${endpoint}${path}` }, budget)
      if (answer.kind === 'failed' || answer.status >= 500) break
      if (answer.status === 200) {
        last = readVoters(s.readFields(MemberList, parseJson(answer.body)).members, endpoint)
        break
      }
      refused += 1
    }
    return last
  }
}
