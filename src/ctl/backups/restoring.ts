/**
 * The planning that `restore`, `clone` and `recover --from-backup` share. A restore can take hours, so the backup, the timeline and the PostgreSQL
 * binaries are chosen first, and a target that is known to be out of reach is refused before anything is written.
 */

import { type Backup, backupBefore, type Repository } from '../../backup/core/repository.ts'
import {
  backupFor,
  backupForPoint,
  databaseFor,
  parseMoment,
  pointText,
  type RecoveryPoint,
  timelineAbandonedBefore,
} from '../../backup/core/restorable.ts'
import { backupsLeadingTo, knownTimelines, type TimelineFacts, timelineAt } from '../../backup/core/timelines.ts'
import { followedTimeline, makeCopy, NOT_AS_ROOT } from '../../backup/make-copy.ts'
import { backupTool } from '../../backup/tools/choose.ts'
import {
  type BackupTool,
  REPOSITORY_QUERY_LIMIT_MS,
  type RecoveryEnd,
  type RestoreRequest,
} from '../../backup/tools/port.ts'
import { leaderMember, lockOwner } from '../../cluster/keys/view.ts'
import type { BackupToolName } from '../../cluster/settings/backup-plan.ts'
import { tooOld } from '../../cluster/supported-server.ts'
import { printUtcSeconds } from '../../cluster/text/timestamp.ts'
import { type Timeline, timeline as timelineOf } from '../../cluster/wal/timeline.ts'
import { packageBinDirs, releaseIn } from '../../pg-tools/installation.ts'
import { skipTimelines } from '../../postgres/wal/passed-timelines.ts'
import { integer } from '../cli/command.ts'
import type { Group } from '../dcs/snapshot.ts'
import { CtlError } from '../errors.ts'
import { callMember, hasStatus, textOf } from '../members/calls.ts'
import { leaderFirst } from '../members/roles.ts'
import type { Session } from '../session.ts'
import { ProgressDisplay, withProgress } from '../term/progress.ts'
import { type GivenPoint, readPoint } from './options.ts'
import { checkRecoveryWindow } from './restore-window.ts'

/** The backup and the recovery target of a restore. They are chosen before anything is written. */
export interface RestorePlan {
  readonly tool: BackupTool
  readonly repository: Repository
  readonly backup: Backup
  readonly until: RecoveryEnd
  readonly timeline: RestoreRequest['timeline']
  /** The highest timeline that the archive or the cluster has used. */
  readonly lastTimeline: number
  /** Why the copy will lack commits that the cluster has made, or `null` if none is known to be missing. */
  readonly shortfall: string | null
  readonly binDir: string
}

/** The options of the command line. An option that was not given is `null`. */
export interface RestoreOptions extends GivenPoint {
  readonly at: string | null
  readonly timeline: number | null
  readonly outsideWindow: boolean
  readonly tool: BackupToolName | null
  readonly stanza: string | null
  /** The command that starts pgBackRest. It is given if this host cannot find the repository through the dynamic configuration. */
  readonly command?: readonly string[] | null
  /** Appended to the error where pgBackRest finds no backup at all. */
  readonly repositoryHint?: string
  readonly binDir: string | null
  /** The restored data become a separate instance (`matriarchctl clone`), so a backup from before a major upgrade is allowed. */
  readonly isClone?: true
}

export const TIMELINE_OPTION = integer(
  '--timeline',
  'The timeline to recover along. Without it: the one that the cluster was on at the target time',
)

const ARCHIVE_LIMIT_MS = 70_000

/**
 * Finds the backup for a recovery target, in the repository as this host sees it. The stages are:
 * 1. Choose the backup tool, list its repository, and refuse backups that this command cannot use.
 * 2. Find the binaries, and have the leader archive its newest WAL. That is the only change to the cluster.
 * 3. Choose the timeline to follow, and keep the backups that lead to it.
 * 4. Choose one of those: for an LSN or a restore point (`point`), or else for a time (`atMs`) or the newest state.
 * @param group the cluster in the DCS, or `null` if the DCS does not answer or the cluster is gone
 * @throws {CtlError} with the reason why nothing can be restored
 */
