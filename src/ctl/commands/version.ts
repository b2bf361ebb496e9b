import { agentKind } from '../../cluster/agent-kind.ts'
import { StatusDocument } from '../../cluster/reports/member-status.ts'
import { parseJson } from '../../cluster/text/json.ts'
import { printServerVersion } from '../../cluster/text/quantities.ts'
import * as s from '../../cluster/text/schema.ts'
import { defineCommand, GROUP_OPTION, optional, variadic } from '../cli/command.ts'
import { readSnapshot } from '../dcs/reading.ts'
import { allTargets } from '../dcs/snapshot.ts'
import { callMember } from '../members/calls.ts'
import type { MemberAnswer } from '../session.ts'

/** Spec ctl.md 8.5. */
export default defineCommand({
  description: 'Show the version of this tool, and with a cluster the versions of its members.',
  arguments: { cluster: optional('CLUSTER_NAME'), members: variadic('MEMBER_NAMES') },
  options: { group: GROUP_OPTION },
  async run(session, args, { group }) {
    const { terminal } = session
    terminal.write(`${session.program} version ${session.version}\n`)
    if (args.cluster === null || args.cluster === '') return
    const snapshot = await readSnapshot(session, args.cluster, group)
    terminal.write('\n')
    const asked = allTargets(snapshot).filter(
      ({ name, member }) => member.data.apiUrl !== null && (args.members.length === 0 || args.members.includes(name)),
    )
    for (const target of asked) {
      const answer = await callMember(session, target, { method: 'GET', endpoint: null })
      terminal.write(`${target.name}: ${versions(answer, terminal.isInteractive)}\n`)
    }
  },
})

function versions(answer: MemberAnswer, isInteractive: boolean): string {
  if (answer.kind !== 'answered') return `failed to get version: ${answer.reason}`
  const { patroni, server_version: server = 0 } = s.readFields(StatusDocument, parseJson(answer.body))
  const agentVersion = patroni.version
  if (agentVersion === '') return `failed to get version: status ${answer.status}, the answer does not name one`
  // Scripts that were written for patronictl or an earlier release look for the word Patroni.
  const isOurs = isInteractive && agentKind({ agentVersion }) === 'matriarch'
  return `${isOurs ? 'Matriarch' : 'Patroni'} ${agentVersion}${server > 0 ? ` PostgreSQL ${printServerVersion(server)}` : ''}`
}
