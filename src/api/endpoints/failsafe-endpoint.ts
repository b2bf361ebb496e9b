import { memberNamed } from '../../cluster/keys/view.ts'
import { hostOf } from '../../cluster/text/host-port.ts'
import type { JsonObject } from '../../cluster/text/json.ts'
import { isTruthy, textForm } from '../../cluster/text/values.ts'
import { rememberedMembers, strangerRefusal } from '../access/members.ts'
import { withBody } from '../body.ts'
import { type Call, type Handler, withDetachedBudget } from '../call.ts'
import { errorPage, text } from '../response.ts'

/** With `POST /failsafe`, a primary that has lost the DCS asks this member whether it may stay the primary (spec rest-api.md 15). */
export const grantFailsafe: Handler = (request, call) =>
  call.status.settings.failsafeMode ? considerFailsafe(request, call) : errorPage(502)

const considerFailsafe = withBody('required', async (body, call) => {
  const missing = ['name', 'conn_url', 'api_url'].filter((key) => typeof body[key] !== 'string' || !isTruthy(body[key]))
  if (missing.length > 0) return text(400, `missing in the body: ${missing.join(', ')}`)
  const isStranger = await call.caller.isStranger()
  const message = isStranger === false ? body : await confirmedFailsafe(body, call, isStranger)
  if (!message) return strangerRefusal(call.caller.address)
  const answer = call.control.receiveFailsafe(message)
  // The header `lsn` tells the primary this member's WAL position.
  return text(answer.status, answer.body, answer.lsn === null ? [] : [['lsn', String(answer.lsn)]])
})

/** The primary waits 2 s for a consent. */
const CONFIRM_LIMIT_MS = 1_500

/**
 * A primary behind NAT calls from no known address, and a refusal would stop it. So its request counts if the member
 * that it names says that it leads. If this agent cannot tell the members' addresses, it consents without that proof.
 * @returns the request without what a forger could abuse: the slots' positions, and the address to stream from
 */
async function confirmedFailsafe(message: JsonObject, call: Call, isStranger: true | null): Promise<JsonObject | null> {
  const { slots: _slots, ...claim } = message
  const [name = '', apiUrl = '', connUrl = ''] = ['name', 'api_url', 'conn_url'].map((key) =>
    textForm(claim[key] ?? ''),
  )
  const { insight } = call.control
  const members = rememberedMembers(call.control)
  if (members.length > 0 && !members.some((member) => member[0] === name && member[1] === apiUrl)) return null
  if (!URL.canParse(connUrl) || hostOf(apiUrl) === null) return null
  if (isStranger) {
    const reply = await withDetachedBudget(call, CONFIRM_LIMIT_MS, (budget) =>
      insight.ask(apiUrl, { method: 'GET', endpoint: 'leader' }, budget),
    )
    if (reply.kind !== 'answered' || reply.status !== 200) return null
  }
  const view = insight.view()
  const onItsHost = `postgres://${new URL(apiUrl).hostname}:${new URL(connUrl).port || 5432}/postgres`
  return { ...claim, conn_url: (view && memberNamed(view, name)?.data.connUrl) ?? onItsHost }
}

/**
 * With `DELETE /failsafe`, that primary says that it has shut down. This member has promised it not to take over, and need then not wait for that
 * promise to expire. `outage` identifies the outage of the DCS for which the promise was given.
 */
export const endFailsafe = withBody('required', (body, call) => {
  const { name, outage } = body
  if (typeof name !== 'string' || typeof outage !== 'number')
    return text(400, 'expected in the body: name, a string, and outage, a number')
  return call.control.receiveFailsafeRelease({ name, outage })
    ? text(200, 'Released')
    : text(409, 'Another promise holds')
})
