import * as v from 'valibot'
import type { PeerLeaseRequest } from '../../cluster/keys/peer-lease.ts'
import { type JsonObject } from '../../cluster/text/json.ts'
import * as s from '../../cluster/text/schema.ts'
import type { CertificateChange } from '../../ports/certificates.ts'
import { NodeId } from '../core/types.ts'
import { ClientCommand, type Command, Result } from '../kv/command.ts'
import { KeyValue } from '../kv/history.ts'
import type { Replica } from '../replica/replica.ts'
import { type ReadOutcome } from './access.ts'
import type { SuccessionRequest } from './lineage.ts'

/**
 * Members and clients send these requests to a member. `hops` says how often a request may still be forwarded to the leader. A member
 * introduces itself in `asker`, which clients leave out.
 */
export type Request = s.Output<typeof Request>
export const Request = s.lazy(() => {
  // A request is forwarded at most once, whatever the sender asks for.
  const hops = s.or(v.pipe(s.count, v.maxValue(1)), 0)
  const byAddress = { address: s.text, hops }
  const command: s.Schema<Command> = ClientCommand
  return s.tagged('do', {
    /** Asks for the receiver's `MembershipReport`. */
    membership: { asker: v.fallback(v.nullish(MembershipReport), null) },
    status: {},
    submit: { command, hops },
    read: { prefix: s.text },
    /** A starting member asks for its own admission. */
    join: { id: NodeId, asker: s.orNull(MembershipReport), hops },
    add: byAddress,
    remove: byAddress,
    /** Transfers the leadership. */
    transfer: byAddress,
  })
})

/** Requests that a member answers by itself, without the Raft log, and so even if the group has no majority. */
export type HostRequest =
  | SuccessionRequest
  | ({ readonly do: 'certificates' } & Partial<CertificateChange>)
  | ({ readonly do: 'peer-lease' } & PeerLeaseRequest)

export function printRequest(request: Request | HostRequest): JsonObject {
  return request as unknown as JsonObject
}

export const parseRequest = s.reader(Request)

/** A member's own view of its group. Each node ID contains that member's address. */
export type MembershipReport = s.Output<typeof MembershipReport>
export const MembershipReport = s.lazy(() =>
  s.object({
    id: NodeId,
    voters: v.array(NodeId),
    learners: v.array(NodeId),
    leader: v.nullable(NodeId),
    group: s.orNull(s.text),
  }),
)

export function membershipReport({ raft, group }: Replica): MembershipReport {
  const { id, membership, leader } = raft.status
  return { id, voters: membership.voters, learners: membership.learners, leader, group }
}

export const parseMembershipReport = s.reader(MembershipReport)

const Applied = s.lazy(() => s.object({ index: s.number, result: Result }))
const Keys = s.lazy(() => v.array(KeyValue))
const UNREADABLE = 'the answer cannot be understood'

export type SubmitAnswer =
  | { readonly kind: 'result'; readonly index: number; readonly result: Result }
  | { readonly kind: 'unknown'; readonly reason: string }

export function parseSubmitAnswer(body: JsonObject): SubmitAnswer {
  const applied = s.read(Applied, body)
  return applied
    ? { kind: 'result', ...applied }
    : { kind: 'unknown', reason: s.read(s.text, body['again']) ?? UNREADABLE }
}

export function parseReadAnswer(body: JsonObject): ReadOutcome {
  const keys = s.read(Keys, body['keys'])
  return keys ? { kind: 'keys', keys } : { kind: 'unknown', reason: s.read(s.text, body['failed']) ?? UNREADABLE }
}
