// The dashboard's page talks only to the member that served it. That member forwards the page's requests for other members. Before an action it
// checks which member really answers at the address, so that a wrong `connect_address` cannot direct the action at another server.

import { addressRemedy, whyFromWrongMember } from '../../cluster/reports/answerer.ts'
import { hostOf } from '../../cluster/text/host-port.ts'
import { parseJson } from '../../cluster/text/json.ts'
import type { MemberRequest } from '../../ports/insight.ts'
import { type ReadingCall, withDetachedBudget } from '../call.ts'
import { type ApiResponse, jsonText, text } from '../response.ts'

/** The timeout for checking which member answers at an address. A member answers within this time even if its PostgreSQL hangs. */
const NAME_MS = 5_000

/** Forwards a request to the member of that name, with the credentials that members use among themselves. */
export async function forwardRequest(
  call: ReadingCall,
  member: string,
  request: MemberRequest,
  limitMs: number,
): Promise<ApiResponse> {
  const address = memberUrls(call).find(({ name }) => name === member)
  if (!address) return text(404, 'there is no such member')
  const { apiUrl } = address
  const wrong = request.method === 'GET' ? null : await wrongMemberAt(call, member, apiUrl)
  if (wrong !== null) return text(504, `${member} does not answer: ${wrong}. ${addressRemedy(member)}`)
  const reply = await withDetachedBudget(call, limitMs, (budget) => call.control.insight.ask(apiUrl, request, budget))
  if (reply.kind === 'silent') return text(504, `${member} does not answer: ${reply.reason}`)
  return request.method === 'GET' && reply.status === 200
    ? jsonText(reply.status, reply.body)
    : text(reply.status, reply.body)
}

async function wrongMemberAt(call: ReadingCall, member: string, apiUrl: string): Promise<string | null> {
  const request = { method: 'GET', endpoint: 'patroni' } as const
  const reply = await withDetachedBudget(call, NAME_MS, (budget) => call.control.insight.ask(apiUrl, request, budget))
  return reply.kind === 'answered' ? whyFromWrongMember(member, parseJson(reply.body)) : null
}

export function memberUrls({ control }: ReadingCall): readonly { readonly name: string; readonly apiUrl: string }[] {
  const members = control.insight.view()?.members ?? []
  return members.flatMap(({ name, data }) =>
    data.apiUrl !== null && hostOf(data.apiUrl) !== null ? [{ name, apiUrl: data.apiUrl }] : [],
  )
}
