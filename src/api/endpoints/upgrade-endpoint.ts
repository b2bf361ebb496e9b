import { isRouterName } from '../../cluster/reports/routing.ts'
import { type Handler, withDetachedBudget } from '../call.ts'
import { text } from '../response.ts'

const LIMIT_MS = 8000
const ROUTER_WAIT_MS = 6000

/**
 * `POST /upgrade` makes this member apply the step of a major upgrade that the DCS records, and answers when it has done so. With `?routers=a,b`
 * it also waits until these routers send their clients here.
 */
export const followUpgrade: Handler = async ({ query }, call) => {
  const { control } = call
  const follow = control.followUpgrade?.bind(control)
  if (!follow) return text(503, 'this agent takes no part in upgrades')
  const answer = await withDetachedBudget(call, LIMIT_MS, follow)
  if (!answer.ok) return text(503, answer.text)
  const routers = query.get('routers')?.split(',').filter(isRouterName) ?? []
  const missing = await control.routing.awaitArrivals(routers, ROUTER_WAIT_MS, call.signal)
  return missing.length === 0
    ? text(200, answer.text)
    : text(503, `these routers have not arrived: ${missing.join(', ')}`)
}
