import { existsSync } from 'node:fs'
import { readFile, rm, stat } from 'node:fs/promises'
import { join } from 'node:path'
import type { Role } from '../cluster/instance.ts'
import { isSystemIdentifier } from '../cluster/keys/view.ts'
import { localTimestamp, printTimestamp } from '../cluster/text/timestamp.ts'
import { historyFileName, parseTimelineHistory, type Timeline } from '../cluster/wal/timeline.ts'
import { cachePath } from '../config/cache.ts'
import { walFolder } from '../pg-tools/history-files.ts'
import type {
  ControlData,
  DataDirectory,
  DataDirectoryContent,
  ShutdownPositions,
  TimelineHistory,
} from '../ports/postgres-data.ts'
import type { Context } from './context.ts'
import { peekClusterState, readControlData } from './control-data.ts'
import type { PromotionSigns } from './core/hands-off.ts'
import { moveDataDirectoryAside } from './data-change/move-aside.ts'
import { removeDataDirectory } from './data-change/remove.ts'
import { dataDirectoryModes, errorText, exists, inspectDataDirectory, updateFile } from './files.ts'
import type { WatchedServer } from './processes/watched-server.ts'
import { dataDirectoryVersion } from './version.ts'
import { shutdownPositions } from './wal/waldump.ts'

/** The files that make a server start in recovery. recovery.conf is included because an old restore script may still write it. */
const RECOVERY_FILES = ['standby.signal', 'recovery.signal', 'recovery.conf'] as const

/** Reads what this member's data directory says without a running server, and removes it or moves it aside. */
export class LocalDataDirectory implements DataDirectory {
  readonly #context: Pick<Context, 'config' | 'commands' | 'log' | 'unfinishedMarker' | 'problems'>
  readonly #server: WatchedServer
  #systemIdentifier: string | null = null
  /** Awaited before a removal or a rewind, which deletes the replication slots too. */
  readonly beforeSlotsAreLost: () => Promise<void>

  constructor(
    context: Pick<Context, 'config' | 'commands' | 'log' | 'unfinishedMarker' | 'problems'>,
    server: WatchedServer,
    beforeSlotsAreLost: () => Promise<void>,
  ) {
    this.#context = context
    this.#server = server
    this.beforeSlotsAreLost = beforeSlotsAreLost
  }

  get path(): string {
    return this.#context.config().postgresql.dataDir
  }

  inspect(): Promise<DataDirectoryContent> {
    return inspectDataDirectory(this.path)
  }

  /** Reads pg_control. Returns `null` if the directory has no `PG_VERSION`, or while a copy is still filling it. */
  async controlData(signal: AbortSignal): Promise<ControlData | null> {
    if (dataDirectoryVersion(this.path) === 0 || this.#server.state === 'creating replica') return null
    return readControlData(this.#context.commands, this.path, signal)
  }

  /** The identifier is cached until `forgetSystemIdentifier`, which must be called when the data are replaced. */
  async systemIdentifier(signal: AbortSignal): Promise<string | null> {
    if (this.#systemIdentifier === null) {
      const found = (await this.controlData(signal))?.systemIdentifier ?? null
      if (isSystemIdentifier(found)) this.#systemIdentifier = found
    }
    return this.#systemIdentifier
  }

  forgetSystemIdentifier(): void {
    this.#systemIdentifier = null
  }

  async hasRecoverySignal(): Promise<boolean> {
    const found = await Promise.all(RECOVERY_FILES.map((name) => exists(join(this.path, name))))
    return found.includes(true)
  }

  hasBackupLabel(): Promise<boolean> {
    return exists(join(this.path, 'backup_label'))
  }

  /** Whether the directory has the agent's cached copy of the dynamic configuration. */
  get hasSavedConfiguration(): boolean {
    return existsSync(cachePath(this.path))
  }

  /** The role that a server would have if it were started on this directory as it is (spec postgres.md 1.2). */
  async role(): Promise<Role> {
    if (!(await exists(join(this.path, 'global', 'pg_control')))) return 'uninitialized'
    return (await this.hasRecoverySignal()) ? 'replica' : 'primary'
  }

  timelineHistory(timeline: Timeline): Promise<TimelineHistory | null> {
    return readTimelineHistory(this.path, timeline)
  }

  async shutdownPositions(signal: AbortSignal): Promise<ShutdownPositions | null> {
    return shutdownPositions(this.#context.commands, this.path, await this.controlData(signal), signal)
  }

  /**
   * Deletes the data. It first marks the directory as an unfinished copy, so that after a kill the next agent deletes
   * the rest instead of using it.
   */
  async remove(): Promise<void> {
    const { log, unfinishedMarker, problems } = this.#context
    await this.beforeSlotsAreLost()
    this.#server.setRole('uninitialized')
    this.forgetSystemIdentifier()
    await unfinishedMarker()
      .write({ kind: 'copy' })
      .catch((error: unknown) => log.warning(errorText(error)))
    await removeDataDirectory(this.path, log).catch((error: unknown) => {
      problems.report('cannot_copy', {
        case: 'not_removed',
        path: this.path,
        error: errorText(error),
        reasons: ['old_data_immovable'],
      })
      throw error
    })
    await unfinishedMarker().remove()
  }

  /** Moves the data to another name instead of deleting them, unless the server runs. A failure is only logged. */
  async moveAside(): Promise<void> {
    this.forgetSystemIdentifier()
    const { log, unfinishedMarker } = this.#context
    if (this.#server.isAlive()) return
    await moveDataDirectoryAside(this.path, log).then(
      () => unfinishedMarker().remove(),
      (error: unknown) => log.error(`The data in ${this.path} could not be moved aside: ${errorText(error)}`),
    )
  }
}

/** Reads a history file. Its modification time is taken as the moment of the promotion. */
export async function readTimelineHistory(dataDir: string, timeline: Timeline): Promise<TimelineHistory | null> {
  const path = join(walFolder(dataDir), historyFileName(timeline))
  try {
    const [text, found] = await Promise.all([readFile(path, 'utf8'), stat(path)])
    return { switches: parseTimelineHistory(text), modifiedAt: printTimestamp(localTimestamp(found.mtimeMs)) }
  } catch {
    return null
  }
}

/**
 * Creates this signal file and removes the other recovery files. It is created first, so that the data cannot start as a primary after a crash in
 * between.
 */
export async function signalRecovery(
  dataDir: string,
  file: 'standby.signal' | 'recovery.signal' | null,
): Promise<void> {
  if (file) await updateFile(join(dataDir, file), '', (await dataDirectoryModes(dataDir)).file)
  for (const other of RECOVERY_FILES) if (other !== file) await rm(join(dataDir, other), { force: true })
}

/**
 * Finds out from the data directory whether a standby is being promoted or has left recovery, as after a DBA's `pg_ctl promote`. It reads the files
 * in the order in which a promotion changes them, so that a promotion that goes on meanwhile is not missed.
 */
export async function promotionSigns(dataDir: string): Promise<PromotionSigns> {
  const has = (name: string): Promise<boolean> => exists(join(dataDir, name))
  const isRequested = await has('promote')
  if (await has('standby.signal')) return { isRequested, hasLeftRecovery: false }
  if (!(await has('recovery.signal'))) return { isRequested, hasLeftRecovery: true }
  // A server that was promoted with both signal files keeps recovery.signal, so the control file decides.
  const state = await peekClusterState(dataDir)
  return { isRequested, hasLeftRecovery: ['in production', 'shutting down', 'shut down'].includes(state ?? '') }
}
