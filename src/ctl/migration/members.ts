/*
 * `matriarchctl migrate` guides the exchange of Patroni for Matriarch, or back, one member at a time. This file collects the facts from which it
 * chooses the next step, such as which of the two agents each member runs.
 */
import { type JsonObject } from '../../cluster/text/json.ts'
import { type MigratingMember, migratingMembersOf } from '../../diagnostics/migration.ts'
import type { Group, Target } from '../dcs/snapshot.ts'
import { targetsOf } from '../dcs/snapshot.ts'
import { callMember, documentOf } from '../members/calls.ts'
import type { Session } from '../session.ts'

/** Asks the agent of each member for its status. The result includes the members that are already migrated, and those that do not answer. */
export async function readMigrationStates(session: Session, group: Group): Promise<readonly MigratingMember[]> {
  const answers = await Promise.all(targetsOf(group).map((target) => ask(session, target)))
  return migratingMembersOf(group.view, group.settings, answers)
}

/** Returns the agent's status, or the reason why there is none. */
async function ask(session: Session, target: Target): Promise<JsonObject | string> {
  const answer = await callMember(session, target, { method: 'GET', endpoint: 'patroni' })
  return answer.kind === 'answered' ? (documentOf(answer) ?? 'its answer can not be understood') : answer.reason
}
