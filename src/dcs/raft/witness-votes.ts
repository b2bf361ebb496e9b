// Carries the messages of fast failover to and from a witness, a Raft voter without PostgreSQL. It has no REST API, so they go through its Raft port.
// An answer that grants a request holds the witness's `ticket`, the random value that identifies its vote while fast failover stays armed.

import { type PeerLeaseAnswer, type PeerLeaseRequest, parsePeerLeaseRequest } from '../../cluster/keys/peer-lease.ts'
import type { JsonObject } from '../../cluster/text/json.ts'
import { shortForm } from '../../cluster/text/values.ts'
import type { SendPeerLease } from '../../ports/peer-lease.ts'
import type { RaftNode } from '../../raft/node/node.ts'

export function witnessSender(member: { readonly node: Pick<RaftNode, 'askAt'> }): SendPeerLease {
  return async (address, request, budget) => {
    const reply = await member.node.askAt(address, { do: 'peer-lease', ...request }, budget)
    if (reply.kind !== 'answer') return { kind: 'refused', reason: reply.reason, isSilent: true }
    const { ticket, failed } = reply.body
    return typeof ticket === 'string' ? { kind: 'granted', ticket } : { kind: 'refused', reason: shortForm(failed) }
  }
}

export function answerAsWitness(body: JsonObject, receive: (request: PeerLeaseRequest) => PeerLeaseAnswer): JsonObject {
  const request = parsePeerLeaseRequest(body)
  if (typeof request === 'string') return { failed: request }
  const answer = receive(request)
  return answer.kind === 'granted' ? { ticket: answer.ticket } : { failed: answer.reason }
}
