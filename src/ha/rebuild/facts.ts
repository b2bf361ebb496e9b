/**
 * A standby that gets no WAL may need a rebuild, the automatic replacement of its data by a new copy. This file gathers the facts for that decision
 * (verdict.ts): which WAL the standby waits for, and whether the leader has all its commits. If the WAL is not gone, it finds the real cause for
 * `status`.
 */

import { isStarting } from '../../cluster/instance.ts'
import { leaderMember } from '../../cluster/keys/view.ts'
import { lastSlotCopiesText } from '../../cluster/last-slots.ts'
import type { Observed } from '../../cluster/reports/member-problem.ts'
import type { RemovedWal, WalSearch } from '../../cluster/wal/missing-wal.ts'
import { observedWalEnd } from '../../cluster/wal/wal-end.ts'
import type { WalSearchRequest } from '../../ports/postgres-data.ts'
import type { StreamError } from '../../ports/postgres-probes.ts'
import type { Observation } from '../../ports/postgres-sql.ts'
import { upstreamName } from '../../ports/upstream.ts'
import { isUnrepaired } from '../data/comparison-plan.ts'
import { type DataVerdict, mayHoldRealData } from '../data/data-verdict.ts'
import { askLeaderHistory, examineData } from '../data/examine.ts'
import { turnOf } from '../data/rebuild-turn.ts'
import { streamedTimeline } from '../local-server.ts'
import { usableSlots } from '../member-key.ts'
import type { ReplacementProof } from '../state/rebuild.ts'
import { chooseUpstream } from '../upstream.ts'
import type { Cycle } from '../world.ts'
import type { RebuildFacts } from './verdict.ts'

export type FactScope = Pick<Cycle, 'name' | 'view' | 'settings' | 'signal' | 'memory' | 'clock' | 'identity'> &
  Pick<Cycle, 'postgres' | 'recovery' | 'dataDirectory' | 'slots'>

/**
 * Whether WAL really arrives. A WAL receiver calls itself `streaming` even in the moment before its source refuses the request, so the source must
 * also have reported a position (`latestEndLsn`).
 */
export function isReceivingWal(seen: Observation): boolean {
  return streamedTimeline(seen) !== null && (seen.walReceiver?.latestEndLsn ?? null) !== null
}

/**
 * The servers that this standby's agent asks for the WAL that the standby waits for. They are the leader and its own upstream; the search also
 * tries `restore_command`. A server whose start fails or does not finish counts as waiting too.
 * @returns `null`: the standby does not wait, it has no running leader or no upstream, or its history has to be repaired first
 */
export function walSearchRequest(c: FactScope, seen: Observation | null): WalSearchRequest | null {
  const { postgres, memory } = c
  const member = leaderMember(c.view)
  if (member?.data.state !== 'running' || member.name === c.name) return null
  const failsToStart = memory.start.failed && !postgres.isAlive()
  if (postgres.role !== 'replica' || !(postgres.isAlive() || failsToStart)) return null
  const followed = chooseUpstream(c)
  if (!followed || isUnrepaired(memory.divergence)) return null
  const sources = {
    leader: { kind: 'member', member },
    upstream: upstreamName(followed) === member.name ? null : followed,
  } as const
  // A server that is not up cannot be asked where its WAL ends.
  if (failsToStart || isStarting(postgres.state)) return { ...sources, end: null }
  if (!seen?.inRecovery || isReceivingWal(seen) || seen.replayDelayed || seen.replayPaused) return null
  const end = observedWalEnd(seen)
  return end === null ? null : { ...sources, end }
}

/**
 * Says whether a new copy may replace this member's data. Three results allow it:
 * - `replaceable`: the leader is on the same timeline and has all the local WAL, even what this member has received but not replayed.
 * - `inconsistent`: the removed WAL lies before the minimum recovery point (`blocksStart`), so these data can never be opened.
 * - `superseded`: the leader is on a later timeline, and its history left the local timeline only after the local position.
 *
 * With the last two the old data must be kept. The check is stricter than that of `reinit`: it refuses diverged data, even if the diverged WAL could
 * be saved.
 */
