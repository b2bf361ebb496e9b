import { parsePeerLeaseRequest, watchingAnswer } from '../../cluster/keys/peer-lease.ts'
import { strangerRefusal } from '../access/members.ts'
import { withBody } from '../body.ts'
import { text } from '../response.ts'

/**
 * `POST /peer-lease` carries one message of fast failover. If the request is granted, the answer is the ticket, a token that the voter has
 * chosen.
 */
export const peerLease = withBody('required', async (body, call) => {
  const message = parsePeerLeaseRequest(body)
  if (typeof message === 'string') return text(400, message)
  // Every other message proves its sender by the ticket, so a running lease depends on neither the DCS nor DNS.
  if (message.kind === 'enroll' && (await call.caller.isStranger()) !== false)
    return strangerRefusal(call.caller.address)
  const answer = call.control.receivePeerLease?.(message)
  if (answer?.kind !== 'granted') return text(409, answer?.reason ?? 'fast_failover is off')
  return text(200, answer.watchesEcho ? watchingAnswer(answer.ticket) : answer.ticket)
})
