/**
 * An empty DCS does not prove that there never was a cluster. A member without data that created a new one would shut out the members that still
 * have the old data. These pure rules look for signs of such data, and for listed members that are absent.
 */
import { type Member, raftAddressOf } from '../../cluster/keys/member.ts'
import type { MemberProblem } from '../../cluster/reports/member-problem.ts'
import { splitHostPort } from '../../cluster/text/host-port.ts'
import { namesText } from '../../cluster/text/quantities.ts'

/** What a member with an empty data directory knows when the DCS shows no cluster. */
export interface EarlierDataFacts {
  readonly name: string
  readonly members: readonly Member[]
  /** The entries of `bootstrap.members`, which are member names or the hosts of REST addresses, or else Raft addresses. */
  readonly listed: readonly string[]
  /** This member's own problems, which its member key shows only a cycle later. */
  readonly ownProblems: readonly MemberProblem[]
}

export interface BootstrapObstacle {
  /** `data`: a member shows a sign of an earlier cluster. `absent`: there may be data or not, so the administrator may overrule the obstacle. */
  readonly kind: 'data' | 'absent'
  readonly member: string | null
  readonly text: string
  readonly reason?: 'members_absent'
}

/** Why no new cluster may be created; `null`: it may. */
export function bootstrapObstacle({ name, members, listed, ownProblems }: EarlierDataFacts): BootstrapObstacle | null {
  const others = members.filter((member) => member.name !== name)
  // An agent publishes the role `uninitialized` if its data directory is empty.
  const holder = others.find(({ data }) => data.role !== null && data.role !== 'uninitialized')
  if (holder) return { kind: 'data', member: holder.name, text: `${holder.name} has data` }
  const problems = [...ownProblems, ...members.flatMap(({ data }) => data.problems)]
  if (problems.some(({ code }) => code === 'raft_outsider'))
    return { kind: 'data', member: null, text: 'a member has the Raft log of an earlier group, and may have its data' }
  const unreadable = others.find(
    (member) =>
      listed.some((entry) => matchesEntry(member, entry)) &&
      member.data.problems.some(({ code }) => code === 'data_unusable'),
  )
  if (unreadable)
    return { kind: 'data', member: unreadable.name, text: `${unreadable.name} cannot read its data directory` }
  if (problems.some(({ code }) => code === 'old_data_kept'))
    return {
      kind: 'absent',
      member: null,
      text: 'a member has data that were set aside for a copy. Stop its agent, and move them back',
    }
  const absent = listed.filter((entry) => entry !== name && !members.some((member) => matchesEntry(member, entry)))
  if (absent.length === 0) return null
  const [is, its] = absent.length === 1 ? ['is', 'its agent'] : ['are', 'their agents']
  const text = `${namesText(absent)} ${is} absent and may hold the data of an earlier cluster. Waiting for ${its} to start`
  return { kind: 'absent', member: null, text, reason: 'members_absent' }
}

function matchesEntry({ name, data }: Member, entry: string): boolean {
  const address = data.apiUrl?.split('/')[2]
  return (
    name === entry ||
    raftAddressOf(data) === entry ||
    (address !== undefined && splitHostPort(address, null).host === entry)
  )
}
