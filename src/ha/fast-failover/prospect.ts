/**
 * With fast failover armed, a primary is killed after a second or two without heartbeats, even if it then comes back unharmed. That is worth it only
 * if commits would resume without it. With a member down they often would not: the DCS lacks its majority until the primary is back, or the successor
 * lacks the standby that strict mode needs. So before it arms, and after each cycle, the primary simulates the election after the loss of its own
 * host (`judgeSuccession`).
 *
 * Invariant: this only decides whether to arm. A wrong answer costs time, and neither extends a lease nor permits a promotion.
 */
import { raftAddressOf } from '../../cluster/keys/member.ts'
import type { ClusterView } from '../../cluster/keys/view.ts'
import { storeVoters } from '../../cluster/store-servers.ts'
import { withBudget } from '../../ports/clock.ts'
import type { PeerStatus } from '../../ports/peers.ts'
import { addressesOf } from '../leadership/facts/known-members.ts'
import type { Layout } from '../leadership/succession/outcome.ts'
import { judgeSuccession } from '../leadership/succession/succession.ts'
import type { PeerLeaseContext } from './context.ts'
import type { Candidate } from './enrollment.ts'

type Scope = Pick<PeerLeaseContext, 'name' | 'clock' | 'signal' | 'memory' | 'peers' | 'raftGroup' | 'storeServers'>

/**
 * Asks these members for their WAL positions. That recurs in each cycle, so it is not logged. Their addresses come from `lockedView`, the last view
 * in which the lock had an owner.
 */
export function askReplicas(c: Scope, asked: readonly Candidate[], limitMs: number): Promise<readonly PeerStatus[]> {
  const members = c.memory.store.lockedView?.members.filter(({ name }) => asked.some((one) => one.name === name)) ?? []
  return withBudget(c.clock, limitMs, c.signal, (budget) => c.peers.statuses(addressesOf(members), budget, 'quiet'))
}

/**
 * @param enrolled the members whose agents answer this one. If one of them reports no WAL position, the outcome is unknown, which permits arming.
 * @returns why commits would not resume after the loss of this host; `null`: they would, or that is not known
 */
export function whyFailoverCannotHelp(
  c: Scope,
  enrolled: readonly Candidate[],
  answers: readonly PeerStatus[],
): string | null {
  const { name, memory } = c
  const view = currentView(c)
  if (view === null) return null
  // A member is present if its agent answers, even if that agent reports a stopped server.
  const isPresent = (member: string): boolean =>
    member === name ||
    enrolled.some((one) => one.name === member) ||
    answers.some((peer) => peer.name === member && (peer.kind === 'reachable' || peer.stopped))
  const absent = view.members.map((member) => member.name).filter((member) => !isPresent(member))
  // The question is a failover without an operator's `request`, after this member's host is `lost`.
  const question = { view, settings: memory.settings, name, request: null, becomes: 'lost', absent } as const
  // These are the voters of the DCS, either the embedded Raft or an external one. They show whether the DCS would keep its majority.
  const voters = raftVoters(c, view, absent) ?? storeVoters(c.storeServers?.(), view.members)
  const succession = judgeSuccession({ ...question, voters }, answers)
  // `writers` are the possible winners under which commits would resume. `doubt` is set if missing answers leave that open.
  if (succession.writers.length > 0 || succession.doubt !== null) return null
  return `a failover would not bring commits back, because ${succession.because}`
}

/**
 * Returns the last view with the `sync` key as this primary has last written it. The view alone is from the start of a cycle, and lacks that write.
 */
function currentView({ name, memory }: Scope): ClusterView | null {
  const [view, key] = [memory.store.lockedView, memory.sync.key]
  return view && key
    ? { ...view, sync: { ...view.sync, leader: name, voters: key.voters.names(), quorum: key.quorum } }
    : view
}

/**
 * Returns the voters of the embedded Raft, or `null` with another DCS. A connection to a host that lost power stays open for some seconds, so an
 * absent member does not count as present even while it is connected.
 */
function raftVoters(c: Scope, { members }: ClusterView, absent: readonly string[]): Layout['voters'] {
  const group = c.raftGroup?.()
  if (!group) return null
  const nameAt = (address: string): string =>
    address === group.self ? c.name : (members.find(({ data }) => raftAddressOf(data) === address)?.name ?? address)
  const voters = group.members.filter(({ isVoter }) => isVoter)
  const connected = voters.filter(({ isConnected }) => isConnected).map(({ address }) => nameAt(address))
  return { present: connected.filter((one) => !absent.includes(one)), total: voters.length }
}
