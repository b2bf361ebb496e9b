import { type Lsn, maxLsn } from './lsn.ts'
import type { Timeline } from './timeline.ts'

/**
 * Where the valid WAL on a member's disk ends. Only this position counts in an election: the member has confirmed nothing beyond it, and a
 * promotion keeps everything before it. The replay position cannot serve instead, because a restarted standby accepts connections long before it
 * has replayed its own `pg_wal`.
 */
export type WalEnd = Lsn & { readonly __proven: 'WalEnd' }

/** Marks a position as the end of a member's WAL. The caller must have read the WAL up to there, or have the position from the member that did. */
export function walEnd(position: number): WalEnd {
  return position as WalEnd
}

/**
 * The end of a standby's WAL, once it is known for certain. It is valid only for one `run`, that is, until the server restarts or a backend crashes.
 */
export interface WalProof {
  readonly run: string
  readonly end: WalEnd
  readonly replayed?: ReplayPoint
}

/**
 * An LSN that a standby had replayed, and the timeline that PostgreSQL reported after that LSN was read. So the LSN is on this timeline or on one of
 * its ancestors.
 */
export interface ReplayPoint {
  readonly lsn: Lsn
  readonly timeline: Timeline
}

/** What a standby's PostgreSQL reports about itself. */
interface Standby {
  readonly receivedLsn: Lsn
  readonly replayedLsn: Lsn
  readonly postmasterStartTime: string
  readonly walReceiver: { readonly status: string } | null
  readonly activity?: { readonly startupWait: string | null; readonly checkpointerPid: number | null }
}

/**
 * Identifies one run of the server's processes. A backend crash begins a new run under the same postmaster, because PostgreSQL then forgets what
 * it has received, and replays again.
 */
export function runOf({ postmasterStartTime, activity }: Standby): string {
  return `${postmasterStartTime}/${activity?.checkpointerPid ?? ''}`
}

/** The wait events of a startup process that waits for WAL which is not on the disk. The second is the name in PostgreSQL 12. */
const WAITS_FOR_WAL: readonly string[] = ['RecoveryRetrieveRetryInterval', 'RecoveryWalStream']

/**
 * Derives the end of a standby's WAL from what its PostgreSQL reports. PostgreSQL sets `receivedLsn` when it first starts a WAL receiver, which it
 * does only after it has replayed all of `pg_wal`. So once that LSN is set, or the startup process waits for WAL, the disk holds nothing beyond the
 * received and the replayed LSN.
 * @returns `null` if there may be more WAL on the disk
 */
export function observedWalEnd(seen: Standby): WalEnd | null {
  const hasReplayedAll = seen.receivedLsn > 0 || WAITS_FOR_WAL.includes(seen.activity?.startupWait ?? '')
  return hasReplayedAll ? walEnd(maxLsn(seen.receivedLsn, seen.replayedLsn)) : null
}

/**
 * The end of a standby's WAL for an election. It is known if `proof` is of the present run, in which case WAL that has arrived since is added, or if
 * the standby streams.
 * @returns `null` if the end is unknown, in which case the standby may have more WAL than any other member
 */
export function provenWalEnd(seen: Standby, proof: WalProof | null): WalEnd | null {
  if (proof?.run === runOf(seen)) return walEnd(maxLsn(proof.end, seen.receivedLsn, seen.replayedLsn))
  return seen.walReceiver?.status === 'streaming' ? observedWalEnd(seen) : null
}

/**
 * Why a data directory may lack WAL that its member has confirmed or acknowledged.
 * - `copy`: it is a new copy that replaced the member's earlier data.
 * - `lost`: its WAL ends before a position that the member once reported.
 * - `unreadable`: valid records follow a damaged or missing part.
 * - `unreadable primary`: like `unreadable`, after the crash of a primary, whose tables may hold changes from beyond the damage.
 */
export const INCOMPLETE_WAL_KINDS = ['copy', 'lost', 'unreadable', 'unreadable primary'] as const

/** The marker of a data directory that may lack such WAL. */
export interface IncompleteWalMarker {
  readonly kind: (typeof INCOMPLETE_WAL_KINDS)[number]
  readonly evidence: string
}

export function isWalUnreadable(marker: IncompleteWalMarker | null): boolean {
  return marker?.kind === 'unreadable' || marker?.kind === 'unreadable primary'
}
