import { parseBool } from '../../cluster/text/values.ts'
import { withBody } from '../body.ts'
import { type Handler, withDetachedBudget } from '../call.ts'
import { text } from '../response.ts'
import { checkRestart } from './restart-request.ts'

/* The endpoints that make this member act. The work goes on if the client disconnects. */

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
export const restart = withBody('optional', async (body, call) => {
  const { control, status } = call
  if (status.settings.paused && 'schedule' in body) return text(500, "Can't schedule restart in the paused state")
  const checked = checkRestart(body, call.clock.wallMs())
  if (checked.kind === 'refused') return text(checked.status, checked.text)
  const { schedule, raw } = checked
  if (schedule !== null) {
    const answer = await control.scheduleRestart({ ...checked.request, schedule, raw })
    return answer.ok ? text(202, 'Restart scheduled') : text(409, 'Another restart is already scheduled')
  }
  const answer = await withDetachedBudget(call, RESTART_LIMIT_MS, (budget) => control.restart(checked.request, budget))
  return text(answer.ok ? 200 : 503, answer.text)
})

export const cancelRestart: Handler = async (_request, { control }) =>
  (await control.deleteScheduledRestart())
    ? text(200, 'scheduled restart deleted')
    : text(404, 'no restarts are scheduled')

/** `POST /reinitialize` starts a new copy in the background (spec rest-api.md 12). */
export const reinitialize = withBody('optional', async (body, call) => {
  const force = parseBool(body['force']) ?? false
  const fromLeader = parseBool(body['from_leader']) ?? false
  const allowSlotLoss = parseBool(body['allow_slot_loss'])
  const consent = typeof allowSlotLoss === 'boolean' ? { allowSlotLoss } : {}
  const answer = await withDetachedBudget(call, REINITIALIZE_LIMIT_MS, (budget) =>
    call.control.reinitialize({ force, fromLeader, ...consent }, budget),
  )
  return text(answer.ok ? 200 : 503, answer.text)
})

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
