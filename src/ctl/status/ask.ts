import { errorText } from '../../cluster/text/error-text.ts'
import { readState } from '../../diagnostics/status/reading/read-state.ts'
import type { ClusterState } from '../../diagnostics/status/state.ts'
import { callAt, documentOf, ownAgents } from '../members/calls.ts'
import { withLimit } from '../poll.ts'
import type { Session } from '../session.ts'

/**
 * The time limit for an agent's answer. An agent answers within two seconds, even if something hangs. The rest allows for the network and a busy
 * machine.
 */
const ASK_MS = 5_000
/**
 * The time limit for reading the DCS. It is short, because the DCS only provides the members' addresses, and a user who was paged for a DCS outage
 * should not have to wait.
 */
export const STORE_MS = 3_000

export interface AgentReports {
  /** The report of the agent that reaches the most members, or `null` if no agent gave one. */
  readonly state: ClusterState | null
  /** Why the DCS or an agent gave no answer, one line for each. */
  readonly failed: readonly string[]
}

/**
 * Asks the agents for the state of the cluster, for `matriarchctl status`. No single agent can be trusted to see everything, because it may be cut
 * off. So the agent of the configuration file is asked at once, and the others as soon as the DCS or a report gives their addresses. The report of
 * the agent that reaches the most members wins.
 */
export async function askAgents(session: Session, cluster: string, group: number | null): Promise<AgentReports> {
  const reports: ClusterState[] = []
  const failed: string[] = []
  const asked = new Set<string>()
  let decide = (): void => {}
  const decided = new Promise<void>((resolve) => {
    decide = resolve
  })
  // Asks one agent, at most once, and then every member that this agent reaches (`answers`).
  const ask = async (url: string): Promise<void> => {
    const origin = URL.canParse(url) ? new URL(url).origin : url
    if (asked.has(origin)) return
    asked.add(origin)
    const answer = await callAt(session, url, { method: 'GET', endpoint: 'dashboard/state', limitMs: ASK_MS })
    const state = readState(documentOf(answer))
    if (state?.scope === cluster) {
      reports.push(state)
      if (isEnough(reports)) decide()
      await Promise.all(state.members.flatMap(({ answers, apiUrl }) => (answers && apiUrl ? [ask(apiUrl)] : [])))
    } else if (answer.kind !== 'answered') failed.push(answer.reason)
    else
      failed.push(
        `${origin}: ${state ? `it belongs to ${state.scope}` : 'its agent does not know this question. If it is Patroni, use matriarchctl list'}`,
      )
  }
  const all = Promise.all([
    ...ownAgents(session, cluster, group).map(ask),
    // If `matriarchctl` runs with a router's configuration file, it reads the DCS through the same agents, whose failures would be listed twice.
    storedUrls(session, cluster, group, session.config.router ? [] : failed).then((urls) => Promise.all(urls.map(ask))),
  ])
  await Promise.race([decided, all])
  // Among reports that reach equally many members, the one whose agent has read the DCS most recently wins.
  const [best] = reports.sort((a, b) => reachedCount(b) - reachedCount(a) || a.storeHeardMsAgo - b.storeHeardMsAgo)
  return { state: best ?? null, failed }
}

function reachedCount({ members }: ClusterState): number {
  return members.filter(({ answers }) => answers).length
}

/**
 * Whether to stop waiting for more reports: one agent reaches all members and has a verdict, or every reachable member has reported. A report's
 * `teller` is the member that made it.
 */
function isEnough(reports: readonly ClusterState[]): boolean {
  if (reports.some((state) => reachedCount(state) === state.members.length && state.verdict.code !== 'not-known'))
    return true
  // An agent that waits for its Raft group knows no member, and the others may be running without it.
  if (reports.every(({ members }) => members.length === 0)) return false
  // A report from a leader that is cut off is not enough, because that leader may have been replaced without knowing it.
  if (
    reports.every(
      (one) => reachedCount(one) === 1 && one.lockOwner === one.teller && one.verdict.code === 'not-writable',
    )
  )
    return false
  const answering = reports.flatMap(({ members }) => members.filter(({ answers }) => answers).map(({ name }) => name))
  return answering.every((name) => reports.some(({ teller }) => teller === name))
}

/** Reads the members' REST addresses from the DCS. It appends to `failed` why that read has failed, or why a member cannot start. */
async function storedUrls(
  session: Session,
  cluster: string,
  group: number | null,
  failed: string[],
): Promise<readonly string[]> {
  try {
    const { stores } = session
    const outcome = await withLimit(session, STORE_MS, async (budget) =>
      (await stores.open(cluster, group, budget)).load(budget),
    )
    if (outcome.kind === 'done') {
      // An agent exits after a failed initdb, so only its member key still says why.
      for (const { name, data } of outcome.value.members)
        for (const { code, text } of data.problems) if (code === 'cannot_start') failed.push(`${name}: ${text}`)
      return outcome.value.members.flatMap(({ data }) => data.apiUrl ?? [])
    }
    const prefix = `${stores.description}: `
    failed.push(outcome.reason.startsWith(prefix) ? outcome.reason : prefix + outcome.reason)
  } catch (error) {
    failed.push(errorText(error))
  }
  return []
}
