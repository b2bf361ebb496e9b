/*
 * The operator restarts a member whose parameters wait for a restart. If the restart does not apply them, the member would ask again for ever. So
 * each restart is recorded, and one that has changed nothing is reported instead of repeated.
 */

import type { RestartRecord } from '../kinds/status.ts'
import { isLowering, type WaitingMember } from './restart-order.ts'

export interface RestartVerdict {
  /** A restart can still help these members. */
  readonly restarts: readonly WaitingMember[]
  /** A member has just restarted, and may not have published yet whether its parameters still wait. */
  readonly awaitsRestartReport: boolean
  /** The message about the first member whose restarts were futile; `null`: there is none. */
  readonly failure: string | null
  /** The records that still matter. */
  readonly records: readonly RestartRecord[]
}

/** For this long after its restart, a member may still publish the parameters that were pending before. */
const SETTLE_MS = 15_000
/**
 * A replica gets two restarts, because it keeps the old value of a lowered limit, such as `max_connections`, until it has replayed the WAL of the
 * leader's restart. So its first restart can come too early.
 */
const REPLICA_ATTEMPTS = 2

/**
 * Holds back restarts that have already failed to apply their parameters, and reports that as a failure in the status.
 * @param waiting the members with a pending restart
 * @param stored `status.restarts`
 */
export function judgeRestarts(
  waiting: readonly WaitingMember[],
  stored: readonly RestartRecord[],
  { generation, nowMs }: { readonly generation: number; readonly nowMs: number },
): RestartVerdict {
  const isFresh = ({ atMs }: RestartRecord): boolean => Math.abs(nowMs - atMs) < SETTLE_MS
  const stillWaitingMember = ({ member, changes }: RestartRecord): WaitingMember | undefined =>
    waiting.find((one) => one.name === member && changesOf(one) === changes)
  const records = stored.filter(
    (record) => record.generation === generation && (isFresh(record) || stillWaitingMember(record)),
  )
  const futile = records.flatMap((record) => {
    const member = stillWaitingMember(record)
    return member && !isFresh(record) && (member.isLeader || record.attempts >= REPLICA_ATTEMPTS) ? [member] : []
  })
  // If a restart of the leader cannot apply a change, a restart of its replicas cannot either.
  const isFutile = (one: WaitingMember): boolean =>
    futile.some((other) => other === one || (other.isLeader && changesOf(other) === changesOf(one)))
  return {
    restarts: waiting.filter((one) => !isFutile(one)),
    awaitsRestartReport: records.some((record) => isFresh(record) && stillWaitingMember(record)),
    failure: futile[0] ? explanation(futile[0]) : null,
    records,
  }
}

/** Returns the records with this restart added. The attempts count up as long as the member waits for the same changes. */
export function withRestart(
  records: readonly RestartRecord[],
  member: WaitingMember,
  { generation, nowMs }: { readonly generation: number; readonly nowMs: number },
): readonly RestartRecord[] {
  const changes = changesOf(member)
  const earlier = records.find((one) => one.member === member.name && one.changes === changes)
  const record = { member: member.name, changes, generation, attempts: (earlier?.attempts ?? 0) + 1, atMs: nowMs }
  return [...records.filter((one) => one.member !== member.name), record]
}

/**
 * The failure message. A standby cannot lower a limit such as `max_connections` (`isLowering`) below its source's value, so that case gets advice.
 */
function explanation(member: WaitingMember): string {
  const advice = member.reasons
    .filter(isLowering)
    .map(
      ({ parameter, from }) =>
        `; its source runs with ${parameter} ${from}: set spec.postgresql.parameters.${parameter} to at least that`,
    )
  return `a restart of ${member.name} did not apply ${changesOf(member)}, and is not repeated until the manifest changes${advice.join('')}`
}

function changesOf({ reasons }: WaitingMember): string {
  return reasons
    .map(({ parameter, from, to }) => `${parameter} (${from} to ${to})`)
    .sort()
    .join(', ')
}
