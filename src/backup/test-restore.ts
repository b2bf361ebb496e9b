import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { AMCHECK_SINCE } from '../cluster/reports/missing-program.ts'
import type { ReportProgress } from '../cluster/reports/work-progress.ts'
import { missingAmcheck, runAmcheck } from '../pg-tools/amcheck.ts'
import {
  type CopyServer,
  makeFolder,
  queryCopy,
  removeTree,
  stopCopy,
  whyNotEnoughSpace,
  withTrustingServer,
} from '../pg-tools/copy.ts'
import { directorySize } from '../pg-tools/directory-size.ts'
import { tablespaceObstacle } from '../pg-tools/isolation.ts'
import type { Clock } from '../ports/clock.ts'
import type { Backup } from './core/repository.ts'
import type { ReplayGoal } from './core/window.ts'
import { type ProgressContext, RESTORED_SEGMENT, recoverWithProgress, restoreWithProgress } from './restore-progress.ts'
import type { BackupSource, BackupTool, RestoreRequest } from './tools/port.ts'

export interface TestRestore {
  readonly tool: BackupTool
  readonly backup: Backup
  /** The end of the archived WAL, up to which the test replays. Without it, only the backup's own WAL is replayed. */
  readonly goal?: ReplayGoal
  /** The member's own server. The copy is restored beside it and is checked as the same user. */
  readonly source: Pick<BackupSource, 'dataDir' | 'user'>
  readonly binDir: string
  readonly clock: Clock
  readonly onProgress: ReportProgress
}

/** `not made` means that the test could not be run, which says nothing about the backup. */
export type TestOutcome =
  | { readonly kind: 'good' }
  | { readonly kind: 'bad'; readonly reason: string }
  | { readonly kind: 'not made'; readonly reason: string }

const CANCELLED: TestOutcome = { kind: 'not made', reason: 'cancelled' }

/**
 * Restores a backup beside the data of this member, replays the archive, checks the tables and indexes with `pg_amcheck` (from PostgreSQL 14 on), and
 * deletes the copy. The folder has a fixed name that nothing else uses, so that the leftovers of a killed agent can be removed.
 */
export async function testRestore(request: TestRestore, signal: AbortSignal): Promise<TestOutcome> {
  const { tool, backup, source, binDir, clock, onProgress } = request
  const progressContext = { clock, signal, onProgress }
  const folder = `${source.dataDir}.restore-test`
  const dataDir = join(folder, 'data')
  await removeTree(folder)
  const major = Number(await readFile(join(source.dataDir, 'PG_VERSION'), 'utf8').catch(() => AMCHECK_SINCE))
  const missing = await missingAmcheck(binDir, major, signal)
  if (missing !== null) return { kind: 'not made', reason: missing }
  // A goal that is not beyond the end of the backup needs no replay of the archive.
  const goal = request.goal && request.goal.lsn > (backup.stopLsn ?? 0) ? request.goal : null
  // Replay lets the copy grow to the size that the database has now.
  const grownBytes = goal ? await directorySize([join(source.dataDir, 'base')], signal).catch(() => 0) : 0
  const obstacle = await whyNotEnoughSpace({ bytes: Math.max(backup.bytes, grownBytes) }, folder)
  if (obstacle !== null) return { kind: 'not made', reason: obstacle }
  try {
    await makeFolder(dataDir)
    const restored = await restoreWithProgress(
      tool,
      { into: dataDir, backup, isTest: true, ...recoveryTo(goal, backup) },
      progressContext,
    )
    if (signal.aborted) return CANCELLED
    if (restored.kind === 'refused') return { kind: 'not made', reason: restored.reason }
    if (restored.kind === 'failed') return { kind: 'bad', reason: restored.reason }
    // If this member has a tablespace that is newer than the backup, the copy would replay its creation, and could write into the member's folder.
    const overlap = await tablespaceObstacle(dataDir, source.dataDir)
    if (overlap !== null) return { kind: 'not made', reason: overlap }
    return await withTrustingServer({ dataDir, binDir, logFile: join(folder, 'log') }, async (place) => {
      try {
        const recoveryFailure = await recoverWithProgress(place, progressContext)
        const earlyEnd = goal && (await detectEarlyEnd(place, goal, recoveryFailure))
        if (earlyEnd) return signal.aborted ? CANCELLED : earlyEnd
        const failure = recoveryFailure ?? (await checkData(place, source.user, major, progressContext))
        if (signal.aborted) return CANCELLED
        if (failure?.includes('No space left on device')) return { kind: 'not made', reason: failure }
        return failure === null ? { kind: 'good' } : { kind: 'bad', reason: failure }
      } finally {
        await stopCopy(place, 'immediate')
      }
    })
  } finally {
    await removeTree(folder)
  }
}

function recoveryTo(goal: ReplayGoal | null, backup: Backup): Pick<RestoreRequest, 'until' | 'timeline'> {
  if (!goal) return { until: { kind: 'consistent' } }
  return {
    until: { kind: 'position', lsn: goal.lsn },
    timeline: goal.timeline === backup.timeline ? 'current' : goal.timeline,
  }
}

/**
 * Detects a replay that ended too early, and returns the outcome of the test then; `null`: the log shows no such end. PostgreSQL treats a damaged
 * record as the end of the WAL.
 */
async function detectEarlyEnd(
  { logFile }: CopyServer,
  goal: ReplayGoal,
  failure: string | null,
): Promise<TestOutcome | null> {
  if (failure !== null && !failure.includes('before configured recovery target')) return null
  let last = ''
  for (const [, name = ''] of (await readFile(logFile, 'latin1')).matchAll(RESTORED_SEGMENT))
    if (name > last) last = name
  // With a high log_min_messages, the log names no segment.
  if (last === '') return null
  if (last < goal.segment) return { kind: 'bad', reason: `WAL replay ended in ${last}, before the end of the archive` }
  // One long record can fill the newest segment, so a replay that fails there shows no fault of the backup.
  return failure === null ? null : { kind: 'not made', reason: `${last} has no complete WAL record` }
}

/** @returns what is wrong with the data, or `null` if no fault was found */
async function checkData(
  place: CopyServer,
  user: string,
  major: number,
  { signal, onProgress }: ProgressContext,
): Promise<string | null> {
  onProgress('pg_amcheck')
  const seen = await queryCopy(place, user, 'SELECT count(*) FROM pg_catalog.pg_database', signal)
  return 'problem' in seen ? seen.problem : runAmcheck(place, user, major, signal)
}
