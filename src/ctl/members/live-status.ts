/** A member's own answer to `GET /patroni`, which is newer than its key in the DCS. */
import { type MemberProblem, parseProblems } from '../../cluster/reports/member-problem.ts'
import { StatusDocument } from '../../cluster/reports/member-status.ts'
import { needsNoStream } from '../../cluster/reports/stream-need.ts'
import { type Amount, parseAmount } from '../../cluster/reports/work-progress.ts'
import type { JsonObject } from '../../cluster/text/json.ts'
import * as s from '../../cluster/text/schema.ts'
import type { Target } from '../dcs/snapshot.ts'
import type { Session } from '../session.ts'
import { callMember, documentOf } from './calls.ts'

export interface LiveStatus extends Omit<StatusDocument, 'problems' | 'clone'> {
  /** How far the base backup is that this member takes. */
  readonly clone: Amount | null
  readonly problems: readonly MemberProblem[]
  readonly needsNoStream: boolean
}

export function readLiveStatus(document: JsonObject): LiveStatus {
  return {
    ...s.readFields(StatusDocument, document),
    clone: parseAmount(document['clone']),
    problems: parseProblems(document['problems']),
    needsNoStream: needsNoStream(document),
  }
}

/** Returns `null` if the member gives no status. */
export async function statusOf(session: Session, target: Target): Promise<LiveStatus | null> {
  const document = documentOf(await callMember(session, target, { method: 'GET', endpoint: 'patroni' }))
  return typeof document?.['state'] === 'string' ? readLiveStatus(document) : null
}

/** Whether the server runs and, if it is a replica, receives WAL or is not meant to. */
export function isInService(status: LiveStatus): boolean {
  return (
    status.state === 'running' && (isLeading(status) || status.replication_state !== undefined || status.needsNoStream)
  )
}

export function isLeading({ role }: LiveStatus): boolean {
  return role === 'primary' || role === 'standby_leader'
}
