/*
 * How an empty member gets data, and how a new cluster comes to exist.
 *
 * Invariants:
 * - Only the member that has created the `initialize` key makes a new cluster.
 * - A new cluster acknowledges no commit before it has the lock. Until then it holds no client's data, and is abandoned at any sign of an
 *   earlier cluster.
 * - An attempt that fails leaves neither the key nor data that an agent would start, so any member can try again.
 */

import { type Member, raftAddressOf } from '../../cluster/keys/member.ts'
import { type ClusterView, isLocked, isSystemIdentifier } from '../../cluster/keys/view.ts'
import { type MemberProblem, type Observed, problemWording } from '../../cluster/reports/member-problem.ts'
import { splitHostPort } from '../../cluster/text/host-port.ts'

/**
 * `absent`: the DCS has no `initialize` key. `claimed`: the key is empty, because a member is creating the cluster. `leaderless`: the cluster exists,
 * and the lock is free. `led`: a member holds the lock.
 */
export type ClusterStage = 'absent' | 'claimed' | 'leaderless' | 'led'

export function stageOf(view: ClusterView): ClusterStage {
  if (isLocked(view)) return 'led'
  if (view.initialize === null) return 'absent'
  return view.initialize === '' ? 'claimed' : 'leaderless'
}

/** `remote`: the primary of a standby cluster. `backup`: a replica method that needs no server. */
export type DataSource = 'new cluster' | 'member' | 'remote' | 'backup'

/**
 * The sources of data at each stage, in the order of preference. While another member is creating the cluster no backup is restored, because
 * the backup would be of another database than the new one.
 */
const SOURCES: Readonly<Record<ClusterStage, readonly DataSource[]>> = {
  absent: ['new cluster', 'backup'],
  claimed: [],
  leaderless: ['remote', 'backup'],
  led: ['member', 'backup'],
}

/** Returns where an empty member gets its data from, or `null` if it has to wait. */
export function chooseSource(stage: ClusterStage, available: Readonly<Record<DataSource, unknown>>): DataSource | null {
  return SOURCES[stage].find((source) => available[source]) ?? null
}

/** What a member that is creating a cluster knows about a rival, which is another cluster of the same name. */
export interface RivalFacts {
  readonly view: ClusterView
  readonly holdsLock: boolean
  /** The system identifier of the new data; `null` until they are ready. */
  readonly system: string | null
  /** A hint at the data of an earlier cluster, or `null`. Its `kind` is `data` if a member shows a sign of them, and `absent` if that is unknown. */
  readonly earlierData: BootstrapObstacle | null
}

/** @returns why the new cluster must be abandoned in favour of another; `null`: there is no sign of another cluster */
export function whyAbandonBootstrap({ view, holdsLock, system, earlierData }: RivalFacts): string | null {
  const hasSystemIdentifier = isSystemIdentifier(view.initialize)
  if ((isLocked(view) && !holdsLock) || (hasSystemIdentifier && view.initialize !== system))
    return 'Another member has initialized the cluster meanwhile'
  // Another member's earlier data end the attempt only as long as this member has neither taken the lock nor published its system identifier.
  return !hasSystemIdentifier && !holdsLock && earlierData?.kind === 'data'
    ? `Cancelling bootstrap: ${obstacleText(earlierData)}`
    : null
}

export interface AttemptFacts {
  /** Why the attempt must be abandoned (`whyAbandonBootstrap`); `null`: it may go on. */
  readonly rival: string | null
  readonly server: 'down' | 'up' | 'recovering'
  /** The progress of creating the roles and running the user's script. It is also `failed` if the data could not be created. */
  readonly setup: 'due' | 'done' | 'failed'
}

/**
 * The next step of an attempt to create a cluster. `set up` creates the roles and runs the user's script, and `publish` takes the lock and records
 * the new cluster in the DCS.
 */
export type AttemptStep = 'give up' | 'await recovery' | 'set up' | 'publish'

export function nextStep({ rival, server, setup }: AttemptFacts): AttemptStep {
  if (rival !== null || server === 'down' || setup === 'failed') return 'give up'
  if (setup === 'done') return 'publish'
  return server === 'up' ? 'set up' : 'await recovery'
}

/*
 * An empty DCS does not prove that there never was a cluster. A member without data that created a new one would shut out the members that still
 * have the old data. These pure rules look for signs of such data, and for listed members that are absent.
 */

/** What a member with an empty data directory knows when the DCS shows no cluster. */
interface EarlierDataFacts {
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
  readonly problem: Observed<'bootstrap_waits'>
}

export function obstacleText({ problem }: BootstrapObstacle): string {
  return problemWording('bootstrap_waits', problem).detail ?? ''
}

/** Why no new cluster may be created; `null`: it may. */
export function bootstrapObstacle({ name, members, listed, ownProblems }: EarlierDataFacts): BootstrapObstacle | null {
  const others = members.filter((member) => member.name !== name)
  // An agent publishes the role `uninitialized` if its data directory is empty.
  const holder = others.find(({ data }) => data.role !== null && data.role !== 'uninitialized')
  if (holder) return { kind: 'data', member: holder.name, problem: { case: 'has_data', member: holder.name } }
  const problems = [...ownProblems, ...members.flatMap(({ data }) => data.problems)]
  if (problems.some(({ code }) => code === 'raft_outsider'))
    return { kind: 'data', member: null, problem: { case: 'earlier_raft_log' } }
  const unreadable = others.find(
    (member) =>
      listed.some((entry) => matchesEntry(member, entry)) &&
      member.data.problems.some(({ code }) => code === 'data_unusable'),
  )
  if (unreadable)
    return { kind: 'data', member: unreadable.name, problem: { case: 'unreadable', member: unreadable.name } }
  if (problems.some(({ code }) => code === 'old_data_kept'))
    return { kind: 'absent', member: null, problem: { case: 'old_data' } }
  const absent = listed.filter((entry) => entry !== name && !members.some((member) => matchesEntry(member, entry)))
  if (absent.length === 0) return null
  return { kind: 'absent', member: null, problem: { case: 'absent', members: absent, reasons: ['members_absent'] } }
}

function matchesEntry({ name, data }: Member, entry: string): boolean {
  const address = data.apiUrl?.split('/')[2]
  return (
    name === entry ||
    raftAddressOf(data) === entry ||
    (address !== undefined && splitHostPort(address, null).host === entry)
  )
}
