import { parseProblems } from '../cluster/member-problem.ts'
import { lockOwner } from '../cluster/view.ts'
import { answerText, isAnswer } from './calls.ts'
import { CtlError } from './errors.ts'
import { follow, isInService, isLeading, statusOf, type Work } from './follow.ts'
import { nameList } from './selection.ts'
import type { MemberAnswer, Session } from './session.ts'
import type { Target } from './snapshot.ts'

const COMING_BACK: Work = {
  announcement: 'Waiting for members to be in service again: ',
  finished: (name) => `Member ${name} is in service again`,
  isDone: (_name, status) => isInService(status),
  limitMs: 600_000,
}

/** The answer of a member that `--pending` or `--pg-version` does not apply to. */
const NOT_MEANT = 'restart conditions are not satisfied'

/**
 * Restarts one member after the other, each only when the one before it is back.
 * @param wait also for the last one
 * @throws {CtlError} when a failure leaves members out
 */
export async function restartInTurn(
  session: Session,
  members: readonly Target[],
  restart: (target: Target) => Promise<MemberAnswer>,
  wait: boolean,
): Promise<void> {
  for (const [i, target] of members.entries()) {
    const rest = [...new Set(members.slice(i + 1))].filter((one) => one !== target)
    const answer = await restart(target)
    const text = answer.kind === 'answered' ? answerText(answer.body) : null
    if (text === NOT_MEANT) continue
    const isRestarted = isAnswer(answer, 200)
    if (text === 'restart failed') await tellReason(session, target)
    if (rest.length === 0) {
      if (isRestarted && wait) await follow(session, [target], COMING_BACK)
    } else if (!isRestarted || !(await follow(session, [target], asBefore(target)))) {
      const what = isRestarted ? 'is not back in service' : 'failed to restart'
      throw new CtlError(`Stopped because ${target.name} ${what}. Not restarted: ${nameList(rest)}`)
    }
  }
}

/** A replica that streamed has to stream again: replay from the archive confirms no commit. Any other member has to run. */
function asBefore({ name, member, group }: Target): Work {
  const streamed = member.data.replicationState === 'streaming' && lockOwner(group.view) !== name
  return {
    ...COMING_BACK,
    isDone: (_name, status) =>
      status['state'] === 'running' && (!streamed || isLeading(status) || status['replication_state'] === 'streaming'),
  }
}

async function tellReason(session: Session, target: Target): Promise<void> {
  const problems = parseProblems((await statusOf(session, target))?.['problems'])
  for (const { code, text } of problems)
    if (code === 'parameters_reverted' || code === 'cannot_start') session.log.warning(`${target.name}: ${text}`)
}
