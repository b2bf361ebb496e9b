/**
 * `matriarchctl restore` restores a backup beside the leader's data directory, pauses the cluster, swaps the two directories and resumes. The
 * replicas then rewind or get a new copy. A marker file records the recovery target and how far the run has come, so that the same command can
 * continue after an interruption.
 */

import { rm } from 'node:fs/promises'
import { copyPlaceObstacle, removeCopy } from '../../backup/make-copy.ts'
import { removeUnfinished } from '../../backup/rebuild-member.ts'
import {
  isRunning,
  readRestoreMarker,
  removeRestoreMarker,
  restoreMarkerFile,
  writeRestoreMarker,
} from '../../backup/restore-marker.ts'
import { carryHistory } from '../../backup/restored-wal.ts'
import {
  beforeRestoreDir,
  completeSwap,
  removeInterrupted,
  restoreStagingDir,
  swapBack,
  swapIn,
  swapObstacle,
} from '../../backup/swap.ts'
import { lockOwner, memberNamed } from '../../cluster/keys/view.ts'
import type { RestartPurpose } from '../../cluster/reports/journal-event.ts'
import { errorText } from '../../cluster/text/error-text.ts'
import { elapsedMs } from '../../cluster/time.ts'
import { type CopyServer, signalCopy, stopCopy, withTrustingServer } from '../../pg-tools/copy.ts'
import { POINT_OPTIONS } from '../backups/options.ts'
import { OUTSIDE_WINDOW_OPTION } from '../backups/restore-window.ts'
import {
  planRestore,
  type RestorePlan,
  restoreCopy,
  shortfallText,
  skipUsedTimelines,
  sourceText,
  TIMELINE_OPTION,
  untilText,
} from '../backups/restoring.ts'
import { backUpRestoredData } from '../backups/work.ts'
import { defineCommand, flag, required, text } from '../cli/command.ts'
import { requireSecrets } from '../configuration/unread-secrets.ts'
import { readGroup, readOwnGroup } from '../dcs/reading.ts'
import type { Group, Target } from '../dcs/snapshot.ts'
import { CtlError, SetupError, UsageError } from '../errors.ts'
import { setPause } from '../failover/pause.ts'
import { callMember, hasStatus, reportFailure } from '../members/calls.ts'
import { statusOf } from '../members/live-status.ts'
import { poll } from '../poll.ts'
import {
  applyStrictModeChoice,
  awaitRestoredCommits,
  SUSPEND_OPTION,
  strictModeText,
  suspendStrictMode,
  warnWithoutStandby,
} from '../recovery/ending.ts'
import { setPasswords } from '../recovery/passwords.ts'
import { awaitReplicas, copyOlderReplicas } from '../recovery/replicas.ts'
import type { LocalMember, Session } from '../session.ts'
import { confirmName } from '../term/prompts.ts'

const START_LIMIT_MS = 600_000
const LOCK_LIMIT_MS = 120_000
const POLL_MS = 1000

export default defineCommand({
  description:
    "Point-in-time recovery (PITR) of the whole cluster. Run it on the leader's host, as the server's user. The backup is restored and " +
    'started beside the leader while clients continue; after confirmation the data directories are swapped. The replaced one is kept.',
  arguments: { cluster: required('CLUSTER_NAME') },
  options: {
    at: text('--at', "The recovery target time, with its time zone: '2026-12-17 17:21:30+00'", 'TIME'),
    ...POINT_OPTIONS,
    timeline: TIMELINE_OPTION,
    outsideWindow: OUTSIDE_WINDOW_OPTION,
    force: flag('--force', 'Restore without any confirmation prompt'),
    suspends: SUSPEND_OPTION,
    binDir: text('--bin-dir', 'Where pg_ctl is', 'PATH'),
  },
  async run(session, { cluster }, { force, suspends, ...given }) {
    if ([given.at, given.lsn, given.restorePoint, given.timeline].every((one) => one === null))
      throw new UsageError("Missing option '--at'.")
    const localMember = session.config.member
    const targetOptions = JSON.stringify([given.at, given.lsn, given.restorePoint, given.backup, given.timeline])
    const restoredLeader = localMember && (await continueInterrupted(session, cluster, localMember, targetOptions))
    if (restoredLeader)
      return resumeAndAwaitReplicas(session, cluster, restoredLeader, {
        state: 'restored, as the interrupted run was asked',
        suspends,
      })
    const group = await readOwnGroup(session, cluster)
    const leader = localLeader(session, cluster, group)
    // The passwords are needed only after the long restore, so an unreadable one must fail the command now.
    requireSecrets(session.config.partial?.unread, /^(postgresql|ctl|restapi)\.authentication\.(\w+\.)?password$/)
    if (!suspends) warnWithoutStandby(session, group)
    const origin = await planRestore(session, cluster, group, { ...given, tool: null, stanza: null })
    await replaceData(session, cluster, leader, { origin, asked: targetOptions, force, suspends })
    await resumeAndAwaitReplicas(session, cluster, leader, { state: untilText(origin.until), suspends })
  },
})

