import { unlink, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { elapsedMs, later } from '../../cluster/time.ts'
import type { Timeline } from '../../cluster/wal/timeline.ts'
import { peekClusterState, readControlData } from '../control-data.ts'
import { dataDirectoryModes, errorText, exists } from '../files.ts'
import { forgetFormerPrimary } from '../former-primary/prepare-standby.ts'
import { signalProcess } from '../processes/process-table.ts'
import { skipTimelines } from '../wal/passed-timelines.ts'
import { removePromotionMarker, writePromotionMarker } from './promotion-note.ts'
import type { LifecycleParts } from './start.ts'

const POLL_MS = 10
const WAKE_EVERY_MS = 60

/**
 * Promotes a standby by creating the file `promote` and signalling the postmaster. That is all that `pg_ctl promote`
 * does, and saves the time of starting a program. The server's role is `promoted` from the request until recovery has
 * ended, and then `primary`.
 * @param newTimeline the timeline that the promotion must begin; by default PostgreSQL chooses by its history files
 * @returns `failed` if the promotion was not requested, or the server ended during it; `promoted` also if recovery
 * still goes on after `waitMs`
 */
export async function promoteServer(
  parts: LifecycleParts,
  waitMs: number,
  signal: AbortSignal,
  newTimeline?: Timeline,
): Promise<'promoted' | 'failed'> {
  const { clock, log, server, callbacks, config } = parts
  if (server.role === 'promoted' || server.role === 'primary') return 'promoted'
  if (signal.aborted) {
    log.info('The promotion was called off before PostgreSQL was asked, so the server stays a standby.')
    return 'failed'
  }
  const refusal = await requestPromotion(parts, newTimeline, signal)
  if (refusal !== null) {
    log.error(`Promotion was not requested: ${refusal}`)
    return 'failed'
  }
  server.setRole('promoted')
  callbacks.fire('on_role_change', 'primary')
  const { dataDir } = config().postgresql
  const since = clock.now()
  let wakeAt = later(since, POLL_MS)
  while (elapsedMs(since, clock.now()) < waitMs && !signal.aborted) {
    const state = await clusterState(parts, dataDir, signal)
    if (state === 'in production') {
      server.setRole('primary')
      await removePromotionMarker(dataDir)
      await forgetFormerPrimary(dataDir)
      return 'promoted'
    }
    if (!server.isAlive()) {
      log.error('PostgreSQL ended while it was promoted')
      return 'failed'
    }
    const now = clock.now()
    if (now >= wakeAt && (await isInStandbyMode(dataDir))) {
      // Where the stream broke off a moment before the request, PostgreSQL may sleep for `wal_retrieve_retry_interval` (5 s)
      // before it looks at the request. A reload wakes it.
      server.reload()
      // The interval grows with the wait, so that a long replay is not disturbed needlessly.
      wakeAt = later(now, Math.max(WAKE_EVERY_MS, elapsedMs(since, now) / 10))
    }
    await clock.sleep(POLL_MS, signal)
  }
  return 'promoted'
}

/** PostgreSQL removes standby.signal when its replay has ended. From then on a reload only makes every session read the configuration. */
function isInStandbyMode(dataDir: string): Promise<boolean> {
  return exists(join(dataDir, 'standby.signal'))
}

/** @returns why the request failed; `null`: PostgreSQL has the request */
async function requestPromotion(
  parts: LifecycleParts,
  newTimeline: Timeline | undefined,
  signal: AbortSignal,
): Promise<string | null> {
  const { dataDir } = parts.config().postgresql
  try {
    if (newTimeline === undefined) return await signalPromotion(parts, dataDir, signal)
    const currentTimeline = await parts.sql.identifyTimeline(signal)
    if (currentTimeline === null) return 'its timeline could not be identified'
    // PostgreSQL takes the first timeline without a history file, so placeholder files make it skip those below
    // `newTimeline`.
    const skipped = await skipTimelines(dataDir, currentTimeline, newTimeline)
    if ('refusal' in skipped) return skipped.refusal
    const refusal = await signalPromotion(parts, dataDir, signal)
    if (refusal !== null) await skipped.undo()
    return refusal
  } catch (error) {
    return errorText(error)
  }
}

/** @returns why the request failed; `null`: PostgreSQL has the request */
async function signalPromotion(parts: LifecycleParts, dataDir: string, signal: AbortSignal): Promise<string | null> {
  const { server } = parts
  const running = server.current()
  if (!running || running.singleUser) return 'PostgreSQL is not running'
  const [state, { file: mode }] = await Promise.all([clusterState(parts, dataDir, signal), dataDirectoryModes(dataDir)])
  if (state !== 'in archive recovery') return `the cluster state is "${state ?? 'unknown'}", not "in archive recovery"`
  const file = join(dataDir, 'promote')
  // The marker tells an agent that restarts during the promotion that this postmaster has already been told to promote.
  await writePromotionMarker(dataDir, running, mode)
  await writeFile(file, '', { mode })
  // A loss of the leader lock can call the promotion off until this signal is sent.
  if (!signal.aborted && signalProcess(running.pid, 'SIGUSR1') === 'sent') return null
  try {
    await unlink(file)
  } catch {
    // The `promote` file could not be withdrawn. The postmaster looks for it at every SIGUSR1, also from its children, so it has taken up the
    // request or still can.
    return null
  }
  await removePromotionMarker(dataDir)
  return signal.aborted ? 'it was cancelled' : 'PostgreSQL cannot be signalled'
}

/** Returns the state in the control file. The file is read directly if possible, which is faster than running pg_controldata. */
async function clusterState(parts: LifecycleParts, dataDir: string, signal: AbortSignal): Promise<string | null> {
  const peeked = await peekClusterState(dataDir)
  return peeked ?? (await readControlData(parts.commands, dataDir, signal))?.clusterState ?? null
}
