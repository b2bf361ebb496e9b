import { prettyTable, rightAligned } from '../../terminal/pretty.ts'
import { defineCommand, optional, word } from '../cli/command.ts'
import { changeRaftGroup, raftStatus } from '../dcs/raft-group.ts'
import { UsageError } from '../errors.ts'
import { checkAccessRules, checkTakeBack } from '../recovery/take-back.ts'
import type { RaftStatus, Session } from '../session.ts'

/** The embedded Raft group (spec dcs.md 3.8, administration). */
export default defineCommand({
  description:
    'Shows the embedded Raft group (status), lets a running member into it (add), takes one out of it (remove), or ' +
    'hands the lead to another voter (transfer).',
  arguments: { action: word(['status', 'add', 'remove', 'transfer']), address: optional('HOST:PORT') },
  options: {},
  async run(session, { action, address }) {
    if (action === 'status') {
      if (address !== null) throw new UsageError(`Got unexpected extra argument (${address})`)
      showStatus(session, await raftStatus(session))
      return
    }
    if (address === null) throw new UsageError("Missing argument 'HOST:PORT'.")
    if (action === 'add') {
      await checkAccessRules(session, address)
      await checkTakeBack(session, address)
    }
    await changeRaftGroup(session, action, address)
  },
})

function showStatus({ terminal }: Session, status: RaftStatus): void {
  const columns = ['Member', 'Role', 'State', rightAligned('Log')]
  const own = (address: string): number | null => (address === status.self ? status.committed : null)
  const rows = status.members.map(({ address, isVoter, isLeader, isThere, match }) => [
    address,
    isLeader ? 'Leader' : isVoter ? 'Voter' : 'Learner',
    isThere || address === status.self ? 'connected' : 'not connected',
    String(match ?? own(address) ?? 'unknown'),
  ])
  terminal.write(prettyTable(columns, rows, ` Raft group, term ${status.term} `))
  terminal.write(`Reported by ${status.self} (${status.role}): entry ${status.committed} is committed, `)
  terminal.write(`${status.logLength} entries in the log\n`)
  if (status.group) terminal.write(`Group ID: ${status.group}\n`)
  if (status.leader === null) terminal.write('No member leads the group\n')
  if (status.waiting) terminal.write(`${status.waiting}\n`)
}
