import { hostOf } from '../../cluster/text/host-port.ts'
import type { MemberRequest } from '../../ports/insight.ts'
import { onItsOwn, type ReadingCall } from '../call.ts'
import { type ApiResponse, jsonText, text } from '../response.ts'

/** Forwards a request to the member of that name, with the credentials that members use among themselves. */
export async function passedOn(
  call: ReadingCall,
  member: string,
  request: MemberRequest,
  limitMs: number,
): Promise<ApiResponse> {
  const address = memberUrls(call).find(({ name }) => name === member)
  if (!address) return text(404, 'there is no such member')
  const { apiUrl } = address
  const reply = await onItsOwn(call, limitMs, (budget) => call.control.insight.ask(apiUrl, request, budget))
  if (reply.kind === 'silent') return text(504, `${member} does not answer: ${reply.reason}`)
  return request.method === 'GET' && reply.status === 200
    ? jsonText(reply.status, reply.body)
    : text(reply.status, reply.body)
}

export function memberUrls({ control }: ReadingCall): readonly { readonly name: string; readonly apiUrl: string }[] {
  const members = control.insight.view()?.members ?? []
  return members.flatMap(({ name, data }) =>
    data.apiUrl !== null && hostOf(data.apiUrl) !== null ? [{ name, apiUrl: data.apiUrl }] : [],
  )
}
