/*
 * `matriarchctl pause` and `resume`. They change `pause` in the dynamic configuration through a member's REST API, and can wait until every member
 * key shows the change.
 */

import { agentKind } from '../../cluster/agent-kind.ts'
import { leaderMember, lockOwner, memberNamed } from '../../cluster/keys/view.ts'
import { groupOrConfigured, readGroup } from '../dcs/reading.ts'
import { type Group, loopWaitSeconds, type Target } from '../dcs/snapshot.ts'
import { CtlError } from '../errors.ts'
import { answersInTurn, answerText, callMember } from '../members/calls.ts'
import { leaderFirst } from '../members/roles.ts'
import { poll } from '../poll.ts'
import type { Session } from '../session.ts'
import { requireYes } from '../term/prompts.ts'

const POLL_MS = 1000

export interface PauseOptions {
  readonly cluster: string
  readonly group: number | null
  /** The command waits until every member has seen the change. */
  readonly wait: boolean
  /** Resumes even at the risk of a second primary. */
  readonly force?: boolean
}

/** Switches automatic failover off or on (spec ctl.md 8.9). */
export async function setPause(
  session: Session,
  paused: boolean,
  { cluster, group: given, wait, force = false }: PauseOptions,
): Promise<void> {
  const { terminal } = session
  const group = groupOrConfigured(session, given)
  const before = await readGroup(session, cluster, group)
  if (before.settings.paused === paused) throw new CtlError(`Cluster is ${paused ? 'already paused' : 'not paused'}`)
  if (!paused) await checkPrimaryBeforeResume(session, before, force)
  const body = { pause: paused ? true : null }
  const { value: answer } = await answersInTurn(session, before, { method: 'PATCH', endpoint: 'config', body }).next()
  if (!answer) throw new CtlError('Can not find accessible cluster member')
  if (answer.status !== 200) {
    const details = `status code=${answer.status}, (${answerText(answer.body)})`
    terminal.write(`Failed: ${paused ? 'pause' : 'resume'} cluster management ${details}\n`)
    session.recordFailure()
    return
  }
  const isSuccess = !wait || (await waitForAll(session, before, paused, { cluster, group }))
  if (isSuccess) terminal.write(`Success: cluster management is ${paused ? 'paused' : 'resumed'}\n`)
}

/** Returns whether to announce success. Members that have not confirmed the change in time are named. */
async function waitForAll(
  session: Session,
  before: Group,
  paused: boolean,
  { cluster, group }: { readonly cluster: string; readonly group: number | null },
): Promise<boolean> {
  const { terminal, log } = session
  const action = paused ? 'pause' : 'resume'
  terminal.write(`'${action}' request sent, waiting until it is recognized by all nodes\n`)
  const seconds = loopWaitSeconds(before)
  const asked = leaderFirst(before)
  let [current, unconfirmed] = [before, asked]
  const allConfirmed = await poll(session, { everyMs: POLL_MS, limitMs: (seconds + 1) * 1000 }, async () => {
    current = await readGroup(session, cluster, group)
    unconfirmed = asked.filter(({ name }) => memberNamed(current.view, name)?.data.paused === !paused)
    return unconfirmed.length === 0
  })
  if (allConfirmed) return true
  const activeButUnaware = unconfirmed.filter((target) => hasRewrittenKey(target, current))
  // A member that has not written its key at all may be down, which is only a warning. One that has written it without the change is a failure.
  if (activeButUnaware.length === 0) {
    log.warning(`No word yet from ${unconfirmed.map(({ name }) => name).join(', ')}`)
    return true
  }
  const names = activeButUnaware.map(({ name }) => name).join(', ')
  terminal.write(`${names} members didn't recognized pause state after ${seconds} seconds\n`)
  session.recordFailure()
  return false
}

/** Whether the member has written its key since the request, and so should know of the change. */
function hasRewrittenKey(target: Target, current: Group): boolean {
  return memberNamed(current.view, target.name)?.version !== target.member.version
}

/**
 * The check before `matriarchctl resume`. In a pause, a primary may have been left without its agent and go on taking writes. Members that Matriarch
 * runs check that primary's PostgreSQL before one of them takes over. Members that Patroni runs do not, so with them a resumed cluster may get a
 * second primary.
 * @throws {CtlError} if the user declines that risk
 */
async function checkPrimaryBeforeResume(session: Session, group: Group, force: boolean): Promise<void> {
  const { log, terminal } = session
  for (const { name, data } of group.view.members) {
    const refusal = data.problems.find(({ code }) => code === 'cannot_log_in')
    if (refusal) log.warning(`${name}: ${refusal.text}. Automatic failover is not reliable until that is corrected`)
    if (data.problems.some(({ code }) => code === 'manual_recovery'))
      log.warning(
        `${name} is still in a recovery by hand. If another member leads before that ends, ${name} becomes its standby, and the restore is undone. Keep its agent running, or ${name} can become a second primary`,
      )
  }
  const fault = await whyLeaderIsSilent(session, group)
  if (fault === null) return
  const owner = lockOwner(group.view)
  const patroniMembers = group.view.members.filter(
    ({ name, data }) => name !== owner && agentKind(data) !== 'matriarch',
  )
  if (patroniMembers.length === 0) {
    log.warning(`${fault}. A primary that runs without its agent? Start its agent at once, or stop it`)
    return
  }
  const names = patroniMembers.map(({ name }) => name).join(', ')
  log.warning(
    `${fault}. If PostgreSQL still runs there, start its agent first: members that Patroni runs (${names}) take over without asking it, and two primaries would take writes`,
  )
  if (!force) await requireYes(terminal, 'Resume all the same?', 'The cluster stays paused')
}

/** Returns what is wrong with the leader, or `null` if its agent answers. */
async function whyLeaderIsSilent(session: Session, group: Group): Promise<string | null> {
  const member = leaderMember(group.view)
  const owner = lockOwner(group.view)
  if (owner === null) return 'No member has the lock'
  if (!member) return `${owner} has the lock, and its agent is gone`
  const answer = await callMember(session, { name: owner, member }, { method: 'GET', endpoint: 'patroni' })
  return answer.kind === 'answered' ? null : `The agent of ${owner}, which leads, does not answer (${answer.reason})`
}