/** The leader on this host: `own` is its local configuration, and `target` its address for REST calls, which is no recovery target. */
interface Leader {
  readonly own: LocalMember
  readonly target: Target
}

interface RestoreOrder {
  /** The backup to restore, and where its recovery ends. */
  readonly origin: RestorePlan
  /** The command-line options that choose the recovery target, as text. A repeated run compares them with those of the interrupted run. */
  readonly asked: string
  readonly force: boolean
  /** The option that suspends strict synchronous mode until a standby has the restored data. */
  readonly suspends: boolean
}

/**
 * Continues or cleans up after a `restore` that was interrupted. If that run had not yet put the restored data in place of the leader's, the
 * cluster is resumed with its old data.
 * @returns the leader if it already runs with the requested data, and otherwise `null`
 */
async function continueInterrupted(
  session: Session,
  cluster: string,
  localMember: LocalMember,
  targetOptions: string,
): Promise<Leader | null> {
  const { dataDir, name } = localMember
  const marker = await readRestoreMarker(dataDir)
  if (!marker) return null
  if (isRunning(marker))
    throw new CtlError(
      `Another restore runs as process ${marker.pid}. If that is no restore, delete ${restoreMarkerFile(dataDir)}`,
    )
  // `hasPaused` and `hasResumed` record what the earlier run did to the cluster. A pause after that run has resumed is the DBA's.
  if (marker.hasResumed && (await readOwnGroup(session, cluster)).settings.paused)
    throw new CtlError('The cluster is paused, and not by the earlier restore: matriarchctl resume')
  if (marker.target !== targetOptions && marker.hasPaused && (await readOwnGroup(session, cluster)).settings.paused)
    throw new CtlError('An interrupted restore has paused the cluster. Run it again with the same target')
  const isSwapped = await completeSwap(dataDir)
  const group = await readOwnGroup(session, cluster)
  const member = memberNamed(group.view, name)
  const owner = lockOwner(group.view)
  // The earlier run is taken up if it had the same target and had come as far as the pause. This member must still have the lock, or the lock must be
  // free in a pause, in which no other member takes it.
  const isResumable =
    marker.target === targetOptions && marker.hasPaused && (owner === name || (owner === null && group.settings.paused))
  if (isResumable) {
    if (!member) throw new CtlError(`Start the agent of ${name}, and run this command again`)
    const target = { name, group, member }
    session.terminal.write('An earlier run was interrupted, and this one takes it up\n')
    // Signal 0 only tests whether the postmaster runs. A paused agent does not start it unasked.
    if (group.settings.paused && !signalCopy(dataDir, 0))
      await start(session, target, isSwapped ? 'restore' : 'failed-restore')
    await awaitLock(session, cluster, target)
    if (isSwapped) {
      session.terminal.write(
        `That run has restored the data, and commits since then stay. To restore again, let this run end, move ${beforeRestoreDir(dataDir)} away, and repeat the command\n`,
      )
      return { own: localMember, target }
    }
    await resume(session, cluster)
  }
  await removeInterrupted(dataDir, session.clock, session.signal)
  await removeRestoreMarker(dataDir)
  return null
}

/** Returns this host's member, which must be the leader, because the restore replaces the data directory on this host. */
function localLeader({ config }: Session, cluster: string, group: Group): Leader {
  if (group.settings.standbyCluster)
    throw new CtlError(
      `${cluster} is a standby cluster, and restored data would be a second primary. Restore its primary cluster, or make a separate instance with matriarchctl clone`,
    )
  if (group.settings.paused) throw new CtlError('The cluster is paused: matriarchctl resume')
  const leader = lockOwner(group.view)
  const member = group.view.members.find(({ name }) => name === leader)
  if (!member)
    throw new CtlError(
      'The cluster has no leader: see matriarchctl list. Without a leader docs/backups.md says how to restore',
    )
  if (config.member?.name !== leader)
    throw new SetupError(`Run this on the host of the leader, ${leader}, with the configuration file of its agent`)
  return { own: config.member, target: { name: member.name, group, member } }
}