export async function planRestore(
  session: Session,
  cluster: string,
  group: Group | null,
  given: RestoreOptions,
): Promise<RestorePlan> {
  const { clock, signal } = session
  const point = readPoint(given)
  const atMs = given.at === null ? null : parseMoment(given.at, clock.wallMs())
  if (typeof atMs === 'string') throw new CtlError(atMs)
  const backupSettings = group?.settings.backup ?? null
  // The tool is `--tool`, or else the cluster's own. `--stanza` implies pgBackRest, which is also the default.
  const name = given.tool ?? (given.stanza === null ? backupSettings?.tool : null) ?? 'pgbackrest'
  const tool = backupTool(
    given.command
      ? { tool: 'pgbackrest', command: given.command }
      : backupSettings?.tool === name
        ? backupSettings
        : { tool: name, command: [name] },
    given.stanza ?? backupSettings?.stanza ?? cluster,
  )
  const listing = await withProgress(session, 'Waiting for the repository', REPOSITORY_QUERY_LIMIT_MS, () =>
    tool.list(signal),
  )
  const hint = given.repositoryHint && name === 'pgbackrest' ? `\n${given.repositoryHint}` : ''
  if (listing.kind === 'unknown') {
    // The advice not to run as root is given for any backup tool. pgBackRest refuses root from 2.59 on, and PostgreSQL always does.
    const advice = process.geteuid?.() === 0 ? `\n${NOT_AS_ROOT}` : hint
    throw new CtlError(`The repository cannot be read from this host: ${listing.reason}${advice}`)
  }
  const [clusterIdentifier, found] = [group?.view.initialize, listing.repository.database?.systemIdentifier]
  const isForeign = Boolean(clusterIdentifier && found && clusterIdentifier !== found)
  // With `--stanza` or `--tool` the user has chosen the repository, so the backups of another database are accepted.
  if (isForeign && given.stanza === null && given.tool === null)
    throw new CtlError(
      `The backups are of another database: their system identifier is ${found}, that of ${cluster} is ${clusterIdentifier}. For a copy of them all the same: matriarchctl clone --tool ${name}`,
    )
  const repository = databaseFor(listing.repository, atMs, given.backup)
  // The target needs a backup from before a major upgrade or its rollback, which the repository lists as an earlier database.
  const isBeforeUpgrade = repository !== listing.repository
  // This only checks that some backup is old enough for the target. `backupFor` returns the reason as a text if none is.
  const anyBackup = backupFor(repository, atMs, tool.stanza)
  if (typeof anyBackup === 'string') throw new CtlError(repository.backups.length === 0 ? anyBackup + hint : anyBackup)
  if (isBeforeUpgrade && !given.isClone)
    throw new CtlError(
      `That target needs a backup of PostgreSQL ${repository.database?.version} from before a major upgrade or its rollback, which cannot replace the cluster's data. matriarchctl clone restores it as a separate instance`,
    )
  // The minimum PostgreSQL version does not apply to a clone, which is no member and may be the only way to read a backup from before an upgrade.
  const refusal = given.isClone ? null : tooOld('The backup', repository.database?.version ?? '')
  if (refusal !== null) throw new CtlError(refusal)
  const binDir = await binDirFor(repository.database?.version ?? '', given.binDir, session)
  const archiveFailure = group && !isBeforeUpgrade ? await archiveNow(session, group) : null
  const isOwnRepository =
    group !== null && !isForeign && !isBeforeUpgrade && tool.stanza === (backupSettings?.stanza ?? cluster)
  // The leader's current timeline, which is of use only if these backups are of its database.
  const live = (isOwnRepository && leaderMember(group.view)?.data.timeline) || null
  const histories = await withProgress(session, 'Waiting for the repository', REPOSITORY_QUERY_LIMIT_MS, () =>
    tool.histories(repository, live, signal),
  )
  if (typeof histories === 'string') throw new CtlError(`The timelines of the archive cannot be read: ${histories}`)
  const facts = { histories, backups: repository.backups, live }
  const [newest = 0] = knownTimelines(facts)
  if (live !== null && live > newest)
    session.log.warning(`The cluster is on timeline ${live}, and the archive has nothing of that timeline`)
  // The timeline that the recovery follows: `--timeline`, or the one that the cluster was on at the target time.
  const followed = chooseTimeline(facts, atMs, given.timeline)
  const backups = followed === null ? repository.backups : backupsLeadingTo(facts, followed)
  const backupOnTimeline = backupFor({ ...repository, backups }, atMs, tool.stanza)
  if (typeof backupOnTimeline === 'string')
    throw new CtlError(
      `No backup ${atMs === null ? '' : 'from before that moment '}leads to timeline ${followed}. For later moments: matriarchctl backups --make full`,
    )
  // The same LSN may also exist on a timeline that an earlier recovery abandoned. Only the user knows which is meant.
  const abandonedTimeline =
    point && followed !== null && given.timeline === null && timelineAbandonedBefore(facts, followed, point)
  if (abandonedTimeline)
    throw new CtlError(
      `${pointText(point)} may be in two histories. Choose: --timeline ${followed} for the data after the recovery that left timeline ${abandonedTimeline}, or --timeline ${abandonedTimeline} for those that it left behind`,
    )
  // Only a restore without any target is expected to reach the cluster's current timeline.
  const timelineToReach = atMs === null && point === null && given.timeline === null ? live : null
  // For a backup from before a major upgrade, `dataDir` is not passed. pgBackRest would find the upgraded database in that directory, and fetch the
  // WAL of the new version.
  const host = { binDir, dataDir: isBeforeUpgrade ? null : (session.config.member?.dataDir ?? null) }
  const unarchived = live === null ? undefined : group?.view.status.leader?.unarchived
  const wanted = { tool, repository, histories, atMs, present: timelineToReach, host }
  // For a time or the newest state, the recovery window shows from which backups the archived WAL reaches the target.
  const restorable =
    followed === null || given.outsideWindow || point !== null
      ? null
      : await checkRecoveryWindow(session, { ...wanted, followed, unarchived })
  const backup = point
    ? backupOfPoint(backups, point, given.backup)
    : ((restorable && backupBefore(restorable.backups, atMs ?? Number.POSITIVE_INFINITY)) ?? backupOnTimeline)
  return {
    // WAL that the leader could not archive matters only to a restore of the newest state.
    shortfall: restorable?.shortfall ?? (timelineToReach === null ? null : archiveFailure),
    tool,
    repository,
    backup,
    until: point ?? (atMs === null ? { kind: 'newest' } : { kind: 'moment', atMs }),
    // The backup's own timeline is passed as `current`. For a numeric `recovery_target_timeline` PostgreSQL needs that timeline's history file, which
    // the archive may lack.
    timeline: followed === null ? undefined : followed === backup.timeline ? 'current' : followed,
    lastTimeline: Math.max(newest, live ?? 0),
    binDir,
  }
}

