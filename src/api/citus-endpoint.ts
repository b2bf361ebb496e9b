import { parseWorkerEvent } from '../cluster/keys/worker-event.ts'
import { badRequest } from './actions.ts'
import { parseBody } from './body.ts'
import { type Handler, within } from './call.ts'
import { text } from './response.ts'

/**
 * `POST /citus`: the leader of a worker group tells what happens to it. `before_demote` is answered when queries to the group wait.
 * Who does not lead the coordinator has nothing to do with it, and says so by the same answer (spec rest-api.md 16).
 */
export const workerEvent: Handler = async (request, call) => {
  const body = parseBody(request.body, 'required')
  if (body.kind === 'bad') return badRequest(call, body)
  const event = parseWorkerEvent(body.object)
  if (typeof event === 'string') return text(400, event)
  const { coordinator } = call.control
  if (coordinator) {
    const limitMs = Math.max(event.timeoutMs, call.status.settings.retryTimeoutMs)
    await within(call, limitMs, (budget) => coordinator.receive(event, budget))
  }
  return text(200, 'OK')
}
