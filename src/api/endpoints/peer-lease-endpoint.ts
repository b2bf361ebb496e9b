import { parsePeerLeaseRequest, watchingAnswer } from '../../cluster/keys/peer-lease.ts'
import { strangerRefusal } from '../access/refusals.ts'
import { parseBody } from '../body.ts'
import type { Handler } from '../call.ts'
import { text } from '../response.ts'
import { badRequest } from './actions.ts'

/**
 * `POST /peer-lease` carries one message of fast failover. If the request is granted, the answer is the ticket, a token that the voter has
 * chosen.
 */
export const peerLease: Handler = async (request, call) => {
  const body = parseBody(request.body, 'required')
  if (body.kind === 'bad') return badRequest(call, body)
  const message = parsePeerLeaseRequest(body.object)
  if (typeof message === 'string') return text(400, message)
  // Every other message proves its sender by the ticket, so a running lease depends on neither the DCS nor DNS.
  if (message.kind === 'enroll' && (await call.caller.isStranger()) !== false)
    return strangerRefusal(call.caller.address)
  const answer = call.control.receivePeerLease?.(message)
  if (answer?.kind !== 'granted') return text(409, answer?.reason ?? 'fast_failover is off')
  return text(200, answer.watchesEcho ? watchingAnswer(answer.ticket) : answer.ticket)
}
