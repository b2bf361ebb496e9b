/**
 * While the DCS does not answer, an error alone would not tell the DBA whether clients can write. So the tool asks the agents directly, and with the
 * built-in Raft also a voter, and adds their reports to the error.
 */

import * as s from '../../cluster/text/schema.ts'
import { JournalPage } from '../../ports/journal-records.ts'
import { SetupError } from '../errors.ts'
import { callAt, documentOf, ownAgents } from '../members/calls.ts'
import { type LiveStatus, readLiveStatus } from '../members/live-status.ts'
import { withLimit } from '../poll.ts'
import type { Session } from '../session.ts'

/** The time limit for asking a member. It is short, because the user has already waited for the DCS. */
const LIMIT_MS = 3000

/** A member's own report while the DCS is down. */
export interface DirectMemberReport {
  readonly name: string
  readonly apiUrl: string
  /** A string is the reason why there is no answer. */
  readonly status: LiveStatus | string
}

/** The DCS does not answer. The message includes the reports of the members that could be asked. */
export class DcsUnreachableError extends SetupError {
  readonly members: readonly DirectMemberReport[]

  constructor(reason: string, members: readonly DirectMemberReport[] = [], voters: string | null = null) {
    super(
      [reason, ...(members.length > 0 ? membersText(members) : []), ...(voters === null ? [] : [voters])].join('\n'),
    )
    this.members = members
  }
}

/**
 * Asks the configured agent for the members that it knows, and then each of them for its state. So a DBA who is called to a cluster without
 * its DCS sees whether there is a primary.
 */
export async function askWithoutStore(
  session: Session,
  { cluster, group }: { readonly cluster: string; readonly group: number | null },
  error: DcsUnreachableError,
): Promise<DcsUnreachableError> {
  // The configuration has the agents' addresses only for its own cluster.
  if (session.config.scope !== cluster) return error
  const [members, voters] = await Promise.all([
    askMembers(session, cluster, ownAgents(session, cluster, group)),
    raftTrouble(session),
  ])
  return new DcsUnreachableError(error.message, members, voters?.text ?? null)
}

async function askMembers(
  session: Session,
  cluster: string,
  agentUrls: readonly string[],
): Promise<readonly DirectMemberReport[]> {
  // `GET /journal` also lists the members that the agent remembers. Asking for the records from now on keeps its answer small.
  const since = session.clock.wallMs()
  const namedUrls = await Promise.all(
    agentUrls.map(async (url) => {
      const answer = await callAt(session, url, {
        method: 'GET',
        endpoint: `journal?since=${since}`,
        limitMs: LIMIT_MS,
      })
      const page = s.read(JournalPage, documentOf(answer))
      return page?.scope === cluster && page.name
        ? [[page.name, url] as const, ...Object.entries(page.members ?? {})]
        : []
    }),
  )
  const addresses = [...new Map(namedUrls.flat())].sort(([a], [b]) => (a < b ? -1 : 1))
  return Promise.all(
    addresses.map(async ([name, apiUrl]): Promise<DirectMemberReport> => {
      const answer = await callAt(session, apiUrl, { method: 'GET', endpoint: 'patroni', limitMs: LIMIT_MS })
      if (answer.kind !== 'answered') return { name, apiUrl, status: answer.reason }
      const document = documentOf(answer)
      return { name, apiUrl, status: document ? readLiveStatus(document) : 'its answer can not be understood' }
    }),
  )
}

function membersText(members: readonly DirectMemberReport[]): string[] {
  const width = Math.max(...members.map(({ name }) => name.length))
  const primaries = members.filter(isPrimary).map(({ name }) => name)
  const silent = members.filter(({ status }) => typeof status === 'string')
  return [
    "State reported by each member's REST API:",
    ...members.map((member) => `  ${member.name.padEnd(width)}  ${memberReportText(member)}`),
    primaries.length > 0
      ? `${primaries.join(', ')} takes writes, as long as it may without the DCS.`
      : silent.length > 0
        ? 'No member that answers is a primary: they take no writes until the DCS is back.'
        : 'No member is a primary: writes fail until the DCS is back.',
  ]
}

function isPrimary({ status }: DirectMemberReport): boolean {
  return typeof status !== 'string' && status.role === 'primary' && status.state === 'running'
}

export function memberReportText({ status }: DirectMemberReport): string {
  if (typeof status === 'string') return `does not answer: ${status}`
  const words = `${status.role ?? 'unknown'}, ${status.state}${status.failsafe_mode_is_active ? ', in failsafe mode' : ''}`
  return [words, ...status.problems.map(({ text }) => text)].join('; ')
}

const NO_GROUP_YET =
  'The Raft group does not exist yet: it is founded when more than half of the members in raft.partner_addrs run. Start their agents.'

export interface RaftTrouble {
  readonly text: string
  /** The Raft address of the agent that answered, if that agent is still waiting to take part in a Raft group. */
  readonly waitingAgent?: string
}

/**
 * Explains why the built-in Raft does not work, as when too few voters run. Returns `null` with another DCS, if no voter answers, or if a majority of
 * the voters is there.
 */
export async function raftTrouble(session: Session): Promise<RaftTrouble | null> {
  const status = await withLimit(session, LIMIT_MS, async (budget) => session.raft.status(budget)).catch(() => null)
  if (!status) return null
  const { self, members, waiting } = status
  const voters = members.filter(({ isVoter }) => isVoter)
  if (waiting) {
    const absent = voters.filter((one) => !one.isThere && one.address !== self).map(({ address }) => address)
    const unreached = absent.length === 0 ? '' : `\nIt has no connection to the voters at ${absent.join(', ')}.`
    return { text: `${self} says: ${waiting}${unreached}`, waitingAgent: self }
  }
  const there = voters.filter(({ isThere }) => isThere).length
  if (voters.length === 0) return { text: NO_GROUP_YET }
  const needed = Math.floor(voters.length / 2) + 1
  if (there >= needed) return null
  return {
    text: `${there} of ${voters.length} voters of the Raft group ${there === 1 ? 'is' : 'are'} there, and ${needed} are needed: start the agents of the others.\nIf they are lost for good, run matriarchctl recover on a host that is left.`,
  }
}
