import { choice, defineCommand, FORCE_OPTION, GROUP_OPTION, required, variadic, withDefault } from '../cli/command.ts'
import { readSnapshot } from '../dcs/reading.ts'
import { loopWaitSeconds } from '../dcs/snapshot.ts'
import { callMember, hasStatus, reportFailure } from '../members/calls.ts'
import { ROLE_FILTERS } from '../members/roles.ts'
import { confirmMembers, selectMembers } from '../members/selection.ts'

/** Spec ctl.md 8.10. */
export default defineCommand({
  description: 'Make members read their configuration again.',
  arguments: { cluster: required('CLUSTER_NAME'), members: variadic('MEMBER_NAMES') },
  options: {
    group: GROUP_OPTION,
    role: withDefault(choice('--role, -r', ROLE_FILTERS, 'Leave out the members in other roles'), 'any'),
    force: FORCE_OPTION,
  },
  async run(session, args, { group, role, force }) {
    const { terminal } = session
    const snapshot = await readSnapshot(session, args.cluster, group)
    const selected = await selectMembers(session, snapshot, { action: 'reload', names: args.members, role, force })
    if (!force) await confirmMembers(session, 'reload', selected)
    for (const target of selected) {
      const { name } = target
      const answer = await callMember(session, target, { method: 'POST', endpoint: 'reload' })
      if (hasStatus(answer, 200)) terminal.write(`No changes to apply on member ${name}\n`)
      else if (hasStatus(answer, 202)) {
        const seconds = loopWaitSeconds(target.group)
        terminal.write(`Reload request received for member ${name} and will be processed within ${seconds} seconds\n`)
      } else reportFailure(session, `reload for member ${name}`, answer)
    }
  },
})
