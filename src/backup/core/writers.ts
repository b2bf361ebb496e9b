/*
 * Only one cluster may write to a backup repository. A cluster that began as a copy of another, such as a clone or a standby cluster, has the
 * system identifier of its source, so no backup tool can tell the two apart.
 *
 * Invariant: such a copy carries a random ID, and writes only to a repository that lists this ID among its writers. The leader adds the ID to a
 * repository that is unused, or that it takes over from a former writer. No ID is ever removed, and a cluster without one is never refused. So a
 * cluster that has once archived keeps that right through restarts, new members, restores, upgrades and the loss of its DCS.
 */
import { printUtcSeconds } from '../../cluster/text/timestamp.ts'
import type { CopyMark } from '../../cluster/wal/timeline.ts'
import type { Backup, Repository } from './repository.ts'

/** The time that a former writer's last WAL may take to reach the archive. It is longer than the `archive_timeout` that `backups --setup` sets. */
export const QUIET_MS = 90_000

/** What a listing of the WAL archive shows about the clusters that have written to it. */
export interface ArchiveUse {
  readonly lastWriteMs: number
  readonly lowestTimeline: number
  readonly highestTimeline: number
}

/** The cluster that wants to write to the repository. */
export interface Claimant {
  /** The copy's random ID, and the timeline above which its own timelines begin (`forkedAbove`). */
  readonly mark: CopyMark
  /** The timelines that the cluster has been on, oldest first. */
  readonly timelines: readonly number[]
  /** When the last of those timelines began. */
  readonly promotedMs: number | null
  /** The cluster's `archive_command` waits until the cluster is listed as a writer, so nothing in the archive is its own yet. */
  readonly holdsWalBack: boolean
  /** The cluster's `archive_timeout`, or 0 if it has none. The former writer is assumed to have had the same. */
  readonly archiveTimeoutMs: number
  /** A former writer whose processes the Kubernetes operator has seen end: the timeline of its last primary, and the label of one of its backups. */
  readonly endedWriter?: { readonly timeline: number; readonly backup: string }
}

export interface ClaimFacts extends Claimant {
  readonly repository: Pick<Repository, 'backups'>
  /** The repository's location depends on the major version, as WAL-G's prefix does. */
  readonly isPathPerVersion: boolean
  /** The IDs of the clusters that the repository lists as writers, and the bids by which other clusters ask to be listed. */
  readonly writers: readonly string[]
  /** The time in `backup.take_over`, by which the user declares that the former writer is gone. */
  readonly takeOverMs: number | null
  readonly nowMs: number
  /** It is `null` if the archive is empty. It is missing if the archive has not been listed, which can take minutes. */
  readonly use?: ArchiveUse | null
  /** How long this agent has seen the repository unchanged. It measures with its own clock, because the storage's clock may be wrong. */
  readonly unchangedMs: number
}

/**
 * Whether the cluster may write to the repository.
 * - `listed`: it is a writer already.
 * - `unused`, `taken over`: it may be added as a writer, because the repository has had none, or because the former one is gone.
 * - `needs listing`: the caller has to list the WAL archive and ask again with `use`.
 */
export type WriterVerdict =
  | { readonly kind: 'listed' | 'unused' | 'taken over' | 'needs listing' }
  /** `untilMs` is the time at which the refusal ends, if the repository stays as it is. `isForeign`: another cluster has the repository. */
  | { readonly kind: 'refused'; readonly reason: string; readonly untilMs?: number; readonly isForeign?: true }

const USE_OWN_REPOSITORY = 'give this cluster a repository of its own'
const IF_OWN_REMEDY =
  "If the repository is this cluster's own, delete matriarch.copy in the data directory of each member"
/** The `archive_timeout` of Matriarch's container image. It is assumed for a cluster that sets none. */
const USUAL_TIMEOUT_MS = 1_800_000
/** Before a takeover, this agent must itself have seen the repository unchanged for this long. */
export const WATCH_MS = 65_000

/** Decides whether a copy may write to the repository: it may if it is listed, if the repository is unused, or if it can take that over. */
export function judgeRepositoryClaim(facts: ClaimFacts): WriterVerdict {
  const { mark, repository, writers, use, holdsWalBack } = facts
  if (writers.includes(mark.id)) return { kind: 'listed' }
  const hasOwner = writers.length > 0 || repository.backups.length > 0
  if (!hasOwner && use === undefined) return { kind: 'needs listing' }
  // Unless its `archive_command` holds WAL back, a cluster can archive before it is listed as a writer. Such WAL of its own does not
  // make the repository count as used.
  const isOnlyOwnWal = !use || (!holdsWalBack && use.lowestTimeline > mark.forkedAbove)
  if (hasOwner || !isOnlyOwnWal) return judgeTakeOver(facts)
  // After a major upgrade WAL-G's prefix is new and empty. If this cluster was refused before the upgrade, that prefix is the one which its source
  // will use after its own upgrade.
  // Only a later `backup.take_over` lifts this refusal.
  const isSourcesFuturePrefix = facts.isPathPerVersion && (mark.upgradedRefusedMs ?? 0) > (facts.takeOverMs ?? 0)
  return isSourcesFuturePrefix
    ? refused(
        `it refused this cluster before the upgrade. First ${USE_OWN_REPOSITORY}, then set backup.take_over to the present time`,
      )
    : { kind: 'unused' }
}