/**
 * Restores the backup beside the leader's data, asks for confirmation and swaps the directories. It leaves the cluster paused, and its leader
 * running with the restored data.
 */
function replaceData(
  session: Session,
  cluster: string,
  { own, target }: Leader,
  { origin, asked, force, suspends }: RestoreOrder,
): Promise<void> {
  const { terminal } = session
  const { dataDir } = own
  const staging = restoreStagingDir(dataDir)
  return withTrustingServer({ dataDir: staging, binDir: origin.binDir, logFile: `${staging}.log` }, async (place) => {
    const obstacle = (await swapObstacle(dataDir)) ?? (await copyPlaceObstacle(place, origin.backup))
    if (obstacle !== null) throw new CtlError(obstacle)
    await writeRestoreMarker(dataDir, { target: asked, hasPaused: false })
    try {
      await restoreBeside(session, own, place, origin)
      terminal.write(
        `${shortfallText(origin)}From now on the cluster is ${untilText(origin.until)}. What was written later is left in ${beforeRestoreDir(dataDir)}, on this host.\n${strictModeText(target.group.settings, suspends)}`,
      )
      if (!force) await confirmName(terminal, cluster)
      if ((await readOwnGroup(session, cluster)).settings.paused)
        throw new CtlError('Nothing was changed: the cluster was paused meanwhile')
    } catch (error) {
      await removeUnfinished(place)
      await removeRestoreMarker(dataDir)
      throw error
    }
    await writeRestoreMarker(dataDir, { target: asked, hasPaused: true })
    await pauseIfStillLeader(session, cluster, target).catch(async (error: unknown) => {
      await removeCopy(place)
      throw error
    })
    await restartOnRestoredData(session, cluster, { own, target }, { origin, suspends })
  })
}

/**
 * Restores the backup into `place`, a directory beside the leader's data. It recovers there to the target, sets the passwords, and stops that server.
 */
async function restoreBeside(
  session: Session,
  localMember: LocalMember,
  place: CopyServer,
  origin: RestorePlan,
): Promise<void> {
  const { terminal } = session
  terminal.write(`Restoring beside ${localMember.dataDir}, ${sourceText(origin)}. Clients go on\n`)
  // The restored data get the leader's history file of the backup's timeline, which pg_rewind will need, and skip the timeline IDs that are in use.
  const beforeStart = async (): Promise<void> => {
    if (origin.backup.timeline !== null) await carryHistory(origin.backup.timeline, localMember.dataDir, place.dataDir)
    await skipUsedTimelines(origin, place.dataDir)
  }
  const made = await restoreCopy(session, { ...origin, place, member: localMember, beforeStart })
  if (made.lastCommit !== null) terminal.write(`The last transaction in it: ${made.lastCommit}\n`)
  await setPasswords(session, localMember, place)
  if (!(await stopCopy(place, 'fast')))
    throw new CtlError(`Nothing was changed: the copy in ${place.dataDir} does not stop`)
}

/**
 * Resumes the cluster and then waits for the replicas, which rewind only after the pause has ended. `state` describes the restored data for the last
 * message.
 */
async function resumeAndAwaitReplicas(
  session: Session,
  cluster: string,
  { own, target }: Leader,
  { state, suspends }: { readonly state: string; readonly suspends: boolean },
): Promise<void> {
  await rm(`${restoreStagingDir(own.dataDir)}.log`, { force: true })
  if (target.group.settings.backup) await backUpRestoredData(session, target)
  const marker = await readRestoreMarker(own.dataDir)
  // Replicas that Patroni or an older agent runs could rewind wrongly after a PITR, so they get a new copy. This is done even if the cluster is not
  // paused: if the DBA has ended the pause of a failed run, such a replica may already have rewound.
  const copied = marker?.hasResumed ? [] : await copyOlderReplicas(session, await readOwnGroup(session, cluster))
  await resume(session, cluster)
  if (marker) await writeRestoreMarker(own.dataDir, { ...marker, hasResumed: true })
  await applyStrictModeChoice(session, cluster, { group: target.group.number, suspends })
  const began = session.clock.now()
  const areBack = await awaitReplicas(session, await readOwnGroup(session, cluster), copied)
  const waitedMs = elapsedMs(began, session.clock.now())
  const canCommit = await awaitRestoredCommits(session, cluster, target.group.number, waitedMs)
  // While the marker stays, a repeated command continues this restore instead of beginning another.
  if (areBack && canCommit) await removeRestoreMarker(own.dataDir)
  const rest = canCommit ? 'not every replica follows yet' : 'commits wait for a synchronous standby'
  const done = `${cluster} is ${state}`
  session.terminal.write(
    areBack && canCommit ? `Success: ${done}\n` : `${done}, but ${rest}: see matriarchctl status\n`,
  )
}

