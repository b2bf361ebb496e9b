// Restarts several members for `matriarchctl restart`, one at a time. It stops at the first member that does not come back, so that a bad setting
// cannot take down all of them.

import { lockOwner } from '../../cluster/keys/view.ts'
import type { Target } from '../dcs/snapshot.ts'
import { CtlError } from '../errors.ts'
import { type MemberWait, waitForMembers } from '../follow.ts'
import { hasStatus, textOf } from '../members/calls.ts'
import { isInService, isLeading, statusOf } from '../members/live-status.ts'
import { nameList } from '../members/selection.ts'
import type { MemberAnswer, Session } from '../session.ts'

export const BACK_IN_SERVICE_MS = 600_000

const BACK_IN_SERVICE: MemberWait = {
  announcement: 'Waiting for members to be in service again: ',
  finished: (name) => `Member ${name} is in service again`,
  isDone: (_name, status) => isInService(status),
  limitMs: BACK_IN_SERVICE_MS,
}

/** The answer of a member that `--pending` or `--pg-version` does not apply to. */
export const RESTART_CONDITIONS_UNMET = 'restart conditions are not satisfied'
const RESTART_FAILED = 'restart failed'

export type Restart = (target: Target) => Promise<MemberAnswer>

/**
 * Restarts one member after the other, each only when the one before it is back.
 * @param wait whether to wait for the last member too
 * @throws {CtlError} if a failure leaves members without their restart
 */
export async function restartInTurn(
  session: Session,
  members: readonly Target[],
  restart: Restart,
  wait: boolean,
): Promise<void> {
  for (const [i, target] of members.entries()) {
    const remaining = [...new Set(members.slice(i + 1))].filter((one) => one !== target)
    const answer = await restart(target)
    if (remaining.length > 0) {
      const failure = await awaitReturn(session, target, answer)
      if (failure) throw new CtlError(`Stopped because ${failure}. Not restarted: ${nameList(remaining)}`)
    } else if (textOf(answer) === RESTART_FAILED) await logRestartFailure(session, target)
    else if (wait && hasStatus(answer, 200)) await waitForMembers(session, [target], BACK_IN_SERVICE)
  }
}

/** Waits for a member to return after its restart. Returns why no other member may be stopped now, or `null`. */
export async function awaitReturn(session: Session, target: Target, answer: MemberAnswer): Promise<string | null> {
  // The member was not restarted, so there is nothing to wait for.
  if (textOf(answer) === RESTART_CONDITIONS_UNMET) return null
  if (textOf(answer) === RESTART_FAILED) await logRestartFailure(session, target)
  if (!hasStatus(answer, 200)) return `${target.name} failed to restart`
  return (await waitForMembers(session, [target], backAsBefore(target)))
    ? null
    : `${target.name} is not back in service`
}

/**
 * Defines when a restarted member counts as back. A replica that streamed before has to stream again, because replay from the archive confirms no
 * commit. It is enough that a member runs if it did not stream before, has become the leader, or is a delayed replica that no commit waits for
 * (`needsNoStream`).
 */
function backAsBefore({ name, member, group }: Target): MemberWait {
  const streamed = member.data.replicationState === 'streaming' && lockOwner(group.view) !== name
  return {
    ...BACK_IN_SERVICE,
    isDone: (_name, status) =>
      status.state === 'running' &&
      (!streamed || isLeading(status) || status.replication_state === 'streaming' || status.needsNoStream),
  }
}

/** Logs why a restart failed, from the problems that the member reports. */
export async function logRestartFailure(session: Session, target: Target): Promise<void> {
  const problems = (await statusOf(session, target))?.problems ?? []
  for (const { code, text } of problems)
    if (code === 'parameters_reverted' || code === 'cannot_start') session.log.warning(`${target.name}: ${text}`)
}
