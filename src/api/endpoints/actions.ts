import { memberNamed } from '../../cluster/keys/view.ts'
import { hostOf } from '../../cluster/text/host-port.ts'
import type { JsonObject } from '../../cluster/text/json.ts'
import { isTruthy, parseBool, textForm } from '../../cluster/text/values.ts'
import { strangerRefusal } from '../access/refusals.ts'
import { rememberedMembers } from '../access/remembered.ts'
import { parseBody } from '../body.ts'
import { type Call, type Handler, withDetachedBudget } from '../call.ts'
import type { ApiRequest } from '../request.ts'
import { type ApiResponse, errorPage, text } from '../response.ts'
import { checkRestart } from './restart-request.ts'

/* The endpoints that make this member act. `withDetachedBudget` gives the work a deadline, and lets it go on if the client disconnects. */

/**
 * A restart takes as long as PostgreSQL needs to stop and start. This limit only keeps the request from waiting for ever if the agent never
 * reports the outcome.
 */
const RESTART_LIMIT_MS = 24 * 3_600_000
/** This leaves time for a long action that `force` cancels to end. */
const REINITIALIZE_LIMIT_MS = 60_000
/** This leaves time for the running cycle to end, and for one read and one write in the DCS. */
const BOOTSTRAP_LIMIT_MS = 60_000
/** The statements wait for no standby, so only a lock on the role can hold them up. */
const PASSWORD_LIMIT_MS = 8000

export const reload: Handler = (_request, { control }) => {
  control.reload()
  return text(202, 'reload scheduled')
}

/** Patroni has `POST /sigterm` as a test aid. Here it gives the same answer, but stops nothing (spec rest-api.md 17). */
export const sigterm: Handler = () => text(202, 'shutdown scheduled')

/** `POST /restart` restarts PostgreSQL at once, or schedules a restart (spec rest-api.md 11.1). */
export const restart: Handler = async (request, call) => {
  const body = parseBody(request.body, 'optional')
  if (body.kind === 'bad') return badRequest(call, body)
  const { control, status } = call
  if (status.settings.paused && 'schedule' in body.object)
    return text(500, "Can't schedule restart in the paused state")
  const checked = checkRestart(body.object, call.clock.wallMs())
  if (checked.kind === 'refused') return text(checked.status, checked.text)
  const { schedule, raw } = checked
  if (schedule !== null) {
    const answer = await control.scheduleRestart({ ...checked.request, schedule, raw })
    return answer.ok ? text(202, 'Restart scheduled') : text(409, 'Another restart is already scheduled')
  }
  const answer = await withDetachedBudget(call, RESTART_LIMIT_MS, (budget) => control.restart(checked.request, budget))
  return text(answer.ok ? 200 : 503, answer.text)
}

export const cancelRestart: Handler = async (_request, { control }) =>
  (await control.deleteScheduledRestart())
    ? text(200, 'scheduled restart deleted')
    : text(404, 'no restarts are scheduled')

/** `POST /reinitialize` starts a new copy in the background (spec rest-api.md 12). */
export const reinitialize: Handler = async (request, call) => {
  const body = parseBody(request.body, 'optional')
  if (body.kind === 'bad') return badRequest(call, body)
  const force = parseBool(body.object['force']) ?? false
  const fromLeader = parseBool(body.object['from_leader']) ?? false
  const allowSlotLoss = parseBool(body.object['allow_slot_loss'])
  const consent = typeof allowSlotLoss === 'boolean' ? { allowSlotLoss } : {}
  const answer = await withDetachedBudget(call, REINITIALIZE_LIMIT_MS, (budget) =>
    call.control.reinitialize({ force, fromLeader, ...consent }, budget),
  )
  return text(answer.ok ? 200 : 503, answer.text)
}

/** `POST /bootstrap` starts the bootstrap in the background. */
export const bootstrap: Handler = async (_request, call) => {
  const answer = await withDetachedBudget(call, BOOTSTRAP_LIMIT_MS, (budget) => call.control.bootstrap(budget))
  return text(answer.ok ? 200 : 503, answer.text)
}

/**
 * `POST /superuser-password` gives the superuser the password of this member's configuration, for data that came with another one. It takes no
 * password from the client. An open REST API refuses it, because any client could then bring back a password that a DBA has replaced.
 */
export const setSuperuserPassword: Handler = async (_request, call) => {
  const { access, control, status } = call
  if (access === 'open') return text(503, 'the REST API demands no password and no certificate')
  if (!status.holdsLock) return text(503, 'this member is not the leader')
  if (status.settings.paused) return text(503, 'the cluster is paused')
  const failure = await withDetachedBudget(call, PASSWORD_LIMIT_MS, ({ signal }) =>
    control.setSuperuserPassword(signal),
  )
  return failure === null ? text(200, 'the superuser has the configured password') : text(503, failure)
}

/** With `POST /failsafe`, a primary that has lost the DCS asks this member whether it may stay the primary (spec rest-api.md 15). */
export const grantFailsafe: Handler = async (request, call) => {
  const { control, status } = call
  if (!status.settings.failsafeMode) return errorPage(502)
  const body = parseBody(request.body, 'required')
  if (body.kind === 'bad') return badRequest(call, body)
  const missing = ['name', 'conn_url', 'api_url'].filter(
    (key) => typeof body.object[key] !== 'string' || !isTruthy(body.object[key]),
  )
  if (missing.length > 0) return text(400, `missing in the body: ${missing.join(', ')}`)
  const isStranger = await call.caller.isStranger()
  const message = isStranger === false ? body.object : await confirmedFailsafe(body.object, call, isStranger)
  if (!message) return strangerRefusal(call.caller.address)
  const answer = control.receiveFailsafe(message)
  // The header `lsn` tells the primary this member's WAL position.
  return text(answer.status, answer.body, answer.lsn === null ? [] : [['lsn', String(answer.lsn)]])
}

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
export const endFailsafe: Handler = (request: ApiRequest, call: Call): ApiResponse => {
  const body = parseBody(request.body, 'required')
  if (body.kind === 'bad') return badRequest(call, body)
  const { name, outage } = body.object
  if (typeof name !== 'string' || typeof outage !== 'number')
    return text(400, 'expected in the body: name, a string, and outage, a number')
  return call.control.receiveFailsafeRelease({ name, outage })
    ? text(200, 'Released')
    : text(409, 'Another promise holds')
}

export function badRequest(call: Call, { status, because }: { status: number; because: string }): ApiResponse {
  call.log.info(`Bad request: ${because}`)
  return errorPage(status)
}
