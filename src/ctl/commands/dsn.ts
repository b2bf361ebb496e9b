import { memberAddress } from '../../cluster/reports/member-rows.ts'
import { choice, defineCommand, GROUP_OPTION, optional, text } from '../cli/command.ts'
import { clusterName, readSnapshot } from '../dcs/reading.ts'
import { CtlError } from '../errors.ts'
import { membersByRoleOrName, ROLE_FILTERS } from '../members/roles.ts'

/** Spec ctl.md 8.3. */
export default defineCommand({
  description: 'Print a connection string for the first member that fits.',
  arguments: { cluster: optional('CLUSTER_NAME') },
  options: {
    group: GROUP_OPTION,
    role: choice('--role, -r', ROLE_FILTERS, 'Take the first member in this role instead of the leader'),
    member: text('--member, -m', 'Take the member of this name'),
  },
  async run(session, args, { group, role, member }) {
    if (role !== null && member !== null) throw new CtlError('--role and --member are mutually exclusive options')
    const snapshot = await readSnapshot(session, clusterName(session, args.cluster), group)
    const [first] = membersByRoleOrName(snapshot, role, member)
    if (!first) throw new CtlError('Can not find a suitable member')
    const { host, port } = memberAddress(first.member)
    if (host === null) throw new CtlError(`Member ${first.name} does not publish its address`)
    session.terminal.write(`host=${host} port=${port}\n`)
  },
})
