import { lastSlotCopiesText } from '../../cluster/last-slots.ts'
import type { JsonObject } from '../../cluster/text/json.ts'
import { defineCommand, flag, GROUP_OPTION, integer, required, variadic, withDefault } from '../cli/command.ts'
import { readSnapshot } from '../dcs/reading.ts'
import type { Target } from '../dcs/snapshot.ts'
import { newCopyLoss } from '../failover/lost-commits.ts'
import { type MemberWait, waitForMembers } from '../follow.ts'
import { callMember, printFailure, reportFailure, saysBusy, textOf } from '../members/calls.ts'
import { isInService, type LiveStatus, statusOf } from '../members/live-status.ts'
import { confirmMembers, selectMembers } from '../members/selection.ts'
import type { MemberAnswer, Session } from '../session.ts'
import { confirm } from '../term/prompts.ts'

/** The default limit is a day, because the copy of a large database takes long. */
const COPYING_LIMIT_S = 86_400

/**
 * Describes for `--wait` when a member's reinitialization is done. The old server keeps streaming while the agent prepares the copy, so the
 * postmaster's start time must differ from that in `before`, the status from before the request.
 */
function reinitializeWait(before: ReadonlyMap<string, LiveStatus | null>, limitMs: number): MemberWait {
  return {
    announcement: 'Waiting for reinitialize to complete on: ',
    finished: (name) => `Reinitialize is completed on: ${name}`,
    isDone(name, status) {
      const oldStart = before.get(name)?.postmaster_start_time
      if (oldStart && (status.postmaster_start_time ?? oldStart) === oldStart) return false
      return isInService(status)
    },
    limitMs,
  }
}

/** Spec ctl.md 8.12. */
export default defineCommand({
  description: 'Reinitialize replicas from a new base backup.',
  arguments: { cluster: required('CLUSTER_NAME'), members: variadic('MEMBER_NAMES') },
  options: {
    group: GROUP_OPTION,
    force: flag(
      '--force',
      'Ask no questions: also cancel a running action, and give up the last copy of a logical slot',
    ),
    fromLeader: flag('--from-leader', 'Copy from the leader with pg_basebackup, whatever else is configured'),
    wait: flag('--wait', 'Show the progress, and return when the replicas run again'),
    waitLimit: withDefault(
      integer('--wait-limit', `With --wait: for so many seconds at most (default ${COPYING_LIMIT_S})`),
      COPYING_LIMIT_S,
    ),
  },
  async run(session, args, { group, force, fromLeader, wait, waitLimit }) {
    const snapshot = await readSnapshot(session, args.cluster, group)
    const request = { action: 'reinitialize', names: args.members, role: 'replica', force } as const
    const selected = await selectMembers(session, snapshot, request)
    // `newCopyLoss` warns about a member whose WAL is not known to be a part of the leader's, because the copy would discard the rest.
    const losses = selected.flatMap(({ group: { view }, member }) => newCopyLoss(view, member) ?? [])
    for (const warning of [...losses, ...damagedSources(selected)]) session.log.warning(warning)
    if (!force) await confirmMembers(session, 'reinitialize', selected)
    const started: Target[] = []
    const before = new Map<string, LiveStatus | null>()
    for (const target of selected) {
      if (wait) before.set(target.name, await statusOf(session, target))
      if (await reinitialize(session, target, { force, fromLeader })) started.push(target)
    }
    if (wait) await waitForMembers(session, started, reinitializeWait(before, waitLimit * 1000))
  },
})

/** Warns about checksum failures on all other members, because any of them may become the source of the copy. */
function damagedSources(selected: readonly Target[]): readonly string[] {
  return selected.flatMap(({ name, group }) =>
    group.view.members
      .filter((one) => one.name !== name && one.data.problems.some(({ code }) => code === 'checksum_failures'))
      .map((one) => `${one.name} has checksum failures: ${name} may have the only intact copy of those pages`),
  )
}

/** Asks one member for a new copy. Returns whether it has begun. */
async function reinitialize(
  session: Session,
  target: Target,
  { force, fromLeader }: { readonly force: boolean; readonly fromLeader: boolean },
): Promise<boolean> {
  const { terminal } = session
  // The warning that this member has the last copy of a logical replication slot, which the reinitialization would delete.
  const slotLossWarning = lastSlotCopiesText(target.group, target.name, target.member.data.logicalSlots)
  if (slotLossWarning !== null) {
    session.log.warning(slotLossWarning)
    if (!force && !(await confirm(terminal, `Delete it and reinitialize ${target.name} anyway?`))) return false
  }
  const request = (forced: boolean): Promise<MemberAnswer> => {
    // The agent defaults `allow_slot_loss` to the value of `force`, so it is sent only if the two differ. They can, because the user is asked
    // separately whether to cancel a running action (`force`) and whether to lose a slot.
    const allowsSlotLoss = force || slotLossWarning !== null
    const consent = allowsSlotLoss === forced ? {} : { allow_slot_loss: allowsSlotLoss }
    const body: JsonObject = { force: forced, from_leader: fromLeader, ...consent }
    return callMember(session, target, { method: 'POST', endpoint: 'reinitialize', body })
  }
  let answer = await request(force)
  if (!force && saysBusy(textOf(answer))) {
    printFailure(session, `reinitialize for member ${target.name}`, answer)
    if (!(await confirm(terminal, 'Do you want to cancel it and reinitialize anyway?'))) {
      session.recordFailure()
      return false
    }
    answer = await request(true)
  }
  if (answer.kind === 'answered' && answer.status < 400) {
    terminal.write(`Success: reinitialize for member ${target.name}\n`)
    return true
  }
  reportFailure(session, `reinitialize for member ${target.name}`, answer)
  return false
}
