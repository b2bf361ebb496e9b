/*
 * Before a copy, bootstrap or rewind, the agent writes a marker file, so that the next agent can discard the remains if the work is interrupted. But
 * a DBA may since have restored good data in that directory, which must not be deleted. This file gathers the evidence on the disk for whether the
 * data are still those of the interrupted work. core/start-verdict.ts judges it.
 */
import { stat } from 'node:fs/promises'
import { join } from 'node:path'
import { whileMeasuring } from '../pg-tools/measuring.ts'
import type { Context } from './context.ts'
import { peekClusterState, peekSystemIdentifier, peekUpdateTime } from './control-data.ts'
import { judgeDataOrigin, type MarkedFacts, type MarkerWriter, type OriginFacts } from './core/start-verdict.ts'
import { errorCode, exists, inspectDataDirectory, readText, unusedDirectories } from './files.ts'
import { type CopyWork, type Marker, rewindState, type UnfinishedWork } from './unfinished-work.ts'

interface ControlFile {
  /** Identifies this very file. `null`: the file system keeps no creation time, and an inode number alone is soon used again. */
  readonly identity: string | null
  readonly createdMs: number
  readonly modifiedMs: number
}

/** @throws where the disk does not say whether there is a control file */
async function controlFile(dataDir: string): Promise<ControlFile | null> {
  try {
    const { ino, birthtimeMs, mtimeMs } = await stat(join(dataDir, 'global', 'pg_control'))
    return { identity: birthtimeMs > 0 ? `${ino}@${birthtimeMs}` : null, createdMs: birthtimeMs, modifiedMs: mtimeMs }
  } catch (error) {
    if (['ENOENT', 'ENOTDIR'].includes(errorCode(error))) return null
    throw error
  }
}

/** `null`: there is no control file, or nothing identifies it. */
export async function controlIdentity(dataDir: string): Promise<string | null> {
  return (await controlFile(dataDir))?.identity ?? null
}

/** Finds what the marked directory holds (a database, fragments or nothing), and whether the interrupted work or someone else has put it there. */
export async function examineMarked(
  dataDir: string,
  marker: Marker,
  isRunning: boolean,
): Promise<Pick<MarkedFacts, 'writer' | 'content' | 'origin' | 'rewind'>> {
  const { work } = marker
  const ofWork = { writer: writerOf(work), rewind: work.kind === 'rewind' ? await rewindState(dataDir, work) : null }
  const control = await controlFile(dataDir)
  if (control)
    return {
      ...ofWork,
      content: 'database',
      origin: judgeDataOrigin(await originFacts(dataDir, marker, control, isRunning)),
    }
  // The copy's directories outside the data directory, for WAL and tablespaces.
  const places = (work.kind === 'copy' && work.places) || []
  const isEmpty =
    (await inspectDataDirectory(dataDir)).kind === 'empty' && (await unusedDirectories(places)).length === places.length
  return { ...ofWork, content: isEmpty ? 'nothing' : 'fragments', origin: 'unknown' }
}

/**
 * The work that has left the marker. `setup` is a bootstrap that has already created its database. Only the marker of a pg_basebackup has a `label`,
 * the unique name of that backup. That of another copy names its maker in `by`.
 */
function writerOf(work: UnfinishedWork): MarkerWriter {
  if (work.kind === 'rewind') return 'pg_rewind'
  if (work.awaitsSetup) return 'setup'
  return work.label === undefined ? (work.by ?? 'unknown') : 'pg_basebackup'
}

/**
 * Gathers the evidence on where a database under a marker comes from. `work.control` is the identity of the control file that the work has made, and
 * "since" in a field's name means since the marker was written.
 */
async function originFacts(
  dataDir: string,
  { work, isInDataDirectory, writtenMs }: Marker,
  control: ControlFile,
  isRunning: boolean,
): Promise<OriginFacts> {
  const isAfterMarker = (seconds: number | null): boolean => seconds !== null && seconds >= Math.floor(writtenMs / 1000)
  // The line by which a backup_label shows that the interrupted work has written it.
  const expectedLine = work.kind === 'rewind' ? 'BACKUP METHOD: pg_rewind' : work.label
  const hasExpectedLine = (text: string | null): boolean =>
    expectedLine !== undefined && text !== null && text.includes(expectedLine)
  const labelPath = join(dataDir, 'backup_label')
  const label = await readText(labelPath)
  // PostgreSQL renames backup_label to backup_label.old when it starts. The label in backup_label.old can identify a copy. It cannot identify a
  // rewind, because every rewind writes the same line, `BACKUP METHOD: pg_rewind`.
  const isOwnCopy =
    work.kind === 'copy' && (work.control === control.identity || hasExpectedLine(await readText(`${labelPath}.old`)))
  const hasComparableLabel = expectedLine !== undefined && /^LABEL: .*\n/m.test(label ?? '')
  const state = await peekClusterState(dataDir)
  // The upper half of a system identifier is the time of initdb.
  const initdbAt = Number(BigInt((await peekSystemIdentifier(dataDir)) ?? 0) >> 32n)
  return {
    writer: writerOf(work),
    hasSignOfWork: isInDataDirectory || isOwnCopy || hasExpectedLine(label),
    // It may be the work's own label, but then `hasSignOfWork` is true, which `judgeDataOrigin` checks first.
    label: hasComparableLabel ? 'other' : (await exists(labelPath)) ? 'unknown' : 'none',
    isControlFileCreatedSince: control.createdMs > writtenMs,
    isControlFileOlder: state !== null && control.modifiedMs < writtenMs,
    wasPrimarySince:
      state === (isRunning ? 'in production' : 'shut down') && isAfterMarker(await peekUpdateTime(dataDir)),
    // A server writes postmaster.opts at its first start.
    isUnusedInitdb: isAfterMarker(initdbAt) && !(await exists(join(dataDir, 'postmaster.opts'))),
    wasStartedByHandSince: await wasStartedByHand(dataDir, writtenMs),
  }
}

/** PostgreSQL records its command line at each start, and only an agent puts the cluster's name there. */
async function wasStartedByHand(dataDir: string, sinceMs: number): Promise<boolean> {
  const path = join(dataDir, 'postmaster.opts')
  const options = await readText(path)
  return options !== null && !options.includes('"--cluster_name=') && (await stat(path)).mtimeMs > sinceMs
}

/**
 * Runs a user's script that creates data, while a marker of unfinished work is on disk. Nothing distinguishes the script's files from those of a
 * DBA's restore, so the marker records the identity of the control file as soon as there is one. After an interruption the next agent then recognizes
 * the script's remains, and may try again even without a leader.
 */
export async function withUnfinishedMarker<T>(
  { clock, config, unfinishedMarker }: Pick<Context, 'clock' | 'config' | 'unfinishedMarker'>,
  work: CopyWork,
  script: () => Promise<T>,
): Promise<T> {
  const { dataDir } = config().postgresql
  await unfinishedMarker().write(work)
  // A control file that existed before the script ran belongs to an earlier database, so it is not recorded.
  let recordedIdentity = (await controlFile(dataDir))?.identity
  let writing = Promise.resolve()
  const record = async (): Promise<void> => {
    const control = (await controlFile(dataDir))?.identity
    if (!control || control === recordedIdentity) return
    await unfinishedMarker().write({ ...work, control })
    recordedIdentity = control
  }
  // The writes are queued and the last is awaited, so that none brings back a marker that was removed.
  const queueRecord = (): Promise<void> => {
    writing = writing.then(record).catch(() => undefined)
    return writing
  }
  try {
    return await whileMeasuring(clock, queueRecord, script)
  } finally {
    await queueRecord()
  }
}
