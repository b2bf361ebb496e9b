/*
 * Restores a backup into a separate directory and recovers it there with a server of its own, the "copy". The copy archives nothing, so the running
 * cluster and its repository stay as they are.
 */
import { existsSync } from 'node:fs'
import { chmod, readdir, rmdir } from 'node:fs/promises'
import { createServer } from 'node:net'
import { join } from 'node:path'
import type { ReportProgress } from '../cluster/reports/work-progress.ts'
import type { Timeline } from '../cluster/wal/timeline.ts'
import {
  type CopyServer,
  makeFolder,
  queryCopy,
  removeTree,
  stopCopy,
  tablespacesOf,
  whyNotEnoughSpace,
} from '../pg-tools/copy.ts'
import { tablespaceObstacle } from '../pg-tools/isolation.ts'
import { killPrefetch } from '../pg-tools/prefetch.ts'
import type { Clock } from '../ports/clock.ts'
import type { Backup } from './core/repository.ts'
import { pointText } from './core/restorable.ts'
import { recoverWithProgress, restoreWithProgress } from './restore-progress.ts'
import type { BackupTool, RecoveryEnd, RestoreRequest } from './tools/port.ts'

export interface CopyRequest {
  readonly tool: BackupTool
  readonly backup: Backup
  /** Where the recovery stops. */
  readonly until: RecoveryEnd
  readonly timeline: RestoreRequest['timeline']
  readonly databases?: RestoreRequest['databases']
  /** The directories, programs and address of the copy's server. */
  readonly place: CopyServer
  readonly onProgress: ReportProgress
  /** It is called after the files are restored and before a server has run on them. */
  readonly beforeStart?: () => Promise<void>
  /** The member on this host, whose superuser checks the copy, or `null` if there is none. */
  readonly member: { readonly dataDir: string; readonly superuser: string; readonly password: string | null } | null
}

export type CopyOutcome =
  /** The server runs. `lastCommit` is the time of its newest transaction as PostgreSQL prints it, or `null` if none was replayed. */
  { readonly kind: 'made'; readonly lastCommit: string | null } | { readonly kind: 'failed'; readonly reason: string }

export const NOT_AS_ROOT = 'PostgreSQL does not run as root: run this as the user of the server (sudo -u postgres ...)'

const LAST_COMMIT = 'SELECT pg_catalog.pg_last_xact_replay_timestamp()'
/** The longest path that a socket may have, minus the length of the name that PostgreSQL gives it. */
const SOCKET_FOLDER_MAX = 90

/**
 * Checks the destination before anything is written.
 * @returns the obstacle, or `null` if there is none
 */
export async function copyPlaceObstacle(
  { dataDir, socketDir, binDir, listen, port }: CopyServer,
  backup: Backup,
): Promise<string | null> {
  if (process.geteuid?.() === 0) return NOT_AS_ROOT
  for (const path of [dataDir, tablespacesOf(dataDir)]) {
    const names = await readdir(path).catch((error: NodeJS.ErrnoException) =>
      error.code === 'ENOENT' ? [] : error.message,
    )
    if (typeof names === 'string') return names
    if (names.length > 0) return `${path} is not empty: name a directory that is empty or does not exist`
  }
  if (socketDir.length > SOCKET_FOLDER_MAX)
    return `${dataDir} is too long a path for a socket: at most ${SOCKET_FOLDER_MAX} characters`
  if (binDir !== '' && !existsSync(join(binDir, 'pg_ctl'))) return `${binDir} has no pg_ctl`
  if (listen !== '' && !(await isFreePort(listen, Number(port))))
    return `port ${port} of ${listen} is in use: name another one with --port`
  return whyNotEnoughSpace(backup, dataDir)
}

function isFreePort(host: string, port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const server = createServer()
    server.once('error', () => resolve(false))
    server.listen({ host, port }, () => server.close(() => resolve(true)))
  })
}

/** Restores and recovers a copy. A copy that does not start is removed, which is safe because its directory was empty before. */
export async function makeCopy(request: CopyRequest, clock: Clock, signal: AbortSignal): Promise<CopyOutcome> {
  const { place, member } = request
  const failure = await recover(request, clock, signal).catch((error: Error) => error.message)
  if (failure === null) {
    const last = await queryCopy(place, member?.superuser ?? 'postgres', LAST_COMMIT, signal, member?.password)
    return { kind: 'made', lastCommit: 'rows' in last ? (last.rows[0] ?? null) : null }
  }
  await stopCopy(place, 'immediate')
  await removeCopy(place)
  return { kind: 'failed', reason: explainFailure(failure, request, signal) }
}

/** @returns the reason why the copy does not run, or `null` if it runs */
async function recover(
  { tool, backup, until, timeline, databases, place, member, onProgress, beforeStart }: CopyRequest,
  clock: Clock,
  signal: AbortSignal,
): Promise<string | null> {
  await makeFolder(place.dataDir)
  // PostgreSQL refuses a data directory that other users may enter, and an existing empty directory often has such a mode.
  await chmod(place.dataDir, 0o700)
  const watched = { clock, signal, onProgress }
  const wanted = { into: place.dataDir, backup, until, timeline, databases, liveDir: member?.dataDir }
  const restored = await restoreWithProgress(tool, wanted, watched)
  if (restored.kind !== 'done') return restored.reason
  await beforeStart?.()
  // The copy is not started if replaying a CREATE TABLESPACE could write into a tablespace of the member on this host.
  const obstacle = await tablespaceObstacle(place.dataDir, member?.dataDir ?? null)
  return obstacle ?? recoverWithProgress({ ...place, bufferMegabytes: replayMegabytes() }, watched)
}

/** More buffers spare the replay from writing a page again and again. The copy takes a small share, because a member may run on this host. */
function replayMegabytes(): number {
  // Node.js has `availableMemory`, which heeds the limit of a container, from 20.13 on.
  const available = process.availableMemory?.() ?? 0
  return Math.min(Math.max(Math.floor(available / 8 / 2 ** 20), 128), 2048)
}

/** Deletes a copy whose server is stopped. Its directory stays behind empty if it is a mount point or if this user may not remove it. */
export async function removeCopy({ dataDir, logFile }: CopyServer): Promise<void> {
  killPrefetch(dataDir)
  const inside = (await readdir(dataDir).catch(() => [])).map((name) => join(dataDir, name))
  for (const path of [...inside, tablespacesOf(dataDir), logFile]) await removeTree(path)
  await rmdir(dataDir).catch(() => undefined)
}

/** Returns the timeline along which a restore recovers, or `null` if PostgreSQL chooses it. */
export function followedTimeline({ timeline, backup }: Pick<CopyRequest, 'timeline' | 'backup'>): Timeline | null {
  return timeline === 'current' ? backup.timeline : (timeline ?? null)
}

/** Rewords PostgreSQL's error that the recovery ended before its target. Other failures keep their text. */
function explainFailure(failure: string, request: CopyRequest, signal: AbortSignal): string {
  if (signal.aborted) return 'cancelled'
  const followed = followedTimeline(request)
  const optionsForNewest = followed ? `With --timeline ${followed} and without --at` : 'Without --at'
  if (!failure.includes('before configured recovery target')) return failure
  const { until, backup } = request
  return until.kind === 'name' || until.kind === 'position'
    ? `the archive ends without ${pointText(until)} after the backup ${backup.label}`
    : `the archive ends before that moment, or nothing was committed after it. ${optionsForNewest} the copy is as new as the archive`
}