/**
 * Chooses the backup for an LSN or a restore point. The recovery window has only times, so it cannot show whether such a target is reachable. If the
 * WAL does not reach the target, PostgreSQL fails during the restore.
 */
function backupOfPoint(backups: readonly Backup[], point: RecoveryPoint, label: string | null): Backup {
  const found =
    label === null
      ? backupForPoint(backups, point)
      : (backups.find((one) => one.label === label) ?? `--backup ${label}: expected one of matriarchctl backups`)
  if (typeof found === 'string') throw new CtlError(found)
  return found
}

function chooseTimeline(facts: TimelineFacts, atMs: number | null, given: number | null): Timeline | null {
  const known = knownTimelines(facts)
  const chosen =
    given === null
      ? timelineAt(facts, atMs ?? Number.POSITIVE_INFINITY)
      : (known.find((one) => one === given) ??
        `--timeline ${given}: expected one that the repository has: ${known.toReversed().join(', ')}`)
  if (typeof chosen === 'string') throw new CtlError(chosen)
  return chosen
}

/**
 * Makes the restored data skip the timeline IDs that are in use. Call it before their first start, if they will archive WAL. PostgreSQL would take
 * the first ID that the archive lacks, which may be lower than an ID in use.
 */
export async function skipUsedTimelines(plan: RestorePlan, dataDir: string): Promise<void> {
  const followed = followedTimeline(plan)
  const passed = followed === null ? null : await skipTimelines(dataDir, followed, timelineOf(plan.lastTimeline + 1))
  if (passed && 'refusal' in passed) throw new CtlError(passed.refusal)
}