/**
 * A used repository is taken over only if its former writer was declared gone, has written nothing since, has no timeline that collides with this
 * cluster's, and has been silent for long enough.
 */
function judgeTakeOver(facts: ClaimFacts): WriterVerdict {
  const { mark, repository, nowMs, use, timelines } = facts
  // For a promoted standby cluster, the promotion serves in place of `backup.take_over`: the former primary cluster counts as gone from `QUIET_MS`
  // after it. That margin is needed because, in a swap of sites, the former primary's last WAL can reach the archive shortly
  // after the promotion.
  const goneByPromotionMs =
    mark.isStandby && facts.promotedMs !== null ? Math.min(nowMs, facts.promotedMs + QUIET_MS) : null
  if (facts.takeOverMs === null && goneByPromotionMs === null)
    return refused(
      `${USE_OWN_REPOSITORY}, or, if that cluster is gone for good, set backup.take_over to the present time`,
    )
  const takeOverMs = Math.max(facts.takeOverMs ?? 0, goneByPromotionMs ?? 0)
  if (takeOverMs > nowMs)
    return refused(`backup.take_over is ${printUtcSeconds(takeOverMs)}, which has not come yet`, takeOverMs)
  const lastWriteMs = Math.max(use?.lastWriteMs ?? 0, repository.backups.at(-1)?.stopMs ?? 0)
  const lastWrite = `it has written at ${printUtcSeconds(lastWriteMs)}`
  const declared = takeOverMs === goneByPromotionMs ? 'the promotion' : 'the time in backup.take_over'
  if (lastWriteMs > takeOverMs)
    return refused(`${lastWrite}, after ${declared}, and may still run. If so, ${USE_OWN_REPOSITORY}`)
  if (use === undefined) return { kind: 'needs listing' }
  // The first timeline that this cluster archives: for a promoted standby cluster its present one, and for a clone the first after its fork. The
  // archive must have only lower ones.
  const firstOwnTimeline = (mark.isStandby ? timelines.at(-1) : timelines.find((one) => one > mark.forkedAbove)) ?? 0
  if (use && use.highestTimeline >= firstOwnTimeline)
    return refused(
      `its timeline ${use.highestTimeline} could collide with this cluster's, so ${USE_OWN_REPOSITORY}. ${IF_OWN_REMEDY}`,
    )
  // A former writer that is alive but has few writes archives only once in each `archive_timeout`, so its silence has to last longer than that.
  const quietMs = hasLastWriterEnded(facts) ? 0 : (facts.archiveTimeoutMs || USUAL_TIMEOUT_MS) + 60_000
  const [quietAtMs, watchedAtMs] = [lastWriteMs + quietMs, nowMs + WATCH_MS - facts.unchangedMs]
  const untilMs = Math.max(quietAtMs, watchedAtMs)
  if (untilMs <= nowMs) return { kind: 'taken over' }
  const awaited =
    quietAtMs > watchedAtMs
      ? `it has been quiet for ${quietMs / 1000} s, a minute more than archive_timeout`
      : `this agent has seen the repository unchanged for ${WATCH_MS / 1000} s`
  return refused(`${lastWrite}. The takeover waits until ${printUtcSeconds(untilMs)}, when ${awaited}`, untilMs)
}

/**
 * Whether `endedWriter` is the last cluster that wrote to this repository. Its backup in the repository proves that it wrote here. If the archive has
 * no higher timeline than its last one, no other cluster has taken the repository over since, because that needs a higher timeline.
 */
function hasLastWriterEnded({ endedWriter, repository, use }: ClaimFacts): boolean {
  if (!endedWriter || endedWriter.timeline !== use?.highestTimeline) return false
  return repository.backups.some(({ label }) => label === endedWriter.backup)
}

function refused(detail: string, untilMs?: number): WriterVerdict {
  const reason = `this cluster is a copy, and the repository is another cluster's: ${detail}`
  return { kind: 'refused', reason, isForeign: true, ...(untilMs === undefined ? {} : { untilMs }) }
}

/**
 * Marks the backups that the repository's former writer has made, which are those on timelines up to `forkedAbove`. They can be restored, but do not
 * protect the cluster that took it over.
 */
export function withInherited(repository: Repository, { forkedAbove }: CopyMark): Repository {
  const marked = (one: Backup): Backup =>
    one.timeline !== null && one.timeline <= forkedAbove ? { ...one, isInherited: true } : one
  return { ...repository, backups: repository.backups.map(marked) }
}
