import { parseWorkerEvent } from '../../cluster/keys/worker-event.ts'
import { withBody } from '../body.ts'
import { withRequestBudget } from '../call.ts'
import { text } from '../response.ts'

/**
 * With `POST /citus`, the leader of a Citus worker group reports a demotion or promotion to the coordinator. `before_demote` is answered once queries
 * to the group are paused. A member that does not lead the coordinator ignores the event, but answers 200 too (spec rest-api.md 16).
 */
export const workerEvent = withBody('required', async (body, call) => {
  const event = parseWorkerEvent(body)
  if (typeof event === 'string') return text(400, event)
  const { coordinator } = call.control
  if (coordinator) {
    const limitMs = Math.max(event.timeoutMs, call.status.settings.retryTimeoutMs)
    await withRequestBudget(call, limitMs, (budget) => coordinator.receive(event, budget))
  }
  return text(200, 'OK')
})
