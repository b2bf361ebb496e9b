import type { PeerLeaseRequest } from '../../cluster/keys/peer-lease.ts'
import { isObject, isTexts, type Json, type JsonObject } from '../../cluster/text/json.ts'
import type { CertificateChange } from '../../ports/certificates.ts'
import { type NodeId, nodeId } from '../core/types.ts'
import { parseCommand } from '../kv/check-command.ts'
import type { Command, Result } from '../kv/command.ts'
import type { KeyValue } from '../kv/history.ts'
import type { Replica } from '../replica/replica.ts'
import type { SuccessionRequest } from './lineage.ts'

/**
 * Members and clients send these requests to a member. `hops` says how often a request may still be forwarded to the leader. A member
 * introduces itself in `asker`, which clients and releases without group IDs leave out.
 */
export type Request =
  /** Asks for the receiver's `MembershipReport`. */
  | { readonly do: 'membership'; readonly asker?: MembershipReport | null }
  | { readonly do: 'status' }
  | { readonly do: 'submit'; readonly command: Command; readonly hops: number }
  | { readonly do: 'read'; readonly prefix: string }
  /** A starting member asks for its own admission. `add`, `remove` and `transfer` (of the leadership) name a member by its address. */
  | { readonly do: 'join'; readonly id: NodeId; readonly asker: MembershipReport | null; readonly hops: number }
  | { readonly do: 'add' | 'remove' | 'transfer'; readonly address: string; readonly hops: number }

/** Requests that a member answers by itself, without the Raft log, and so even if the group has no majority. */
export type HostRequest =
  | SuccessionRequest
  | ({ readonly do: 'certificates' } & Partial<CertificateChange>)
  | ({ readonly do: 'peer-lease' } & PeerLeaseRequest)

export function printRequest(request: Request | HostRequest): JsonObject {
  return request as unknown as JsonObject
}

export function parseRequest(json: JsonObject): Request | null {
  const { do: what, command, prefix, id, address } = json
  // A request is forwarded at most once, whatever the sender asks for.
  const hops = json['hops'] === 1 ? 1 : 0
  const asker = isObject(json['asker']) ? parseMembershipReport(json['asker']) : null
  switch (typeof what === 'string' ? what : '') {
    case 'membership':
      return { do: 'membership', asker }
    case 'status':
      return { do: 'status' }
    case 'submit': {
      const parsed = parseCommand(command)
      return parsed && { do: 'submit', command: parsed, hops }
    }
    case 'read':
      return typeof prefix === 'string' ? { do: 'read', prefix } : null
    case 'join':
      return typeof id === 'string' ? { do: 'join', id: nodeId(id), asker, hops } : null
    case 'add':
    case 'remove':
    case 'transfer':
      return typeof address === 'string' ? { do: what as 'add', address, hops } : null
    default:
      return null
  }
}

/** A member's own view of its group. Each node ID contains that member's address. */
export interface MembershipReport {
  readonly id: NodeId
  readonly voters: readonly NodeId[]
  readonly learners: readonly NodeId[]
  readonly leader: NodeId | null
  readonly group: string | null
}

export function membershipReport({ raft, group }: Replica): MembershipReport {
  const { id, membership, leader } = raft.status
  return { id, voters: membership.voters, learners: membership.learners, leader, group }
}

export function parseMembershipReport(json: JsonObject): MembershipReport | null {
  const { id, voters, learners, leader, group } = json
  if (typeof id !== 'string' || (leader !== null && typeof leader !== 'string')) return null
  if (!isTexts(voters) || !isTexts(learners)) return null
  return {
    id: nodeId(id),
    voters: voters.map(nodeId),
    learners: learners.map(nodeId),
    leader: leader === null ? null : nodeId(leader),
    group: typeof group === 'string' ? group : null,
  }
}

/** Parses the answer to `submit`. `again` means that the client should retry, and gives the reason. */
export function parseSubmitAnswer(
  json: JsonObject,
):
  | { readonly kind: 'result'; readonly index: number; readonly result: Result }
  | { readonly kind: 'again'; readonly reason: string } {
  const { result, index, again } = json
  if (isObject(result) && typeof index === 'number' && typeof result['kind'] === 'string') {
    return { kind: 'result', index, result: result as unknown as Result }
  }
  return { kind: 'again', reason: typeof again === 'string' ? again : 'the answer cannot be understood' }
}

export function parseReadAnswer(json: JsonObject): readonly KeyValue[] | null {
  const { keys } = json
  if (!Array.isArray(keys)) return null
  const parsed = (keys as readonly Json[]).map((item): KeyValue | null => {
    if (!isObject(item)) return null
    const { key, value, version, lease } = item
    if (typeof key !== 'string' || typeof value !== 'string' || typeof version !== 'number') return null
    return lease === null || typeof lease === 'string' ? { key, value, version, lease } : null
  })
  return parsed.includes(null) ? null : (parsed as KeyValue[])
}