async function resume(session: Session, cluster: string): Promise<void> {
  const { settings, number } = await readOwnGroup(session, cluster)
  if (!settings.paused) return
  await setPause(session, false, { cluster, group: number, wait: true })
  // The command must not go on in a pause. No replica rewinds then, so each would seem to need a new copy.
  if ((await readOwnGroup(session, cluster)).settings.paused)
    throw new CtlError('The cluster is still paused. Run this command again')
}

/**
 * Pauses the cluster, and fails unless this member still leads. Restoring can take hours, and if another member leads by now, the restored data
 * would become a second primary.
 */
async function pauseIfStillLeader(session: Session, cluster: string, { name, group }: Target): Promise<void> {
  const options = { cluster, group: group.number, wait: true }
  await setPause(session, true, options)
  const pausedGroup = await readGroup(session, cluster, group.number)
  if (!pausedGroup.settings.paused) throw new CtlError('Nothing was changed: the cluster could not be paused')
  if (lockOwner(pausedGroup.view) === name) return
  await setPause(session, false, options)
  throw new CtlError(`Nothing was changed: ${name} is not the leader any more. Run this on the host of the new leader`)
}

/**
 * Restarts the leader's server on the restored data, and puts the old data back if that fails. The cluster is paused, so no member takes over while
 * the server is down.
 */
async function restartOnRestoredData(
  session: Session,
  cluster: string,
  { own, target }: Leader,
  { origin, suspends }: Pick<RestoreOrder, 'origin' | 'suspends'>,
): Promise<void> {
  const { terminal, log } = session
  const server = { dataDir: own.dataDir, binDir: origin.binDir }
  try {
    // Despite its name, `stopCopy` stops any server. Here that is the leader's own.
    if (!(await stopCopy(server, 'fast'))) throw new CtlError('the server does not stop')
    if (suspends) await suspendStrictMode(session, cluster, target.group.number)
    await swapIn(own.dataDir, session.clock.wallMs())
    await start(session, target, 'restore')
    await awaitLock(session, cluster, target)
    terminal.write(`${target.name} runs with the restored data\n`)
  } catch (error) {
    log.warning(`The data of before are put back: ${errorText(error)}`)
    await stopCopy(server, 'fast')
    await swapBack(own.dataDir)
    await start(session, target, 'failed-restore')
    throw new CtlError(
      `Nothing was changed; the cluster is still paused: when ${target.name} leads it again, matriarchctl resume ${cluster}`,
    )
  }
}

/** Has the agent start the server, so that all steps of an ordinary start are taken. */
async function start(session: Session, target: Target, purpose: RestartPurpose): Promise<void> {
  const answer = await callMember(session, target, {
    method: 'POST',
    endpoint: `restart?for=${purpose}`,
    body: {},
    limitMs: START_LIMIT_MS,
  })
  if (!hasStatus(answer, 200)) {
    reportFailure(session, `start of ${target.name}`, answer)
    throw new CtlError(`the server of ${target.name} did not start`)
  }
}

/** Waits until the member holds the lock and its member key shows a running primary on the server's present timeline. */
async function awaitLock(session: Session, cluster: string, target: Target): Promise<void> {
  const { name, group } = target
  const isLeader = await poll(session, { everyMs: POLL_MS, limitMs: LOCK_LIMIT_MS }, async () => {
    const { view } = await readGroup(session, cluster, group.number)
    const data = memberNamed(view, name)?.data
    // The member key may still show the timeline of the replaced data. It must match the live status, because the replicas are compared with it.
    const status = await statusOf(session, target)
    const isCurrent = data?.timeline === status?.timeline && status?.state === 'running'
    return lockOwner(view) === name && data?.role === 'primary' && data.state === 'running' && isCurrent
  })
  if (!isLeader) throw new CtlError(`${name} did not become the leader again`)
}
