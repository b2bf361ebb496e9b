// The REST endpoints for `matriarch router`, which sends clients to the primary. A router long-polls each member's routing state. Before a planned
// stop of the primary (a handover), it pauses its pooler's clients and confirms that here.

import {
  isRouterName,
  parseArrival,
  parseHoldAnswer,
  printRoutingState,
  type RoutingState,
} from '../../cluster/reports/routing.ts'
import type { AgentControl } from '../../ports/control.ts'
import { withBody } from '../body.ts'
import type { Handler } from '../call.ts'
import { type ApiResponse, json, text } from '../response.ts'

/** The long poll is limited, because proxies between a router and this member end requests that are silent for longer. */
const WAIT_MAX_S = 50

/**
 * `GET /routing?router=…&scope=…&since=…&wait=…` tells `matriarch router` where clients can write. It answers as soon as the `seq` of the
 * member's routing state differs from `since`, and after `wait` seconds at the latest. Before this primary stops, it waits for every router that
 * polls here.
 */
export const routing: Handler = async ({ query }, { control, signal }) => {
  const router = query.get('router')
  const wait = query.get('wait') ?? '0'
  if (router === undefined || !isRouterName(router))
    return text(400, 'router: expected 1 to 64 letters, digits and . : _ -')
  if (!/^\d{1,3}$/.test(wait) || Number(wait) > WAIT_MAX_S)
    return text(400, `wait: expected a number of seconds from 0 to ${WAIT_MAX_S}`)
  const [since = null, scope = null] = [query.get('since'), query.get('scope')]
  const request = {
    router,
    scope,
    since,
    waitMs: Number(wait) * 1000,
    ...(query.get('pooler') === 'failing' ? { isPoolerFailing: true } : {}),
    ...(query.get('leaving') === 'true' ? { isLeaving: true } : {}),
  }
  return routingResponse(control, await control.routing.pollRouting(request, signal))
}

function routingResponse(control: Pick<AgentControl, 'status'>, state: RoutingState): ApiResponse {
  return json(200, printRoutingState({ ...state, recoveredAt: control.status().settings.recoveredAt }))
}

/**
 * `GET /routing-status` returns the same document as `GET /routing`, but at once. It needs no credentials, because its callers do not count as
 * routers, and so cannot delay the stop of a primary.
 */
export const routingStatus: Handler = async (_request, { control, signal }) =>
  routingResponse(control, await control.routing.currentRouting(signal))

/** With `POST /routing` a router reports whether it holds its pooler's clients, or that it now sends them to this member after an upgrade. */
export const routingAnswer = withBody('required', (body, { control }) => {
  const arrival = parseArrival(body)
  if (arrival) {
    control.routing.recordArrival(arrival)
    return text(200, 'noted')
  }
  const answer = parseHoldAnswer(body)
  if (typeof answer === 'string') return text(400, answer)
  return control.routing.recordHoldAnswer(answer) ? text(200, 'noted') : text(404, 'there is no such handover any more')
})
