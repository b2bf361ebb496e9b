/**
 * Prepares the data of a former primary for a start as a standby. It may stream from another server only if its minimum
 * recovery point is correct (a crash leaves it wrong; see `replay.ts`), and it has no relation file that may be left
 * over from a crash (`leftover-files.ts`). Without an upstream it skips these conditions where possible, because it may
 * be promoted, and a primary needs neither.
 *
 * Once it has run as a standby, its control file no longer shows that it was a primary. So a marker file in the data
 * directory records which conditions it has yet to meet.
 */
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { parseJson } from '../../cluster/text/json.ts'
import * as s from '../../cluster/text/schema.ts'
import { dataDirectoryModes, errorText, exists, readText, replaceFile } from '../files.ts'
import { dropConflictSlot, hasConflictSlot } from './conflict-slot.ts'
import { findLeftovers } from './leftover-files.ts'
import { type PlannedLaunch, type ReplayParts, replayOwnWal } from './replay.ts'

const MARKER_FILE = 'matriarch.former_primary'

interface Findings {
  /** Whether the minimum recovery point in the control file is correct, not set, or before the end of the WAL. */
  readonly point: 'right' | 'missing' | 'early'
  /** The relation files that may be left over from a crash, relative to the data directory. */
  readonly suspects: readonly string[]
}

const StoredFindings = s.lazy(() => s.object({ point: s.orNull(s.text), suspects: s.listOf(s.text) }))

/** Finds which conditions the data have yet to meet. The server must be stopped. This function changes nothing. */
export async function examineFormerPrimary(parts: ReplayParts, signal: AbortSignal): Promise<Findings> {
  const { dataDirectory } = parts
  // Data with a backup_label come from a copy or rewind. A marker file in them would describe their source.
  if (await dataDirectory.hasBackupLabel()) return { point: 'right', suspects: [] }
  const control = await dataDirectory.controlData(signal)
  const isStandby = ['in archive recovery', 'shut down in recovery'].includes(control?.clusterState ?? '')
  // Once the data have run as a standby, only the marker knows what is left to do.
  if (!control || (isStandby && control.minRecoveryLsn)) return readMarker(dataDirectory.path)
  const suspects = await findLeftovers(parts, control, signal)
  // A clean shutdown leaves no WAL to replay. Otherwise a minimum recovery point, if there is one, is from before the server became a primary.
  if (control.clusterState === 'shut down') return { point: 'right', suspects }
  return { point: control.minRecoveryLsn ? 'early' : 'missing', suspects }
}

/**
 * No process of the server may be left, and `standby.signal` must be in place.
 * @throws if the server must not start
 */
export async function prepareStandby(
  parts: ReplayParts,
  launch: PlannedLaunch & { readonly hasUpstream: boolean },
  signal: AbortSignal,
): Promise<void> {
  const { path } = parts.dataDirectory
  let { point, suspects } = await examineFormerPrimary(parts, signal)
  signal.throwIfAborted()
  if (launch.hasUpstream && suspects.length > 0)
    throw new Error(
      `${suspects[0]} may be left over from a crash, and would corrupt a table that gets its number. This member has to be reinitialized: see docs/data-safety.md`,
    )
  // The marker is written before the replay, which changes the control file, so that an interrupted replay is repeated.
  if (point === 'early') await writeMarker(path, { point, suspects })
  if (point === 'early' || (point === 'missing' && launch.hasUpstream)) {
    await replayOwnWal(parts, launch, signal)
    point = 'right'
  }
  // The conflict slot, which `retain_dead_tuples` makes on a primary, would hold back VACUUM on the leader. It is
  // dropped only when the server follows one, because a server without an upstream may be promoted again.
  if (launch.hasUpstream) await dropConflictSlot(path)
  if (point === 'right' && suspects.length === 0 && !(await hasConflictSlot(path))) return forgetFormerPrimary(path)
  // A failure to write the marker is only logged, because a full disk must not keep the server from being promoted.
  await writeMarker(path, { point, suspects }).catch((error: unknown) => parts.log.warning(errorText(error)))
}

/** Whether the running standby must be restarted, and so pass `prepareStandby`, before it gets an upstream. */
export function needsPreparingRestart(dataDir: string): Promise<boolean> {
  return exists(join(dataDir, MARKER_FILE))
}

export async function forgetFormerPrimary(dataDir: string): Promise<void> {
  // The removal is not synced, because a marker that comes back after a crash only repeats the check.
  await rm(join(dataDir, MARKER_FILE), { force: true })
}

async function writeMarker(dataDir: string, findings: Findings): Promise<void> {
  const { file: mode } = await dataDirectoryModes(dataDir)
  await replaceFile(join(dataDir, MARKER_FILE), `${JSON.stringify(findings)}\n`, mode)
}

/** Only called if the control file has a minimum recovery point. So if the marker says that the point is `missing`, PostgreSQL has set it since. */
async function readMarker(dataDir: string): Promise<Findings> {
  const marker = parseJson((await readText(join(dataDir, MARKER_FILE))) ?? '{}')
  const { point, suspects: paths } = s.readFields(StoredFindings, marker)
  const remain = await Promise.all(paths.map((path) => exists(join(dataDir, path))))
  return { point: point === 'early' ? point : 'right', suspects: paths.filter((_, i) => remain[i]) }
}