/** Restores the backup and starts the copy, and shows the progress. @param failed how the message of a failure begins */
export async function restoreCopy(
  session: Session,
  request: Omit<Parameters<typeof makeCopy>[0], 'onProgress'>,
  failed = 'Nothing was changed',
): Promise<{ readonly lastCommit: string | null }> {
  const display = new ProgressDisplay(session)
  const made = await display.during(() =>
    makeCopy({ ...request, onProgress: display.report }, session.clock, session.signal),
  )
  if (made.kind === 'failed') throw new CtlError(`${failed}: ${made.reason}`)
  return made
}

/** Returns the warning that the restored data lack later commits, for the confirmation prompt. It is empty if none is known to be missing. */
export function shortfallText({ shortfall }: RestorePlan): string {
  return shortfall === null ? '' : `WARNING: the restored data lack later commits: ${shortfall}\n`
}

/** Names the backup and the timeline, for the line that announces a restore. */
export function sourceText(plan: RestorePlan): string {
  const followed = followedTimeline(plan)
  return `from the backup ${plan.backup.label}${followed === null ? '' : `, along timeline ${followed}`}`
}

/** Finds the binaries of the backup's major version, because no other version can start the restored data. */
export async function binDirFor(major: string, given: string | null, { config, signal }: Session): Promise<string> {
  const configured = config.member?.binDir ?? null
  const folders = given === null ? [...(configured === null ? [] : [configured]), ...packageBinDirs(major)] : [given]
  for (const folder of folders) {
    const release = await releaseIn(folder, signal)
    if (release !== null && (release === major || Number.parseInt(release, 10) === Number(major))) return folder
  }
  throw new CtlError(
    `The backups are of PostgreSQL ${major}, which is not in ${folders.join(', ')}. If it is elsewhere, say so: --bin-dir PATH`,
  )
}

/**
 * Asks the leader to archive its current WAL segment, which holds the newest commits.
 * @returns the reason if the leader of a primary cluster answers that it cannot archive the segment. Other failures are only logged
 */
async function archiveNow(session: Session, group: Group): Promise<string | null> {
  const leader = leaderFirst(group).find(({ name }) => name === lockOwner(group.view))
  if (!leader) {
    session.log.warning('The cluster has no leader: what was written last may not be in the archive')
    return null
  }
  const body = { work: 'archive' }
  const answer = await callMember(session, leader, {
    method: 'POST',
    endpoint: 'backups',
    body,
    limitMs: ARCHIVE_LIMIT_MS,
  })
  if (hasStatus(answer, 200)) return null
  const reason = textOf(answer)
  session.log.warning(`What was written last may not be in the archive: ${reason}`)
  return hasStatus(answer, 503) && !group.settings.standbyCluster ? `the newest WAL is not archived: ${reason}` : null
}

export function untilText(until: RecoveryEnd): string {
  if (until.kind === 'position' || until.kind === 'name') return `as it was at ${pointText(until)}`
  return until.kind === 'moment' ? `as it was at ${printUtcSeconds(until.atMs)}` : 'as new as the archive'
}
