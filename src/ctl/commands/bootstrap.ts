import { isNofailover } from '../../cluster/keys/tags.ts'
import { defineCommand, FORCE_OPTION, GROUP_OPTION, optional } from '../cli/command.ts'
import { clusterName, groupOrConfigured, readSnapshot } from '../dcs/reading.ts'
import { CtlError } from '../errors.ts'
import { callMember, hasStatus, reportFailure } from '../members/calls.ts'
import { membersOfRole } from '../members/roles.ts'
import { nameList } from '../members/selection.ts'
import { requireYes } from '../term/prompts.ts'

export default defineCommand({
  description:
    'Create a new, empty cluster although Raft partners or bootstrap.members are absent. It is refused where a cluster exists or a member shows data.',
  arguments: { cluster: optional('CLUSTER_NAME') },
  options: {
    group: GROUP_OPTION,
    force: FORCE_OPTION,
  },
  async run(session, args, { group, force }) {
    const { terminal } = session
    const cluster = clusterName(session, args.cluster)
    const present = membersOfRole(await readSnapshot(session, cluster, groupOrConfigured(session, group)), 'any')
    const target = present.find(({ member }) => !isNofailover(member.data.tags))
    if (!target) throw new CtlError(`No member of cluster ${cluster} runs that may become the primary`)
    const question = `Present: ${nameList(present)}. An absent member that has data will not be able to join. Create an EMPTY cluster on ${target.name}?`
    if (!force) await requireYes(terminal, question, 'Aborted bootstrap')
    const answer = await callMember(session, target, { method: 'POST', endpoint: 'bootstrap' })
    if (!hasStatus(answer, 200)) {
      reportFailure(session, `bootstrap for member ${target.name}`, answer)
      throw new CtlError(`${target.name} has not confirmed the bootstrap. See matriarchctl status`)
    }
    terminal.write(`Success: ${target.name} creates cluster ${cluster}\n`)
  },
})