export async function proveDataReplaceable(
  c: FactScope,
  { leader, end }: WalSearchRequest,
  { bound, blocksStart }: RemovedWal,
): Promise<ReplacementProof> {
  const local = await c.recovery.localPosition(c.signal)
  const leaderHistory = local && (await askLeaderHistory(c, leader))
  if (!local || leaderHistory?.kind !== 'primary') return 'unproven'
  const { verdict, found } = await examineData(c, leader, local, leaderHistory)
  if (mayHoldRealData(verdict)) return verdict
  const leaderHasAllWal = bound.timeline <= leaderHistory.timeline && (end ?? bound.lsn) <= leaderHistory.lsn
  if (verdict === 'replaceable' && found.because === 'same-timeline' && leaderHasAllWal) return 'replaceable'
  // The histories have diverged, so that a rewind is needed.
  if (found.needed) return 'unproven'
  // The two remaining results serve a member that was rewound, for example. It needs the WAL from the fork on, which a leader that was itself copied
  // later lacks. It may be rebuilt even after further failovers, as long as it has not diverged again.
  if (blocksStart) return 'inconsistent'
  return c.postgres.isAlive() && leaderHistory.timeline > local.timeline ? 'superseded' : 'unproven'
}

export function rebuildFacts(
  c: FactScope,
  { end }: WalSearchRequest,
  wal: RemovedWal,
  data: ReplacementProof,
): RebuildFacts {
  const { view, name, settings } = c
  const { otherCauseAt, backoff, claim } = c.memory.rebuild
  const damaged = view.members.find(
    (one) => one.name !== name && one.data.problems.some(({ code }) => code === 'checksum_failures'),
  )
  return {
    wal,
    data,
    settings,
    backoff,
    // The standby was already stuck at this position while its source still had the WAL.
    hadOtherCause: end !== null && end === otherCauseAt,
    slotLossText: lastSlotCopiesText(c, name, usableSlots(c)),
    damagedMember: damaged?.name ?? null,
    now: c.clock.now(),
    turn: turnOf(view.members, name, claim),
  }
}

/**
 * These errors accompany every failover, switchover and restart of the upstream, so they are reported only if they last until the search for the
 * standby's WAL has a result.
 */
const UPSTREAM_IS_AWAY =
  /Connection refused|closed the connection|closed unexpectedly|the database system is |terminating |no COPY in progress|EOF detected|reset by peer|slot "[^"]*" does not exist|forked off|highest timeline/

/** What `status` says about a standby that does not stream, until the search for its WAL has a result. */
export function loggedStreamProblem(logged: StreamError | null): Observed<'cannot_reach_leader'> | null {
  if (logged?.kind !== 'logged' || UPSTREAM_IS_AWAY.test(logged.text)) return null
  return { case: 'logged', error: logged.text, risk: null, reasons: ['wal_not_known_missing'] }
}

interface OtherFindings {
  /** Whether the local data may be given up, by a comparison with the leader's; `undefined`: they were not compared. */
  readonly data: DataVerdict | undefined
  /** Why this standby cannot be rewound; `null`: it needs no rewind, or nothing prevents one. */
  readonly rewindObstacle: string | null
  /** What PostgreSQL's log says about the failure to stream. */
  readonly logged: StreamError | null
}

/**
 * What `status` says about a standby that does not stream although its sources have not removed the WAL that it needs. Nothing is reported while
 * the standby is starting or can get that WAL from the archive, because both may take long for good reasons.
 */
export function streamProblemAfterSearch(
  { end }: WalSearchRequest,
  wal: Exclude<WalSearch, RemovedWal>,
  { data, rewindObstacle, logged }: OtherFindings,
): Observed<'cannot_reach_leader'> | null {
  if (end === null || wal.kind === 'archived') return null
  if (rewindObstacle !== null && !mayHoldRealData(data)) return { case: 'diverged', error: rewindObstacle }
  // Advice about the data leaves less room for the error text. So it is left out if the data were not compared only because the leader could not be
  // asked.
  const wasLeaderUnreachable = wal.kind === 'unknown' && data === 'unproven'
  const risk = !wasLeaderUnreachable && mayHoldRealData(data) ? data : null
  const common = { risk, reasons: [wal.kind === 'offered' ? 'cause_in_log' : 'wal_not_known_missing'] } as const
  // PostgreSQL's own error is preferred to that of the agent's search. If it only says that a segment is gone, the search knows more.
  if (logged?.kind === 'logged' && !logged.text.includes('has already been removed'))
    return { case: 'logged', error: logged.text, ...common }
  if (wal.kind === 'unknown') return { case: 'search_failed', error: wal.reason, ...common }
  return { case: 'offered', by: wal.by, logError: logged?.kind === 'unreadable' ? logged.reason : null, ...common }
}
