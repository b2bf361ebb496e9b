import { agentKind } from '../../cluster/agent-kind.ts'
import { leaderMember, lockOwner } from '../../cluster/keys/view.ts'
import type { Group } from '../dcs/snapshot.ts'
import { callMember } from '../members/calls.ts'
import type { Session } from '../session.ts'
import { requireYes } from '../term/prompts.ts'

/**
 * The check before `matriarchctl resume`. In a pause, a primary may have been left without its agent and go on taking writes. Members that Matriarch
 * runs check that primary's PostgreSQL before one of them takes over. Members that Patroni runs do not, so with them a resumed cluster may get a
 * second primary.
 * @throws {CtlError} if the user declines that risk
 */
export async function checkPrimaryBeforeResume(session: Session, group: Group, force: boolean): Promise<void> {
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
