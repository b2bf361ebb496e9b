import type { Snapshot, Target } from '../dcs/snapshot.ts'
import { CtlError, SetupError } from '../errors.ts'
import type { Session } from '../session.ts'
import { memberTable } from '../table/member-table.ts'
import { askText, requireYes } from '../term/prompts.ts'
import { membersOfRole, type RoleFilter } from './roles.ts'

export type Action = 'reload' | 'restart' | 'reinitialize' | 'flush'

export interface SelectionRequest {
  readonly action: Action
  readonly names: readonly string[]
  readonly role: RoleFilter
  readonly force: boolean
}

/** Prints the cluster and selects the members that a command acts on (spec ctl.md 7). */
export async function selectMembers(
  session: Session,
  snapshot: Snapshot,
  { action, names, role, force }: SelectionRequest,
): Promise<Target[]> {
  const { terminal, log } = session
  const candidates = membersOfRole(snapshot, role)
  if (names.length === 0 && candidates.length === 0)
    throw new SetupError(`${snapshot.cluster} cluster doesn't have any members`)
  terminal.write(await memberTable(snapshot))
  const wanted = names.length > 0 ? names : await defaultNames(session, candidates, { action, force })
  const selected = candidates.filter(({ name }) => wanted.includes(name))
  for (const name of names) {
    const found = selected.filter((one) => one.name === name)
    if (found.length === 0 && selected.length > 0)
      log.warning(
        `There is no member ${name}${role === 'any' ? '' : ` of role ${role}`} in cluster ${snapshot.cluster}`,
      )
    if (found.length > 1)
      log.warning(
        `Member ${name} exists in several groups (${found.map((one) => one.group.number).join(', ')}): all are selected`,
      )
  }
  if (names.length > 0 && selected.length === 0)
    throw new CtlError(noMatchText(names, snapshot.cluster, { action, role }))
  // If the command line named no member, an unknown name can only be the user's answer to the prompt of `reinit`.
  const unknownName = wanted.find((name) => !candidates.some((one) => one.name === name))
  if (names.length === 0 && unknownName !== undefined) throw new CtlError(`${unknownName} is not a member of cluster`)
  return selected
}

function noMatchText(
  names: readonly string[],
  cluster: string,
  { action, role }: Pick<SelectionRequest, 'action' | 'role'>,
): string {
  if (action === 'reinitialize') return 'No replica among provided members'
  return role === 'any'
    ? `${names.join(', ')}: no such member in cluster ${cluster}`
    : `No '${role}' among provided members`
}

/** Asks the user to confirm the selection (spec ctl.md 7). `restart` asks its own question instead. */
export async function confirmMembers(session: Session, action: Action, members: readonly Target[]): Promise<void> {
  const question = `Are you sure you want to ${action} members ${nameList(members)}?`
  await requireYes(session.terminal, question, `Aborted ${action}`)
}

export function nameList(members: readonly Target[]): string {
  return members.map(({ name }) => name).join(', ')
}

/** Without names, a command acts on all eligible members. `reinit` needs a name instead, because it must not recopy all replicas at once. */
async function defaultNames(
  session: Session,
  candidates: readonly Target[],
  { action, force }: Pick<SelectionRequest, 'action' | 'force'>,
): Promise<string[]> {
  if (action !== 'reinitialize') return candidates.map(({ name }) => name)
  if (force) {
    session.log.warning('No member was named: nothing is reinitialized')
    return []
  }
  return [await askText(session.terminal, `Which member do you want to reinitialize [${nameList(candidates)}]?`, '')]
}
