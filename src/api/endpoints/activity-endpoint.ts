import { isObject, parseJson } from '../../cluster/text/json.ts'
import type { Session } from '../../ports/activity.ts'
import type { ReadingCall, ReadingHandler } from '../call.ts'
import { forwardRequest } from '../dashboard/forward.ts'
import { type ApiResponse, jsonText, text } from '../response.ts'

const LIMIT_MS = 3_000

/**
 * `GET /activity` shows what a host and its PostgreSQL are busy with, and `?member=` forwards to another member. Query texts contain
 * application data, so they are left out unless the API requires a password or a certificate.
 */
export const activity: ReadingHandler = async (request, call) => {
  const member = request.query.get('member')
  if (member !== undefined && member !== call.status.name) return forwardToMember(call, member)
  const found = await call.control.insight.activity()
  const isAuthenticated = call.access === 'guarded'
  const redacted = (session: Session): Session => (isAuthenticated ? session : { ...session, query: null })
  const sessions = found.sessions && { ...found.sessions, sessions: found.sessions.sessions.map(redacted) }
  return jsonText(200, JSON.stringify({ ...found, sessions, member: call.status.name, access: call.access }))
}

/** Forwards the request. A member without authentication must not fetch for its clients what another member shows only with credentials. */
async function forwardToMember(call: ReadingCall, member: string): Promise<ApiResponse> {
  const request = { method: 'GET', endpoint: 'activity' } as const
  if (call.access === 'guarded') return forwardRequest(call, member, { ...request, needsCredentials: true }, LIMIT_MS)
  const answer = await forwardRequest(call, member, request, LIMIT_MS)
  // This member's client certificate goes with every request, and the other member may have accepted it as a credential. So an answer in which the
  // other member says that it requires credentials (`access` is `guarded`) is withheld even if its status is 200.
  const document = parseJson(String(answer.body))
  const isGuarded = answer.status === 401 || (isObject(document) && document['access'] === 'guarded')
  return isGuarded
    ? text(403, `${member} asks for credentials, and this member does not: open the page of ${member}`)
    : answer
}
