/**
 * Elections and handovers need the members' current WAL positions and roles, which their keys in the DCS show too late. So their agents are asked
 * over REST. Each question has a time limit, because the cluster may have no primary meanwhile.
 */
import { leaderMember } from '../../../cluster/keys/view.ts'
import { withBudget } from '../../../ports/clock.ts'
import type { PeerAddress, PeerStatus } from '../../../ports/peers.ts'
import type { Cycle } from '../../world.ts'
import { addressesOf } from '../facts/known-members.ts'
import { requestInForce } from './operator-request.ts'

/**
 * How long a member may take to report its WAL position. `retry_timeout` caps this time. Otherwise, with a short lease, the agent of a frozen
 * leader would hold up the race for a good part of the outage.
 */
const ANSWER_MS = 2000

/**
 * A former leader whose lock is gone gets less time. Usually its host is lost or cut off, and the cluster has no primary during the wait. A
 * little more time would not help a connection whose first packet was lost, because TCP resends it only after one second.
 */
export const FORMER_LEADER_MS = 700

export type Asker = Pick<Cycle, 'settings' | 'clock' | 'signal' | 'journal' | 'peers'>

/** Asks all these members in parallel for their WAL positions. */
export async function askMembers(
  c: Asker,
  members: readonly PeerAddress[],
  limitMs = ANSWER_MS,
): Promise<readonly PeerStatus[]> {
  if (members.length === 0) return []
  const answers = await withBudget(c.clock, Math.min(limitMs, c.settings.retryTimeoutMs), c.signal, (budget) =>
    c.peers.statuses(members, budget),
  )
  journalAnswers(c, answers)
  return answers
}

/**
 * Works like `askMembers`, but waits only for the answers that the caller needs. Otherwise one member that hangs would hold up every
 * switchover for the whole time limit.
 * @param isEnough whether the answers so far decide, whatever the other members say
 * @returns the answers that have arrived by then
 */
export async function askMembersUntil(
  c: Asker,
  members: readonly PeerAddress[],
  isEnough: (answers: readonly PeerStatus[]) => boolean,
): Promise<readonly PeerStatus[]> {
  if (members.length === 0) return []
  const answers: PeerStatus[] = []
  await withBudget(c.clock, Math.min(ANSWER_MS, c.settings.retryTimeoutMs), c.signal, async ({ deadline, signal }) => {
    const cancellation = new AbortController()
    // The abort passes its reason on. A member that exceeds the time limit is thus logged as late, but a member whose answer is no longer
    // needed is not.
    const end = (): void => cancellation.abort(signal.reason)
    signal.addEventListener('abort', end, { once: true })
    let isDecided = false
    const ask = async (member: PeerAddress, stopWaiting: () => void): Promise<void> => {
      const statuses = await c.peers.statuses([member], { deadline, signal: cancellation.signal })
      if (isDecided) return
      answers.push(...statuses)
      isDecided = isEnough(answers)
      if (isDecided) stopWaiting()
    }
    await new Promise<void>((resolve) => {
      void Promise.all(members.map((member) => ask(member, resolve))).then(() => resolve())
    })
    signal.removeEventListener('abort', end)
    end()
  })
  journalAnswers(c, answers)
  return answers
}

/**
 * Opens the connections for the election that follows a switchover or failover request, while the primary still takes writes. TCP and TLS take two
 * round trips, and the question only one. Nothing waits for these answers, and no decision uses them.
 */
export function connectForElection(c: Pick<Cycle, 'name' | 'view' | 'settings' | 'clock' | 'signal' | 'peers'>): void {
  // A request that is scheduled for later is not in force yet.
  if (!requestInForce(c) || leaderMember(c.view)?.data.state !== 'running') return
  const others = addressesOf(c.view.members.filter(({ name }) => name !== c.name))
  void withBudget(c.clock, ANSWER_MS, c.signal, (budget) => c.peers.statuses(others, budget))
}

export function journalAnswers(c: Pick<Cycle, 'journal'>, answers: readonly PeerStatus[]): void {
  for (const answer of answers) {
    c.journal.record({
      kind: 'asked',
      what: `status of ${answer.name}`,
      detail:
        answer.kind === 'unreachable'
          ? { answer: 'unreachable' }
          : { lsn: answer.lsn, inRecovery: answer.inRecovery, timeline: answer.timeline },
    })
  }
}
